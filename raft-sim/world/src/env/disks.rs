//! Disk operations take time, and can fail.

use super::{Env, Machine};
use crate::disk::SECTOR;

impl Env {
    /// The end of an operation that begins now.
    pub(crate) fn disk_time(&mut self, node: usize, syncs: bool) -> u64 {
        let (stream, setup) = (self.machines[node].disk_stream, &self.setup.disk);
        let latency = if syncs {
            1 + self.choices.exponential(stream, setup.sync_latency)
        } else {
            1 + self.choices.below(stream, setup.write_latency + 1)
        };
        self.now + latency * (1 + self.machines[node].slowness(self.now))
    }

    /// Whether the operation of the present event ends now: its process still exists, and neither the process nor the disk is paused.
    pub(crate) fn is_op_over(&mut self, node: usize, generation: u32) -> bool {
        if self.machines[node].generation != generation || self.put_off(node).is_some() {
            return false;
        }
        let stalled_until = self.machines[node].condition.stalled_until;
        if self.now < stalled_until {
            self.counts.hit("disk operations that a stall held up");
            self.plan(stalled_until, self.present);
        }
        self.now >= stalled_until
    }

    /// By how many bytes a disk is too small to take so many more; 0 if it has room.
    pub(crate) fn shortfall(&self, node: usize, bytes: u64) -> u64 {
        let (disk, size) = (&self.machines[node].disk, self.disk_size(node));
        if bytes == 0 || size == u64::MAX { 0 } else { (disk.used() + bytes).saturating_sub(size) }
    }

    fn disk_size(&self, node: usize) -> u64 {
        let condition = &self.machines[node].condition;
        if self.now < condition.full_until { condition.room } else { u64::MAX }
    }

    /// Only some of the sectors of a write reach the cache, in order. Returns whether these are some, and not all.
    pub(crate) fn write_part(&mut self, node: usize, file: &str, offset: u64, bytes: &[u8]) -> bool {
        let Machine { disk, disk_stream, .. } = &mut self.machines[node];
        let all = (bytes.len() / SECTOR) as u64;
        let sectors = self.choices.below(*disk_stream, all + 1);
        disk.write_prefix(file, offset, bytes, sectors).is_ok() && sectors > 0 && sectors < all
    }

    /// Whether a fault makes this write fail. A part of it is written then.
    pub(crate) fn fails_write(&mut self, node: usize, file: &str, offset: u64, bytes: &[u8]) -> bool {
        let fails = std::mem::take(&mut self.machines[node].condition.write_error);
        if fails {
            self.write_part(node, file, offset, bytes);
        }
        fails
    }

    /// Whether a fault makes this sync fail. Some sectors then never reach the medium.
    pub(crate) fn fails_sync(&mut self, node: usize, file: &str) -> bool {
        let Machine { disk, disk_stream, condition, .. } = &mut self.machines[node];
        let fails = std::mem::take(&mut condition.sync_error);
        if fails {
            let _ = disk.fail_sync(file, &mut || self.choices.below(*disk_stream, 2) == 1);
        }
        fails
    }

    /// Ends the waiting time of disk operations that a pause, a stall or a slow disk put off, perhaps for long.
    pub(crate) fn end_waits(&mut self, nodes: u16) {
        self.queue.move_to(self.now, |event| event.disk().is_some_and(|node| nodes >> node & 1 == 1));
    }
}
