//! Damage is noticed, and nothing else is taken for damage.
//!
//! `intact-datagram` lets a node refuse a packet of a link as inconsistent, because it may have gone astray. `damage-read` does not judge
//! the restore of a detached replica.

use raft_core::Loaded;
use raft_core::replica::StopReason;
use raft_core::wire::WireError;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;

/// What a process makes of its disk and its datagrams.
#[derive(Clone, Debug, Default)]
pub(crate) struct Damage {
    /// The node that has just read damage.
    reader: Option<usize>,
    /// A recovery has repaired the disk, and no fault has struck it since.
    is_repaired: ByNode<bool>,
    /// The members that have stopped it since then for what they had heard, as bits.
    witnesses: ByNode<u16>,
}

impl Damage {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        let nodes = &scene.cluster.nodes;
        let (rule, node, does) = match fact {
            Fact::Decoded { node, is_corrupted: true, error: None, .. } => {
                ("wire-checksum", node, "took a datagram with a flipped bit".to_owned())
            }
            Fact::Decoded { node, is_corrupted: false, error: Some(error), .. }
                if *error != WireError::Inconsistent =>
            {
                ("intact-datagram", node, format!("rejects an intact datagram: {error}"))
            }
            // A later snapshot may have replaced its file.
            Fact::RestoreFailed { node, last }
                if scene.raft(node).is_some_and(|raft| raft.snapshot_last() > last) =>
            {
                return Ok(());
            }
            Fact::Loaded { node, loaded: Loaded::Damaged, .. }
            | Fact::Loaded { node, has_failed: true, .. }
            | Fact::RestoreFailed { node, .. } => {
                self.reader = Some(node);
                return Ok(());
            }
            Fact::Crashed { .. } => {
                self.reader = None;
                return Ok(());
            }
            Fact::Exhausted { node }
                if self.reader == Some(node)
                    && scene.running(node).is_some_and(|it| it.replica.stopping().is_none()) =>
            {
                ("damage-read", node, "has read damaged data from its disk, and goes on".to_owned())
            }
            Fact::Damaged { node, .. } | Fact::RolledBack { node, .. } | Fact::Shortened { node } => {
                (self.is_repaired[node], self.witnesses[node]) = (false, 0);
                return Ok(());
            }
            Fact::Recovered { node, .. } => {
                self.is_repaired[node] = true;
                return Ok(());
            }
            Fact::MetDamage { node } if self.is_repaired[node] => (
                "repair-lasts",
                node,
                "finds damage, and no fault has struck its disk since its last start".to_owned(),
            ),
            Fact::Recovers { node, restored, .. }
                if restored.hard_state().abstaining && !nodes[node].damaged =>
            {
                ("abstaining", node, "abstains, although its disk is intact".to_owned())
            }
            // It might have voted.
            Fact::ReadRuin { node, files, starts: true } => (
                "ruined-disk",
                node,
                format!("starts, and each sector of {} is damaged", files.join(" and ")),
            ),
            Fact::FoundDamage { node, damaged, has_failed: false }
                if !nodes[node].rotten.contains(&damaged.name()) =>
            {
                ("scrub", node, format!("reports damage in an intact file: {damaged}"))
            }
            // It may stop again: other members may have heard of higher boots.
            Fact::Stopped { node, reason: StopReason::SetBack { witness } } if nodes[node].was_set_back => {
                let bit = scene.node_of(*witness).map_or(0, |it| 1 << it);
                let is_again = self.witnesses[node] & bit != 0;
                self.witnesses[node] |= bit;
                // There, old datagrams tell the witness of higher boots at any time.
                if !is_again || scene.env.setup.is_reckless {
                    return Ok(());
                }
                ("repair-lasts", node, format!("stops again for a rollback of which {witness} has told it"))
            }
            Fact::StoppedAtRead { node, has_failed, .. } if has_failed || nodes[node].damaged => {
                return Ok(());
            }
            Fact::Stopped { node, reason } | Fact::StoppedAtRead { node, reason, .. } => {
                ("stopped", node, format!("stopped: {reason}"))
            }
            _ => return Ok(()),
        };
        Err(Breach::new(FailureKind::Invariant, rule, format!("n{} {does}", node + 1)))
    }
}
