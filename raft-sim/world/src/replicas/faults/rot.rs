//! Synced sectors decay, on no more nodes at a time than the others can repair, unless the deployment is reckless.

use raft_core::journal::read::HARD_STATE_FILES;
use raft_core::journal::{View, read};
use raft_core::message::VoteDecision;
use raft_sim_oracles::failure::Breach;
use raft_sim_oracles::oracle::is_quorum;

use super::{Cue, Fact, Host};
use crate::counts;
use crate::disk::SECTOR;
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::env::Crash;
use crate::replicas::host::{Until, first_member};
use crate::schedule::{FaultKind, Target};

/// How many sectors at the end of the log count as the last writes.
const LAST_SECTORS: usize = 8;

/// One pick in four, by its remainder: the disk lost one of the last writes that it had confirmed. There are zeros near the end
/// of the log.
pub(crate) const OF_LAST_WRITES: u64 = 1;

fn is_of_last_writes(pick: u64) -> bool {
    pick % 4 == OF_LAST_WRITES
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::Rot(target, pick), duration, .. } => {
            rot(host, *target, *pick, duration)?
        }
        Cue::Begins { what: FaultKind::RotUnnoticed(target, pick), .. } => {
            rot_unnoticed(host, *target, *pick)
        }
        _ => {}
    }
    Ok(())
}

/// Damages a synced sector and restarts the node.
pub(in crate::replicas) fn rot(
    host: &mut Host<'_, '_>,
    target: Target,
    pick: u64,
    down: u64,
) -> Result<(), Breach> {
    for node in host.targets(target) {
        if !may_rot(host, node) {
            host.env.counts.hit("rot left out because the others need the disk");
            continue;
        }
        let file = rotting_file(host, node, pick);
        let (kind, how) = if lose_file(host, node, file.as_deref(), pick) {
            (counts::LOST_FILES, "a file is gone")
        } else if rot_sector(host, node, file, pick) {
            (counts::CORRUPT_SECTORS, "")
        } else {
            continue;
        };
        host.note(Fact::Damaged { node, kind, how, until: Until::Restart });
        host.crash(node, Crash::Kill { down: Some(down) })?;
    }
    Ok(())
}

/// Damages a synced sector of a file that is read back, without the running process noticing.
fn rot_unnoticed(host: &mut Host<'_, '_>, target: Target, pick: u64) {
    for node in host.targets(target) {
        let runs = host.cluster().nodes[node].running().is_some();
        let Some(file) = rotting_read_file(host, node, pick) else { continue };
        if runs && may_rot(host, node) && rot_sector(host, node, Some(file.clone()), pick) {
            let until = Until::ReadOrRemoved(&file);
            host.note(Fact::Damaged {
                node,
                kind: "sectors rotted under a running node",
                how: "unnoticed",
                until,
            });
        }
    }
}

/// Whether enough others are undamaged to repair this node: they elect a leader, perhaps with the vote of one damaged node.
pub(super) fn may_rot(host: &Host<'_, '_>, node: usize) -> bool {
    let vote = if was_alone(host, node) { VoteDecision::Refused } else { VoteDecision::GrantedUnchecked };
    host.scene().may_damage(node) && host.scene().may_strike(node, vote)
}

/// Whether this node may have been the only voter once. If its log ends at that time after the damage, recovery refuses to start,
/// and the node does not even vote.
fn was_alone(host: &Host<'_, '_>, node: usize) -> bool {
    let me = host.cluster().members[node];
    // Its directory has the founding configuration for ever, unless the whole disk was lost since.
    let has_founded_alone = host.env.setup.voters == 1 && me == first_member(1);
    host.env.has_changes
        && (has_founded_alone
            || host.cluster().nodes[node].running().is_none_or(|running| {
                let log = running.replica.raft().configurations();
                log.iter().any(|(_, configuration)| is_quorum(configuration, |member| member == me))
            }))
}

/// A file that may rot before a restart: a segment, a snapshot, or a copy of the hard state.
fn rotting_file(host: &Host<'_, '_>, node: usize, pick: u64) -> Option<String> {
    let disk = &host.env.machines[node].disk;
    // A node with two damaged copies refuses to start: see `flaky.rs`.
    let copy = HARD_STATE_FILES[node % 2];
    if pick.is_multiple_of(4) && disk.durable(copy).is_some() {
        return Some(copy.to_owned());
    }
    if is_of_last_writes(pick) {
        return last_segment(host, node);
    }
    let rots = |name: &&str| name.starts_with(SEGMENTS) || name.starts_with(SNAPSHOTS);
    let names: Vec<&str> = disk.durable_names().filter(rots).collect();
    let place = (pick >> 8) as usize % names.len().max(1);
    names.get(place).map(|name| (*name).to_owned())
}

