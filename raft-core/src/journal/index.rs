//! An index of the log on disk. It has enough places to find any entry by reading on from one of them.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::bad_sectors::read_around;
use super::directory::{ReadBytes, ReadFailed};
use super::record::{self, Record};
use super::sector::{SECTOR, is_zero};
use super::segment::{self, HEADER_BYTES, Place};
use super::snapshot::{self, Home, Unread};
use crate::entry::Entry;
use crate::invariant::{Checked, check};
use crate::load::{Loaded, Wanted};
use crate::types::{Index, LogId};

/// There is one place for this many bytes of log.
const SPACING: u64 = 64 << 10;
/// Bytes read at once.
const PIECE: u64 = 64 << 10;

/// The place of a batch, and the lowest index that its records change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sample {
    pub(super) first: Index,
    pub(super) segment: u64,
    pub(super) offset: u64,
    pub(super) batch: u64,
}

/// Samples in the order of the log. Invariant: indexes grow, and so do places.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LogIndex {
    samples: Vec<Sample>,
}

impl LogIndex {
    /// Notes a batch, and removes the places of the entries that it replaces.
    pub(super) fn note(&mut self, sample: Sample) {
        while self.samples.pop_if(|known| known.first >= sample.first).is_some() {}
        let is_far =
            |known: &Sample| known.segment != sample.segment || sample.offset - known.offset >= SPACING;
        if self.samples.last().is_none_or(is_far) {
            self.samples.push(sample);
        }
    }

    /// Removes all places, because the log begins anew.
    pub(super) fn clear(&mut self) {
        self.samples.clear();
    }

    /// Removes the places in a segment that is removed.
    pub(super) fn forget_segment(&mut self, segment: u64) {
        self.samples.retain(|sample| sample.segment != segment);
    }

    /// A segment was copied into another.
    pub(super) fn rename_segment(&mut self, from: u64, to: u64) {
        for sample in self.samples.iter_mut().filter(|sample| sample.segment == from) {
            sample.segment = to;
        }
    }

    /// The place from which to read on to find an entry.
    pub(super) fn find(&self, index: Index) -> Option<Sample> {
        let after = self.samples.partition_point(|sample| sample.first <= index);
        after.checked_sub(1).map(|at| self.samples[at])
    }

    pub(super) fn check_invariants(&self, is_live: impl Fn(u64) -> bool, last_batch: u64) -> Checked {
        let grows = |a: &Sample, b: &Sample| {
            a.first < b.first && a.batch < b.batch && (a.segment, a.offset) < (b.segment, b.offset)
        };
        check(self.samples.is_sorted_by(grows), "indexes and places grow along the index of the log")?;
        check(
            self.samples.iter().all(|sample| is_live(sample.segment) && sample.batch <= last_batch),
            "the index of the log names only batches that are on the disk",
        )
    }
}

/// A plan to read something back. It can run on any thread.
#[derive(Clone, Debug)]
pub struct LoadPlan {
    pub(super) wanted: Wanted,
    pub(super) source: LoadSource,
    /// The batch that reaches the limit of bytes is taken to its end, so that the next plan need not read it again.
    pub(crate) ends_with_batch: bool,
}

/// Where the data is.
#[derive(Clone, Debug)]
pub(super) enum LoadSource {
    /// It was discarded.
    Gone,
    /// Entries in these segments, in order. In the first one, reading starts at the batch `start`.
    Segments {
        identity_digest: u64,
        numbers: Vec<u64>,
        start: Sample,
    },
    Snapshot {
        home: Home,
    },
}

