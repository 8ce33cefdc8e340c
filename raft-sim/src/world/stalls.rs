//! A node whose disk stands still leaves the leadership to the others: it does not campaign, and as a leader it steps down.
//!
//! Each stall of a run ends, and then the cluster works again. So the rules for progress do not notice a leader that sits it out.

use super::World;
use super::office::PATIENCE_TIMEOUTS;
use crate::failure::{Failure, FailureKind};
use crate::machine::Machine;
use crate::oracle::is_quorum;
use crate::workload::Workload;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// A node handled a tick.
    pub(super) fn check_stalled_leader(&self, node: usize) -> Result<(), Failure> {
        let Some(running) = self.nodes[node].running().filter(|running| running.leads) else { return Ok(()) };
        // Nobody could follow a sole voter.
        if is_quorum(running.replica.raft().configuration(), |member| member == self.members[node]) {
            return Ok(());
        }
        self.check_stall(node, PATIENCE_TIMEOUTS, "still leads")
    }

    /// A node begins a campaign.
    pub(super) fn check_stalled_candidate(&self, node: usize) -> Result<(), Failure> {
        self.check_stall(node, 1, "campaigns")
    }

    fn check_stall(&self, node: usize, timeouts: u64, does: &str) -> Result<(), Failure> {
        let is_long = |span: &u64| *span > timeouts * self.nodes[node].election_timeout;
        let Some(span) = self.stall_of(node).filter(is_long) else { return Ok(()) };
        let what = format!("n{} {does}, and its disk has finished nothing for {span} us", node + 1);
        Err(Failure::new(FailureKind::Invariant, "stalled-disk", what))
    }

    /// For how long one batch has kept a write of the core waiting, by the node's clock. The batch itself may be a seal, which the core does not see.
    fn stall_of(&self, node: usize) -> Option<u64> {
        let running = self.nodes[node].running()?;
        let span = self.nodes[node].clock.at(self.now).since(running.batch_began?);
        Some(span.min(running.replica.status().oldest_write?).0)
    }
}
