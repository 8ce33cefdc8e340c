//! The table: two files with the same batches. The first batch has all rows, and each later one what has changed. A full pair is
//! replaced by the next *generation*.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use raft_core::Span;
use raft_core::journal::{Directory, DiskOp};

use super::frames::{Draft, Frames, Sector, bytes_of};
use super::layout::{Head, MAGIC, Manifest, Row, Slot, VERSION, encode_head, kind, table_files, table_seed};
use super::stream::Unsaved;
use super::{Log, read_file};
use crate::error::OpenError;
use crate::record;

/// A table has room for so many times its first batch.
const GROWTH: u32 = 4;
/// No table of the most groups is longer.
pub(super) const BYTES_MAX: u64 = 1 << 32;

/// Where the next batch of the table goes.
#[derive(Debug)]
pub(super) struct Table {
    pub(super) generation: u64,
    pub(super) sectors: u32,
    pub(super) used: u32,
    /// The files of all generations on the disk.
    pub(super) files: Vec<String>,
}

impl Log {
    /// Makes the manifest, all rows and all heads durable. All batches of the log must be durable by then.
    pub(super) fn write_table(&mut self, ops: &mut Vec<DiskOp>) {
        let mut draft = Draft::default();
        push_manifest(&mut draft, &self.manifest);
        for slot in self.unsaved.drain(..) {
            match self.streams.get_mut(&slot).map(|stream| (mem::take(&mut stream.unsaved), &stream.row)) {
                Some((Unsaved::Head, row)) => {
                    _ = draft.push(kind::HEAD, |out| {
                        encode_head(slot, row.head.last, (&row.head.knowledge).into(), out)
                    })
                }
                other => push_row(&mut draft, slot, other.map(|(_, row)| row)),
            }
        }
        (self.is_table_due, self.is_sealed) = (false, true);
        if self.table.used + draft.sectors() <= self.table.sectors {
            return self.table.write(draft, ops);
        }
        let sectors = (GROWTH * self.all_rows(0).sectors()).max(self.segment_sectors / 8);
        let generation = self.table.generation + 1;
        let old = mem::replace(
            &mut self.table,
            Table { generation, sectors, used: 0, files: table_files(generation).into() },
        );
        self.reserve.release(2 * bytes_of(sectors), ops);
        ops.extend(table_files(generation).map(|file| DiskOp::Create { file, bytes: bytes_of(sectors) }));
        let draft = self.all_rows(sectors);
        self.table.write(draft, ops);
        ops.push(DiskOp::SyncDirectory);
        // A start takes an earlier generation if it can't read the last one. So none may be left when this one counts.
        ops.extend(old.files.into_iter().map(|file| DiskOp::Remove { file }));
        ops.push(DiskOp::SyncDirectory);
    }

    fn all_rows(&self, sectors: u32) -> Draft {
        let mut draft = Draft::default();
        draft.push_value(kind::FORMAT, &(MAGIC, VERSION.to_le_bytes(), sectors));
        push_manifest(&mut draft, &self.manifest);
        for (slot, stream) in &self.streams {
            push_row(&mut draft, *slot, Some(&stream.row));
        }
        draft
    }
}

fn push_manifest(draft: &mut Draft, manifest: &Manifest) {
    draft.push_value(kind::MANIFEST, manifest);
    let laps = manifest.segments.iter().map(|segment| segment.lap);
    if laps.clone().any(|lap| lap > 0) {
        draft.push_value(kind::LAPS, &Vec::from_iter(laps));
    }
}

fn push_row(draft: &mut Draft, slot: Slot, row: Option<&Row>) {
    draft.push_value(kind::ROW, &(slot, row));
    if let Some(row) = row.filter(|row| row.grant > Span(0)) {
        draft.push_value(kind::GRANT, &(slot, row.grant));
    }
    if let Some(founding) = row.and_then(|row| row.founding.as_ref()) {
        draft.push_value(kind::FOUNDING, &(slot, founding));
    }
}

