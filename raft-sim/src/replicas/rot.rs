//! Synced sectors decay, on no more nodes at a time than the others can repair, unless the deployment is reckless.

use raft_core::journal::read::HARD_STATE_FILES;
use raft_core::journal::{View, read};
use raft_core::message::VoteDecision;

use super::{Host, first_member};
use crate::counts::{Effect, Tally};
use crate::disk::SECTOR;
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::env::Crash;
use crate::exemptions::Exemption;
use crate::failure::Breach;
use crate::oracle::is_quorum;
use crate::schedule::Target;

/// How many sectors at the end of the log count as the last writes.
const LAST_SECTORS: usize = 8;

/// One pick in four, by its remainder: the disk lost one of the last writes that it had confirmed. There are zeros near the end
/// of the log.
pub(super) const OF_LAST_WRITES: u64 = 1;

fn is_of_last_writes(pick: u64) -> bool {
    pick % 4 == OF_LAST_WRITES
}

impl Host<'_, '_> {
    /// Damages a synced sector and restarts the node.
    pub(super) fn rot(&mut self, target: Target, pick: u64, down: u64) -> Result<(), Breach> {
        for node in self.targets(target) {
            if !self.may_rot(node) {
                self.env.counts.add(Effect::RotSkipped);
                continue;
            }
            let file = self.rotting_file(node, pick);
            if self.lose_file(node, file.as_deref(), pick) {
                self.rotted(node, Effect::FilesGone, "a file is gone");
                self.crash(node, Crash::Kill { down: Some(down) })?;
            } else if self.rot_sector(node, file, pick) {
                self.rotted(node, Effect::Rot, "");
                self.crash(node, Crash::Kill { down: Some(down) })?;
            }
        }
        Ok(())
    }

    /// Damages a synced sector of a file that is read back, without the running process noticing.
    pub(super) fn rot_unnoticed(&mut self, target: Target, pick: u64) {
        for node in self.targets(target) {
            let runs = self.cluster.nodes[node].running().is_some();
            if runs && self.may_rot(node) && self.rot_sector(node, self.rotting_read_file(node, pick), pick) {
                self.cluster.nodes[node].rot_unread = true;
                self.rotted(node, Effect::RotUnnoticed, "unnoticed");
            }
        }
    }

    /// Whether enough others are undamaged to repair this node: they elect a leader, perhaps with the vote of one damaged node.
    pub(super) fn may_rot(&self, node: usize) -> bool {
        let vote = if self.was_alone(node) { VoteDecision::Refused } else { VoteDecision::GrantedUnchecked };
        self.scene().may_damage(node) && self.scene().may_strike(node, vote)
    }

    /// Whether this node may have been the only voter once. If its log ends at that time after the damage, recovery refuses to start,
    /// and the node does not even vote.
    fn was_alone(&self, node: usize) -> bool {
        let me = self.cluster.members[node];
        // Its directory has the founding configuration for ever, unless the whole disk was lost since.
        let has_founded_alone = self.env.setup.voters == 1 && me == first_member(1);
        self.env.setup.has_changes()
            && (has_founded_alone
                || self.cluster.nodes[node].running().is_none_or(|running| {
                    let log = running.replica.raft().configurations();
                    log.iter().any(|(_, configuration)| is_quorum(configuration, |member| member == me))
                }))
    }

    pub(super) fn rotted(&mut self, node: usize, effect: Effect, how: &str) {
        self.env.counts.tally_many(Tally::SecondDamages, self.cluster.nodes[node].damaged.into());
        self.cluster.nodes[node].damaged = true;
        self.note_quorum();
        self.env.counts.add(effect);
        self.cluster.oracles.rotted(node);
        self.env.trace(Some(node), "rot", || how.to_owned());
    }

    /// A file that may rot before a restart: a segment, a snapshot, or a copy of the hard state.
    fn rotting_file(&self, node: usize, pick: u64) -> Option<String> {
        let disk = &self.env.machines[node].disk;
        // A node with two damaged copies refuses to start: see `flaky.rs`.
        let copy = HARD_STATE_FILES[node % 2];
        if pick.is_multiple_of(4) && disk.durable(copy).is_some() {
            return Some(copy.to_owned());
        }
        if is_of_last_writes(pick) {
            return self.last_segment(node);
        }
        let rots = |name: &&str| name.starts_with(SEGMENTS) || name.starts_with(SNAPSHOTS);
        let names: Vec<&str> = disk.durable_names().filter(rots).collect();
        let place = (pick >> 8) as usize % names.len().max(1);
        names.get(place).map(|name| (*name).to_owned())
    }

