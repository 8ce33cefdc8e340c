//! A copy of one process that goes on alone. It has no peers, and writes to a copy of its disk.

use raft_core::journal::{Directory, DiskOp};
use raft_core::message::Envelope;
use raft_core::replica::store::StoreError;
use raft_core::replica::{SessionId, Ticket};
use raft_core::{ChangeId, FeatureLevel, Instant, NodeId, Span, Status, Target, Violation};

use super::node::{Job, Node, Reading, Writing};
use crate::disk::VirtualDisk;
use crate::disk_ops::{is_sync, perform};
use crate::erased::{Action, AnyReplica, Value};
use crate::machine::Padded;
use crate::machine::model::Failing;

/// A replica that has more actions than this at once is in a loop.
pub(crate) const ACTIONS_MAX: usize = 100_000;

/// What can happen to the copy.
#[derive(Clone, Debug)]
pub(crate) enum Stimulus<'s> {
    Tick,
    /// The time passes until the tick that it asks for.
    Wait,
    /// Its clock shows less at the next call.
    ClockBack(Span),
    /// Those of its jobs end that these bits name: the batch, the incoming snapshot, its own one, a read, the work.
    Finish(u8),
    Message {
        envelope: Envelope,
        is_forged: bool,
    },
    Command(Padded<Value<'s>>),
    Query(Value<'s>),
    Open,
    Close,
    Members(Target),
    Level(FeatureLevel),
    Cancel,
    Transfer(Option<NodeId>),
    StepDown,
    Wake,
    TakeSnapshot,
    RequestSnapshot,
    /// The simulator's store will fail.
    FailStore(Failing),
    FailDisk,
    FailApplier,
    FailSnapshot,
}

/// What a call has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Returned {
    Nothing,
    Error,
    /// A leader has another entry than one that is committed here.
    Contradiction,
    Ticket(Ticket),
    Change(ChangeId),
}

/// A stimulus, and what has come of it.
pub(crate) struct Step<'s> {
    pub(crate) stimulus: Stimulus<'s>,
    pub(crate) now: Instant,
    pub(crate) returned: Returned,
    /// If not, its actions come with a later step.
    pub(crate) is_polled: bool,
    pub(crate) actions: Vec<Action<'s>>,
    pub(crate) status: Status,
    pub(crate) is_stopped: bool,
}

/// The copy, with its jobs and all its steps.
pub(crate) struct Rehearsal<'s> {
    pub(crate) replica: Box<dyn AnyReplica + 's>,
    pub(crate) steps: Vec<Step<'s>>,
    now: Instant,
    batch: Option<Vec<DiskOp>>,
    receiving: Option<Vec<DiskOp>>,
    writing: Option<Writing>,
    reads: Vec<Reading>,
    /// Whether the work of the applier reads a snapshot, if it has one.
    pub(crate) work: Option<bool>,
    /// Few rehearsals read, so the disk is copied only then, and these operations wait for that.
    done: Vec<DiskOp>,
    disk: Option<VirtualDisk>,
    change: ChangeId,
}

impl<'s> Rehearsal<'s> {
    /// None unless the node runs, and its host has seen all that it has to say.
    pub(crate) fn of(node: &Node<'s>, now: Instant) -> Option<Rehearsal<'s>> {
        let running = node.running().filter(|running| !running.has_deferred && !running.is_set_back)?;
        // A copy would share a user's store.
        let mut replica = node.store_disk.is_none().then(|| running.replica.fork())?;
        replica.end();
        let rest = |job: &Job| job.ops[job.next..].to_vec();
        Some(Rehearsal {
            replica,
            steps: Vec::new(),
            now,
            batch: node.job.as_ref().map(rest),
            receiving: running.receiving.as_ref().map(rest),
            writing: running.writing.clone(),
            reads: running.reads.values().map(|(_, reading)| reading.clone()).collect(),
            work: running.work,
            done: Vec::new(),
            disk: None,
            change: ChangeId(0),
        })
    }

    /// Takes one step. `disk` is that of the original.
    pub(crate) fn take(&mut self, stimulus: &Stimulus<'s>, is_polled: bool, disk: &VirtualDisk) {
        let returned = self.call(stimulus, disk);
        if let Returned::Change(id) = returned {
            self.change = id;
        }
        let actions = if is_polled { self.poll() } else { Vec::new() };
        let (status, is_stopped) = (self.replica.status(), self.replica.stopped().is_some());
        self.steps.push(Step {
            stimulus: stimulus.clone(),
            now: self.now,
            returned,
            is_polled,
            actions,
            status,
            is_stopped,
        });
    }

    pub(crate) fn has_jobs(&self) -> bool {
        self.batch.is_some()
            || self.receiving.is_some()
            || self.writing.is_some()
            || self.work.is_some()
            || !self.reads.is_empty()
    }

    /// How many forged messages it has had.
    pub(crate) fn forgeries(&self) -> u64 {
        self.steps
            .iter()
            .filter(|step| matches!(step.stimulus, Stimulus::Message { is_forged: true, .. }))
            .count() as u64
    }

    fn poll(&mut self) -> Vec<Action<'s>> {
        let mut actions = Vec::new();
        while let Some(mut action) = self.replica.poll_action().filter(|_| actions.len() < ACTIONS_MAX) {
            match &mut action {
                Action::Disk(batch) => self.batch = Some(std::mem::take(&mut batch.ops)),
                Action::Receive(job) => self.receiving = Some(std::mem::take(&mut job.ops)),
                Action::RestoreSnapshot(job) => self.reads.push(Reading::Restore(job.clone())),
                Action::Load(job) => self.reads.push(Reading::Load(job.clone())),
                // A new snapshot of its own takes longer than the rehearsal.
                Action::TakeSnapshot(_)
                | Action::Send(_)
                | Action::Reply(..)
                | Action::ChangeEnded(..)
                | Action::RoleChanged(_) => {}
            }
            actions.push(action);
        }
        self.work = self.work.or_else(|| self.replica.begin_work());
        actions
    }