impl LoadPlan {
    /// Reads the data. `read` returns bytes of a file of the data directory, as [`ReadBytes`] describes.
    #[must_use]
    pub fn run(&self, read: &mut ReadBytes<'_>) -> Loaded {
        match (&self.wanted, &self.source) {
            (Wanted::Entries { .. }, LoadSource::Segments { identity_digest, numbers, start }) => {
                self.read_entries(*identity_digest, numbers, *start, read)
            }
            (Wanted::Chunk { snapshot, offset, bytes_max }, LoadSource::Snapshot { home }) => {
                let length = (*bytes_max).min(snapshot.length.saturating_sub(*offset));
                match snapshot::read_content(*home, *offset, length, read) {
                    Ok(content) => Loaded::Chunk(content.into()),
                    Err(Unread::Missing) => Loaded::Gone,
                    Err(Unread::Damaged(..) | Unread::Refused(_) | Unread::Unknown(_)) => Loaded::Damaged,
                }
            }
            (_, LoadSource::Gone)
            | (Wanted::Entries { .. }, LoadSource::Snapshot { .. })
            | (Wanted::Chunk { .. }, LoadSource::Segments { .. }) => Loaded::Gone,
        }
    }

    fn read_entries(
        &self,
        identity_digest: u64,
        numbers: &[u64],
        start: Sample,
        read: &mut ReadBytes<'_>,
    ) -> Loaded {
        let mut found = Search::new(&self.wanted);
        let enough =
            if self.ends_with_batch { core::mem::replace(&mut found.bytes_max, u64::MAX) } else { u64::MAX };
        let mut ahead = ReadAhead::new(read);
        let (mut offset, mut batch) = (start.offset, start.batch);
        // Damage after the last batch of a segment is harmless. That shows if the next segment begins with the batch that is due.
        let mut unread = None;
        for segment in numbers {
            let place = Place { identity_digest, segment: *segment };
            loop {
                match read_batch(place, offset, batch, &mut ahead) {
                    Ok(Some((records, bytes))) => {
                        records.into_iter().for_each(|record| found.take(record));
                        offset += bytes;
                        batch += 1;
                    }
                    Ok(None) => break,
                    Err(Unread::Missing) => return Loaded::Gone,
                    Err(Unread::Damaged(..)) if unread != Some(batch) => {
                        unread = Some(batch);
                        break;
                    }
                    Err(Unread::Damaged(..) | Unread::Refused(_) | Unread::Unknown(_)) => {
                        return Loaded::Damaged;
                    }
                }
                if found.is_enough || found.bytes > enough {
                    return Loaded::Entries(found.entries);
                }
            }
            offset = HEADER_BYTES as u64;
        }
        if unread == Some(batch) {
            return Loaded::Damaged;
        }
        if found.entries.is_empty() { Loaded::Gone } else { Loaded::Entries(found.entries) }
    }
}

/// A piece of a segment that was read at once. A piece holds many batches. Only the bytes of a batch that a piece's end cuts are
/// read twice.
pub(super) struct ReadAhead<'a, 'b> {
    read: &'a mut ReadBytes<'b>,
    segment: u64,
    offset: u64,
    piece: Vec<u8>,
}

impl<'a, 'b> ReadAhead<'a, 'b> {
    pub(super) fn new(read: &'a mut ReadBytes<'b>) -> ReadAhead<'a, 'b> {
        ReadAhead { read, segment: 0, offset: 0, piece: Vec::new() }
    }

    /// The bytes in memory from `offset` of a segment on: at least `bytes`, or all that the file has.
    pub(super) fn at_least(&mut self, segment: u64, offset: u64, bytes: u64) -> Result<&[u8], Unread> {
        let end = self.offset + self.piece.len() as u64;
        if self.segment != segment || offset < self.offset || end < offset.saturating_add(bytes) {
            // The piece may reach into an unreadable sector that no batch needs.
            let file = segment::file_name(segment);
            let mut read = |offset, bytes| (self.read)(&file, offset, bytes).map(Cow::Owned);
            self.piece =
                read_around(offset, bytes.max(PIECE), &mut read).map(Cow::into_owned).map_err(|failed| {
                    match failed {
                        ReadFailed::Missing => Unread::Missing,
                        ReadFailed::Failed(what) => Unread::Refused(what),
                    }
                })?;
            (self.segment, self.offset) = (segment, offset);
        }
        Ok(&self.piece[(offset - self.offset) as usize..])
    }
}

