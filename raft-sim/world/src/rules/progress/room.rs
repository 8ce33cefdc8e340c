//! Files take room, and only a removal frees it.
//!
//! 1. A full disk keeps a node from starting only if the node needs all that is on it. What an earlier process left unfinished may be
//!    what filled the disk, and then the node would never start again.
//! 2. The segments that a process makes are twice as long as what it writes into them, at most. Each repair may cost one more.
//! 3. Once a snapshot is recorded, the node tells its host truly how long it is, and how much its log can grow without another file.

use raft_core::journal::DiskOp;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::node::Process;
use crate::cluster::{ByNode, Scene};
use crate::disk::SECTOR;
use crate::disk_ops::SEGMENTS;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The use of all disks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Room {
    /// By process: the bytes of segments that it may still make.
    credit: ByNode<i64>,
    /// By process: it has a new snapshot, and has not been asked for its use of the disk since.
    is_due: ByNode<bool>,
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
            Fact::SnapshotReplaced { node, .. } => self.is_due[node] = true,
            Fact::Rests { node, .. } if self.is_due[node] && scene.cluster.nodes[node].job.is_none() => {
                self.is_due[node] = false;
                check_told(scene, node)?
            }
            Fact::Started { node, .. } => {
                self.is_due[node] = false;
                self.credit[node] = 2 * scene.env.setup.settings.segment_bytes as i64
            }
            Fact::FoundDamage { node, .. } => {
                self.credit[node] += 2 * scene.env.setup.settings.segment_bytes as i64
            }
            Fact::BatchBegun { node, ops, is_of_log: true } => self.check_segments(node, ops)?,
            Fact::DiskFull { node, shortfall } => check_full_start(scene, notes, node, shortfall)?,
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
        Err(broken(node, "makes segments of more than twice the bytes that it writes into them"))
    }
}

#[cold]
fn check_told(scene: Scene<'_>, node: usize) -> Result<(), Breach> {
    let (one, disk) = (&scene.cluster.nodes[node], &scene.env.machines[node].disk);
    let running = one.running().filter(|running| running.replica.stopping().is_none() && !one.damaged);
    let last = disk.names().filter(|name| name.starts_with(SEGMENTS)).last().and_then(|name| disk.read(name));
    let Some((running, last)) = running.zip(last) else { return Ok(()) };
    let (told, snapshot) = (running.replica.disk_use(), scene.cluster.oracles.snapshot_bytes(node));
    let room = last.len().checked_sub(told.segment_room as usize).map(|used| &last[used..]);
    if told.snapshot == snapshot && room.is_some_and(|room| room.iter().take(SECTOR).all(|byte| *byte == 0)) {
        return Ok(());
    }
    let does = format!(
        "reports {told:?}, but has less free space in its segment, or a snapshot of {snapshot} bytes"
    );
    Err(broken(node, &does))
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
    notes.hit("starts that a full disk ended");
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
    let does = format!("lacks {shortfall} bytes to start, and keeps {unfinished} in unfinished files");
    Err(broken(node, &does))
}

fn broken(node: usize, does: &str) -> Breach {
    Breach::new(FailureKind::Liveness, "disk-use", format!("n{} {does}", node + 1))
}
