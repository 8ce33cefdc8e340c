//! The host tells its replica when only the reserve of the disk is left, and puts off a snapshot that has no room.

use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Hooks, Host};

/// The host keeps this part of its disk in reserve.
const RESERVE_PART: u64 = 8;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A node's host says whether there is room beside the reserve.
    pub(in crate::replicas) fn tell_room(&mut self, node: usize) {
        let is_low = self.env.now < self.env.machines[node].condition.low_until || self.is_nearly_full(node);
        let end = self.scene().end_of(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        if is_low != running.reserve_from.is_some() {
            running.replica.handle_disk_low(is_low);
            running.reserve_from = is_low.then_some(end);
        }
    }

    /// Whether only the reserve of a disk is left.
    pub(in crate::replicas) fn is_nearly_full(&self, node: usize) -> bool {
        let one = &self.env.machines[node];
        one.capacity < u64::MAX && one.disk.used() > one.capacity - one.capacity / RESERVE_PART
    }

    /// A host goes on without its snapshot of so many bytes.
    pub(super) fn put_off_snapshot(&mut self, node: usize, file: &str, bytes: u64) -> Result<(), Breach> {
        let _ = self.env.machines[node].disk.remove(file); // Only a file that was to grow exists.
        self.tell(Fact::SnapshotPutOff { node, bytes })?;
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        running.replica.handle_snapshot_put_off();
        running.put_off = Some(bytes);
        self.cue(Cue::SnapshotEnded { node })?;
        self.drain(node)
    }

    /// Whether there is room for the snapshot that a host has put off, if it has.
    pub(in crate::replicas) fn fits_put_off(&self, node: usize) -> Option<bool> {
        let one = &self.env.machines[node];
        let bytes = self.cluster.nodes[node].running()?.put_off?;
        Some(
            self.env.now >= one.condition.full_until && one.capacity.saturating_sub(one.disk.used()) >= bytes,
        )
    }

    /// The hosts ask for the snapshots that they have put off, where there is room now.
    pub(in crate::replicas) fn retry_snapshots(&mut self) -> Result<(), Breach> {
        for node in 0..self.cluster.nodes.len() {
            if self.fits_put_off(node) == Some(true) {
                self.ask_for_snapshot(node)?;
            }
        }
        Ok(())
    }
}