/// A batch's records and its length; none if the segment ends here.
fn read_batch(
    place: Place,
    offset: u64,
    number: u64,
    ahead: &mut ReadAhead<'_, '_>,
) -> Result<Option<(Vec<Record>, u64)>, Unread> {
    let Some((header, batch)) = intact_batch(place, offset, number, ahead)? else { return Ok(None) };
    let records = record::decode(segment::payload(header, batch, &mut Vec::new()));
    Ok(Some((records.ok_or_else(|| damaged_at(offset))?, batch.len() as u64)))
}

fn damaged_at(offset: u64) -> Unread {
    Unread::Damaged(offset, "a batch is not what was written".into())
}

/// The same batch as it is on disk, with its checksums compared.
pub(super) fn intact_batch<'a>(
    place: Place,
    offset: u64,
    number: u64,
    ahead: &'a mut ReadAhead<'_, '_>,
) -> Result<Option<(segment::BatchHeader, &'a [u8])>, Unread> {
    let damaged = || damaged_at(offset);
    let bytes = ahead.at_least(place.segment, offset, SECTOR as u64)?;
    let Some(first) = bytes.first_chunk::<SECTOR>() else { return Ok(None) };
    let Some(header) = segment::batch_header(first, place, offset as usize) else {
        return if is_zero(first) { Ok(None) } else { Err(damaged()) };
    };
    if header.number != number {
        return Err(damaged());
    }
    let length = usize::try_from(header.payload).map(segment::batch_bytes).map_err(|_| damaged())?;
    let bytes = ahead.at_least(place.segment, offset, length as u64)?;
    let batch = bytes.get(..length).filter(|batch| segment::is_intact(header, batch)).ok_or_else(damaged)?;
    Ok(Some((header, batch)))
}

/// The requested entries that were read so far. An index and a term determine an entry (Raft §5.3, Log Matching), so an older
/// copy of the right term is as good as the newest.
struct Search<'a> {
    from: Index,
    through: Index,
    term_starts: &'a [LogId],
    bytes_max: u64,
    bytes: u64,
    entries: Vec<Entry>,
    is_enough: bool,
}

impl<'a> Search<'a> {
    fn new(wanted: &'a Wanted) -> Search<'a> {
        let (from, through, term_starts, bytes_max): (_, _, &[LogId], _) = match wanted {
            Wanted::Entries { from, through, term_starts, bytes_max } => {
                (*from, *through, term_starts, *bytes_max)
            }
            Wanted::Chunk { .. } => (Index(1), Index(0), &[], 0),
        };
        Search {
            from,
            through,
            term_starts,
            bytes_max,
            bytes: 0,
            entries: Vec::new(),
            is_enough: from > through,
        }
    }

    fn take(&mut self, record: Record) {
        let Record::Append { entries } = record else { return };
        for entry in entries {
            let next = Index(self.from.0 + self.entries.len() as u64);
            if self.is_enough || entry.index != next || !self.is_wanted(entry.id()) {
                continue;
            }
            self.bytes += entry.size();
            if self.bytes > self.bytes_max && !self.entries.is_empty() {
                self.is_enough = true;
                return;
            }
            self.is_enough = entry.index >= self.through;
            self.entries.push(entry);
        }
    }

    fn is_wanted(&self, id: LogId) -> bool {
        let run = self.term_starts.partition_point(|start| start.index <= id.index);
        run.checked_sub(1).is_some_and(|run| self.term_starts[run].term == id.term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_places_of_a_removed_segment_go_with_it() {
        let sample = |segment| Sample { first: Index(10 * segment), segment, offset: 0, batch: segment };
        let mut index = LogIndex::default();
        (1..=2).for_each(|segment| index.note(sample(segment)));
        index.forget_segment(1);
        assert_eq!((index.find(Index(19)), index.find(Index(20))), (None, Some(sample(2))));
    }
}
