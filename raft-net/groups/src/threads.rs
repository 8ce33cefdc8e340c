//! The thread of the log, and a pool for each kind of job.

mod pool;
mod queues;
mod worker;

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};
use std::{io, thread};

use raft_core::journal::Batch;
use raft_groups::{Job, JobKind};
use raft_net::shared::Files;

use self::pool::Pool;
pub(crate) use self::queues::Finished;
use self::worker::{Worker, catch_panic};
use crate::config::GroupsConfig;
use crate::input::Input;
use crate::states::{Machine, States};

/// A job applies commands for so long. Once quick ones have taken so long in a round of the event loop, the others go to the pool.
const SLICE: Duration = Duration::from_millis(10);
/// As much as the main thread of a program has.
const STACK_BYTES: usize = 8 << 20;

/// The event loop's end of the threads. The groups bound the number of jobs.
pub(crate) struct Threads<S: Machine> {
    batches: Sender<Batch>,
    applies: Pool<S>,
    reads: Pool<S>,
    files: Pool<S>,
    /// It runs quick jobs, and is the model for new threads.
    inline: Worker<S>,
    /// How long quick jobs have taken in this round.
    spent: Duration,
    log_operation: Box<dyn Fn() -> Option<u64> + Send>,
    /// It closes when all threads have dropped their files and their states.
    ended: Receiver<!>,
}

impl<S: Machine> Threads<S> {
    pub(crate) fn start(
        config: &GroupsConfig,
        log: Files,
        states: &Arc<dyn States<S>>,
        inputs: &Sender<Input<S>>,
    ) -> io::Result<Threads<S>> {
        let ((runs, ended), (batches, waiting)) = (mpsc::channel(), mpsc::channel());
        let kept = (config.disk.reserve_bytes, config.options.segment_bytes);
        let inline =
            Worker::new(log.for_writer("groups-loop")?, kept, Arc::clone(states), inputs.clone(), runs);
        let spares = config.spare_threads;
        let applies = Pool::start("groups-apply", JobKind::Apply, config.apply_threads, spares, &inline)?;
        let files = Pool::start("groups-files", JobKind::Files, config.file_threads, spares, &inline)?;
        // A read calls no state machine.
        let reads = Pool::start("groups-read", JobKind::Read, config.read_threads, 0, &inline)?;
        let (log_operation, mut writer) = (log.watch(), inline.with(log));
        spawn("groups-log", Box::new(move || _ = writer.serve_batches(&waiting)))?;
        Ok(Threads { batches, applies, reads, files, inline, spent: Duration::ZERO, log_operation, ended })
    }

    /// If the thread has ended, it has reported a failure.
    pub(crate) fn perform(&self, batch: Batch) {
        let _ = self.batches.send(batch);
    }

    /// Returns the job if it has ended already. Otherwise it waits for [`submit_jobs`](Threads::submit_jobs).
    pub(crate) fn run(&mut self, mut job: Job<S>) -> Option<Job<S>> {
        if job.kind() == JobKind::Apply && S::IS_QUICK && self.spent < SLICE {
            self.inline.run(&mut job);
            self.spent += self.inline.began.elapsed();
            return Some(job);
        }
        self.pool_of(&job).add_job(job);
        None
    }

    /// Hands the new jobs of each pool to its threads, as one batch.
    pub(crate) fn submit_jobs(&mut self) {
        for pool in [&mut self.applies, &mut self.reads, &mut self.files] {
            pool.submit_batch();
        }
    }

    /// Applies the commands of a quick state machine on this thread, unless those have used up the time of this round.
    pub(crate) fn apply_in_place(&mut self, apply: &mut dyn FnMut()) -> Result<(), String> {
        if self.spent >= SLICE {
            return Ok(());
        }
        let began = Instant::now();
        let applied = catch_panic(apply);
        self.spent += began.elapsed();
        applied
    }

    /// A job has come back from its pool.
    pub(crate) fn note_done(&mut self, job: &Job<S>) {
        self.pool_of(job).load -= 1;
    }

    fn pool_of(&mut self, job: &Job<S>) -> &mut Pool<S> {
        match job.kind() {
            JobKind::Apply => &mut self.applies,
            JobKind::Read => &mut self.reads,
            JobKind::Files | _ => &mut self.files,
        }
    }

    pub(crate) fn end_round(&mut self) {
        self.spent = Duration::ZERO;
    }

    /// Replaces the threads that are stuck since the last call. Returns whether jobs wait for which no thread is left.
    pub(crate) fn replace_stuck(&mut self) -> bool {
        self.applies.look(&self.inline) | self.files.look(&self.inline)
    }

    /// The disk operation under way on each thread.
    pub(crate) fn operations(&self) -> Vec<Option<u64>> {
        let mut operations = vec![(self.log_operation)()];
        for pool in [&self.applies, &self.reads, &self.files] {
            operations.extend(pool.operations());
        }
        operations
    }

    /// Ends all writing, and the threads. The channel closes when they have ended.
    pub(crate) fn close(self) -> Receiver<!> {
        self.inline.files.closer()();
        self.ended
    }
}

/// Starts a thread on which a state machine finds the runtime and the span of the caller.
pub(crate) fn spawn(name: &str, run: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    let (runtime, span) = (tokio::runtime::Handle::current(), tracing::Span::current());
    let thread = thread::Builder::new().name(name.into()).stack_size(STACK_BYTES).spawn(move || {
        let _context = (runtime.enter(), span.enter());
        run();
    });
    thread.map(drop)
}