impl Table {
    /// One copy is synced before the other is touched, so a crash spoils at most one.
    fn write(&mut self, mut draft: Draft, ops: &mut Vec<DiskOp>) {
        let start = self.used;
        self.used += draft.sectors();
        assert!(self.used <= self.sectors, "a batch lies within its table");
        let bytes = draft.finish(table_seed(self.generation), start);
        for file in table_files(self.generation) {
            ops.push(DiskOp::Write { file: file.clone(), offset: bytes_of(start), bytes: bytes.clone() });
            ops.push(DiskOp::Sync { file });
        }
    }
}

/// What a generation of the table says.
pub(super) struct Contents {
    pub(super) version: u32,
    pub(super) manifest: Manifest,
    pub(super) rows: BTreeMap<Slot, Row>,
}

/// Reads a generation. None if its first batch was never written in full.
pub(super) fn read(directory: &dyn Directory, generation: u64) -> Result<Option<Contents>, OpenError> {
    let [file, other] = table_files(generation);
    let copy = |file: &str| {
        read_file(directory, file, BYTES_MAX).map(|bytes| Frames::read(table_seed(generation), 0, &bytes))
    };
    let (a, b) = (copy(&file)?, copy(&other)?);
    let frames = a
        .merge(b)
        .ok_or_else(|| OpenError::Foreign { file: other, what: "it differs from its copy".into() })?;
    let lost = |sector| OpenError::TableLost { file: file.clone(), offset: bytes_of(sector) };
    let unknown = |what| OpenError::Unsupported { file: file.clone(), what };
    let format = frames.record_at(0).and_then(|first| first.body.strip_prefix(MAGIC)?.split_first_chunk());
    let version = format.map(|(version, _)| u32::from_le_bytes(*version));
    if let Some(version) = version.filter(|it| !(1..=VERSION).contains(it)) {
        return Err(unknown(format!("format version {version}")));
    }
    let last = frames.last_batch().unwrap_or_default();
    let end = if frames.is_torn(&last) { last.start } else { last.end };
    if let Some(sector) = (0..end).find(|sector| frames.sector(*sector).batch().is_none()) {
        return Err(lost(sector));
    }
    if end == 0 {
        // A crash spoils one sector at most.
        let spoilt = (0..frames.end()).filter(|sector| *frames.sector(*sector) == Sector::Damaged).count();
        return if spoilt > 1 { Err(lost(0)) } else { Ok(None) };
    }
    let sectors: u32 = format
        .and_then(|(_, rest)| record::decode(rest))
        .ok_or_else(|| unknown("its first record".into()))?;
    if last.end < sectors && *frames.sector(last.end) == Sector::Damaged {
        return Err(lost(last.end));
    }
    let contents = version.and_then(|version| replay(&frames, end, version));
    contents.map(Some).ok_or_else(|| unknown("one of its records".into()))
}

fn replay(frames: &Frames, end: u32, version: u32) -> Option<Contents> {
    let (mut manifest, mut rows) = (None::<Manifest>, BTreeMap::<Slot, Row>::new());
    for found in frames.records(end).skip(1) {
        match found.kind {
            kind::MANIFEST => manifest = Some(record::decode(found.body)?),
            kind::LAPS => {
                let laps: Vec<u64> = record::decode(found.body)?;
                let segments = &mut manifest.as_mut().filter(|it| it.segments.len() == laps.len())?.segments;
                segments.iter_mut().zip(laps).for_each(|(segment, lap)| segment.lap = lap);
            }
            kind::ROW => match record::decode(found.body)? {
                (slot, Some(row)) => drop(rows.insert(slot, row)),
                (slot, None) => drop(rows.remove(&slot)),
            },
            kind::HEAD => {
                let (slot, head): (Slot, Head) = record::decode(found.body)?;
                rows.get_mut(&slot)?.head = head;
            }
            kind::GRANT => {
                let (slot, grant): (Slot, Span) = record::decode(found.body)?;
                rows.get_mut(&slot).filter(|_| grant.0 < 1 << 48)?.grant = grant;
            }
            kind::FOUNDING => {
                let (slot, founding): (Slot, _) = record::decode(found.body)?;
                rows.get_mut(&slot)?.founding = Some(founding);
            }
            _ => return None,
        }
    }
    let manifest = manifest.filter(Manifest::is_possible)?;
    let are_possible = rows.iter().all(|(slot, row)| *slot <= manifest.last_slot && row.is_possible());
    are_possible.then_some(Contents { version, manifest, rows })
}
