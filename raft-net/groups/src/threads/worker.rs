//! What one thread does with batches and jobs.
//!
//! An incoming snapshot is synced after each write job, so a large transfer takes more fsyncs than on a single `Node`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use raft_core::journal::{Batch, Directory, DiskOp, ReadFailed};
use raft_core::replica::store::StoreError;
use raft_groups::{Host, Job, JobKind, Seat, free_reserve, is_worth_zeros};
use raft_net::shared::Files;

use super::SLICE;
use super::queues::Returns;
use crate::input::Input;
use crate::states::{Machine, States};

/// How often the thread of the log looks whether its files are still there, and how much space is free.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// No store is kept open if the process would have fewer descriptors left. They are for the log, snapshots, backups and sockets.
const SPARE_DESCRIPTORS: u64 = 64;

pub(super) struct Worker<S: Machine> {
    pub(super) files: Files,
    /// The bytes of the disk's reserve, and of a segment.
    kept: (u64, u64),
    states: Arc<dyn States<S>>,
    inputs: Sender<Input<S>>,
    returns: Returns<Job<S>>,
    /// When its job began.
    pub(super) began: Instant,
    /// The last field, so it is dropped after the lock of the directory.
    runs: Sender<!>,
}

impl<S: Machine> Worker<S> {
    pub(super) fn new(
        files: Files,
        kept: (u64, u64),
        states: Arc<dyn States<S>>,
        inputs: Sender<Input<S>>,
        runs: Sender<!>,
    ) -> Worker<S> {
        Worker { files, kept, states, inputs, returns: Returns::new(), began: Instant::now(), runs }
    }

    /// A worker for another thread.
    pub(super) fn with(&self, files: Files) -> Worker<S> {
        Worker::new(files, self.kept, Arc::clone(&self.states), self.inputs.clone(), self.runs.clone())
    }

    pub(super) fn serve_batches(&mut self, batches: &Receiver<Batch>) -> Result<(), String> {
        let (mut checked, mut is_low) = (Instant::now(), self.review_space(false));
        loop {
            match batches.recv_timeout(CHECK_EVERY.saturating_sub(checked.elapsed())) {
                Ok(Batch { ops }) => {
                    ops.iter().try_for_each(|op| self.perform_for_batch(op, &ops))?;
                    let syncs =
                        ops.iter().filter(|op| matches!(op, DiskOp::Sync { .. } | DiskOp::SyncDirectory));
                    let _ = self.inputs.send(Input::BatchDone { syncs: syncs.count() as u64 });
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
            if checked.elapsed() >= CHECK_EVERY {
                self.files.check_present().inspect_err(|what| self.report(what))?;
                self.files.refresh_origin();
                (checked, is_low) = (Instant::now(), self.review_space(is_low));
            }
        }
    }

    fn perform_for_batch(&mut self, op: &DiskOp, batch: &[DiskOp]) -> Result<(), String> {
        let DiskOp::Create { file, .. } = op else { return self.perform(op) };
        self.files.set_writes_zeros(is_worth_zeros(batch, file));
        while !self.perform_if_space(op)? {
            let Some(removal) = free_reserve(self) else { return self.perform(op) };
            self.perform(&removal)?;
        }
        Ok(())
    }

    /// Returns whether the disk is low, and reports a change. It has enough again only with a quarter more than the reserve, so that one
    /// segment does not switch this back and forth.
    fn review_space(&self, was_low: bool) -> bool {
        let least = self.kept.0.saturating_add(if was_low { self.kept.0 / 4 } else { 0 });
        let is_low = self.files.free_bytes().is_some_and(|free| free < least);
        if is_low != was_low {
            let _ = self.inputs.send(Input::DiskLow(is_low));
        }
        is_low
    }

    /// Runs a job, and gives it back. Returns whether the event loop is still there.
    pub(super) fn serve(&mut self, mut job: Job<S>) -> bool {
        self.run(&mut job);
        self.returns.add(job).is_none_or(|batch| self.inputs.send(Input::JobsDone(batch)).is_ok())
    }

    pub(super) fn run(&mut self, job: &mut Job<S>) {
        self.began = Instant::now();
        if let Err(what) = catch_panic(&mut || job.run(self)) {
            job.fail(&what);
        }
        // After a restart, thousands of reads in a row use the same segment. It stays open until the thread has no job.
        if job.kind() != JobKind::Read {
            self.release_files();
        }
    }

    pub(super) fn release_files(&mut self) {
        if let Err(what) = self.files.release() {
            self.report(&what);
        }
    }

    /// The event loop learns of a failure before it gets the job back, so the job must not join a batch that was sent earlier.
    fn report(&mut self, what: &str) {
        self.returns = Returns::new();
        // An operation may fail before the periodic check has seen that the directory is gone.
        let cause = self.files.check_present().err().unwrap_or_else(|| what.into());
        let _ = self.inputs.send(Input::DiskFailed(cause));
    }
}

/// After a panic the replica stops, so nothing calls its state machine again.
pub(super) fn catch_panic(call: &mut dyn FnMut()) -> Result<(), String> {
    catch_unwind(AssertUnwindSafe(call)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
        format!("it has panicked: {}", text.unwrap_or("see the log"))
    })
}

impl<S: Machine> Host<S> for Worker<S> {
    fn perform(&mut self, op: &DiskOp) -> Result<(), String> {
        self.files.perform(op).inspect_err(|what| self.report(what))
    }

    fn perform_if_space(&mut self, op: &DiskOp) -> Result<bool, String> {
        self.files.perform_if_space(op, self.kept.0, self.kept.1).inspect_err(|what| self.report(what))
    }

    fn read_from_medium(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.files.read_from_medium(file, offset, bytes)
    }

    fn open_state(&mut self, seat: &Seat) -> Result<S, StoreError> {
        let mut state = self.states.open(seat)?;
        match state.store().and_then(|_| self.files.limit_within(SPARE_DESCRIPTORS)) {
            Some(limit) => Err(StoreError::new(format_args!(
                "the process is near its limit of {limit} open files; raise that limit, or keep fewer replicas on this node"
            ))),
            None => Ok(state),
        }
    }

    fn remove_state(&mut self, seat: &Seat) -> Result<(), StoreError> {
        self.states.remove(seat)
    }

    fn is_time_up(&self) -> bool {
        self.began.elapsed() >= SLICE
    }
}

impl<S: Machine> Directory for Worker<S> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.files.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.files.read(file, offset, bytes)
    }
}
