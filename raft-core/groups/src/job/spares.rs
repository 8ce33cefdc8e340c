//! Reuses the allocations of finished jobs.
//!
//! Jobs begin and end in bursts of hundreds. An allocator keeps only a few freed blocks at hand, and merges and splits the others.

use alloc::boxed::Box;
use alloc::vec::Vec;

use raft_core::replica::StateMachine;
use raft_core::shared::prefetch;

use super::{Job, Parts, Task};
use crate::action::Seat;
use crate::log::Slot;

/// They take about half a megabyte.
const SPARES_MAX: usize = 1_024;

#[allow(clippy::vec_box, reason = "the boxes are what it keeps")]
pub(crate) struct Spares<S: StateMachine>(Vec<Box<Parts<S>>>);

impl<S: StateMachine> Spares<S> {
    pub(crate) fn new() -> Spares<S> {
        Spares(Vec::new())
    }

    /// A job of a replica.
    #[inline]
    pub(crate) fn job(&mut self, of: (Seat, Slot), task: Task<S>) -> Job<S> {
        let Some(mut parts) = self.0.pop() else { return Job::new(Some(of), task) };
        self.0.last().into_iter().for_each(|next| prefetch(&**next));
        *parts = Parts::new(Some(of), task);
        Job(parts)
    }

    /// Frees all of them.
    pub(crate) fn clear(&mut self) {
        self.0 = Vec::new();
    }

    /// Keeps a job whose result has been taken.
    #[inline]
    pub(crate) fn keep(&mut self, job: Job<S>) {
        if self.0.len() < SPARES_MAX {
            self.0.push(job.0);
        }
    }
}
