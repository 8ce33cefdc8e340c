//! Reads a directory after a crash or damage, and finds out which groups have lost something.
//!
//! The table has the heads of all batches before the *tail*. So before the tail, damage hits just the groups whose logs need a run in it.
//! In the tail a head may be lost too: each batch lists its slots twice, in different blocks of 4 KiB. If both lists are lost, each group
//! without a later head is hit.
//!
//! Damage is also found by a read of entries and by collection. A replica that is hit reports `Damaged`, abstains, and is repaired by its
//! group while the node runs. A start writes an intact last batch again, and syncs it.
//!
//! | what is damaged | which groups are hit |
//! |---|---|
//! | sectors or a file of the log | the groups that need an entry there which no snapshot covers |
//! | a batch whose heads are not in the table yet | also the groups whose heads are lost; one sector can hold the heads of several groups |
//! | the file in use, or both sides of a 4 KiB boundary within 64 KiB after its last batch | all groups, because any of them may have written there |
//! | a snapshot | its group |
//! | one copy of the table | none |
//! | one sector in both copies of the table | the node does not start; zeros in the last batch can pass for a crash, and are then a silent loss |
//! | the host sees that the files are copies | none, but each replica is marked as a copy until it has caught up with a leader |
//! | the directory is an old copy, or zeros or sectors of an earlier lap in its last batch pass for a crash | all groups with other voters, once one group notices it through another member or through a store that is ahead of the log |

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::journal::{BAD_SECTOR, Directory, DiskOp};
use raft_core::{Member, Payload};

use super::frames::{BLOCK_SECTORS, Frames, Record, SECTOR, Sector, bytes_of, lap_of};
use super::layout::{
    Head, Manifest, Name, Run, SPANS_BLOCKS_SINCE, SegmentFile, Slot, VERSION, kind, slot_of_marker,
    table_files, table_seed,
};
use super::possible::is_possible;
use super::stream::{Extent, Place, Stream};
use super::table::{self, Contents, Table};
use super::{Log, read_file};
use crate::Map;
use crate::error::OpenError;
use crate::record;

/// Damage within so many sectors after the last batch may have been a later one, even if zeros lie between. Further on it is taken for damage to
/// free space: that is most of a segment, and would hit all groups.
pub(super) const TRACE_SECTORS: u32 = 128;
/// A sector whose lap exceeds the number of the last segment by more is damaged, because damage yields a random lap.
const UNKNOWN_SEGMENTS_MAX: u64 = 1 << 24;

/// A log that counts once its operations are performed. A new recovery can follow a crash at any point.
#[derive(Debug)]
pub struct Recovered {
    /// Each replica has a new boot.
    pub log: Log,
    /// They have at most five syncs.
    pub ops: Vec<DiskOp>,
    /// The groups that have lost entries, or may have.
    pub hit: Vec<Slot>,
    /// The first damaged sector of each segment that has one: the file and the offset.
    pub damage: Vec<(String, u64)>,
    /// The serials of all snapshot files.
    pub snapshots: Vec<(Slot, u64)>,
    /// The groups that have a stop marker.
    pub(crate) marked: Vec<Slot>,
    pub(crate) is_new: bool,
}

/// What the tail says of the heads. A batch is named by the sector after it.
#[derive(Default)]
struct Tail {
    /// For each slot, the last batch that lists it and the last one in which its head was found.
    slots: Map<Slot, (u32, u32)>,
    /// The last batch with a list.
    listed: u32,
    /// The last batch without one.
    unlisted: u32,
    /// Each batch spans a boundary whose sector number is a multiple of this value: 8 since format version 4, and 1 before.
    boundary: u32,
}

impl Tail {
    fn has_head_of(&self, slot: Slot) -> bool {
        let (listed, found) = self.slots.get(&slot).copied().unwrap_or_default();
        found >= listed.max(self.unlisted)
    }

    /// No list was found between the last one and this sector.
    fn skip_to(&mut self, sector: u32) {
        if self.listed < sector {
            self.unlisted = self.unlisted.max(sector);
        }
    }
}

