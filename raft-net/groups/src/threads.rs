//! The thread of the log, and a pool for each kind of job.

use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{io, thread};

use raft_core::journal::{Batch, Directory, DiskOp, ReadFailed};
use raft_core::replica::store::StoreError;
use raft_groups::{Host, Job, JobKind, Seat};
use raft_net::shared::Files;

use crate::config::GroupsConfig;
use crate::input::Input;
use crate::states::{Machine, States};

/// A job applies commands for so long. Once quick ones have taken so long in a round of the event loop, the others go to the pool.
const SLICE: Duration = Duration::from_millis(10);
/// How often the thread of the log looks whether its files are still there.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// As much as the main thread of a program has.
const STACK_BYTES: usize = 8 << 20;

/// The event loop's end of the threads. The groups bound the number of jobs.
pub(crate) struct Threads<S: Machine> {
    batches: Sender<Batch>,
    applies: Sender<Job<S>>,
    reads: Sender<Job<S>>,
    files: Sender<Job<S>>,
    inline: Worker<S>,
    /// How long quick jobs have taken in this round.
    spent: Duration,
    watches: Vec<Box<dyn Fn() -> Option<u64> + Send>>,
    end_writing: Box<dyn Fn() + Send>,
    /// It closes when all threads have dropped their files and their states.
    ended: Receiver<Infallible>,
}

impl<S: Machine> Threads<S> {
    pub(crate) fn start(
        config: &GroupsConfig,
        log: Files,
        states: &Arc<dyn States<S>>,
        inputs: &Sender<Input<S>>,
    ) -> io::Result<Threads<S>> {
        let ((runs, ended), mut watches) = (mpsc::channel(), vec![log.watch()]);
        let worker = |files| Worker {
            files,
            states: Arc::clone(states),
            inputs: inputs.clone(),
            began: Instant::now(),
            _runs: runs.clone(),
        };
        let mut pool = |name, threads, kind| {
            let (sender, jobs) = mpsc::channel();
            let jobs = Arc::new(Mutex::new(jobs));
            for _ in 0..threads {
                let files = if kind == JobKind::Files { log.for_writer(name)? } else { log.for_reader(name) };
                watches.push(files.watch());
                let (worker, jobs) = (worker(files), Arc::clone(&jobs));
                spawn(name, Box::new(move || worker.serve_jobs(jobs)))?;
            }
            io::Result::Ok(sender)
        };
        let applies = pool("groups-apply", config.apply_threads, JobKind::Apply)?;
        let reads = pool("groups-read", config.read_threads, JobKind::Read)?;
        let files = pool("groups-files", config.file_threads, JobKind::Files)?;
        let (inline, end_writing) = (worker(log.for_reader("groups-loop")), log.closer());
        let ((batches, waiting), mut writer) = (mpsc::channel(), worker(log));
        spawn("groups-log", Box::new(move || _ = writer.serve_batches(&waiting)))?;
        Ok(Threads {
            batches,
            applies,
            reads,
            files,
            inline,
            spent: Duration::ZERO,
            watches,
            end_writing,
            ended,
        })
    }

    /// If the thread has ended, it has reported a failure.
    pub(crate) fn perform(&self, batch: Batch) {
        let _ = self.batches.send(batch);
    }

    /// Returns the job if it has ended already.
    pub(crate) fn run(&mut self, mut job: Job<S>) -> Option<Job<S>> {
        let pool = match job.kind() {
            JobKind::Apply if S::IS_QUICK && self.spent < SLICE => {
                self.inline.run(&mut job);
                self.spent += self.inline.began.elapsed();
                return Some(job);
            }
            JobKind::Apply => &self.applies,
            JobKind::Read => &self.reads,
            JobKind::Files | _ => &self.files,
        };
        pool.send(job).err().map(|unsent| unsent.0)
    }

    pub(crate) fn end_round(&mut self) {
        self.spent = Duration::ZERO;
    }

    /// The disk operation under way on each thread.
    pub(crate) fn operations(&self) -> Vec<Option<u64>> {
        self.watches.iter().map(|watch| watch()).collect()
    }

    /// Ends all writing, and the threads. The channel closes when they have ended.
    pub(crate) fn close(self) -> Receiver<Infallible> {
        (self.end_writing)();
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

struct Worker<S: Machine> {
    files: Files,
    states: Arc<dyn States<S>>,
    inputs: Sender<Input<S>>,
    /// When its job began.
    began: Instant,
    /// The last field, so it is dropped after the lock of the directory.
    _runs: Sender<Infallible>,
}

impl<S: Machine> Worker<S> {
    fn serve_batches(&mut self, batches: &Receiver<Batch>) -> Result<(), String> {
        let mut checked = Instant::now();
        loop {
            match batches.recv_timeout(CHECK_EVERY.saturating_sub(checked.elapsed())) {
                Ok(Batch { ops }) => {
                    ops.iter().try_for_each(|op| self.perform(op))?;
                    let syncs =
                        ops.iter().filter(|op| matches!(op, DiskOp::Sync { .. } | DiskOp::SyncDirectory));
                    let _ = self.inputs.send(Input::BatchDone { syncs: syncs.count() as u64 });
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
            if checked.elapsed() >= CHECK_EVERY {
                self.files.check_present().inspect_err(|what| self.report(what))?;
                checked = Instant::now();
            }
        }
    }

    fn serve_jobs(mut self, jobs: Arc<Mutex<Receiver<Job<S>>>>) {
        while let Some(mut job) = jobs.lock().ok().and_then(|jobs| jobs.recv().ok()) {
            self.run(&mut job);
            if self.inputs.send(Input::JobDone(job)).is_err() {
                return;
            }
        }
    }

    fn run(&mut self, job: &mut Job<S>) {
        self.began = Instant::now();
        // The panic drops the state, so nothing calls that again.
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| job.run(self))) {
            let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
            job.fail(&format!("it has panicked: {}", text.unwrap_or("see the log")));
        }
        if let Err(what) = self.files.release() {
            self.report(&what);
        }
    }

    /// The event loop learns of a failure before it gets the job back.
    fn report(&self, what: &str) {
        let _ = self.inputs.send(Input::DiskFailed(what.into()));
    }
}

impl<S: Machine> Host<S> for Worker<S> {
    fn perform(&mut self, op: &DiskOp) -> Result<(), String> {
        self.files.perform(op).inspect_err(|what| self.report(what))
    }

    fn open_state(&mut self, seat: &Seat) -> Result<S, StoreError> {
        self.states.open(seat)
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
