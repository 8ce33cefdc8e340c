//! A disk holds at most twice the entries that the settings name, and little else. The rule reads the files whenever they have grown by a quarter.
//!
//! | part | the bound |
//! |---|---|
//! | applied entries, beyond the first segment and `trailing_entries` | twice `snapshot_after_bytes`; or twice the limit of a pin, if the node has led since |
//! | a batch | its entries and an eighth, the names of snapshots, and two sectors |
//! | segments | twice the batches that change the log; the last one, the next one, and one for each repair may be empty |
//! | snapshots | six: a recorded one, two later ones, one coming in and two that are being removed |
//!
//! Entries that a node applies while its disk is busy with a snapshot do not count: `docs/limits.md` lists that as a defect.

use std::ops::Range;

use raft_core::journal::DiskOp;
use raft_core::journal::read::{Record, SegmentReader};
use raft_core::{Entry, Index, Payload};
use raft_sim_oracles::failure::Breach;

use super::due_snapshots::{DueSnapshots, ENTRY_BYTES_LEAST, awaits_batch, is_impossible};
use super::room::broken;
use crate::cluster::{ByNode, Scene};
use crate::disk::SECTOR;
use crate::disk_ops::SEGMENTS;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// Identity, founding configuration and hard state.
const SMALL_FILES: u64 = 96 << 10;
/// The most bytes of a configuration, in an entry or in the name of a snapshot.
const MEMBERS: u64 = 8 << 10;

/// What explains the files of each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Footprints {
    nodes: ByNode<Footprint>,
    /// The longest file of a snapshot that any node has begun.
    longest_snapshot: u64,
}

#[derive(Clone, Debug, Default)]
struct Footprint {
    /// The least use of the disk since its files were read.
    least: u64,
    /// The entries after which the node could have begun a snapshot, and has gone on to apply.
    unhindered: Vec<Range<u64>>,
    /// Those that it has applied last, at once.
    latest: Range<u64>,
    /// Whether anything has kept it from a new snapshot since then.
    was_hindered: bool,
    /// Whether the record of its newest snapshot may wait for the disk.
    records: bool,
    /// The last entry that it has applied as a leader.
    led: u64,
    repairs: u64,
}

/// What the segments of a disk hold.
#[derive(Default)]
struct Log {
    /// The bytes of their headers and batches.
    written: u64,
    /// The index and the size of each entry beyond the first segment.
    entries: Vec<(u64, u64)>,
    /// Whether the segment that is being read counts as the first. One does that replaces all entries since then: it can't go before the next one begins.
    is_in_first: bool,
}

impl Footprints {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
        due: &DueSnapshots,
    ) -> Result<(), Breach> {
        match fact {
            Fact::SnapshotBegun { node, length, .. } => {
                self.longest_snapshot = self.longest_snapshot.max(length * 9 / 8 + (16 << 10));
                self.nodes[node].was_hindered = true
            }
            Fact::SnapshotReplaced { node, .. } => self.nodes[node].records = true,
            Fact::Started { node, .. } => self.nodes[node].was_hindered = true,
            Fact::Restored { node, .. } => self.nodes[node].skip_restored(scene, node),
            Fact::FoundDamage { node, .. } => self.nodes[node].repairs += 1,
            // The log is another one, and what the node has done before does not explain it.
            Fact::RolledBack { node, .. }
            | Fact::Damaged { node, .. }
            | Fact::Replaced { node }
            | Fact::Founds { node, .. } => {
                self.nodes[node] = Footprint { repairs: self.nodes[node].repairs, ..Footprint::default() }
            }
            Fact::Rests { node, .. } => self.nodes[node].follow(scene, node),
            Fact::Performed { node, op: DiskOp::Create { bytes, .. }, has_failed: false, .. } => {
                self.check(scene, node, *bytes, due)?
            }
            _ => {}
        }
        Ok(())
    }

    /// A node has created a file of so many bytes.
    #[inline(never)]
    fn check(&mut self, scene: Scene<'_>, node: usize, new: u64, due: &DueSnapshots) -> Result<(), Breach> {
        let (own, settings) = (&mut self.nodes[node], &scene.env.setup.settings);
        let (one, disk) = (&scene.cluster.nodes[node], &scene.env.machines[node].disk);
        let used = disk.used();
        own.least = own.least.min(used);
        let Some(running) = one.running() else { return Ok(()) };
        if one.damaged || used < own.least + own.least / 4 {
            return Ok(());
        }
        own.least = used;
        let log = read_log(scene, node)?;
        let segments = 2 * log.written + (2 + own.repairs) * settings.segment_bytes + 2 * new;
        let allowed = SMALL_FILES + 6 * self.longest_snapshot + segments;
        if used > allowed {
            return Err(broken(format!("n{} uses {used} bytes of its disk; {allowed} will do", node + 1)));
        }
        let Some((first, _)) = log.entries.first() else { return Ok(()) };
        own.unhindered.retain(|range| range.end > *first);
        let counts = |index: u64| own.unhindered.iter().any(|range| range.contains(&index));
        let beyond = log.entries.iter().skip(settings.trailing_entries.try_into().unwrap_or(usize::MAX));
        let kept: u64 = beyond.filter(|(index, _)| counts(*index)).map(|(_, size)| size).sum();
        let pin = if own.led >= *first { settings.pinned_bytes_max.max(due.copy_bytes(running)) } else { 0 };
        let allowed = settings.snapshot_after_bytes.max(pin).saturating_mul(2);
        // After a snapshot above its limit the log grows, and the node says so.
        if kept <= allowed || scene.env.setup.snapshot_bytes_max.is_some() {
            return Ok(());
        }
        Err(broken(format!(
            "n{} keeps {kept} bytes of applied entries from {} on, beside the trailing ones; {allowed} will do",
            node + 1,
            Index(*first)
        )))
    }
}

