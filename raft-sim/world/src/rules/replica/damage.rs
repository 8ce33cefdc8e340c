//! Damage is noticed, and nothing else is taken for damage.

use raft_core::Loaded;
use raft_core::replica::StopReason;
use raft_core::wire::WireError;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::env::network::PACKET;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// What a process makes of its disk and its datagrams.
#[derive(Clone, Debug, Default)]
pub(crate) struct Damage {
    /// The node that has just read damage.
    reader: Option<usize>,
}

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
            Fact::Decoded { node, is_corrupted: true, error: None, .. } => {
                ("wire-checksum", node, "took a datagram with a flipped bit".to_owned())
            }
            // Datagrams of two boots may contradict each other, and a packet may be for another link.
            Fact::Decoded { node, packet, is_corrupted: false, error: Some(error) }
                if *error != WireError::Inconsistent && knows_its_kind(scene, node, packet) =>
            {
                ("intact-datagram", node, format!("refuses a datagram that is whole: {error}"))
            }
            Fact::Loaded { node, loaded: Loaded::Damaged, .. } => {
                self.reader = Some(node);
                return Ok(());
            }
            Fact::Crashed { .. } => {
                self.reader = None;
                return Ok(());
            }
            Fact::Exhausted { node }
                if self.reader == Some(node)
                    && nodes[node].running().is_some_and(|it| it.replica.stopped().is_none()) =>
            {
                ("damage-read", node, "has read damaged data from its disk, and goes on".to_owned())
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

/// A host without links can't read their packets.
fn knows_its_kind(scene: Scene<'_>, node: usize, packet: u32) -> bool {
    let has_links = scene.cluster.nodes[node].running().is_some_and(|running| running.linked.is_some());
    has_links || !scene.env.network.packet(packet).bytes.starts_with(&PACKET)
}
