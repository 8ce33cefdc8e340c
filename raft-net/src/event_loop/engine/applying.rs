//! What the engine gives the thread of the state machine, and takes from it.

use raft_core::Status;
use raft_core::replica::store::StoreError;

use super::Engine;
use crate::error::StopReason;
use crate::event_loop::applying::{Report, Turn};

/// So many entries that wait for the state machine are worth a work at once.
const WAITING_MAX: u64 = 1_024;

impl Engine {
    /// What the thread of the state machine needs to be told, if anything. All actions were polled.
    pub(in crate::event_loop) fn poll_work(&mut self, is_quick: bool) -> Option<Turn> {
        let is_urgent = is_quick || self.open_requests() > 0 || self.is_behind();
        let work = self.node.replica_mut().poll_work();
        (work.is_some() || is_urgent).then_some(Turn { work, is_urgent })
    }

    /// Whether the apply queue is full, or long.
    fn is_behind(&self) -> bool {
        let Status { commit, durable, applying, applied, .. } = self.node.replica().status();
        applying < commit.min(durable) || applying.0 - applied.0 >= WAITING_MAX
    }

    pub(in crate::event_loop) fn handle_report(&mut self, report: Report) {
        self.is_published = false;
        let now = self.clock.now();
        match report {
            Report::Worked(worked) => self.node.handle_worked(now, worked),
            Report::Hashed(measured) => self.node.handle_hashed(now, measured),
            Report::Inspected(answer, applied, reply) => {
                self.publish(now);
                let mut status = self.status.borrow().clone();
                status.raft.applied = applied;
                let _ = reply.send((answer, status));
            }
            Report::Scrubbed(next) => {
                self.scrubbed.bytes += self.node.scrubber().finish_store(now, next);
                self.counters.scrubbed(self.scrubbed);
            }
            Report::Failed(error) => self.node.replica_mut().handle_applier_failed(now, error),
            Report::Panicked => {
                self.node
                    .replica_mut()
                    .handle_applier_failed(now, StoreError::new("the state machine has panicked"));
                self.stopped.get_or_insert(StopReason::Broken);
            }
        }
    }
}
