//! Files take room, and only a removal frees it.
//!
//! 1. A node uses no more of its disk than its state and its settings explain, at any time.
//! 2. A full disk keeps a node from starting only if the node needs all that is on it. What an earlier process left unfinished may be
//!    what filled the disk, and then the node would never start again.
//!
//! **The bound.** There are four snapshots at most: the current one, the one before it, one being written and one coming in. The log
//! has what lies between two snapshots twice, since a follower may need it, and the trailing entries; and whatever the node has not
//! applied yet. In the worst case each entry of 32 bytes has a batch of its own, of three sectors.

use raft_core::journal::DiskOp;

use super::World;
use crate::counts::Tally;
use crate::disk::SECTOR;
use crate::failure::{Failure, FailureKind};
use crate::machine::Machine;
use crate::node::{Node, Process};
use crate::workload::Workload;

/// Identity, founding configuration and hard state.
const SMALL_FILES: u64 = 96 << 10;
/// What a batch adds to its entries, at most.
const BATCH: u64 = 3 * SECTOR as u64;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// By how many bytes a full disk is too small for an operation; 0 if it has room.
    pub(super) fn shortfall(&self, node: usize, op: &DiskOp) -> u64 {
        let Node { disk, condition, capacity, .. } = &self.nodes[node];
        let room = if self.now < condition.full_until { condition.room.min(*capacity) } else { *capacity };
        let bytes = match op {
            _ if room == u64::MAX => 0,
            DiskOp::Create { bytes, .. } => *bytes,
            DiskOp::Write { file, offset, bytes } if disk.is_end(file, *offset) => bytes.len() as u64,
            DiskOp::Write { .. } | DiskOp::Sync { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => 0,
        };
        if bytes == 0 { 0 } else { (disk.used() + bytes).saturating_sub(room) }
    }

    /// An operation fails, since the disk is too small by so many bytes.
    pub(super) fn check_full_start(&mut self, node: usize, shortfall: u64) -> Result<(), Failure> {
        let one = &self.nodes[node];
        if !matches!(one.process, Process::Recovering(_)) || one.damaged {
            return Ok(());
        }
        self.counts.tally(Tally::FullAtStart);
        // The header of a file is written last.
        let is_unfinished = |bytes: &[u8]| bytes.iter().take(2 * SECTOR).all(|byte| *byte == 0);
        let files = one
            .disk
            .names()
            .filter(|name| !name.starts_with("hard-state"))
            .filter_map(|name| Some((name, one.disk.read(name)?)));
        let unfinished: u64 =
            files.filter(|(_, bytes)| is_unfinished(bytes)).map(|(_, bytes)| bytes.len() as u64).sum();
        if unfinished < shortfall {
            return Ok(());
        }
        Err(broken(format!(
            "n{} lacks {shortfall} bytes to start, and keeps {unfinished} in unfinished files",
            node + 1
        )))
    }

    /// A running node has created a file.
    pub(super) fn check_disk_use(&self, node: usize) -> Result<(), Failure> {
        let (settings, Some(running)) = (&self.setup.settings, self.nodes[node].running()) else {
            return Ok(());
        };
        // Without snapshots the log grows, and the node says so.
        let between = settings.snapshot_after_bytes.max(settings.pinned_bytes_max);
        if between > u64::from(u32::MAX) || self.deployment.snapshot_bytes_max.is_some() {
            return Ok(());
        }
        let entry = self.setup.entry_bytes_max() + BATCH;
        let waiting = self.oracles.durable_end(node).0.saturating_sub(running.replica.applied().0);
        let log = 2 * between * (1 + BATCH / 32) + (settings.trailing_entries + waiting) * entry;
        let batch =
            settings.segment_bytes + settings.batch_bytes_max + settings.uncommitted_bytes_max + entry;
        let (used, allowed) =
            (self.nodes[node].disk.used(), SMALL_FILES + 4 * self.longest_snapshot + log + 4 * batch);
        if used <= allowed {
            return Ok(());
        }
        Err(broken(format!("n{} uses {used} bytes of its disk; {allowed} will do", node + 1)))
    }
}

fn broken(what: String) -> Failure {
    Failure::new(FailureKind::Liveness, "disk-use", what)
}
