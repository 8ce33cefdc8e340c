//! All work that may block, but for the batches of the log: calls of state machines, snapshots, and reads.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::mem;

use raft_core::journal::read::snapshot_name;
use raft_core::journal::{Directory, DiskOp, ReadFailed, SnapshotWriteError, WrittenSnapshot};
use raft_core::replica::store::{Misfit, StoreError};
use raft_core::replica::{
    Applier, DetachError, LoadJob, LoadOutcome, Replica, ReplicaConfig, SnapshotJob, StateMachine, Work,
    Worked,
};
use raft_core::shared::{SharedStart, snapshot_serial};
use raft_core::{Instant, LoadRequest, RestoreError};

use crate::action::{GroupId, Seat};
use crate::log::{Reading, Slot, group_file};

/// What a job needs of its host: the directory of the log, and the state machines.
pub trait Host<S>: Directory {
    /// Performs an operation on the directory. A file to remove may be missing.
    ///
    /// # Errors
    /// The disk has failed. The node stops when it gets the job back.
    fn perform(&mut self, op: &DiskOp) -> Result<(), String>;

    /// The empty state of a replica that starts, or its store. The one from its start before has been dropped.
    ///
    /// # Errors
    /// That replica stops.
    fn open_state(&mut self, seat: &Seat) -> Result<S, StoreError>;

    /// Removes the store of a removed replica durably, if there is one. After a crash it may be called again.
    ///
    /// # Errors
    /// It is called again at the next removal or start.
    fn remove_state(&mut self, seat: &Seat) -> Result<(), StoreError> {
        let _ = seat;
        Ok(())
    }

    /// Asked between two commands. Say yes after some milliseconds, so that other groups get the thread.
    fn is_time_up(&self) -> bool {
        false
    }
}

/// For a host that gives each kind of job its own threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobKind {
    /// It calls only the state machine. A quick one may run in the event loop.
    Apply,
    /// It reads a part of the log or of a snapshot.
    Read,
    /// It starts or removes a replica, or writes or restores a snapshot.
    Files,
}

/// Work for any thread. [Run](Job::run) it, and give it back to [`Groups::handle_job`](crate::Groups::handle_job).
#[must_use]
pub struct Job<S: StateMachine>(pub(crate) Box<Parts<S>>);

pub(crate) struct Parts<S: StateMachine> {
    /// None for a collection.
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
    pub(crate) disk_error: Option<String>,
}

pub(crate) type Inspection<S> = Box<dyn FnOnce(&mut Applier<S>) + Send>;

pub(crate) struct Start {
    pub(crate) disk: SharedStart,
    pub(crate) config: ReplicaConfig,
    pub(crate) files: Vec<u64>,
    pub(crate) seed: u64,
}

#[allow(clippy::large_enum_variant, reason = "the largest one is the most frequent, and each job is boxed")]
pub(crate) enum Task<S: StateMachine> {
    Start(Box<Start>),
    Work(Box<Applier<S>>, Work<S>),
    Inspect(Box<Applier<S>>, Vec<Inspection<S>>),
    Snapshot(Box<SnapshotJob<S::Image>>),
    Receive(Vec<DiskOp>),
    LoadChunk(Box<LoadJob>),
    /// Without a request, for collection.
    Read(Option<Box<LoadRequest>>, Reading),
    /// With the serials of the replica's files.
    Remove(Vec<u64>),
    Done(Done<S>),
}

#[allow(clippy::large_enum_variant, reason = "the largest one is the most frequent, and each job is boxed")]
pub(crate) enum Done<S: StateMachine> {
    Started(Box<Replica<S>>, Box<Applier<S>>),
    SnapshotDamaged(String),
    /// A store gets only what is durable in the log. This one has more, and no damage explains that.
    StoreAhead,
    Worked(Box<Applier<S>>, Option<Worked<S>>),
    Written(Box<WrittenSnapshot>),
    Received,
    Chunk(Box<LoadOutcome>),
    Read(Option<Box<LoadRequest>>, Reading),
    Removed,
    Failed(String),
}

impl<S: StateMachine> Job<S> {
    #[inline]
    pub(crate) fn new(of: Option<(Seat, Slot)>, task: Task<S>) -> Job<S> {
        let (kind, bytes) = match &task {
            Task::Work(_, work) if work.is_restore() => (JobKind::Files, 0),
            Task::Work(..) | Task::Inspect(..) | Task::Done(_) => (JobKind::Apply, 0),
            Task::Read(Some(_), reading) => (JobKind::Read, reading.bytes()),
            Task::Read(None, _) | Task::LoadChunk(_) => (JobKind::Read, 0),
            Task::Start(_) | Task::Snapshot(_) | Task::Receive(_) | Task::Remove(_) => (JobKind::Files, 0),
        };
        Job(Box::new(Parts { of, kind, task, bytes, effects: Effects::default() }))
    }

    /// What it does.
    #[must_use]
    pub fn kind(&self) -> JobKind {
        self.0.kind
    }

    /// Its group, unless it is for the log as a whole.
    #[must_use]
    pub fn group(&self) -> Option<GroupId> {
        self.0.of.map(|(seat, _)| seat.group)
    }