impl Log {
    /// Reads a directory, one segment at a time. One without files of a log becomes that of `owner`.
    ///
    /// # Errors
    /// Damage to a segment is none.
    pub fn recover(
        directory: &dyn Directory,
        owner: Member,
        segment_bytes: u64,
        batch_bytes_max: u64,
    ) -> Result<Recovered, OpenError> {
        let unreadable =
            |error| OpenError::Unreadable { file: "the directory".into(), what: format!("{error}") };
        let names = directory.names().map_err(unreadable)?;
        let marked = names.iter().filter_map(|file| slot_of_marker(file)).collect();
        let names: Vec<(Name, String)> =
            names.into_iter().filter_map(|file| Some((Name::parse(&file)?, file))).collect();
        let (table, Contents { version, manifest, rows }) = read_table(directory, &names, owner)?;
        for (name, _) in &names {
            // Nothing is written to a segment before the table names it.
            if let Name::Segment(number) = *name
                && has_unknown_segment(directory, &manifest, number)?
            {
                let [file, _] = table_files(table.generation);
                let bytes = read_file(directory, &file, table::BYTES_MAX)?;
                let written = Frames::read(table_seed(table.generation), 0, &bytes).last_batch();
                return Err(OpenError::TableLost { file, offset: bytes_of(written.unwrap_or_default().end) });
            }
        }
        let is_new = table.generation == 0;
        let mut log = Log::new(manifest, table, segment_bytes, batch_bytes_max);
        log.streams.extend(rows.into_iter().map(|(slot, row)| (slot, Stream::new(row))));
        let mut found = Recovered {
            log,
            ops: Vec::new(),
            hit: Vec::new(),
            damage: Vec::new(),
            snapshots: Vec::new(),
            marked,
            is_new,
        };
        let boundary = if version >= SPANS_BLOCKS_SINCE { BLOCK_SECTORS } else { 1 };
        let mut tail = Tail { boundary, ..Tail::default() };
        for position in 0..found.log.manifest.segments.len() {
            found.read_segment(directory, position, &mut tail)?;
        }
        let Recovered { log, ops, hit, snapshots, .. } = &mut found;
        for (slot, stream) in log.streams.iter_mut().filter(|(_, stream)| !stream.row.is_removed) {
            let has_head = tail.has_head_of(*slot);
            stream.row.hard_state.abstaining |= !has_head;
            let is_whole = stream.rebuild();
            stream.row.hard_state.copied |= directory.is_copy();
            stream.row.boot.0 = stream.row.boot.0.saturating_add(1);
            stream.live().for_each(|extent| log.manifest.keep(extent.place));
            hit.extend((!is_whole || !has_head).then_some(*slot));
        }
        log.review_kept();
        log.take_dead_segments();
        for (name, _) in &names {
            if let Name::Reserve(number) = *name {
                log.reserve.take(directory, number, ops);
            }
        }
        log.write_table(ops);
        log.review_reserve();
        for (name, file) in names {
            match name {
                Name::Snapshot(slot, serial) if log.streams.contains_key(&slot) => {
                    snapshots.push((slot, serial))
                }
                Name::Segment(number)
                    if log.manifest.segments.iter().any(|it| it.file().number == number) => {}
                Name::Snapshot(..) | Name::Segment(_) => ops.push(DiskOp::Remove { file }),
                Name::Table(_) | Name::Reserve(_) => {}
            }
        }
        Ok(found)
    }

    /// The member for which the directory was first used.
    pub(crate) fn owner(&self) -> Member {
        self.manifest.owner
    }

