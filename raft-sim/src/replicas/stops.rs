//! Processes that stop by themselves: the host ends them if a fault explains the reason.

use raft_core::replica::StopReason;

use super::Host;
use super::faults::{divergence, versions};
use crate::cluster::phase::LostQuorum;
use crate::counts::{Effect, Tally};
use crate::env::Crash;
use crate::failure::{Breach, FailureKind};
use crate::marks::Situation;

impl Host<'_, '_> {
    /// A node has stopped itself. That is right if its disk was set back. Faults of disks are other causes, and whoever injects one
    /// expects it.
    pub(super) fn note_stop(&mut self, node: usize) -> Result<(), Breach> {
        let reason =
            self.cluster.nodes[node].running().and_then(|running| running.replica.stopped().cloned());
        // A sole voter stops before it has said that it leads.
        let is_stateless = self.cluster.nodes[node]
            .running()
            .is_some_and(|running| running.replica.raft().is_leader() && running.replica.is_damaged());
        if is_stateless && matches!(reason, Some(StopReason::Snapshot { .. })) {
            self.env.counts.tally(Tally::DamagedLeadersStopped);
            return self.crash(node, Crash::Kill { down: None });
        }
        let Some(
            reason @ (StopReason::SetBack { .. }
            | StopReason::Differs { .. }
            | StopReason::OldVersion { .. }
            | StopReason::Undecodable { .. }
            | StopReason::EpochOver { .. }
            | StopReason::Contradicted { .. }),
        ) = reason
        else {
            return Ok(());
        };
        self.env.trace(Some(node), "stopped", || reason.to_string());
        if self.note_end_of_epoch(node, &reason) {
            return self.crash(node, Crash::Kill { down: None });
        }
        let is_old = matches!(reason, StopReason::OldVersion { .. }) && versions::is_too_old(self, node);
        if is_old || matches!(reason, StopReason::Undecodable { .. }) && versions::began_too_old(self, node) {
            return self.crash(node, Crash::Kill { down: None });
        }
        if matches!(reason, StopReason::Differs { .. }) {
            return divergence::stopped_for_difference(self, node);
        }
        // A member that was down until now may have heard a boot number that the node has taken again since.
        if matches!(reason, StopReason::SetBack { .. }) && self.cluster.nodes[node].repeats_boots {
            (self.cluster.nodes[node].damaged, self.cluster.nodes[node].was_set_back) = (true, true);
            self.note_quorum();
        }
        // It may stop again: other members may have heard of higher boots.
        if !self.cluster.nodes[node].was_set_back || !matches!(reason, StopReason::SetBack { .. }) {
            let what = format!("n{} stopped: {reason}", node + 1);
            return Err(Breach::new(FailureKind::Invariant, "stopped", what).at(node));
        }
        let is_news = self.faults.set_back.end(node);
        self.watch.ended(Situation::SetBack, node);
        self.env.counts.add_many(Effect::SetBacksNoticed, is_news.into());
        self.crash(node, Crash::Kill { down: None })
    }

    /// Whether a node of the old epoch stopped because it is over. Half of the time its supervisor starts it again.
    fn note_end_of_epoch(&mut self, node: usize, reason: &StopReason) -> bool {
        let is_over = |lost: &LostQuorum| *reason == StopReason::EpochOver { epoch: lost.epoch };
        if !self.cluster.lost_quorum.as_ref().is_some_and(is_over) {
            return false;
        }
        self.env.counts.add(Effect::EpochsOver);
        self.env.machines[node].condition.abandoned = self.env.choices.below(self.env.fault_stream, 2) == 0;
        self.cluster.nodes[node].damaged = true; // Its disk is marked.
        true
    }
}
