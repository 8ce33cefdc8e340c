//! Disks that are too small. An operation that does not fit fails, and the host tells the core when only an eighth is left. Only the node's
//! own removals make room, until the operator has seen that error or that warning, and doubles the size.
//!
//! That takes the operator a while in the chaos. When the healed core has caught up, all disks become large enough for the other stages.

use super::World;
use crate::counts::Tally;
use crate::failure::Failure;
use crate::machine::Machine;
use crate::workload::Workload;

/// The host keeps this part of its disk in reserve.
const RESERVE_PART: u64 = 8;
/// In the chaos, the operator takes so many election timeouts.
const DELAY_TIMEOUTS: u64 = 8;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// Gives all disks this size; none means that they have no limit.
    pub(super) fn size_disks(&mut self, bytes: Option<u64>) {
        for node in 0..self.nodes.len() {
            (self.nodes[node].capacity, self.nodes[node].short_since) = (bytes.unwrap_or(u64::MAX), None);
            self.tell_room(node);
        }
    }

    /// Whether only the reserve of a disk is left.
    pub(super) fn is_nearly_full(&self, node: usize) -> bool {
        let one = &self.nodes[node];
        one.capacity < u64::MAX && one.disk.used() > one.capacity - one.capacity / RESERVE_PART
    }

    /// An operation has ended that may have changed the use of a disk, or has found no room.
    pub(super) fn note_use(&mut self, node: usize, is_too_small: bool) {
        if self.nodes[node].capacity == u64::MAX {
            return;
        }
        self.counts.tally_many(Tally::DisksTooSmall, is_too_small.into());
        // As in raft-net, a host goes on warning while its snapshot has no room.
        if is_too_small || self.is_nearly_full(node) || self.fits_put_off(node) == Some(false) {
            self.nodes[node].short_since.get_or_insert(self.now);
        }
        self.tell_room(node);
    }

    /// Whether a host goes on whose own snapshot has found no room.
    pub(super) fn is_put_off(&self, node: usize) -> bool {
        self.deployment.puts_off_snapshots && self.now >= self.nodes[node].condition.full_until
    }

    /// A host goes on without its snapshot of so many bytes.
    pub(super) fn put_off_snapshot(&mut self, node: usize, bytes: u64) -> Result<(), Failure> {
        self.counts.tally(Tally::SnapshotsPutOff);
        self.trace(Some(node), "snapshot put off", || format!("no room for {bytes} bytes"));
        let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
        running.replica.handle_snapshot_put_off();
        running.put_off = Some(bytes);
        self.resume_receiving(node);
        self.drain(node)
    }

    /// Whether there is room for the snapshot that a host has put off, if it has.
    fn fits_put_off(&self, node: usize) -> Option<bool> {
        let one = &self.nodes[node];
        let bytes = one.running()?.put_off?;
        Some(one.capacity.saturating_sub(one.disk.used()) >= bytes)
    }

    /// The hosts ask for the snapshots that they have put off, where there is room now.
    pub(crate) fn retry_snapshots(&mut self) -> Result<(), Failure> {
        for node in 0..self.nodes.len() {
            if self.fits_put_off(node) == Some(true) {
                self.ask_for_snapshot(node)?;
            }
        }
        Ok(())
    }

    /// The operator looks at what the hosts have said. Returns whether a disk was too small until now.
    pub(crate) fn enlarge_disks(&mut self) -> bool {
        let is_short = self.nodes.iter().any(|node| node.short_since.is_some());
        let delay = if self.is_healed() { 0 } else { DELAY_TIMEOUTS * self.setup.settings.election_timeout };
        for node in 0..self.nodes.len() {
            let Some(since) = self.nodes[node].short_since else { continue };
            self.struck = self.struck.max(self.now);
            if self.now >= since + delay {
                let capacity = self.nodes[node].capacity.saturating_mul(2);
                (self.nodes[node].capacity, self.nodes[node].short_since) = (capacity, None);
                self.trace(Some(node), "disk enlarged", || format!("to {capacity} bytes"));
                self.note_use(node, false);
            }
        }
        is_short
    }
}
