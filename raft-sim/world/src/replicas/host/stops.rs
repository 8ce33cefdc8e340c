//! Processes that stop by themselves: the host ends them if a fault explains the reason.

use raft_core::replica::StopReason;
use raft_core::{Index, Raft};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Hooks, Host};
use crate::cluster::phase::LostQuorum;
use crate::cluster::versions::EARLIER;
use crate::env::Crash;
use crate::rules::fact::{Fact, StopCause};

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A node has stopped itself. That is right if its disk was set back. Faults of disks are other causes, and whoever injects one
    /// expects it.
    pub(super) fn end_if_stopped(&mut self, node: usize) -> Result<(), Breach> {
        let reason =
            self.cluster.nodes[node].running().and_then(|running| running.replica.stopped().cloned());
        // A sole voter stops before it has said that it leads.
        let is_stateless = self.cluster.nodes[node]
            .running()
            .is_some_and(|running| running.replica.raft().is_leader() && running.replica.is_damaged());
        if is_stateless && matches!(reason, Some(StopReason::Snapshot { .. })) {
            self.tell(Fact::StopExplained { node, by: StopCause::NoState })?;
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
        self.tell(Fact::Stops { node, reason: &reason })?;
        if self.note_end_of_epoch(node, &reason) {
            return self.crash(node, Crash::Kill { down: None });
        }
        let is_old = matches!(reason, StopReason::OldVersion { .. }) && self.is_too_old(node)?;
        if is_old || matches!(reason, StopReason::Undecodable { .. }) && self.began_too_old(node)? {
            return self.crash(node, Crash::Kill { down: None });
        }
        if matches!(reason, StopReason::Differs { .. }) {
            self.tell(Fact::StoppedForDifference { node })?;
            self.crash(node, Crash::Kill { down: None })?;
            return self.cue(Cue::StoppedForDifference { node });
        }
        self.tell(Fact::Stopped { node, reason: &reason })?;
        self.crash(node, Crash::Kill { down: None })
    }

    /// A node does not start from its disk, or has stopped, and says that its version is too old. Returns whether that is true.
    pub(super) fn is_too_old(&mut self, node: usize) -> Result<bool, Breach> {
        let is_true = self.cluster.versions.is_raised && self.cluster.versions.of(node) == EARLIER;
        if is_true {
            self.tell(Fact::StopExplained { node, by: StopCause::OldVersion })?;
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
        self.note(Fact::StopExplained { node, by: StopCause::EpochOver });
        self.env.machines[node].condition.abandoned = self.env.choices.below(self.env.fault_stream, 2) == 0;
        self.cluster.nodes[node].damaged = true; // Its disk is marked.
        true
    }
}
