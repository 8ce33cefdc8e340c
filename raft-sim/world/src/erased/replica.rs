//! A `Replica` of any state machine.

use std::fmt::{self, Debug};
use std::rc::Rc;

use raft_core::journal::{
    Batch, DamagedFile, Directory, DiskOp, Journal, ReceiveJob, ScrubJob, Scrubbed, WrittenSnapshot,
};
use raft_core::message::{Envelope, StateDigest};
use raft_core::replica::sessions::Sessions;
use raft_core::replica::store::Misfit;
use raft_core::replica::{
    Applier, DetachError, DiskUse, LoadJob, LoadOutcome, Outcome, Replica, ReplicaAction, ReplicaConfig,
    RestoreJob, Scrubber, SessionId, SessionRequest, SnapshotJob, StateMachine, StopReason, Ticket, Work,
    Worked,
};
use raft_core::{
    Advice, ChangeId, ChangeOutcome, Config, ConfigError, FeatureLevel, Index, Instant, LogId, Member,
    NodeId, Raft, Refused, Restored, RoleChange, Status, Target, Violation,
};

use super::{Typed, Value};
use crate::machine::model::Model;
use crate::machine::timer::Timer;
use crate::machine::{Machine, Observations, Observed, Padded};
use crate::store::Disk;

/// Starts replicas with the empty state machine.
pub(crate) trait Program {
    fn start<'s>(
        &self,
        config: ReplicaConfig,
        disk: (Journal, Restored),
        now: Instant,
        seed: u64,
        home: Home,
        timer: Option<Timer>,
    ) -> Result<Box<dyn AnyReplica + 's>, DetachError>
    where
        Self: 's;
    /// Whether the state machine has a store of its own.
    fn has_store(&self) -> bool;
}

/// Where the state of a process is. All but the first are detached.
pub(crate) enum Home {
    Replica,
    Applier,
    Model(Model),
    /// In the state machine's own store.
    Files(Disk),
}

/// A replica, and what its host keeps beside it.
#[derive(Clone)]
struct Hosted<S: Machine> {
    replica: Replica<Observed<S>>,
    applier: Option<Applier<Observed<S>>>,
    work: Option<Work<Observed<S>>>,
    worked: Option<Worked<Observed<S>>>,
    has_store: bool,
}

impl<S: Machine> Hosted<S> {
    fn state(&self) -> &Observed<S> {
        self.applier.as_ref().map_or_else(|| self.replica.state(), Applier::state)
    }

    fn state_mut(&mut self) -> &mut Observed<S> {
        self.applier.as_mut().map_or_else(|| self.replica.state_mut(), Applier::state_mut)
    }
}

/// A [`ReplicaAction`] of any state machine.
pub(crate) enum Action<'s> {
    Send(Envelope),
    Disk(Batch),
    Receive(ReceiveJob),
    TakeSnapshot(Box<dyn Frozen + 's>),
    RestoreSnapshot(RestoreJob),
    Load(LoadJob),
    Reply(Ticket, Outcome<Value<'s>, Value<'s>>),
    ChangeEnded(ChangeId, ChangeOutcome),
    RoleChanged(RoleChange),
}

/// A [`SnapshotJob`] of any state machine.
pub(crate) trait Frozen {
    fn last(&self) -> LogId;
    /// The operations that write the snapshot, or the error in words. A copy that fits in `room` bytes is written in one pass.
    fn write(&self, room: u64) -> Result<(Vec<DiskOp>, WrittenSnapshot), String>;
}

/// Declares the trait, and implements the methods whose signatures do not name the state machine by those of `Replica`.
macro_rules! any_replica {
    (
        same { $(fn $get:ident(&self $(, $key:ident: $key_type:ty)*) -> $got:ty;)* }
        same_mut { $(fn $verb:ident(&mut self $(, $argument:ident: $type:ty)*) $(-> $result:ty)?;)* }
    ) => {
        /// The methods of [`Replica`] whose signatures do not name the state machine.
        pub(crate) trait Untyped {
            $(fn $get(&self $(, $key: $key_type)*) -> $got;)*
            $(fn $verb(&mut self $(, $argument: $type)*) $(-> $result)?;)*
        }

        impl<S: Machine> Untyped for Typed<S, Hosted<S>> {
            $(fn $get(&self $(, $key: $key_type)*) -> $got { self.inner.replica.$get($($key),*) })*
            $(fn $verb(&mut self $(, $argument: $type)*) $(-> $result)? { self.inner.replica.$verb($($argument),*) })*
        }
    };
}

