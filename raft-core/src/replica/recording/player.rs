//! A replica that makes the recorded calls again.

use core::fmt;

use super::event::{Checkpoint, Event};
use super::image::Image;
use super::outputs::Outputs;
use crate::action::Status;
use crate::error::{Refused, Violation};
use crate::journal::read::HardStateRecord;
use crate::journal::{ReadFailed, WrittenSnapshot};
use crate::replica::store::StoreError;
use crate::replica::work::{Done, Look};
use crate::replica::{ActionOf, LoadOutcome, Replica, RestoredState, StateMachine, Work, Worked};
use crate::snapshot::SourceError;
use crate::types::{Index, Instant, LogId};
use crate::write::Identity;

/// A replica that resumes from a recorded image. Create it with [`Reader::player`](super::Reader::player).
pub struct Player<S: StateMachine> {
    replica: Replica<S>,
    outputs: Outputs,
    /// The work that the applier of a detached replica has. It is done when its result is due.
    work: Option<Work<S>>,
}

/// The disk of a recorded node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnDisk {
    /// The newest hard state.
    pub hard_state: HardStateRecord,
    /// The end of the log.
    pub last: LogId,
    /// Whether a batch is still in progress, so that this state may not be durable yet.
    pub is_under_way: bool,
}

impl<S: StateMachine> fmt::Debug for Player<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a replica of a recording, applied through {}", self.replica.applied)
    }
}

impl<S: StateMachine<Query = ()>> Player<S> {
    pub(super) fn new(replica: Replica<S>) -> Player<S> {
        Player { replica, outputs: Outputs::default(), work: None }
    }

    /// Replays the call that an event stands for. `restored` is the state that was recorded with the event, if any. The
    /// caller must handle poll and checkpoint events itself.
    ///
    /// # Errors
    /// The same violation that the recorded replica reported.
    pub fn tell(
        &mut self,
        now: Instant,
        event: Event<'_>,
        restored: Option<RestoredState<S>>,
    ) -> Result<(), Violation> {
        let replica = &mut self.replica;
        match event {
            Event::Message(envelope) => return replica.handle_message(now, envelope.into_owned()),
            Event::Tick => replica.tick(now),
            Event::BatchDone => replica.handle_batch_done(now),
            Event::ReceiveDone => replica.handle_receive_done(now),
            Event::SnapshotPutOff => replica.handle_snapshot_put_off(),
            Event::NoRoom(performed) => replica.handle_no_room(now, performed as usize),
            Event::DiskFailed => replica.handle_disk_failed(now),
            Event::DiskLow(is_low) => replica.handle_disk_low(is_low),
            Event::Seal => replica.seal(),
            // A caller knows the tickets and the refusals from the actions.
            Event::Open => _ = replica.open_session(now),
            Event::Close(session) => _ = replica.close_session(now, session),
            Event::Propose { request, body, may_wait } => {
                let body = body.map(Into::into).ok_or(Refused::Unencodable);
                let _ = replica.propose_encoded(now, request, body, may_wait);
            }
            Event::Abandon(ticket) => replica.abandon(ticket),
            Event::Query => _ = replica.query(now, ()),
            Event::ChangeMembership(target) => drop(replica.change_membership(now, target.into_owned())),
            Event::CancelChange(id) => drop(replica.cancel_change(now, id)),
            Event::Transfer(to) => drop(replica.transfer_leadership(now, to)),
            Event::SnapshotWritten(serial, meta) => {
                replica
                    .handle_snapshot_written(now, &WrittenSnapshot { serial, snapshot: meta.into_owned() });
            }
            Event::SnapshotFailed(what) => replica.handle_snapshot_failed(now, &what),
            Event::Restored(last, what) => {
                let what = what.unwrap_or("the recording lacks it".into());
                let result = restored.ok_or_else(|| SourceError { what: what.into_owned() });
                match self.work.take() {
                    Some(work) => replay_restore(replica, now, (&work, last), result),
                    None => replica.take_restored(now, last, result),
                }
            }
            Event::Loaded(request, loaded) => {
                let (request, loaded) = (request.into_owned(), loaded.into_owned());
                replica.handle_loaded(now, LoadOutcome { request, loaded });
            }
            Event::StepDown => drop(replica.step_down(now)),
            Event::ChangeFeatureLevel(level) => drop(replica.change_feature_level(now, level)),
            Event::LeaderGone(member) => replica.handle_leader_gone(now, member),
            Event::Link(peer, room) => replica.handle_link(now, peer, room),
            Event::Outreached(voter) => replica.handle_outreached(now, voter),
            Event::VotersLow(are_low) => replica.handle_voters_low(are_low),
            Event::Repair(file) => replica.repair_file(file),
            Event::Work => self.work = replica.poll_work().or(self.work.take()),
            Event::Worked(steps) => {
                if let Some(worked) = self.run_work(steps) {
                    self.replica.handle_worked(now, worked);
                }
            }
            Event::ApplierFailed => {
                drop(self.run_work(u32::MAX));
                self.replica.handle_applier_failed(now, StoreError::new("so the recording says"));
            }
            Event::Wake => replica.wake(now),
            Event::Reconfigure(config) => drop(replica.reconfigure(now, config.into_owned())),
            Event::TakeSnapshot => replica.take_snapshot(),
            Event::RequestSnapshot => drop(replica.request_snapshot(now)),
            Event::Hashed(measured) => replica.handle_hashed(now, measured),
            Event::Polled { .. } | Event::Checkpoint(_) => {}
        }
        Ok(())
    }

