//! Processes that stop by themselves: the host ends them if a fault explains the reason.

use raft_core::replica::StopReason;
use raft_core::{Index, Raft};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Hooks, Host};
use crate::cluster::node::Running;
use crate::cluster::phase::LostQuorum;
use crate::cluster::versions::EARLIER;
use crate::counts::{Effect, Tally};
use crate::env::Crash;
use crate::exemptions::Exemption;
use crate::marks::Situation;
use crate::rules::fact::Fact;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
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
        let is_old = matches!(reason, StopReason::OldVersion { .. }) && self.is_too_old(node)?;
        if is_old || matches!(reason, StopReason::Undecodable { .. }) && self.began_too_old(node)? {
            return self.crash(node, Crash::Kill { down: None });
        }
        if matches!(reason, StopReason::Differs { .. }) {
            return self.stopped_for_difference(node);
        }
        // A member that was down until now may have heard a boot number that the node has taken again since.
        if matches!(reason, StopReason::SetBack { .. }) && self.cluster.nodes[node].repeats_boots {
            (self.cluster.nodes[node].damaged, self.cluster.nodes[node].was_set_back) = (true, true);
            self.note_quorum();
        }
        self.check(Fact::Stopped { node, reason: &reason })?;
        let is_news = self.rollbacks.end(node);
        self.watch.ended(Situation::SetBack, node);
        self.env.counts.add_many(Effect::SetBacksNoticed, is_news.into());
        self.crash(node, Crash::Kill { down: None })
    }

    /// A node has stopped because its state differs from that of a majority.
    fn stopped_for_difference(&mut self, node: usize) -> Result<(), Breach> {
        let is_outvoted =
            |running: &Running<'_>| self.rules.divergence.is_outvoted_by_right(&*running.replica);
        if !self.scene().differs(node) && self.cluster.nodes[node].running().is_some_and(is_outvoted) {
            self.excuse_all(Exemption::WrongMajority);
        }
        self.check(Fact::StoppedForDifference { node })?;
        self.env.counts.add(Effect::DivergencesNoticed);
        self.crash(node, Crash::Kill { down: None })?;
        self.cue(Cue::StoppedForDifference { node })
    }

    /// A node does not start from its disk, or has stopped, and says that its version is too old. Returns whether that is true.
    pub(super) fn is_too_old(&mut self, node: usize) -> Result<bool, Breach> {
        let is_true = self.cluster.versions.is_raised && self.cluster.versions.of(node) == EARLIER;
        if is_true {
            self.env.counts.add(Effect::OldVersionsStopped);
            self.cue(Cue::TooOld { node })?;
        }
        Ok(is_true)
    }

    /// Whether a node of the earlier version met a command of the newer one because it got the log from its beginning: it joined, or had lost
    /// its log.
    fn began_too_old(&mut self, node: usize) -> Result<bool, Breach> {
        let is_damaged = self.cluster.nodes[node].damaged;
        let begins = |raft: &Raft| {
            let (at, known) = &raft.configurations()[0];
            *at == Index(0) && (known.voters.is_empty() || is_damaged)
        };
        let begins = self.cluster.nodes[node].running().is_some_and(|running| begins(running.replica.raft()));
        Ok(begins && self.is_too_old(node)?)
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
