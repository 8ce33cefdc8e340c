//! Disks that are too small. An operation that does not fit fails, and the host tells the core when only an eighth is left. Only the node's
//! own removals make room, until the operator has seen that error or that warning, and doubles the size.
//!
//! That takes the operator a while in the chaos. When the healed core has caught up, all disks become large enough for the other stages.

use super::Host;
use crate::counts::Tally;
use crate::failure::Breach;

/// The host keeps this part of its disk in reserve.
const RESERVE_PART: u64 = 8;
/// In the chaos, the operator takes so many election timeouts.
const DELAY_TIMEOUTS: u64 = 8;

impl Host<'_, '_> {
    /// Gives all disks this size; none means that they have no limit.
    pub(super) fn size_disks(&mut self, bytes: Option<u64>) {
        for node in 0..self.cluster.nodes.len() {
            (self.env.machines[node].capacity, self.cluster.nodes[node].short_since) =
                (bytes.unwrap_or(u64::MAX), None);
            self.tell_room(node);
        }
    }

    /// Whether only the reserve of a disk is left.
    pub(super) fn is_nearly_full(&self, node: usize) -> bool {
        let one = &self.env.machines[node];
        one.capacity < u64::MAX && one.disk.used() > one.capacity - one.capacity / RESERVE_PART
    }

    /// An operation has ended that may have changed the use of a disk, or has found no room.
    pub(super) fn note_use(&mut self, node: usize, is_too_small: bool) {
        if self.env.machines[node].capacity == u64::MAX {
            return;
        }
        self.env.counts.tally_many(Tally::DisksTooSmall, is_too_small.into());
        // As in raft-net, a host goes on warning while its snapshot has no room.
        if is_too_small || self.is_nearly_full(node) || self.fits_put_off(node) == Some(false) {
            self.cluster.nodes[node].short_since.get_or_insert(self.env.now);
        }
        self.tell_room(node);
    }

    /// Whether a host goes on whose own snapshot has found no room.
    pub(super) fn is_put_off(&self, node: usize) -> bool {
        self.env.deployment.puts_off_snapshots && self.env.now >= self.env.machines[node].condition.full_until
    }

    /// A host goes on without its snapshot of so many bytes.
    pub(super) fn put_off_snapshot(&mut self, node: usize, bytes: u64) -> Result<(), Breach> {
        self.env.counts.tally(Tally::SnapshotsPutOff);
        self.env.trace(Some(node), "snapshot put off", || format!("no room for {bytes} bytes"));
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        running.replica.handle_snapshot_put_off();
        running.put_off = Some(bytes);
        self.resume_receiving(node);
        self.drain(node)
    }

    /// Whether there is room for the snapshot that a host has put off, if it has.
    fn fits_put_off(&self, node: usize) -> Option<bool> {
        let one = &self.env.machines[node];
        let bytes = self.cluster.nodes[node].running()?.put_off?;
        Some(one.capacity.saturating_sub(one.disk.used()) >= bytes)
    }

    /// The hosts ask for the snapshots that they have put off, where there is room now.
    pub(crate) fn retry_snapshots(&mut self) -> Result<(), Breach> {
        for node in 0..self.cluster.nodes.len() {
            if self.fits_put_off(node) == Some(true) {
                self.ask_for_snapshot(node)?;
            }
        }
        Ok(())
    }

    /// The operator looks at what the hosts have said. Returns whether a disk was too small until now.
    pub(crate) fn enlarge_disks(&mut self) -> bool {
        let is_short = self.cluster.nodes.iter().any(|node| node.short_since.is_some());
        let delay =
            if self.env.is_healed() { 0 } else { DELAY_TIMEOUTS * self.env.setup.settings.election_timeout };
        for node in 0..self.cluster.nodes.len() {
            let Some(since) = self.cluster.nodes[node].short_since else { continue };
            self.env.struck = self.env.struck.max(self.env.now);
            if self.env.now >= since + delay {
                let capacity = self.env.machines[node].capacity.saturating_mul(2);
                (self.env.machines[node].capacity, self.cluster.nodes[node].short_since) = (capacity, None);
                self.env.trace(Some(node), "disk enlarged", || format!("to {capacity} bytes"));
                self.note_use(node, false);
            }
        }
        is_short
    }

    /// A node's host says whether there is room beside the reserve.
    pub(super) fn tell_room(&mut self, node: usize) {
        let is_low = self.env.now < self.env.machines[node].condition.low_until || self.is_nearly_full(node);
        let end = self.scene().end_of(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        if is_low != running.reserve_from.is_some() {
            running.replica.handle_disk_low(is_low);
            running.reserve_from = is_low.then_some(end);
        }
    }
}