    /// Does the work. If the state machine panics, the host may catch that, and call [`fail`](Job::fail).
    pub fn run(&mut self, host: &mut dyn Host<S>) {
        let Parts { of, task, effects, .. } = &mut *self.0;
        *task = Task::Done(match (mem::replace(task, Task::Done(Done::Failed(String::new()))), *of) {
            (Task::Done(done), _) => done,
            (Task::Read(request, mut reading), _) => {
                reading.run(host);
                Done::Read(request, reading)
            }
            (task, Some((seat, slot))) => {
                Scope { host, seat, slot, effects }.run(task).unwrap_or_else(Done::Failed)
            }
            (_, None) => unreachable!("only a read may be of no group"),
        });
    }

    /// The job has panicked, or can't be run. Its replica stops, and no other. Without a group, the node stops.
    pub fn fail(&mut self, what: &str) {
        self.0.task = Task::Done(Done::Failed(what.into()));
    }
}

/// The directory as one replica sees it.
struct Scope<'a, S> {
    host: &'a mut dyn Host<S>,
    seat: Seat,
    slot: Slot,
    effects: &'a mut Effects,
}

impl<S: StateMachine> Scope<'_, S> {
    fn run(&mut self, task: Task<S>) -> Result<Done<S>, String> {
        let mut read = |file: &str, offset, bytes| self.read(file, offset, bytes);
        Ok(match task {
            Task::Start(start) => self.start(*start)?,
            Task::Work(mut applier, work) => {
                let worked = applier.run(work, &mut read, &mut || self.host.is_time_up());
                Done::Worked(applier, Some(worked))
            }
            Task::Inspect(mut applier, inspections) => {
                inspections.into_iter().for_each(|inspect| inspect(&mut applier));
                if applier.has_failed() {
                    return Err("its store has failed in a stale query, a backup or a sync".into());
                }
                Done::Worked(applier, None)
            }
            Task::Snapshot(job) => match job.write(&mut |op| self.perform(op)) {
                Ok(written) => Done::Written(Box::new(written)),
                Err(SnapshotWriteError::Disk(what) | SnapshotWriteError::Content(what)) => return Err(what),
            },
            Task::Receive(ops) => {
                ops.into_iter().try_for_each(|op| self.perform(op)).map(|()| Done::Received)?
            }
            Task::LoadChunk(job) => Done::Chunk(Box::new(job.run(&mut read))),
            Task::Remove(files) => {
                self.remove(&files, None)?;
                self.host
                    .remove_state(&self.seat)
                    .map_err(|error| format!("its store can't be removed: {error}"))?;
                Done::Removed
            }
            Task::Read(..) | Task::Done(_) => unreachable!("they need no scope"),
        })
    }

    fn start(&mut self, Start { disk, config, files, seed }: Start) -> Result<Done<S>, String> {
        let current = disk.snapshot.as_ref().map(|(serial, _)| *serial);
        let (journal, disk) = match disk.open(self, files.iter().copied().max().max(current).unwrap_or(0)) {
            Ok(opened) => opened,
            Err(RestoreError::Damaged { file, offset, what }) => {
                return Ok(Done::SnapshotDamaged(format!(
                    "{} at byte {offset}: {what}",
                    group_file(self.slot, &file)
                )));
            }
            Err(error) => return Err(group_file(self.slot, &error.to_string())),
        };
        self.remove(&files, current)?;
        let state = self
            .host
            .open_state(&self.seat)
            .map_err(|error| format!("its state can't be opened: {error}"))?;
        let is_trusted = !disk.hard_state().abstaining;
        match Replica::detached(config, journal, disk, state, Instant(0), seed) {
            Ok((replica, _)) if is_trusted && matches!(replica.misfit(), Some(Misfit::Ahead { .. })) => {
                Ok(Done::StoreAhead)
            }
            Ok((replica, applier)) => Ok(Done::Started(Box::new(replica), Box::new(applier))),
            Err(DetachError::Misfit(Misfit::Ahead { .. })) if is_trusted => Ok(Done::StoreAhead),
            Err(error) => Err(error.to_string()),
        }
    }

    fn remove(&mut self, files: &[u64], kept: Option<u64>) -> Result<(), String> {
        let mut others = files.iter().filter(|serial| Some(**serial) != kept);
        others.try_for_each(|serial| self.perform(DiskOp::Remove { file: snapshot_name(*serial) }))
    }

    fn perform(&mut self, mut op: DiskOp) -> Result<(), String> {
        if let DiskOp::Create { file, .. } | DiskOp::Remove { file } = &op {
            self.effects
                .files
                .extend(snapshot_serial(file).map(|serial| (serial, matches!(op, DiskOp::Create { .. }))));
        }
        if let DiskOp::Create { file, .. }
        | DiskOp::Write { file, .. }
        | DiskOp::Sync { file }
        | DiskOp::Remove { file } = &mut op
        {
            *file = group_file(self.slot, file);
        }
        self.host.perform(&op).inspect_err(|error| self.effects.disk_error = Some(error.clone()))
    }
}

impl<S> Directory for Scope<'_, S> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        let prefix = group_file(self.slot, "");
        Ok(self
            .host
            .names()?
            .iter()
            .filter_map(|name| name.strip_prefix(&prefix).map(String::from))
            .collect())
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.host.read(&group_file(self.slot, file), offset, bytes)
    }
}
