//! The steps of handshakes as jobs. Each takes a fraction of a millisecond, or a hundred times more in an unoptimised build. So a host
//! may run them on another thread.
//!
//! Anything may happen to a peer while a job runs. The checks come after the job, so to the sessions it is a delay of the network.

use std::collections::VecDeque;

use raft_core::{Instant, Span};

use super::Secure;
use super::dropped::Dropped;

/// The most jobs under way: more than the rate limit lets through at once. Beyond that, the initiations of others are dropped.
const JOBS_MAX: usize = 1_024;
/// A peer is probably as slow as this member, and may have other handshakes to compute first. It gets so many times the length of a
/// job here before a handshake is begun again, which would discard its work.
const ALLOWANCE_FACTOR: u64 = 16;
/// A job may also take long because its thread was paused.
const ALLOWANCE_MAX: Span = Span::from_millis(2_000);

/// A computation that needs nothing of the sessions. It is `Sync` because [`Secure`] is.
pub(crate) struct Job(Box<dyn FnOnce() -> Computed + Send + Sync>);

/// What is left to do after a job. It gets the additional time that a peer is allowed for its own step.
pub(crate) struct Computed(Box<Rest>);

type Rest = dyn FnOnce(&mut Secure, Span) -> Result<(), Dropped> + Send;

impl Job {
    pub(crate) fn run(self) -> Computed {
        (self.0)()
    }
}

/// The jobs of a host that runs them itself.
#[derive(Default)]
pub(super) struct Jobs {
    queue: VecDeque<Job>,
    /// Queued or running.
    open: usize,
}

impl Secure {
    /// The next job. Run it on any thread, and pass its result to [`handle_computed`](Secure::handle_computed).
    pub(crate) fn poll_job(&mut self) -> Option<Job> {
        self.jobs.as_mut()?.queue.pop_front()
    }

    /// Takes the result of a job that ran for so long.
    pub(crate) fn handle_computed(&mut self, now: Instant, computed: Computed, took: Span) {
        self.advance(now);
        if let Some(jobs) = &mut self.jobs {
            jobs.open -= 1;
        }
        let allowance = Span(took.0.saturating_mul(ALLOWANCE_FACTOR)).min(ALLOWANCE_MAX);
        if let Err(reason) = (computed.0)(self, allowance) {
            self.dropped.count(reason);
        }
    }

    pub(super) fn has_room_for_job(&self) -> bool {
        self.jobs.as_ref().is_none_or(|jobs| jobs.open < JOBS_MAX)
    }

    /// Runs `step`, and then `rest` with its result: now, or as a job.
    pub(super) fn compute<T: Send + 'static>(
        &mut self,
        step: impl FnOnce() -> T + Send + Sync + 'static,
        rest: impl FnOnce(&mut Secure, T, Span) -> Result<(), Dropped> + Send + Sync + 'static,
    ) -> Result<(), Dropped> {
        let Some(jobs) = &mut self.jobs else { return rest(self, step(), Span(0)) };
        jobs.open += 1;
        jobs.queue.push_back(Job(Box::new(move || {
            let result = step();
            Computed(Box::new(move |secure, allowance| rest(secure, result, allowance)))
        })));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