any_replica! {
    same {
        fn raft(&self) -> &Raft;
        fn status(&self) -> Status;
        fn applied(&self) -> Index;
        fn next_tick(&self) -> Option<Instant>;
        fn misfit(&self) -> Option<&Misfit>;
        fn stopped(&self) -> Option<&StopReason>;
        fn stopping(&self) -> Option<&StopReason>;
        fn advice(&self) -> Option<Advice>;
        fn pending(&self) -> Vec<Ticket>;
        fn check_invariants(&self) -> Result<(), String>;
        fn is_damaged(&self) -> bool;
        fn disk_use(&self) -> DiskUse;
        fn is_disk_idle(&self) -> bool;
        fn digest_at(&self, index: Index) -> Option<StateDigest>;
    }
    same_mut {
        fn tick(&mut self, now: Instant);
        fn handle_message(&mut self, now: Instant, envelope: Envelope) -> Result<(), Violation>;
        fn handle_link(&mut self, now: Instant, peer: Member, room: Option<u64>);
        fn handle_batch_done(&mut self, now: Instant);
        fn handle_receive_done(&mut self, now: Instant);
        fn handle_no_room(&mut self, now: Instant, performed: usize);
        fn handle_disk_failed(&mut self, now: Instant);
        fn handle_disk_low(&mut self, is_low: bool);
        fn handle_loaded(&mut self, now: Instant, outcome: LoadOutcome);
        fn handle_snapshot_written(&mut self, now: Instant, written: &WrittenSnapshot);
        fn handle_snapshot_put_off(&mut self);
        fn handle_leader_gone(&mut self, now: Instant, leader: Member);
        fn open_session(&mut self, now: Instant) -> Ticket;
        fn close_session(&mut self, now: Instant, session: SessionId) -> Ticket;
        fn change_membership(&mut self, now: Instant, target: Target) -> Result<ChangeId, Refused>;
        fn change_feature_level(&mut self, now: Instant, level: FeatureLevel) -> Result<ChangeId, Refused>;
        fn cancel_change(&mut self, now: Instant, id: ChangeId) -> Result<(), Refused>;
        fn transfer_leadership(&mut self, now: Instant, to: Option<NodeId>) -> Result<(), Refused>;
        fn step_down(&mut self, now: Instant) -> Result<(), Refused>;
        fn reconfigure(&mut self, now: Instant, config: Config) -> Result<(), ConfigError>;
        fn request_snapshot(&mut self, now: Instant) -> Result<(), Refused>;
        fn take_snapshot(&mut self);
        fn repair(&mut self, damaged: &DamagedFile);
        fn seal(&mut self);
        fn wake(&mut self, now: Instant);
    }
}

