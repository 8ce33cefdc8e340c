//! All work that may block, but for the batches of the log: calls of state machines, snapshots, and reads.

mod scope;
mod spares;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use raft_core::LoadRequest;
use raft_core::journal::{Directory, DiskOp, ReadFailed, StopMarker, WrittenSnapshot};
use raft_core::replica::store::StoreError;
use raft_core::replica::{
    Applier, HashJob, LoadJob, LoadOutcome, Measured, Replica, SnapshotJob, StateMachine, StopReason,
    Template, Work, Worked,
};
use raft_core::shared::{FirstSnapshot, SharedStart, prefetch, prefetch_bytes};
use raft_core::snapshot::Source;
use raft_node::{Call, Page, PagePlan, Unfed};

use self::scope::Scope;
pub(crate) use self::spares::Spares;
use crate::action::{GroupId, Seat};
use crate::log::{Check, Reading, Slot};

/// The services that a job needs from the host: access to the log's directory, and the creation and removal of state
/// machines.
pub trait Host<S>: Directory {
    /// Performs an operation on the directory. Removing a file that does not exist is not an error.
    ///
    /// # Errors
    /// An error means that the disk has failed. The node stops when the job is returned to it.
    fn perform(&mut self, op: &DiskOp) -> Result<(), String>;

    /// Like [`perform`](Host::perform), but for a file that the node can do without, such as a snapshot. Return
    /// `Ok(false)` if the disk has no space for the file. The node then removes the file and tries again later. The
    /// default implementation calls `perform`, so a full disk is an error and stops the node.
    ///
    /// # Errors
    /// Return an error for any disk failure other than a lack of space.
    fn perform_if_space(&mut self, op: &DiskOp) -> Result<bool, String> {
        self.perform(op).map(|()| true)
    }

    /// Reads a part of a file for scrubbing. The read should bypass the operating system's page cache, because cached
    /// data hides damage on the disk. A sector that can't be read counts as damaged.
    ///
    /// # Errors
    /// The same as for [`Directory::read`], which the default implementation calls.
    fn read_from_medium(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.read(file, offset, bytes)
    }

    /// Returns the empty state for a starting replica, or opens the replica's store. If the replica has run before, its
    /// previous state machine has already been dropped.
    ///
    /// # Errors
    /// An error stops only this replica.
    fn open_state(&mut self, seat: &Seat) -> Result<S, StoreError>;

    /// Durably deletes the store of a removed replica, if the store exists. After a crash, this method may be called
    /// again for the same replica.
    ///
    /// # Errors
    /// After an error, the node calls this method again at the next removal or start.
    fn remove_state(&mut self, seat: &Seat) -> Result<(), StoreError> {
        let _ = seat;
        Ok(())
    }

    /// Returns whether the current job should yield its thread. The job calls this between two commands. Return `true`
    /// after a few milliseconds, so that other groups get a turn.
    fn is_time_up(&self) -> bool {
        false
    }
}

/// Lets [`Groups::poll_action_applying`](crate::Groups::poll_action_applying) call a state machine on the thread of the event loop.
///
/// The guard receives a group id, and a closure that applies a few of that group's commands. The guard may decline by
/// not calling the closure, in which case a [`Job`] applies the commands as usual. If the closure panics, the guard may
/// catch the panic and return its reason as an error, which stops only that replica.
pub type Guard<'a> = dyn FnMut(GroupId, &mut dyn FnMut()) -> Result<(), String> + 'a;

/// The kind of work that a [`Job`] does. A host can use it to give each kind its own threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobKind {
    /// The job only calls the state machine. If the state machine is quick, the job may run in the event loop.
    Apply,
    /// It reads a part of the log or of a snapshot.
    Read,
    /// It starts or removes a replica, writes or restores a snapshot, hashes a state, refills the log's reserve, or scrubs a file.
    Files,
}

/// Work for any thread. [Run](Job::run) it, and give it back to [`Groups::handle_job`](crate::Groups::handle_job).
#[must_use]
pub struct Job<S: StateMachine>(pub(crate) Box<Parts<S>>);

pub(crate) struct Parts<S: StateMachine> {
    /// None for a job of the log as a whole.
    pub(crate) of: Option<(Seat, Slot)>,
    kind: JobKind,
    pub(crate) task: Task<S>,
    /// The memory that is counted for it.
    pub(crate) bytes: u64,
    pub(crate) effects: Effects,
}