fn last_segment(host: &Host<'_, '_>, node: usize) -> Option<String> {
    let names = host.env.machines[node].disk.durable_names();
    names.filter(|name| name.starts_with(SEGMENTS)).last().map(str::to_owned)
}

/// A file that may rot under a running process: a snapshot, or a segment that the oracles have read.
fn rotting_read_file(host: &Host<'_, '_>, node: usize, pick: u64) -> Option<String> {
    let names: Vec<&str> = host.env.machines[node].disk.durable_names().collect();
    let newest = |prefix: &str| names.iter().rfind(|name| name.starts_with(prefix)).copied();
    let last = newest(SEGMENTS).filter(|last| !host.cluster().oracles.has_read(node, last));
    let closed: Vec<&str> =
        names.iter().filter(|name| name.starts_with(SEGMENTS) && Some(**name) != last).copied().collect();
    let snapshot = newest(SNAPSHOTS).filter(|_| closed.is_empty() || !pick.is_multiple_of(4));
    snapshot.or(closed.get((pick >> 8) as usize % closed.len().max(1)).copied()).map(str::to_owned)
}

/// Whether a recovery can distinguish zeros or a missing file from data that never existed. It always can, except for the end
/// of a log that nothing vouches for yet.
fn is_vouched_for(host: &Host<'_, '_>, node: usize) -> bool {
    let disk = &host.env.machines[node].disk;
    let view: View<'_> = disk.durable_names().filter_map(|name| Some((name, disk.durable(name)?))).collect();
    read::contents(&view)
        .is_ok_and(|contents| contents.synced_to >= contents.last_batch && contents.damage.is_none())
}

/// In one case of four, a file of the log or a snapshot is lost. Returns whether a file was lost.
fn lose_file(host: &mut Host<'_, '_>, node: usize, file: Option<&str>, pick: u64) -> bool {
    let Some(file) = file.filter(|file| pick >> 60 == 3 && !HARD_STATE_FILES.contains(file)) else {
        return false;
    };
    let Some(is_silent) = vanishing(host, node, file) else { return false };
    let is_lost = host.env.machines[node].disk.lose(file);
    note_silent_loss(host, node, is_lost && is_silent);
    is_lost
}

/// Whether a recovery may take missing data of this file for data that never existed. None if they do not vanish in this run.
fn vanishing(host: &Host<'_, '_>, node: usize, file: &str) -> Option<bool> {
    // The other copy of the hard state vouches for this one.
    if HARD_STATE_FILES.contains(&file) || is_vouched_for(host, node) {
        return Some(false);
    }
    let disk = &host.env.machines[node].disk;
    let has_header =
        |name: &str| disk.durable(name).is_some_and(|bytes| bytes.iter().take(SECTOR).any(|byte| *byte != 0));
    let is_later = |name: &str| name.starts_with(SEGMENTS) && name > file && has_header(name);
    let is_end = file.starts_with(SEGMENTS) && !disk.durable_names().any(is_later);
    (if is_end { host.scene().is_reckless() } else { host.env.setup.damages_again }).then_some(is_end)
}

fn note_silent_loss(host: &mut Host<'_, '_>, node: usize, has_struck: bool) {
    if has_struck {
        host.env.counts.hit("losses that nothing on the disk shows");
        host.note(Fact::Shortened { node });
    }
}

fn rot_sector(host: &mut Host<'_, '_>, node: usize, file: Option<String>, pick: u64) -> bool {
    let Some(file) = file else { return false };
    let is_lost_write = is_of_last_writes(pick) && last_segment(host, node).is_some_and(|last| last == file);
    let Some(bytes) = host.env.machines[node].disk.durable(&file) else { return false };
    // Sectors with data; the rest of a file is zeros.
    let used: Vec<u64> = (0..)
        .zip(bytes.chunks(SECTOR))
        .filter_map(|(sector, bytes)| bytes.iter().any(|byte| *byte != 0).then_some(sector))
        .collect();
    if used.is_empty() {
        return false;
    }
    let first = if is_lost_write { used.len().saturating_sub(LAST_SECTORS) } else { 0 };
    let sector = used[first + (pick >> 24) as usize % (used.len() - first)];
    let (stream, choices) = (host.env.fault_stream, &mut host.env.choices);
    let (bit, how) = (choices.below(stream, 8 * SECTOR as u64) as usize, choices.below(stream, 8));
    let how = if is_lost_write { 7 } else { how };
    let zeros = if how >= 5 { vanishing(host, node, &file) } else { None };
    host.env.counts.sometimes("sectors rotted to zeros", zeros.is_some());
    let has_struck = host.env.machines[node].disk.rot(&file, sector, &mut |bytes| match how {
        _ if zeros.is_some() => bytes.fill(0),
        4.. => bytes.fill(0xff),
        _ => bytes[bit / 8] ^= 1 << (bit % 8),
    });
    note_silent_loss(host, node, has_struck && zeros == Some(true));
    has_struck
}