/// A [`Replica`] of any state machine.
pub(crate) trait AnyReplica: Untyped + Debug {
    fn fork<'s>(&self) -> Box<dyn AnyReplica + 's>
    where
        Self: 's;
    fn poll_action<'s>(&mut self) -> Option<Action<'s>>
    where
        Self: 's;
    fn propose(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        command: Padded<Value<'_>>,
    ) -> Ticket;
    fn query(&mut self, now: Instant, query: &Value<'_>) -> Ticket;
    /// Reads a snapshot, and hands the result to the replica. Returns whether it could be read.
    fn restore(&mut self, now: Instant, job: &RestoreJob, disk: &dyn Directory) -> bool;
    /// Takes the next work for the applier, if there is one. Returns whether it reads a snapshot.
    fn begin_work(&mut self) -> Option<bool>;
    /// The applier does that work, unless it has done so. Its time is up after so many steps.
    fn run_work(&mut self, disk: &dyn Directory, steps: u64);
    /// The replica gets the result.
    fn end_work(&mut self, now: Instant);
    fn poll_scrub(&self, scrubber: &mut Scrubber, now: Instant) -> Option<ScrubJob>;
    fn finish_scrub(&self, scrubber: &mut Scrubber, now: Instant, scrubbed: Scrubbed) -> Option<DamagedFile>;
    fn sessions(&self) -> &Sessions;
    /// The index of the state itself. Its replica learns of it when the work is over.
    fn state_index(&self) -> Index;
    fn is_on_disk(&self) -> bool;
    fn is_timed(&self) -> bool;
    /// How long after its time the state wants to be woken, in microseconds.
    fn wakes_in(&self) -> Option<u64>;
    fn observations(&self) -> &Observations;
    fn observations_mut(&mut self) -> &mut Observations;
    /// The digest of the state, as an oracle sees it.
    fn true_digest(&self) -> Option<u64>;
    /// The state is the empty one from now on, unless it is in a store of the user's.
    fn lose_data(&mut self);
    /// Exchanges the state with the one that the desk has for this node.
    fn swap_with_desk(&mut self, node: usize);
}

impl<S: Machine> Program for Typed<S, ()> {
    fn start<'s>(
        &self,
        config: ReplicaConfig,
        (journal, restored): (Journal, Restored),
        now: Instant,
        seed: u64,
        home: Home,
        timer: Option<Timer>,
    ) -> Result<Box<dyn AnyReplica + 's>, DetachError>
    where
        Self: 's,
    {
        let mut state =
            Observed { inner: self.desk.prototype.clone(), observations: Observations::new(timer) };
        let (is_detached, disk) = match home {
            Home::Replica => (false, None),
            Home::Applier => (true, None),
            Home::Model(model) => {
                state.observations.model = Some(Box::new(model));
                (true, None)
            }
            Home::Files(disk) => (true, Some(disk)),
        };
        let has_store = disk.is_some();
        let (replica, applier) = if is_detached {
            let detach = || Replica::detached(config, journal, restored, state, now, seed);
            disk.unwrap_or_default().lend(detach).map(|(replica, applier)| (replica, Some(applier)))?
        } else {
            (Replica::new(config, journal, restored, state, now, seed).map_err(DetachError::Restore)?, None)
        };
        let inner = Hosted { replica, applier, work: None, worked: None, has_store };
        Ok(Box::new(Typed { inner, desk: Rc::clone(&self.desk) }))
    }

    fn has_store(&self) -> bool {
        self.desk.has_store
    }
}

impl<S: Machine> AnyReplica for Typed<S, Hosted<S>> {
    fn fork<'s>(&self) -> Box<dyn AnyReplica + 's>
    where
        Self: 's,
    {
        Box::new(self.clone())
    }

    fn poll_action<'s>(&mut self) -> Option<Action<'s>>
    where
        Self: 's,
    {
        let untyped = |outcome| match outcome {
            Outcome::Done(response) => Outcome::Done(self.desk.responses.wrap(response)),
            Outcome::Answer(answer, basis) => Outcome::Answer(self.desk.answers.wrap(answer), basis),
            Outcome::Opened(session) => Outcome::Opened(session),
            Outcome::Closed => Outcome::Closed,
            Outcome::Lost => Outcome::Lost,
            Outcome::Unknown => Outcome::Unknown,
            Outcome::Refused(why) => Outcome::Refused(why),
            Outcome::Expired => Outcome::Expired,
            Outcome::Reused => Outcome::Reused,
            Outcome::ResponseLost(why) => Outcome::ResponseLost(why),
        };
        Some(match self.inner.replica.poll_action()? {
            ReplicaAction::Send(envelope) => Action::Send(envelope),
            ReplicaAction::Disk(batch) => Action::Disk(batch),
            ReplicaAction::Receive(job) => Action::Receive(job),
            ReplicaAction::TakeSnapshot(job) => Action::TakeSnapshot(Box::new(job)),
            ReplicaAction::RestoreSnapshot(job) => Action::RestoreSnapshot(job),
            ReplicaAction::Load(job) => Action::Load(job),
            ReplicaAction::Reply(ticket, outcome) => Action::Reply(ticket, untyped(outcome)),
            ReplicaAction::ChangeEnded(id, outcome) => Action::ChangeEnded(id, outcome),
            ReplicaAction::RoleChanged(change) => Action::RoleChanged(change),
        })
    }

