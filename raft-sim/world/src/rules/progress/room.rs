//! Files take room, and only a removal frees it.
//!
//! 1. A node uses no more of its disk than its state and its settings explain, at any time.
//! 2. A full disk keeps a node from starting only if the node needs all that is on it. What an earlier process left unfinished may be
//!    what filled the disk, and then the node would never start again.
//! 3. The segments that a process makes are twice as long as what it writes into them, at most. Each repair may cost one more.
//!
//! **The bound.** There are four snapshots at most: the current one, the one before it, one being written and one coming in. The log
//! has what lies between two snapshots twice, since a follower may need it, and the trailing entries; and whatever the node has not
//! applied yet. In the worst case each entry of 32 bytes has a batch of its own, of three sectors.

use raft_core::journal::DiskOp;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::node::Process;
use crate::cluster::{ByNode, Scene};
use crate::counts::Tally;
use crate::disk::SECTOR;
use crate::disk_ops::SEGMENTS;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// Identity, founding configuration and hard state.
const SMALL_FILES: u64 = 96 << 10;
/// What a batch adds to its entries, at most.
const BATCH: u64 = 3 * SECTOR as u64;

/// The use of all disks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Room {
    /// The longest snapshot that a node has written.
    longest_snapshot: u64,
    /// By process: the bytes of segments that it may still make.
    credit: ByNode<i64>,
}

impl Room {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::SnapshotBegun { length, .. } => {
                self.longest_snapshot = self.longest_snapshot.max(length * 9 / 8 + (16 << 10))
            }
            Fact::Started { node, .. } => {
                self.credit[node] = 2 * scene.env.setup.settings.segment_bytes as i64
            }
            Fact::FoundDamage { node, .. } => {
                self.credit[node] += 2 * scene.env.setup.settings.segment_bytes as i64
            }
            Fact::BatchBegun { node, ops, is_of_log: true } => self.check_segments(node, ops)?,
            Fact::DiskFull { node, shortfall } => check_full_start(scene, notes, node, shortfall)?,
            Fact::Performed { node, op: DiskOp::Create { .. }, has_failed: false, .. } => {
                self.check_disk_use(scene, node)?
            }
            _ => {}
        }
        Ok(())
    }

    fn check_segments(&mut self, node: usize, ops: &[DiskOp]) -> Result<(), Breach> {
        for op in ops {
            self.credit[node] += match op {
                DiskOp::Create { file, bytes } if file.starts_with(SEGMENTS) => -(*bytes as i64),
                DiskOp::Write { file, bytes, .. } if file.starts_with(SEGMENTS) => 2 * bytes.len() as i64,
                _ => 0,
            };
        }
        if self.credit[node] >= 0 {
            return Ok(());
        }
        Err(broken(format!(
            "n{} makes segments of more than twice the bytes that it writes into them",
            node + 1
        )))
    }

    /// A running node has created a file.
    fn check_disk_use(&self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let (settings, Some(running)) = (&scene.env.setup.settings, scene.cluster.nodes[node].running())
        else {
            return Ok(());
        };
        // Without snapshots the log grows, and the node says so.
        let between = settings.snapshot_after_bytes.max(settings.pinned_bytes_max);
        if between > u64::from(u32::MAX) || scene.env.setup.snapshot_bytes_max.is_some() {
            return Ok(());
        }
        let entry = scene.env.setup.entry_bytes_max() + BATCH;
        let waiting = scene.cluster.oracles.durable_end(node).0.saturating_sub(running.replica.applied().0);
        let log = 2 * between * (1 + BATCH / 32) + (settings.trailing_entries + waiting) * entry;
        let batch =
            settings.segment_bytes + settings.batch_bytes_max + settings.uncommitted_bytes_max + entry;
        let (used, allowed) =
            (scene.env.machines[node].disk.used(), SMALL_FILES + 4 * self.longest_snapshot + log + 4 * batch);
        if used <= allowed {
            return Ok(());
        }
        Err(broken(format!("n{} uses {used} bytes of its disk; {allowed} will do", node + 1)))
    }
}

/// An operation fails, since the disk is too small by so many bytes.
fn check_full_start(
    scene: Scene<'_>,
    notes: &mut Notes<'_>,
    node: usize,
    shortfall: u64,
) -> Result<(), Breach> {
    let (one, disk) = (&scene.cluster.nodes[node], &scene.env.machines[node].disk);
    if !matches!(one.process, Process::Recovering(_)) || one.damaged {
        return Ok(());
    }
    notes.tally(Tally::FullAtStart);
    // The header of a file is written last.
    let is_unfinished = |bytes: &[u8]| bytes.iter().take(2 * SECTOR).all(|byte| *byte == 0);
    let files = disk
        .names()
        .filter(|name| !name.starts_with("hard-state"))
        .filter_map(|name| Some((name, disk.read(name)?)));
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

fn broken(what: String) -> Breach {
    Breach::new(FailureKind::Liveness, "disk-use", what)
}