    fn last_segment(&self, node: usize) -> Option<String> {
        let names = self.env.machines[node].disk.durable_names();
        names.filter(|name| name.starts_with(SEGMENTS)).last().map(str::to_owned)
    }

    /// A file that may rot under a running process: a snapshot, or a segment that the oracles have read.
    fn rotting_read_file(&self, node: usize, pick: u64) -> Option<String> {
        let names: Vec<&str> = self.env.machines[node].disk.durable_names().collect();
        let newest = |prefix: &str| names.iter().rfind(|name| name.starts_with(prefix)).copied();
        let last = newest(SEGMENTS).filter(|last| !self.cluster.oracles.has_read(node, last));
        let closed: Vec<&str> =
            names.iter().filter(|name| name.starts_with(SEGMENTS) && Some(**name) != last).copied().collect();
        let snapshot = newest(SNAPSHOTS).filter(|_| closed.is_empty() || !pick.is_multiple_of(4));
        snapshot.or(closed.get((pick >> 8) as usize % closed.len().max(1)).copied()).map(str::to_owned)
    }

    /// Whether a recovery can distinguish zeros or a missing file from data that never existed. It always can, except for the end
    /// of a log that nothing vouches for yet.
    fn is_vouched_for(&self, node: usize) -> bool {
        let disk = &self.env.machines[node].disk;
        let view: View<'_> =
            disk.durable_names().filter_map(|name| Some((name, disk.durable(name)?))).collect();
        read::contents(&view)
            .is_ok_and(|contents| contents.synced_to >= contents.last_batch && contents.damage.is_none())
    }

    /// In one case of four, a file of the log or a snapshot is lost. Returns whether a file was lost.
    fn lose_file(&mut self, node: usize, file: Option<&str>, pick: u64) -> bool {
        let Some(file) = file.filter(|file| pick >> 60 == 3 && !HARD_STATE_FILES.contains(file)) else {
            return false;
        };
        let Some(is_silent) = self.vanishing(node, file) else { return false };
        let is_lost = self.env.machines[node].disk.lose(file);
        self.note_silent_loss(is_lost && is_silent);
        is_lost
    }

    /// Whether a recovery may take missing data of this file for data that never existed. None if they do not vanish in this run.
    fn vanishing(&self, node: usize, file: &str) -> Option<bool> {
        // The other copy of the hard state vouches for this one.
        if HARD_STATE_FILES.contains(&file) || self.is_vouched_for(node) {
            return Some(false);
        }
        let disk = &self.env.machines[node].disk;
        let has_header = |name: &str| {
            disk.durable(name).is_some_and(|bytes| bytes.iter().take(SECTOR).any(|byte| *byte != 0))
        };
        let is_later = |name: &str| name.starts_with(SEGMENTS) && name > file && has_header(name);
        let is_end = file.starts_with(SEGMENTS) && !disk.durable_names().any(is_later);
        (if is_end { self.scene().is_reckless() } else { self.env.deployment.damages_again })
            .then_some(is_end)
    }

    fn note_silent_loss(&mut self, has_struck: bool) {
        if has_struck {
            self.env.counts.tally(Tally::SilentLosses);
            self.excuse_all(Exemption::SilentLoss);
        }
    }

    fn rot_sector(&mut self, node: usize, file: Option<String>, pick: u64) -> bool {
        let Some(file) = file else { return false };
        let is_lost_write =
            is_of_last_writes(pick) && self.last_segment(node).is_some_and(|last| last == file);
        let Some(bytes) = self.env.machines[node].disk.durable(&file) else { return false };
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
        let (stream, choices) = (self.env.fault_stream, &mut self.env.choices);
        let (bit, how) = (choices.below(stream, 8 * SECTOR as u64) as usize, choices.below(stream, 8));
        let how = if is_lost_write { 7 } else { how };
        let zeros = if how >= 5 { self.vanishing(node, &file) } else { None };
        self.env.counts.add_many(Effect::RotZeros, zeros.is_some().into());
        let has_struck = self.env.machines[node].disk.rot(&file, sector, &mut |bytes| match how {
            _ if zeros.is_some() => bytes.fill(0),
            4.. => bytes.fill(0xff),
            _ => bytes[bit / 8] ^= 1 << (bit % 8),
        });
        self.note_silent_loss(has_struck && zeros == Some(true));
        has_struck
    }
}
