//! Damage is noticed, and nothing else is taken for damage.

use raft_core::replica::StopReason;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// What a process makes of its disk and its datagrams.
#[derive(Clone, Debug, Default)]
pub(crate) struct Damage;

impl Damage {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        let nodes = &scene.cluster.nodes;
        let (rule, node, does) = match fact {
            Fact::Decoded { node, is_corrupted: true, is_taken: true, .. } => {
                ("wire-checksum", node, "took a datagram with a flipped bit".to_owned())
            }
            Fact::Recovers { node, restored, .. }
                if restored.hard_state().abstaining && !nodes[node].damaged =>
            {
                ("abstaining", node, "abstains, and its disk is whole".to_owned())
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
                ("scrub", node, format!("reports damage in a file that is whole: {damaged}"))
            }
            // It may stop again: other members may have heard of higher boots.
            Fact::Stopped { node, reason: StopReason::SetBack { .. } } if nodes[node].was_set_back => {
                return Ok(());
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