/// What a job has done to the directory.
#[derive(Default)]
pub(crate) struct Effects {
    /// The serials of snapshots, each with whether it was created or removed.
    pub(crate) files: Vec<(u64, bool)>,
    pub(crate) has_disk_failed: bool,
    lacks_space: bool,
}

pub(crate) type Inspection<S> = Box<dyn FnOnce(&mut Applier<S>) + Send>;

pub(crate) struct Start {
    pub(crate) disk: SharedStart,
    pub(crate) template: Arc<Template>,
    pub(crate) files: Vec<u64>,
    pub(crate) seed: u64,
    /// The disk has space for a snapshot that has arrived in part.
    pub(crate) may_resume: bool,
    /// With this, the job only writes the first snapshot of a new log.
    /// Its directory may have a stop marker.
    pub(crate) may_be_marked: bool,
    pub(crate) origin: Option<Origin>,
}

/// What a new log is made from.
pub(crate) enum Origin {
    Backup { backup: Box<dyn Source + Send>, time_of_day: Duration },
    Survivor { log: [Reading; 2], time_of_day: Duration, lost_time: Duration },
}

#[allow(clippy::large_enum_variant, reason = "the largest one is the most frequent, and each job is boxed")]
pub(crate) enum Task<S: StateMachine> {
    Start(Box<Start>),
    Work(Box<Applier<S>>, Work<S>),
    Inspect(Box<Applier<S>>, Vec<Inspection<S>>),
    /// Checks the store from this offset on.
    ScrubStore(Box<Applier<S>>, u64),
    Snapshot(Box<SnapshotJob<S::Image>>),
    Hash(Box<HashJob<S::Image>>),
    Receive(Vec<DiskOp>),
    LoadChunk(Box<LoadJob>),
    /// Without a request, for collection.
    Read(Option<Box<LoadRequest>>, Reading),
    /// Reads a page of a feed.
    Page(Call, Box<PagePlan>, Reading),
    RecordStop(Box<(StopMarker, StopReason)>),
    /// With the serials of the replica's files.
    Remove(Vec<u64>),
    /// Creates a file of the log's reserve with this many bytes.
    Reserve(String, u64),
    Check(Box<Check>),
    Done(Done<S>),
}

#[allow(clippy::large_enum_variant, reason = "the largest one is the most frequent, and each job is boxed")]
pub(crate) enum Done<S: StateMachine> {
    /// With the digest of its state, if that is the one before the first entry.
    Started(Box<Replica<S>>, Box<Applier<S>>, Option<u64>),
    Restored(Box<FirstSnapshot>),
    SnapshotDamaged(String),
    /// A store gets only what is durable in the log. This one has more, and no damage explains that.
    StoreAhead,
    Worked(Box<Applier<S>>, Option<Worked<S>>),
    /// With the offset at which the check of the store continues.
    StoreScrubbed(Box<Applier<S>>, Option<u64>),
    Written(Box<WrittenSnapshot>),
    Hashed(Measured),
    Received,
    Chunk(Box<LoadOutcome>),
    Read(Option<Box<LoadRequest>>, Reading),
    Page(Call, Box<Result<Page, Unfed>>, Reading),
    /// The replica has a stop marker: a new one, or one that has prevented its start.
    Stopped(Box<StopReason>),
    Removed,
    /// If the file did not fit, with the names in the directory, unless those could not be read.
    Reserved(Result<(), Option<Vec<String>>>),
    Checked(Box<Check>),
    NoSpace {
        is_received: bool,
    },
    Failed(String),
}

impl<S: StateMachine> Parts<S> {
    #[inline]
    fn new(of: Option<(Seat, Slot)>, task: Task<S>) -> Parts<S> {
        let (kind, bytes) = match &task {
            Task::Work(_, work) if work.is_restore() => (JobKind::Files, 0),
            Task::Work(..) | Task::Inspect(..) | Task::ScrubStore(..) | Task::Done(_) => (JobKind::Apply, 0),
            Task::Read(Some(_), reading) => (JobKind::Read, reading.bytes()),
            Task::Read(None, _) | Task::Page(..) | Task::LoadChunk(_) => (JobKind::Read, 0),
            Task::Start(_)
            | Task::Snapshot(_)
            | Task::Hash(_)
            | Task::Receive(_)
            | Task::RecordStop(_)
            | Task::Remove(_)
            | Task::Reserve(..)
            | Task::Check(_) => (JobKind::Files, 0),
        };
        Parts { of, kind, task, bytes, effects: Effects::default() }
    }
}

