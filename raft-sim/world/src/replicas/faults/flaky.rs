//! What only some disks do: operations on the directory fail, a power loss leaves half a sector, and the files decay that no peer can repair.

use raft_core::journal::DiskOp;
use raft_core::journal::read::HARD_STATE_FILES;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Host, rot};
use crate::counts;
use crate::disk::SECTOR;
use crate::replicas::host::Until;

/// One of so many operations on a directory fails.
const FAILS: u64 = 256;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    if let Cue::PowerFails { node } = cue {
        tear_sector(host, node);
    }
}

fn is_flaky(host: &Host<'_, '_>) -> bool {
    host.env.setup.has_flaky_disks && !host.env.is_closing()
}

/// Whether a creation, a removal or a sync of the directory fails, and has no effect.
pub(super) fn fails_in_directory(host: &mut Host<'_, '_>, node: usize, op: &DiskOp) -> bool {
    let is_of_directory = !matches!(op, DiskOp::Write { .. } | DiskOp::Sync { .. });
    let stream = host.env.machines[node].disk_stream;
    let fails = is_of_directory && is_flaky(host) && host.env.choices.below(stream, FAILS) == FAILS - 1;
    host.env.counts.sometimes("operations on a directory that failed", fails);
    fails
}

/// The power fails. Perhaps only a part of one sector reaches the medium. A recovery may take that for damage.
fn tear_sector(host: &mut Host<'_, '_>, node: usize) {
    if !is_flaky(host) || !rot::may_rot(host, node) {
        return;
    }
    let (stream, disk) = (host.env.machines[node].disk_stream, &mut host.env.machines[node].disk);
    // `ruin` has two damaged copies of the hard state.
    let is_written = |name: &&str| disk.unsynced_bytes(name) > 0 && *name != HARD_STATE_FILES[(node + 1) % 2];
    let Some(file) = disk.names().find(is_written).map(str::to_owned) else { return };
    if disk.tear(&file, host.env.choices.below(stream, SECTOR as u64) as usize) {
        host.env.counts.hit("sectors that were written half");
        host.note(Fact::Damaged {
            node,
            kind: counts::CORRUPT_SECTORS,
            how: "half a sector",
            until: Until::Read,
        });
    }
}

/// Why the operator replaces the disk of a node that is down: its identity has decayed, or both copies of its hard state. The node
/// might have voted, so it must refuse to start.
pub(super) fn ruin(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    if !is_flaky(host) {
        return Ok(());
    }
    let (stream, mut disk) = (host.env.fault_stream, host.env.machines[node].disk.clone());
    let files: &[&str] =
        if host.env.choices.below(stream, 2) == 1 { &HARD_STATE_FILES } else { &["identity"] };
    let (place, mut is_struck) = (host.env.choices.below(stream, 16) as usize, false);
    disk.power_loss(&mut || true);
    for file in files {
        for sector in 0..disk.read(file).map_or(0, |bytes| bytes.len() / SECTOR) {
            is_struck |= disk.rot(file, sector as u64, &mut |bytes| bytes[place] ^= 0x10);
        }
    }
    host.env.counts.sometimes("starts refused for a lost identity or hard state", is_struck);
    if is_struck { host.start_from_ruin(node, &disk, files) } else { Ok(()) }
}