    /// None if the record is not known.
    fn take_run(&mut self, segment: u64, record: &Record<'_>) -> Option<()> {
        let (slot, run, payloads) = Run::split(record.body)?;
        let stream =
            self.streams.get_mut(&slot).filter(|it| !it.row.is_removed && it.row.base.index < run.last.index);
        let Some(stream) = stream else { return Some(()) };
        stream
            .extents
            .push_back(Extent { run, place: Place { segment, ..Place::in_draft(record.place.clone()) } });
        run.decode(payloads, &mut |entry| {
            if let Payload::Configuration(configuration) = &entry.payload {
                stream.configurations.push((entry.id(), (**configuration).clone()));
            }
        })
    }

    fn take_of_tail(&mut self, record: &Record<'_>, tail: &mut Tail) -> Option<()> {
        if record.kind == kind::HEAD {
            let (slot, head): (Slot, Head) = record::decode(record.body)?;
            self.streams.get_mut(&slot)?.row.head = is_possible(head.last).then_some(head)?;
            tail.slots.entry(slot).or_default().1 = record.batch.end;
        } else {
            for slot in record::decode::<Vec<Slot>>(record.body)? {
                tail.slots.entry(slot).or_default().0 = record.batch.end;
            }
            tail.skip_to(record.batch.start);
            tail.listed = record.batch.end;
        }
        Some(())
    }
}

impl Recovered {
    fn read_segment(
        &mut self,
        directory: &dyn Directory,
        position: usize,
        tail: &mut Tail,
    ) -> Result<(), OpenError> {
        let manifest = &mut self.log.manifest;
        let is_open = position == manifest.closed().len();
        let segment = &mut manifest.segments[position];
        let (number, sealed, file) = (segment.number, segment.used, segment.file().name());
        let wanted = if is_open { segment.sectors } else { sealed.saturating_add(1) };
        let bytes = read_file(directory, &file, bytes_of(wanted))?;
        let frames = Frames::read(segment.file().seed(manifest.owner), 0, &bytes);
        if is_open {
            let last = frames.last_batch().filter(|last| last.start >= sealed).unwrap_or(sealed..sealed);
            if last.end > segment.sectors {
                return Err(OpenError::Unsupported { file, what: "a batch longer than its segment".into() });
            }
            // Each batch has a sector on both sides of a boundary. With an unwritten one, it was not synced.
            let is_damaged = |sector| sector < segment.sectors && *frames.sector(sector) == Sector::Damaged;
            // No crash shortens a file, so the zeros before such an end prove nothing.
            let has_successor = (last.end..last.end.saturating_add(TRACE_SECTORS))
                .any(|at| is_damaged(at) && is_damaged(at + 1) && (at + 1).is_multiple_of(tail.boundary))
                || frames.end().max(last.end).saturating_add(2) <= segment.sectors;
            segment.used = if frames.is_torn(&last) && !has_successor { last.start } else { last.end };
            (tail.listed, tail.unlisted) = (sealed, if has_successor { u32::MAX } else { 0 });
            // After a failed sync, reads may return bytes that no later sync writes, unless they are written again.
            let unsure =
                bytes.get(last.start as usize * SECTOR..segment.used.min(frames.end()) as usize * SECTOR);
            if let Some(unsure) = unsure.filter(|bytes| !bytes.is_empty()) {
                self.ops.extend(rewrite(&file, bytes_of(last.start), unsure));
                self.ops.push(DiskOp::Sync { file: file.clone() });
            }
        }
        let (used, sectors) = (segment.used, segment.sectors);
        for record in frames.records(used) {
            let taken = match record.kind {
                kind::RUN => self.log.take_run(number, &record),
                kind::HEAD | kind::SLOTS if record.batch.start < sealed => Some(()),
                kind::HEAD | kind::SLOTS => self.log.take_of_tail(&record, tail),
                _ => None,
            };
            let what = || format!("a record of the batch at byte {}", bytes_of(record.batch.start));
            taken.ok_or_else(|| OpenError::Unsupported { file: file.clone(), what: what() })?;
        }
        if is_open {
            tail.skip_to(used);
        }
        let damaged = (0..used).find(|sector| frames.sector(*sector).batch().is_none());
        // A file that was put back may have batches which an earlier start could not read.
        if damaged.is_some() || (used < sectors && *frames.sector(used) != Sector::Unwritten) {
            self.log.kept.push(number);
        }
        // What a torn batch has left must not mix with a new one. An intact segment is continued, because a node on a full disk
        // would otherwise spend a part of its reserve at each start.
        let is_blank = (used..sectors).all(|sector| *frames.sector(sector) == Sector::Unwritten);
        self.log.manifest.is_open &= !is_open || (is_blank && damaged.is_none() && tail.unlisted == 0);
        self.damage.extend(
            damaged.or((tail.unlisted > used).then_some(used)).map(|sector| (file, bytes_of(sector))),
        );
        Ok(())
    }
}