impl<S: StateMachine> Task<S> {
    /// Leaves a task that owns nothing.
    #[inline]
    pub(crate) fn take(&mut self) -> Task<S> {
        mem::replace(self, Task::Done(Done::Failed(String::new())))
    }
}

impl<S: StateMachine> Job<S> {
    #[inline]
    pub(crate) fn new(of: Option<(Seat, Slot)>, task: Task<S>) -> Job<S> {
        Job(Box::new(Parts::new(of, task)))
    }

    /// Returns the kind of work that the job does.
    #[must_use]
    pub fn kind(&self) -> JobKind {
        self.0.kind
    }

    /// Returns the job's group, or `None` if the job concerns the shared log as a whole.
    #[must_use]
    pub fn group(&self) -> Option<GroupId> {
        self.0.of.map(|(seat, _)| seat.group)
    }

    /// Prefetches the job itself, but nothing that it points to.
    #[doc(hidden)]
    #[inline]
    pub fn prefetch(&self) {
        prefetch(&*self.0);
    }

    /// Prefetches for the jobs that this thread will run next, in their order. Each step needs what the one before has loaded.
    #[doc(hidden)]
    pub fn prefetch_next([next, second, third, fourth]: [Option<&Job<S>>; 4]) {
        next.and_then(Job::work).into_iter().for_each(|(applier, _)| applier.prefetch_response());
        second.and_then(Job::work).into_iter().for_each(|(applier, _)| applier.prefetch_session());
        if let Some((applier, work)) = third.and_then(Job::work) {
            // A state machine may be of any size.
            prefetch_bytes(applier, size_of_val(applier).min(1 << 10));
            work.prefetch();
        }
        fourth.into_iter().for_each(Job::prefetch);
    }

    fn work(&self) -> Option<(&Applier<S>, &Work<S>)> {
        if let Task::Work(applier, work) = &self.0.task { Some((applier, work)) } else { None }
    }

    /// Does the work. If the state machine panics, the host may catch that, and call [`fail`](Job::fail).
    pub fn run(&mut self, host: &mut dyn Host<S>) {
        let Parts { of, task, effects, .. } = &mut *self.0;
        *task = Task::Done(match (task.take(), *of) {
            (Task::Done(done), _) => done,
            (Task::Read(request, mut reading), _) => {
                reading.run(host);
                Done::Read(request, reading)
            }
            (Task::Page(call, plan, mut reading), _) => {
                reading.run(host);
                let page = plan.page(&reading.entries(plan.from, plan.through, u64::MAX));
                Done::Page(call, Box::new(page), reading)
            }
            (Task::Check(mut check), _) => {
                check.run(&Medium(host));
                Done::Checked(check)
            }
            (Task::Reserve(file, bytes), _) => refill(host, file, bytes).unwrap_or_else(Done::Failed),
            (task, Some((seat, slot))) => {
                Scope { host, seat, slot, effects }.run(task).unwrap_or_else(Done::Failed)
            }
            (_, None) => unreachable!("all other jobs are of a group"),
        });
    }

    /// Marks the job as failed, because it has panicked or can't be run. Only the job's replica stops. If the job has
    /// no group, the node stops.
    pub fn fail(&mut self, what: &str) {
        self.0.task = Task::Done(Done::Failed(what.into()));
    }
}

fn refill<S: StateMachine>(host: &mut dyn Host<S>, file: String, bytes: u64) -> Result<Done<S>, String> {
    if host.perform_if_space(&DiskOp::Create { file: file.clone(), bytes }) == Ok(true) {
        return Ok(Done::Reserved(Ok(())));
    }
    // Not every host tells a full disk from a failed one. But only the second also refuses the removal.
    host.perform(&DiskOp::Remove { file })?;
    Ok(Done::Reserved(Err(host.names().ok())))
}

/// The directory without a cache.
struct Medium<'a, S>(&'a dyn Host<S>);

impl<S> Directory for Medium<'_, S> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.0.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.0.read_from_medium(file, offset, bytes)
    }
}
