//! What the engine gives the thread of the state machine, and takes from it.

use raft_core::replica::store::StoreError;
use raft_core::replica::{StateMachine, Work};

use super::Engine;
use crate::error::StopReason;
use crate::event_loop::applying::Report;

impl<S: StateMachine> Engine<S> {
    /// The next work for the state machine. All actions were polled.
    pub(in crate::event_loop) fn poll_work(&mut self) -> Option<Work<S>> {
        self.replica.poll_work()
    }

    /// Handles a report of the thread; none if the state machine has panicked.
    pub(in crate::event_loop) fn handle_report(&mut self, report: Option<Report<S>>) {
        self.is_published = false;
        let now = self.clock.now();
        match report {
            Some(Report::Worked(worked)) => self.replica.handle_worked(now, worked),
            Some(Report::Inspected(answer, applied, reply)) => {
                self.publish(now);
                let mut status = self.status.borrow().clone();
                status.raft.applied = applied;
                let _ = reply.send((answer, status));
            }
            Some(Report::Failed(error)) => self.replica.handle_applier_failed(now, error),
            None => {
                self.replica.handle_applier_failed(now, StoreError::new("the state machine has panicked"));
                self.stopped.get_or_insert(StopReason::Broken);
            }
        }
    }
}