/// Whether a file begins with a segment that the table has never named.
fn has_unknown_segment(
    directory: &dyn Directory,
    manifest: &Manifest,
    number: u64,
) -> Result<bool, OpenError> {
    let (file, last) = (SegmentFile { number, lap: 0 }, manifest.last_segment);
    let bytes = match read_file(directory, &file.name(), bytes_of(2)) {
        // The start either removes such a file, or fails when it reads the segment.
        Err(_) if number <= last => return Ok(false),
        bytes => bytes?,
    };
    let seed = file.seed(manifest.owner).file;
    let mut laps = (0..).zip(bytes.as_chunks().0).filter_map(|(at, sector)| lap_of(seed, at, sector));
    Ok(laps.any(|lap| lap <= last + UNKNOWN_SEGMENTS_MAX && number.saturating_add(lap) > last))
}

/// The writes that put these sectors back at their place. They leave out unreadable sectors, whose true content may still be there.
fn rewrite(file: &str, mut offset: u64, bytes: &[u8]) -> Vec<DiskOp> {
    let mut writes = Vec::new();
    for readable in bytes.as_chunks::<SECTOR>().0.split(|sector| *sector == BAD_SECTOR) {
        if !readable.is_empty() {
            writes.push(DiskOp::Write { file: file.into(), offset, bytes: readable.as_flattened().to_vec() });
        }
        offset += bytes_of(readable.len() as u32 + 1);
    }
    writes
}

/// The newest generation that can be read. While an earlier one is there, nothing depends on a later one.
fn read_table(
    directory: &dyn Directory,
    names: &[(Name, String)],
    owner: Member,
) -> Result<(Table, Contents), OpenError> {
    let tables = || {
        names.iter().filter_map(
            |(name, file)| if let Name::Table(number) = name { Some((*number, file)) } else { None },
        )
    };
    let below = |end: u64| tables().map(|(number, _)| number).filter(|number| *number < end).max();
    let newest = below(u64::MAX);
    let full = |generation, files| Table { generation, sectors: 0, used: 0, files };
    let mut lost = None;
    for generation in core::iter::successors(newest, |later| below(*later)) {
        match table::read(directory, generation) {
            Ok(Some(contents)) if contents.manifest.owner.id == owner.id => {
                let files = tables().map(|(_, file)| file.clone()).collect();
                return Ok((full(newest.unwrap_or(generation), files), contents));
            }
            Ok(Some(Contents { manifest, .. })) => {
                let [file, _] = table_files(generation);
                let what = format!("it belongs to {}, and this is {}", manifest.owner.id, owner.id);
                return Err(OpenError::Foreign { file, what });
            }
            Ok(None) => {}
            Err(error @ OpenError::TableLost { .. }) => lost = Some(error),
            Err(error) => return Err(error),
        }
    }
    if lost.is_some() || names.iter().any(|(name, _)| *name != Name::Table(1)) {
        let [file, _] = table_files(newest.unwrap_or(1));
        return Err(lost.unwrap_or(OpenError::TableLost { file, offset: 0 }));
    }
    let manifest =
        Manifest { owner, last_slot: Slot(0), last_segment: 0, segments: Vec::new(), is_open: false };
    Ok((full(0, Vec::new()), Contents { version: VERSION, manifest, rows: BTreeMap::new() }))
}
