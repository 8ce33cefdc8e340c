//! Passes jobs between the event loop and the threads in batches, because waking a thread costs more than a typical job does.
//!
//! A thread still takes its jobs one at a time, and returns each one as soon as it ends. So a job that hangs holds up no other job.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};

/// The jobs that wait for a thread of a pool.
pub(super) struct Waiting<T> {
    /// `None` once the pool is closed.
    jobs: Mutex<Option<VecDeque<T>>>,
    has_changed: Condvar,
}

impl<T> Waiting<T> {
    pub(super) fn new() -> Waiting<T> {
        Waiting { jobs: Mutex::new(Some(VecDeque::new())), has_changed: Condvar::new() }
    }

    /// Adds all jobs of `batch`, and wakes the threads once.
    pub(super) fn submit(&self, batch: &mut Vec<T>) {
        let count = batch.len();
        if let Some(jobs) = lock(&self.jobs).as_mut() {
            jobs.extend(batch.drain(..));
        }
        if count == 1 { self.has_changed.notify_one() } else { self.has_changed.notify_all() }
    }

    /// Takes a job, and shows those behind it to `look_ahead`. If none is there, it calls `before_waiting` and waits. Returns `None` once the
    /// pool is closed.
    pub(super) fn next(&self, look_ahead: fn(&VecDeque<T>), before_waiting: impl FnOnce()) -> Option<T> {
        if let Some(jobs) = lock(&self.jobs).as_mut()
            && let Some(job) = jobs.pop_front()
        {
            look_ahead(jobs);
            return Some(job);
        }
        before_waiting();
        let is_empty = |jobs: &mut Option<VecDeque<T>>| jobs.as_ref().is_some_and(VecDeque::is_empty);
        self.has_changed.wait_while(lock(&self.jobs), is_empty).ok()?.as_mut()?.pop_front()
    }

    /// Drops the jobs that wait, and lets the threads end.
    pub(super) fn close(&self) {
        let dropped = lock(&self.jobs).take();
        self.has_changed.notify_all();
        drop(dropped);
    }
}

/// Finished jobs of one thread, on their way to the event loop. The thread adds to the batch until the event loop takes it.
pub(crate) struct Finished<T>(Arc<Mutex<Vec<T>>>);

impl<T> Finished<T> {
    pub(crate) fn take(self) -> Vec<T> {
        std::mem::take(&mut lock(&self.0))
    }
}

/// A thread's end of its latest batch of finished jobs.
pub(super) struct Returns<T>(Weak<Mutex<Vec<T>>>);

impl<T> Returns<T> {
    pub(super) fn new() -> Returns<T> {
        Returns(Weak::new())
    }

    /// Adds a job to the latest batch. If that was taken already, it returns a new batch, which the caller must send.
    pub(super) fn add(&mut self, job: T) -> Option<Finished<T>> {
        if let Some(batch) = self.0.upgrade() {
            let mut jobs = lock(&batch);
            if !jobs.is_empty() {
                jobs.push(job);
                return None;
            }
        }
        let batch = Arc::new(Mutex::new(vec![job]));
        self.0 = Arc::downgrade(&batch);
        Some(Finished(batch))
    }
}

/// No code that can panic runs under these locks.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
