//! The threads for one kind of job. One that is stuck while jobs wait is replaced, and ends when its job does.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Weak};

use raft_groups::{Job, JobKind};

use super::queues::Waiting;
use super::spawn;
use super::worker::Worker;
use crate::pulse::Pulse;
use crate::states::Machine;

pub(super) struct Pool<S: Machine> {
    name: &'static str,
    kind: JobKind,
    /// The jobs of this round of the event loop. The threads get them together.
    batch: Vec<Job<S>>,
    queue: Arc<Waiting<Job<S>>>,
    /// Jobs that wait or run.
    pub(super) load: usize,
    /// Their number is fixed, since the watchdog knows a thread by its place.
    places: Vec<Option<Thread>>,
}

struct Thread {
    /// Gone when the thread has ended.
    signs: Weak<Signs>,
    /// Its job at the last look.
    seen: Option<u64>,
    operation: Box<dyn Fn() -> Option<u64> + Send>,
}

#[derive(Default)]
struct Signs {
    pulse: Pulse,
    is_replaced: AtomicBool,
}

impl<S: Machine> Pool<S> {
    pub(super) fn start(
        name: &'static str,
        kind: JobKind,
        threads: usize,
        spares: usize,
        model: &Worker<S>,
    ) -> io::Result<Pool<S>> {
        let (queue, places) = (Arc::new(Waiting::new()), (0..threads + spares).map(|_| None).collect());
        let mut pool = Pool { name, kind, batch: Vec::new(), queue, load: 0, places };
        for _ in 0..threads {
            pool.add_thread(model)?;
        }
        Ok(pool)
    }

    pub(super) fn add_job(&mut self, job: Job<S>) {
        self.batch.push(job);
        self.load += 1;
    }

    pub(super) fn submit_batch(&mut self) {
        if !self.batch.is_empty() {
            self.queue.submit(&mut self.batch);
        }
    }

    fn add_thread(&mut self, model: &Worker<S>) -> io::Result<()> {
        let Some(place) = self.places.iter().position(Option::is_none) else {
            return Err(io::ErrorKind::QuotaExceeded.into());
        };
        let files = if self.kind == JobKind::Files {
            model.files.for_writer(self.name)?
        } else {
            model.files.for_reader(self.name)
        };
        let (signs, queue) = (Arc::default(), Arc::clone(&self.queue));
        let thread = Thread { signs: Arc::downgrade(&signs), seen: None, operation: files.watch() };
        let worker = model.with(files);
        spawn(self.name, Box::new(move || serve(worker, &queue, &signs)))?;
        self.places[place] = Some(thread);
        Ok(())
    }

    /// Replaces the threads that are in the same job as at the last look, if a job waits. Returns whether jobs wait, and all threads stay stuck.
    pub(super) fn look(&mut self, model: &Worker<S>) -> bool {
        let (mut stuck, mut threads, mut is_served) = (Vec::new(), 0, false);
        for place in &mut self.places {
            let Some(thread) = place else { continue };
            let Some(signs) = thread.signs.upgrade() else {
                *place = None;
                continue;
            };
            threads += 1;
            match (signs.is_replaced.load(SeqCst), signs.pulse.stands_still(&mut thread.seen)) {
                (true, _) => {}
                (false, true) => stuck.push(signs),
                (false, false) => is_served = true,
            }
        }
        if self.load <= threads {
            return false;
        }
        for signs in stuck {
            if self.add_thread(model).is_ok() {
                tracing::warn!(pool = self.name, "a job is slow or stuck; a spare thread takes the others");
                signs.is_replaced.store(true, SeqCst);
                is_served = true;
            }
        }
        !is_served
    }

    /// The disk operation under way at each place.
    pub(super) fn operations(&self) -> impl Iterator<Item = Option<u64>> {
        self.places.iter().map(|place| (place.as_ref()?.operation)())
    }
}

/// Drops the jobs that wait. Otherwise a stuck thread would keep the stores of other groups open.
impl<S: Machine> Drop for Pool<S> {
    fn drop(&mut self) {
        self.queue.close();
    }
}

fn serve<S: Machine>(mut worker: Worker<S>, queue: &Waiting<Job<S>>, signs: &Signs) {
    while !signs.is_replaced.load(SeqCst)
        && let Some(job) = queue.next(prefetch, || worker.release_files())
    {
        signs.pulse.begin();
        if !worker.serve(job) {
            return;
        }
        signs.pulse.end();
    }
}

/// Another thread may take these jobs, but a burst of short jobs is mostly done by the thread that wakes first.
fn prefetch<S: Machine>(jobs: &VecDeque<Job<S>>) {
    Job::prefetch_next([0, 1, 2, 3].map(|position| jobs.get(position)));
}
