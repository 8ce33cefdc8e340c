//! A snapshot begins as soon as the manual says: when a host has asked for it, or `snapshot_after_bytes` are applied. A node that takes none
//! goes on working, with a log that grows for ever, so hardly any other rule would notice.

use raft_core::journal::DiskOp;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::node::{Reading, Running};
use crate::cluster::{ByNode, Scene};
use crate::disk_ops::SNAPSHOTS;
use crate::machine::ESTIMATE_MAX;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// No entry counts for fewer bytes.
pub(super) const ENTRY_BYTES_LEAST: u64 = 32;

/// What each process has applied since its last snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct DueSnapshots {
    nodes: ByNode<Due>,
    /// The longest snapshot of any node, or estimate of one.
    longest: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Due {
    is_asked: bool,
    /// Its `pinned_bytes_max`.
    pinned: u64,
    /// The padding of its commands since it last began or restored a snapshot.
    padding: u64,
}

impl DueSnapshots {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, config } => {
                self.nodes[node] = Due { pinned: config.pinned_bytes_max, ..Due::default() }
            }
            // Nobody has counted the entries since the checkpoint, so the next one is due at once.
            Fact::Opened { node, index, covered, .. } => {
                let fits =
                    scene.cluster.nodes[node].running().is_some_and(|it| it.replica.misfit().is_none());
                self.nodes[node].is_asked = fits && index > covered
            }
            Fact::Reconfigured { node, config } => self.nodes[node].pinned = config.pinned_bytes_max,
            Fact::SnapshotAsked { node } => self.nodes[node].is_asked = true,
            Fact::Applied { node, applied } => self.nodes[node].padding += applied.padding_bytes,
            Fact::SnapshotBegun { node, length, .. } => {
                self.longest = self.longest.max(length);
                (self.nodes[node].is_asked, self.nodes[node].padding) = (false, 0)
            }
            Fact::SnapshotReplaced { node, .. } | Fact::SnapshotRefused { node } => {
                self.note_estimate(scene, node)
            }
            // A frozen state that is damaged is dropped.
            Fact::StateLost { node, .. } => self.nodes[node].is_asked = false,
            Fact::Restored { node, was_lost, .. } => {
                self.nodes[node].is_asked &= !was_lost;
                self.nodes[node].padding = 0
            }
            Fact::Rests { node, .. } if self.nodes[node].is_asked => self.check_waiting(scene, node)?,
            Fact::Ticked { node } => self.check_waiting(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// A state that keeps the time, or is in the simulator's store, estimates its length, and its sessions come on top.
    fn note_estimate(&mut self, scene: Scene<'_>, node: usize) {
        if let Some(running) = scene.cluster.nodes[node]
            .running()
            .filter(|it| it.replica.is_timed() || scene.env.setup.is_on_disk)
        {
            let sessions = running.replica.sessions();
            self.longest =
                self.longest.max(ESTIMATE_MAX + sessions.bytes() + 64 * (1 + sessions.count() as u64));
        }
    }

    /// The log behind the copy of a state on disk may grow as long as that copy.
    pub(super) fn copy_bytes(&self, running: &Running<'_>) -> u64 {
        if running.replica.is_on_disk() { self.longest } else { 0 }
    }

    /// A node has nothing left to do.
    fn check_waiting(&self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        let (replica, raft) = (&running.replica, running.replica.raft());
        let due = self.nodes[node];
        let new = replica.applied().0.saturating_sub(raft.snapshot_last().index.0);
        let bytes = new * ENTRY_BYTES_LEAST + due.padding;
        // After a snapshot that was too long, the next one waits for longer.
        let has_grown = bytes >= scene.env.setup.settings.snapshot_after_bytes
            && scene.env.setup.snapshot_bytes_max.is_none();
        if new == 0 || !(due.is_asked || has_grown) {
            return Ok(());
        }
        let restores = running.reads.iter().any(|(_, (_, reading))| matches!(reading, Reading::Restore(_)));
        let is_busy = running.writing.is_some()
            || running.work.is_some()
            || restores
            || awaits_batch(scene, node)
            || running.receiving.is_some();
        let is_pinned = raft.is_leader() && bytes <= due.pinned.max(self.copy_bytes(running));
        if is_busy || is_pinned || is_impossible(scene, running) {
            return Ok(());
        }
        let what = format!(
            "n{} takes no snapshot though one is due, with {new} entries of {bytes} bytes or more applied since the last one",
            node + 1
        );
        Err(Breach::new(FailureKind::Liveness, "snapshot-due", what))
    }
}

/// Whether a process can't take a snapshot, however idle its disk is.
pub(super) fn is_impossible(scene: Scene<'_>, running: &Running<'_>) -> bool {
    let replica = &running.replica;
    replica.is_damaged()
        || replica.stopped().is_some()
        || running.put_off.is_some()
        || replica.raft().configuration_at(replica.applied()).is_none_or(|then| then.voters.is_empty())
        || scene.env.setup.may_overfill(2 * scene.cluster.nodes.len() as u64)
}

/// Whether two snapshots may wait for a batch.
pub(super) fn awaits_batch(scene: Scene<'_>, node: usize) -> bool {
    let Some(job) = &scene.cluster.nodes[node].job else { return false };
    let is_removal = |op: &&DiskOp| matches!(op, DiskOp::Remove { file } if file.starts_with(SNAPSHOTS));
    let files = scene.env.machines[node].disk.names().filter(|name| name.starts_with(SNAPSHOTS)).count();
    files + job.ops[..job.next].iter().filter(is_removal).count() >= 2
}