    /// Runs the pending work of the applier, which may continue `steps` times.
    fn run_work(&mut self, mut steps: u32) -> Option<Worked<S>> {
        let mut is_time_up = || steps.checked_sub(1).map(|left| steps = left).is_none();
        let mut read = |_: &str, _, _| Err(ReadFailed::Missing);
        self.work.take().map(|work| self.replica.applier_mut().run(work, &mut read, &mut is_time_up))
    }

    /// See [`Replica::poll_action`].
    #[must_use]
    pub fn poll_action(&mut self) -> Option<ActionOf<S>> {
        let action = self.replica.poll_action();
        if let Some(action) = &action {
            self.outputs.note::<S>(action);
        }
        action
    }

    /// The digest of all actions so far, to compare with the digest in [`Event::Polled`].
    pub fn digest(&mut self) -> u32 {
        self.outputs.digest() as u32
    }

    /// The checkpoint of this moment.
    pub fn checkpoint(&mut self) -> Checkpoint {
        self.replica.checkpoint(self.replica.applier().see(Look::Digest).digests, self.outputs.digest())
    }

    /// The state of the disk, for a checker that tracks it during the replay. Call this before the first event. Returns
    /// `None` if the state can't be determined.
    #[must_use]
    pub fn on_disk(&self) -> Option<OnDisk> {
        let (hard_state, last, is_under_way) = self.replica.journal.on_disk()?;
        let last = if last == Index(0) { LogId::default() } else { self.replica.raft.id_at(last)? };
        Some(OnDisk { hard_state, last, is_under_way })
    }

    /// The identity with which [`written`](crate::journal::read::written) reads the batches. After a forced bootstrap, the node has a later epoch.
    #[must_use]
    pub fn directory_identity(&self) -> Identity {
        self.replica.journal.identity()
    }

    /// A digest of the replica's entire state, except for the sessions and the state machine, whose digests are in the
    /// checkpoints.
    ///
    /// The next recording of the same boot begins with the same digest: see
    /// [`Reader::image_digest`](super::Reader::image_digest). Returns `None` if the recording ends at a point where no
    /// image can be taken.
    #[must_use]
    pub fn image_digest(&self) -> Option<u64> {
        Image::of(&self.replica).map(|image| image.digest())
    }

    /// The replica.
    #[must_use]
    pub fn replica(&self) -> &Replica<S> {
        &self.replica
    }

    /// The state machine, for access to data that it collects during the replay.
    #[must_use]
    pub fn state_mut(&mut self) -> &mut S {
        self.replica.state_mut()
    }
}

/// Ends the work that reads a snapshot, with the state that the recording has.
fn replay_restore<S: StateMachine>(
    replica: &mut Replica<S>,
    now: Instant,
    (work, last): (&Work<S>, LogId),
    result: Result<RestoredState<S>, SourceError>,
) {
    let applier = replica.applier_mut();
    let result = result.map(|content| applier.replace(last, content));
    let done = Done::Restored(last, result.map(|()| applier.digest(work.rules).ok().flatten()));
    let worked = Worked { done, failure: None, glance: applier.whole_glance(), steps: 0, seen: None };
    replica.handle_worked(now, worked);
}

impl<S: StateMachine> Replica<S> {
    pub(super) fn checkpoint(&self, (state, sessions): (Option<u64>, u64), actions: u64) -> Checkpoint {
        let Status { role, term, vote, last, durable, commit, .. } = self.status();
        Checkpoint {
            role,
            term,
            vote: vote.map(|member| member.id),
            last,
            durable,
            commit,
            applied: self.applied,
            state,
            sessions,
            actions,
        }
    }
}
