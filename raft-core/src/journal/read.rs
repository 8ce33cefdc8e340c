//! Reads a data directory without a [`Journal`](super::Journal), for test checkers and inspection tools.
//!
//! Nothing here uses what a running journal has in memory: the results depend on the bytes only. Nothing is changed.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::{self, Write as _};

use super::found::Found;
use super::hard_state::{self, Slot};
use super::layout::Layout;
use super::recovery::check_markers;
use super::replay::Damage;
use super::sector::{SECTOR, describe, identity_digest, sector};
use super::segment::{self, HEADER_BYTES, HeaderState, Parsed, Place};
use super::snapshot::{self, Home, Unread};
use super::{Directory, DiskOp, View};
use crate::entry::Entry;
use crate::error::RestoreError;
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::LogId;
use crate::write::Identity;

pub use super::directory::view;
pub use super::hard_state::{HardStateRecord, LogMark};
pub use super::record::Record;
pub use super::segment::{Base, SegmentHeader};

/// The names of the two hard-state files.
pub const HARD_STATE_FILES: [&str; 2] = hard_state::FILES;

/// The newest intact hard-state record of two files, whatever else is in them.
///
/// The call is cheap: it compares sequences, and computes no checksum of an older record.
#[must_use]
pub fn hard_state_of(a: Option<&[u8]>, b: Option<&[u8]>) -> Option<HardStateRecord> {
    hard_state::newest(a, b)
}

/// Reads one segment as it grows, each batch once.
#[derive(Clone, Debug)]
pub struct SegmentReader {
    header: SegmentHeader,
    place: Place,
    offset: usize,
    next_batch: u64,
}

impl SegmentReader {
    /// Creates a reader at the segment's first batch. Returns `None` if the segment's header is not intact, either
    /// because it has not been written yet or because it is damaged.
    #[must_use]
    pub fn open(bytes: &[u8]) -> Option<SegmentReader> {
        let header = segment::read_header(bytes).header()?;
        Some(SegmentReader {
            header,
            place: header.place(),
            offset: HEADER_BYTES,
            next_batch: header.first_batch,
        })
    }

    /// The segment's header. A segment supersedes all segments with numbers between `previous` and its own.
    #[must_use]
    pub fn header(&self) -> &SegmentHeader {
        &self.header
    }

    /// The number of the batch that [`next`](SegmentReader::next) reads.
    #[must_use]
    pub fn next_batch(&self) -> u64 {
        self.next_batch
    }

    /// The byte at which [`next`](SegmentReader::next) reads.
    #[must_use]
    pub fn offset(&self) -> u64 {
        self.offset as u64
    }

    /// The next batch's records, if the batch is there and intact. Otherwise, the call may be repeated later.
    #[must_use]
    pub fn next(&mut self, bytes: &[u8]) -> Option<Vec<Record>> {
        let parsed = segment::parse(bytes, self.header.bytes, self.place, self.offset, self.next_batch);
        let Parsed::Batch(header, batch) = parsed else { return None };
        let mut scratch = Vec::new();
        let records = super::record::decode(segment::payload(header, batch, &mut scratch))?;
        self.offset += batch.len();
        self.next_batch += 1;
        Some(records)
    }
}

/// What a batch makes durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// Its hard-state record, if it has one.
    pub hard_state: Option<HardStateRecord>,
    /// Its records of the log.
    pub records: Vec<Record>,
}

/// Decodes what a batch writes from its operations alone, without reading the existing files.
///
/// # Errors
/// Returns the name of the file whose new bytes are not a valid record.
pub fn written(identity: Identity, ops: &[DiskOp]) -> Result<Written, String> {
    let mut written = Written::default();
    for op in ops {
        let DiskOp::Write { file, offset, bytes } = op else { continue };
        if HARD_STATE_FILES.contains(&file.as_str()) {
            let record = hard_state::written(bytes, offset / SECTOR as u64);
            written.hard_state = Some(record.ok_or_else(|| file.clone())?);
        } else if let Some(segment) = segment::parse_name(file)
            && *offset >= HEADER_BYTES as u64
        {
            let place = Place { identity_digest: identity_digest(identity), segment };
            let records = segment::written(bytes, place, *offset as usize).ok_or_else(|| file.clone())?;
            written.records.extend(records);
        }
    }
    Ok(written)
}