    fn propose(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        command: Padded<Value<'_>>,
    ) -> Ticket {
        let Padded { command, attempt, padding } = command;
        let command = self.desk.commands.content(&command);
        self.inner.replica.propose(now, request, Padded { command, attempt, padding })
    }

    fn query(&mut self, now: Instant, query: &Value<'_>) -> Ticket {
        self.inner.replica.query(now, self.desk.queries.content(query))
    }

    fn restore(&mut self, now: Instant, job: &RestoreJob, disk: &dyn Directory) -> bool {
        let restored = job.read(&mut |file, offset, bytes| disk.read(file, offset, bytes));
        let is_whole = restored.is_ok();
        self.inner.replica.handle_restored(now, job, restored);
        is_whole
    }

    fn begin_work(&mut self) -> Option<bool> {
        self.inner.work = Some(self.inner.replica.poll_work()?);
        self.inner.work.as_ref().map(Work::is_restore)
    }

    fn run_work(&mut self, disk: &dyn Directory, mut steps: u64) {
        let Some((applier, work)) = self.inner.applier.as_mut().zip(self.inner.work.take()) else { return };
        let mut is_time_up = || steps.checked_sub(1).map(|left| steps = left).is_none();
        let mut read = |file: &str, offset, bytes| disk.read(file, offset, bytes);
        self.inner.worked = Some(applier.run(work, &mut read, &mut is_time_up));
    }

    fn end_work(&mut self, now: Instant) {
        if let Some(worked) = self.inner.worked.take() {
            self.inner.replica.handle_worked(now, worked);
        }
    }

    fn poll_scrub(&self, scrubber: &mut Scrubber, now: Instant) -> Option<ScrubJob> {
        scrubber.poll(now, &self.inner.replica)
    }

    fn finish_scrub(&self, scrubber: &mut Scrubber, now: Instant, scrubbed: Scrubbed) -> Option<DamagedFile> {
        scrubber.finish(now, scrubbed, &self.inner.replica)
    }

    fn sessions(&self) -> &Sessions {
        self.inner.applier.as_ref().map_or_else(|| self.inner.replica.sessions(), Applier::sessions)
    }

    fn state_index(&self) -> Index {
        self.inner.applier.as_ref().map_or(self.inner.replica.applied(), Applier::applied)
    }

    fn is_timed(&self) -> bool {
        self.inner.state().time().is_some()
    }

    fn wakes_in(&self) -> Option<u64> {
        let state = self.inner.state();
        Some(state.wake_at()?.as_micros().saturating_sub(state.time()?.as_micros()))
    }

    fn is_on_disk(&self) -> bool {
        self.inner.has_store || self.observations().model.is_some()
    }

    fn observations(&self) -> &Observations {
        &self.inner.state().observations
    }

    fn observations_mut(&mut self) -> &mut Observations {
        &mut self.inner.state_mut().observations
    }

    fn true_digest(&self) -> Option<u64> {
        self.inner.state().inner.digest()
    }

    fn lose_data(&mut self) {
        if !self.inner.has_store {
            self.inner.state_mut().inner = self.desk.prototype.clone();
        }
    }

    fn swap_with_desk(&mut self, node: usize) {
        let mut states = self.desk.states.borrow_mut();
        if states.len() <= node {
            states.resize(node + 1, self.desk.prototype.clone());
        }
        std::mem::swap(&mut states[node], &mut self.inner.state_mut().inner);
    }
}

impl<I> Frozen for SnapshotJob<I> {
    fn last(&self) -> LogId {
        SnapshotJob::last(self)
    }

    fn write(&self, room: u64) -> Result<(Vec<DiskOp>, WrittenSnapshot), String> {
        let mut ops = Vec::new();
        let written = SnapshotJob::write_within(self, room, &mut |op| {
            ops.push(op);
            Ok::<(), !>(())
        });
        Ok((ops, written.map_err(|error| format!("{error:?}"))?))
    }
}

impl Clone for Box<dyn AnyReplica + '_> {
    fn clone(&self) -> Self {
        (**self).fork()
    }
}

impl<S: Machine> Debug for Typed<S, Hosted<S>> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Hosted { replica, applier, work, worked, .. } = &self.inner;
        (replica, applier, work, worked).fmt(f)
    }
}

impl Debug for dyn Program + '_ {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Program")
    }
}