    fn call(&mut self, stimulus: &Stimulus<'s>, disk: &VirtualDisk) -> Returned {
        let (replica, now) = (&mut *self.replica, self.now);
        let of = |is_ok| if is_ok { Returned::Nothing } else { Returned::Error };
        match stimulus {
            Stimulus::Tick => replica.tick(now),
            Stimulus::Wait => {
                self.now = replica.next_tick().map_or(now, |due| due.max(now));
                replica.tick(self.now);
            }
            Stimulus::ClockBack(span) => self.now = Instant(now.0.saturating_sub(span.0)),
            Stimulus::Finish(jobs) => self.finish(*jobs, disk),
            Stimulus::Message { envelope, .. } => {
                return match replica.handle_message(now, envelope.clone()) {
                    Err(Violation::CommittedConflict { .. }) => Returned::Contradiction,
                    result => of(result.is_ok()),
                };
            }
            Stimulus::Command(command) => {
                return Returned::Ticket(replica.propose(now, None, command.clone()));
            }
            Stimulus::Query(query) => return Returned::Ticket(replica.query(now, query)),
            Stimulus::Open => return Returned::Ticket(replica.open_session(now)),
            Stimulus::Close => return Returned::Ticket(replica.close_session(now, SessionId(0))),
            Stimulus::Members(target) => {
                return replica
                    .change_membership(now, target.clone())
                    .map_or(Returned::Error, Returned::Change);
            }
            Stimulus::Level(level) => {
                return replica.change_feature_level(now, *level).map_or(Returned::Error, Returned::Change);
            }
            Stimulus::Cancel => return of(replica.cancel_change(now, self.change).is_ok()),
            Stimulus::Transfer(to) => return of(replica.transfer_leadership(now, *to).is_ok()),
            Stimulus::StepDown => return of(replica.step_down(now).is_ok()),
            Stimulus::RequestSnapshot => return of(replica.request_snapshot(now).is_ok()),
            Stimulus::Wake => replica.wake(now),
            Stimulus::TakeSnapshot => replica.take_snapshot(),
            Stimulus::FailStore(failing) => {
                replica.observations_mut().model.iter_mut().for_each(|model| model.failing = Some(*failing))
            }
            Stimulus::FailDisk => replica.handle_disk_failed(now),
            Stimulus::FailApplier => replica.handle_applier_failed(now, StoreError::new("it has panicked")),
            Stimulus::FailSnapshot => replica.handle_snapshot_failed(now, "the state can't be read"),
        }
        Returned::Nothing
    }

    fn finish(&mut self, jobs: u8, original: &VirtualDisk) {
        let (replica, now, ends) = (&mut *self.replica, self.now, |job: u8| jobs >> job & 1 == 1);
        if let Some(ops) = self.batch.take_if(|_| ends(0)) {
            self.done.extend(ops);
            replica.handle_batch_done(now);
        }
        if let Some(ops) = self.receiving.take_if(|_| ends(1)) {
            self.done.extend(ops);
            replica.handle_receive_done(now);
        }
        if let Some(Writing { mut job, written }) = self.writing.take_if(|_| ends(2)) {
            self.done.extend(job.ops.split_off(job.next));
            replica.handle_snapshot_written(now, &written);
        }
        if !self.reads.is_empty() || self.work == Some(true) {
            let disk = self.disk.get_or_insert_with(|| original.clone());
            // No power fails here. A fault may have taken a file, which a read then shows.
            self.done.drain(..).filter(|op| !is_sync(op)).for_each(|op| _ = perform(disk, &op));
        }
        let disk = self.disk.as_ref().unwrap_or(original);
        match self.reads.pop_if(|_| ends(3)) {
            Some(Reading::Restore(job)) => _ = replica.restore(now, &job, disk),
            Some(Reading::Load(job)) => replica.handle_loaded(
                now,
                job.run(&mut |file, offset, bytes| Directory::read(disk, file, offset, bytes)),
            ),
            None => {}
        }
        if self.work.take_if(|_| ends(4)).is_some() {
            replica.run_work(disk, u64::MAX);
            replica.end_work(now);
        }
    }
}