/// The content of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// The directory's identity.
    pub identity: Identity,
    /// The founding configuration; empty for a member that joined.
    pub founding: Configuration,
    /// The newest hard-state record, as it is on disk.
    pub hard_state: HardStateRecord,
    /// The log starts after this entry.
    pub base: LogId,
    /// The current snapshot, if the log names one and it is intact: the number in the file's name, and its metadata.
    pub snapshot: Option<(u64, SnapshotMeta)>,
    /// The log after `base`, as far as recovery would keep it.
    pub entries: Vec<Entry>,
    /// The last batch that recovery would keep.
    pub last_batch: u64,
    /// The highest `synced_to` that is written anywhere.
    pub synced_to: u64,
    /// Whether recovery would cut a torn batch.
    pub is_torn: bool,
    /// The damage at which the log ends, if there is any: the error that recovery would return.
    pub damage: Option<RestoreError>,
}

/// Reads a whole directory as recovery would.
///
/// # Errors
/// The errors that recovery returns in any mode. Damage to the log is in [`Contents::damage`].
pub fn contents(files: &View<'_>) -> Result<Contents, RestoreError> {
    let found = Found::read(files, u64::MAX)?;
    Ok(Contents {
        identity: found.identity,
        founding: found.founding,
        hard_state: found.hard_state,
        base: found.log.base,
        snapshot: found.snapshot,
        entries: found.log.entries,
        last_batch: found.reading.last_batch,
        synced_to: found.reading.synced_to,
        is_torn: found.reading.is_torn,
        damage: found.damage.map(Damage::into),
    })
}

/// Reads a whole snapshot file, and checks its checksums and its digest.
///
/// # Errors
/// A description of why the file is not a valid snapshot of this directory.
pub fn snapshot(directory: &dyn Directory, identity: Identity, file: u64) -> Result<SnapshotMeta, String> {
    // This layout takes the heads of both.
    snapshot::verify(Home::new(identity, file), directory, Layout::Early).map_err(|unread| match unread {
        Unread::Missing => "the file is missing".to_string(),
        Unread::Damaged(at, what) => format!("at byte {at}: {what}"),
        Unread::Refused(what) => format!("it can't be read: {what}"),
        Unread::Unknown(what) => format!("{what} is not known to this version"),
    })
}

/// The name of a snapshot's file.
#[must_use]
pub fn snapshot_name(file: u64) -> String {
    snapshot::file_name(file)
}

/// The log that recovery would keep.
///
/// # Errors
/// The error that recovery would return, damage included. Marker files are no error, because the log is readable beside them.
pub fn durable_log(files: &View<'_>) -> Result<Vec<LogId>, RestoreError> {
    let contents = contents(files)?;
    match contents.damage {
        Some(damage) => Err(damage),
        None => Ok(contents.entries.iter().map(Entry::id).collect()),
    }
}

/// Describes the content of a directory as text, with one line for each record, batch and fault, and for a marker file
/// that keeps the member from starting.
#[must_use]
#[inline] // So only a crate that calls it compiles it.
pub fn dump(files: &View<'_>) -> String {
    let mut out = String::new();
    dump_files(&mut out, files).expect("a string grows");
    out
}

#[inline]
fn dump_files(out: &mut String, files: &View<'_>) -> fmt::Result {
    let verdict = contents(files);
    if let Ok(contents) = &verdict {
        writeln!(out, "identity  {}", describe(contents.identity))?;
        writeln!(out, "founding  {:?}", contents.founding.voters)?;
    }
    let names: Vec<String> = files.keys().map(ToString::to_string).collect();
    if let Err(refusal) = check_markers(&names, files) {
        writeln!(out, "marker    {refusal}")?;
    }
    for name in HARD_STATE_FILES {
        dump_hard_state(out, name, files.get(name).copied())?;
    }
    for (name, file) in files.range(segment::PREFIX..).filter(|(name, _)| name.starts_with(segment::PREFIX)) {
        dump_segment(out, name, file)?;
    }
    match verdict {
        Ok(Contents { damage: None, base, snapshot, entries, last_batch, synced_to, is_torn, .. }) => {
            if let Some((file, snapshot)) = snapshot {
                writeln!(
                    out,
                    "snapshot  {file}, of {}, {} bytes; the log starts after {base}",
                    snapshot.last, snapshot.length
                )?;
            }
            let torn = if is_torn { ", then a torn batch" } else { "" };
            let entries = entries.len();
            writeln!(out, "verdict   {entries} entries in {last_batch} batches{torn}; synced to {synced_to}")
        }
        Ok(Contents { damage: Some(error), .. }) | Err(error) => writeln!(out, "verdict   {error}"),
    }
}