impl Footprint {
    /// A node has performed all its actions.
    #[inline(never)]
    fn follow(&mut self, scene: Scene<'_>, node: usize) {
        let Some(running) = scene.cluster.nodes[node].running() else { return };
        let next = running.replica.applied().0 + 1;
        if running.leads {
            self.led = self.led.max(next);
        }
        if next <= self.latest.end {
            return;
        }
        match self.unhindered.last_mut() {
            _ if self.was_hindered => {}
            Some(last) if last.end == self.latest.start => last.end = self.latest.end,
            Some(_) | None => self.unhindered.push(self.latest.clone()),
        }
        self.latest = self.latest.end..next;
        self.records = self.records && awaits_batch(scene, node);
        self.was_hindered = self.records
            || running.writing.is_some()
            || running.receiving.is_some()
            || is_impossible(scene, running);
    }

    /// The entries that a restored snapshot covers were not applied here.
    fn skip_restored(&mut self, scene: Scene<'_>, node: usize) {
        self.follow(scene, node);
        (self.was_hindered, self.records) = (true, true);
    }
}

fn read_log(scene: Scene<'_>, node: usize) -> Result<Log, Breach> {
    let (disk, mut log) = (&scene.env.machines[node].disk, Log::default());
    let segments = disk.names().filter(|name| name.starts_with(SEGMENTS)).filter_map(|name| disk.read(name));
    for (place, bytes) in segments.enumerate() {
        let Some(mut reader) = SegmentReader::open(bytes) else { continue };
        let mut start = reader.offset();
        log.written += start;
        log.is_in_first = place == 0;
        while let Some(records) = reader.next(bytes) {
            let content: u64 = records.iter().map(|record| log.take(record)).sum();
            let (batch, allowed) = (reader.offset() - start, content * 9 / 8 + 2 * SECTOR as u64);
            if batch > allowed {
                return Err(broken(format!("n{} has a batch of {batch} bytes; {allowed} will do", node + 1)));
            }
            let is_needless =
                records.iter().all(|record| matches!(record, Record::Knowledge { .. } | Record::Seal));
            log.written += if is_needless { 0 } else { batch };
            start = reader.offset();
        }
    }
    Ok(log)
}

impl Log {
    /// Returns the bytes that explain the record.
    fn take(&mut self, record: &Record) -> u64 {
        match record {
            Record::Append { entries } => {
                if !self.is_in_first {
                    self.entries.extend(entries.iter().map(|entry| (entry.index.0, size(entry))));
                }
                let has_members = |entry: &&Entry| matches!(entry.payload, Payload::Configuration(_));
                entries.iter().map(size).sum::<u64>()
                    + MEMBERS * entries.iter().filter(has_members).count() as u64
            }
            Record::Truncate { from } => {
                self.entries.retain(|(index, _)| *index < from.0);
                self.is_in_first |= self.entries.is_empty();
                ENTRY_BYTES_LEAST
            }
            Record::Install { .. } | Record::Discard { .. } => MEMBERS,
            Record::Knowledge { knowledge } => 64 * knowledge.heard.len() as u64,
            _ => 0,
        }
    }
}

/// What an entry counts for in the settings, at least.
fn size(entry: &Entry) -> u64 {
    ENTRY_BYTES_LEAST + if let Payload::Command(bytes) = &entry.payload { bytes.len() as u64 } else { 0 }
}
