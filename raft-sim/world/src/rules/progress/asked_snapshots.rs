//! A snapshot that a host has asked for begins as soon as the manual says. A node that takes none goes on working, with a log that grows
//! for ever, so no other rule would notice.

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::node::Reading;
use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// No entry counts for fewer bytes.
const ENTRY_BYTES_LEAST: u64 = 32;

/// The snapshots that are asked for, and have not begun.
#[derive(Clone, Debug, Default)]
pub(crate) struct AskedSnapshots {
    is_asked: ByNode<bool>,
    /// The `pinned_bytes_max` of each process.
    pinned: ByNode<u64>,
}

impl AskedSnapshots {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, config } => {
                (self.is_asked[node], self.pinned[node]) = (false, config.pinned_bytes_max)
            }
            Fact::Reconfigured { node, config } => self.pinned[node] = config.pinned_bytes_max,
            Fact::SnapshotAsked { node } => self.is_asked[node] = true,
            // A frozen state that is damaged is dropped.
            Fact::SnapshotBegun { node, .. }
            | Fact::StateLost { node, .. }
            | Fact::Restored { node, was_lost: true, .. } => self.is_asked[node] = false,
            Fact::Rests { node, .. } if self.is_asked[node] => self.check_waiting(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// A node has nothing left to do, and has not begun the snapshot.
    fn check_waiting(&self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        let (replica, raft) = (&running.replica, running.replica.raft());
        let new = replica.applied().0.saturating_sub(raft.snapshot_last().index.0);
        let restores = running.reads.iter().any(|(_, (_, reading))| matches!(reading, Reading::Restore(_)));
        let is_busy = running.writing.is_some() || running.work.is_some() || restores;
        // A follower may wait for the copy of a state on disk, however long the log grows.
        let is_pinned =
            raft.is_leader() && (new * ENTRY_BYTES_LEAST <= self.pinned[node] || replica.is_on_disk());
        let is_impossible = replica.is_damaged()
            || replica.stopped().is_some()
            || running.put_off.is_some()
            || raft.configuration_at(replica.applied()).is_none_or(|then| then.voters.is_empty())
            || scene.env.deployment.may_overfill(2 * scene.cluster.nodes.len() as u64);
        if new == 0 || is_busy || is_pinned || is_impossible {
            return Ok(());
        }
        let what = format!(
            "n{} was asked for a snapshot and takes none, with {new} entries applied since the last one",
            node + 1
        );
        Err(Breach::new(FailureKind::Liveness, "snapshot-due", what))
    }
}