fn dump_hard_state(out: &mut String, name: &str, file: Option<&[u8]>) -> fmt::Result {
    let Some(file) = file else { return writeln!(out, "{name}  missing") };
    for number in 0..hard_state::SLOTS {
        match hard_state::slot(file, number) {
            Slot::Zero => {}
            Slot::Damaged => writeln!(out, "{name}  slot {number}: damaged")?,
            Slot::Unsupported => writeln!(out, "{name}  slot {number}: of an unknown version")?,
            Slot::Valid(record) => {
                let HardStateRecord { sequence, boot, hard_state, mark, .. } = record;
                let vote = hard_state.vote.map_or("nobody".to_string(), |vote| vote.to_string());
                let abstaining = if hard_state.abstaining { ", abstaining" } else { "" };
                writeln!(
                    out,
                    "{name}  slot {number}: record {sequence}, boot {boot}, term {}, vote {vote}{abstaining}; \
                     segment {}, synced to {}",
                    hard_state.term, mark.segment, mark.synced_to
                )?;
            }
        }
    }
    Ok(())
}

fn dump_segment(out: &mut String, name: &str, file: &[u8]) -> fmt::Result {
    let header = match segment::read_header(file) {
        HeaderState::Void => return writeln!(out, "{name}  void"),
        HeaderState::Damaged => return writeln!(out, "{name}  header damaged"),
        HeaderState::Unsupported(version) => return writeln!(out, "{name}  version {version}"),
        HeaderState::Valid { header, bad_copy } => {
            let copy = bad_copy.map_or(String::new(), |copy| format!(", copy {copy} damaged"));
            writeln!(
                out,
                "{name}  after segment {}, from batch {}, synced to {}, {} bytes{copy}",
                header.previous, header.first_batch, header.synced_to, header.bytes
            )?;
            header
        }
    };
    let place = header.place();
    let (mut offset, mut number, mut scratch) = (HEADER_BYTES, header.first_batch, Vec::new());
    loop {
        match segment::parse(file, header.bytes, place, offset, number) {
            Parsed::Batch(batch, bytes) => {
                let payload = segment::payload(batch, bytes, &mut scratch);
                let records = Layout::Current.records(payload).or_else(|| Layout::Early.records(payload));
                let records =
                    records.map_or("unknown records".to_string(), |records| describe_records(&records));
                writeln!(out, "  {offset:>10}  batch {number}, synced to {}: {records}", batch.synced_to)?;
                offset += bytes.len();
                number += 1;
            }
            Parsed::Torn => return writeln!(out, "  {offset:>10}  batch {number}: not all there"),
            Parsed::Damaged { at, what } => return writeln!(out, "  {at:>10}  {what}"),
            Parsed::Unwritten => {
                let later = segment::highest_synced_to(file, place, offset);
                if later > 0 {
                    writeln!(out, "  {offset:>10}  unwritten, with later batches: synced to {later}")?;
                } else if sector(file, offset).is_some() && !super::sector::is_zero(&file[offset + SECTOR..])
                {
                    writeln!(out, "  {offset:>10}  unwritten, with written sectors after it")?;
                }
                return Ok(());
            }
        }
    }
}

fn describe_records(records: &[Record]) -> String {
    let describe = |record: &Record| match record {
        Record::Truncate { from } => format!("truncate from {from}"),
        Record::Append { entries } => match (entries.first(), entries.last()) {
            (Some(first), Some(last)) => format!("append {} to {}", first.id(), last.id()),
            _ => "append nothing".to_string(),
        },
        Record::Seal => "seal".to_string(),
        Record::Knowledge { knowledge } => {
            format!("commit {}, heard {:?}", knowledge.commit, knowledge.heard)
        }
        Record::Install { file, snapshot } => format!("install snapshot {file} of {}", snapshot.last),
        Record::Discard { file, discard } => {
            format!("discard through {} under snapshot {file} of {}", discard.through, discard.snapshot.last)
        }
    };
    records.iter().map(describe).collect::<Vec<_>>().join("; ")
}
