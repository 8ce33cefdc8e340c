//! The host follows a cluster that is founded anew.

use raft_core::Epoch;
use raft_sim_oracles::failure::Breach;

use super::{Hooks, Host};
use crate::cluster::changes::OpenChanges;
use crate::cluster::phase::LostQuorum;
use crate::cluster::roll::Roll;
use crate::rules::fact::Fact;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// The cluster was founded anew on a disk.
    pub(in crate::replicas) fn note_epoch(&mut self, epoch: Epoch) {
        self.cluster.epochs.push(epoch);
    }

    /// That was in the chaos, on the disk of this node, and all other disks are empty.
    pub(in crate::replicas) fn begin_epoch(&mut self, left: usize) -> Result<(), Breach> {
        let (_, restored) = self.recovery_of(&self.env.machines[left].disk, left)?.finish();
        self.tell(Fact::Founds { node: left, restored: &restored })?;
        self.note(Fact::Founded);
        self.cluster.nodes[left].forget_damage();
        self.cluster.roll = Roll::new(restored.configuration(), &self.cluster.members);
        self.cluster.roll.committed.0 = restored.last().index;
        self.cluster.changes = OpenChanges::default();
        Ok(())
    }

    /// That was after the healing, or what is known of the lost members has changed since.
    pub(in crate::replicas) fn note_lost_quorum(&mut self, lost: LostQuorum) {
        if self.cluster.lost_quorum.replace(lost).is_none() {
            self.note(Fact::FoundedAtLast { node: lost.founder, epoch: lost.epoch });
        }
    }
}
