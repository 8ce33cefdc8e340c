//! Batches of records in sectors. Each sector proves itself, and says where its first record begins. So damage takes only the records that
//! have a byte in it.
//!
//! ```text
//! sector = checksum (8), first sector of its batch (4), the sector after its batch (4), first record (2), content (494)
//! ```
//!
//! A recycled file still has the sectors of its earlier segments. Each use of a file is a *lap*, and the checksum of a sector yields the lap
//! in which it was written. A sector of an earlier lap counts as unwritten, exactly as zeros do.

use alloc::vec::Vec;
use core::ops::Range;

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::record;

pub(super) const SECTOR: usize = raft_core::journal::SECTOR_BYTES as usize;
const HEADER: usize = 18;
/// The contents of a file's sectors form one stream. Places are offsets in it.
pub(super) const CONTENT: usize = SECTOR - HEADER;
/// The number of sectors in a block of 4 KiB. Disks lose whole blocks, so the two copies of a record lie in different blocks.
pub(super) const BLOCK_SECTORS: u32 = 8;

/// A lap is multiplied by this odd number, so that no small change of a checksum turns one lap into another.
const LAP_FACTOR: u64 = 0x9E37_79B9_7F4A_7C15;
const LAP_FACTOR_INVERSE: u64 = 0xF1DE_83E1_9937_733D;

/// What the checksums of a file depend on, beside the content and the position of each sector.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seed {
    pub(super) file: u64,
    pub(super) lap: u64,
}

/// The bytes of so many sectors.
pub(super) fn bytes_of(sectors: u32) -> u64 {
    u64::from(sectors) * SECTOR as u64
}

/// A batch that is being made.
#[derive(Debug, Default)]
pub(super) struct Draft {
    content: Vec<u8>,
    /// For each sector so far, where its first record begins; [`CONTENT`] if none does.
    firsts: Vec<u16>,
}

impl Draft {
    /// Returns where the record is in the batch.
    #[inline]
    pub(super) fn push(&mut self, kind: u8, write: impl FnOnce(&mut Vec<u8>)) -> Range<usize> {
        let start = self.begin_record();
        record::push(&mut self.content, kind, write);
        start..self.content.len()
    }

    /// Adds a copy of one of its records.
    pub(super) fn repeat(&mut self, record: Range<usize>) {
        self.begin_record();
        self.content.extend_from_within(record);
    }

    #[inline]
    fn begin_record(&mut self) -> usize {
        let start = self.content.len();
        if self.firsts.len() * CONTENT <= start {
            self.firsts.resize(start / CONTENT, CONTENT as u16);
            self.firsts.push((start % CONTENT) as u16);
        }
        start
    }

    pub(super) fn push_value(&mut self, kind: u8, value: &impl Serialize) {
        self.push(kind, |out| record::encode(value, out));
    }

    /// The next record begins this sector of the batch.
    pub(super) fn pad_to(&mut self, sector: u32) {
        assert!(self.sectors() <= sector, "padding removes no record");
        self.content.resize(sector as usize * CONTENT, 0);
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.content.shrink_to_fit();
        self.firsts.shrink_to_fit();
    }

    pub(super) fn len(&self) -> usize {
        self.content.len()
    }

    pub(super) fn sectors(&self) -> u32 {
        u32::try_from(self.content.len().div_ceil(CONTENT)).expect("the options bound each batch")
    }

    /// The bytes to write at a sector of the file with this seed. The draft is empty afterwards.
    pub(super) fn finish(&mut self, seed: Seed, start: u32) -> Vec<u8> {
        self.pad_to(self.sectors());
        let end = start + self.sectors();
        self.firsts.resize(self.sectors() as usize, CONTENT as u16);
        let mut out = Vec::with_capacity(self.firsts.len() * SECTOR);
        for ((number, content), first) in
            (start..).zip(self.content.chunks(CONTENT)).zip(self.firsts.drain(..))
        {
            let at = out.len();
            out.extend_from_slice(&[0; 8]);
            out.extend_from_slice(&start.to_le_bytes());
            out.extend_from_slice(&end.to_le_bytes());
            out.extend_from_slice(&first.to_le_bytes());
            out.extend_from_slice(content);
            let checksum = hash(seed.file, number, &out[at + 8..]) ^ seed.lap.wrapping_mul(LAP_FACTOR);
            out[at..at + 8].copy_from_slice(&checksum.to_le_bytes());
        }
        self.content.clear();
        out
    }
}

/// It covers the file and the position, so that a sector in the wrong place is not accepted.
fn hash(file: u64, number: u32, rest: &[u8]) -> u64 {
    xxh3_64_with_seed(rest, 0) ^ xxh3_64_with_seed(&number.to_le_bytes(), file)
}

fn batch_of(bytes: &[u8; SECTOR]) -> Range<u32> {
    let words = bytes.as_chunks().0;
    u32::from_le_bytes(words[2])..u32::from_le_bytes(words[3])
}

/// The lap in which a sector was written, if it is intact. Otherwise the result is none, or a random number.
pub(super) fn lap_of(file: u64, number: u32, bytes: &[u8; SECTOR]) -> Option<u64> {
    let checksum = u64::from_le_bytes(bytes.as_chunks().0[0]);
    let lap = || (checksum ^ hash(file, number, &bytes[8..])).wrapping_mul(LAP_FACTOR_INVERSE);
    batch_of(bytes).contains(&number).then(lap)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Sector {
    /// It has zeros, or is intact from an earlier lap.
    Unwritten,
    /// Or beyond the end of the file.
    Damaged,
    Intact {
        batch: Range<u32>,
        first: u16,
    },
}

impl Sector {
    fn of(seed: Seed, number: u32, bytes: &[u8; SECTOR]) -> Sector {
        match lap_of(seed.file, number, bytes) {
            Some(lap) if lap == seed.lap => {
                Sector::Intact { batch: batch_of(bytes), first: u16::from_le_bytes([bytes[16], bytes[17]]) }
            }
            Some(lap) if lap < seed.lap => Sector::Unwritten,
            None if *bytes == [0; SECTOR] => Sector::Unwritten,
            Some(_) | None => Sector::Damaged,
        }
    }

    pub(super) fn batch(&self) -> Option<Range<u32>> {
        if let Sector::Intact { batch, .. } = self { Some(batch.clone()) } else { None }
    }
}

/// A record whose sectors are all intact.
pub(super) struct Record<'a> {
    pub(super) kind: u8,
    pub(super) body: &'a [u8],
    /// In the file's stream.
    pub(super) place: Range<usize>,
    pub(super) batch: Range<u32>,
}

/// Consecutive sectors of a file.
pub(super) struct Frames {
    start: u32,
    sectors: Vec<Sector>,
    /// Through the last intact sector. Other sectors have zeros here.
    content: Vec<u8>,
}

impl Frames {
    pub(super) fn read(seed: Seed, start: u32, bytes: &[u8]) -> Frames {
        let mut frames = Frames { start, sectors: Vec::new(), content: Vec::with_capacity(bytes.len()) };
        for (number, sector) in (start..).zip(bytes.as_chunks::<SECTOR>().0) {
            let kind = Sector::of(seed, number, sector);
            if kind.batch().is_some() {
                frames.put(frames.sectors.len(), &sector[HEADER..]);
            }
            frames.sectors.push(kind);
        }
        frames
    }

    fn put(&mut self, position: usize, content: &[u8]) {
        match self.content.get_mut(position * CONTENT..(position + 1) * CONTENT) {
            Some(place) => place.copy_from_slice(content),
            None => {
                self.content.resize(position * CONTENT, 0);
                self.content.extend_from_slice(content);
            }
        }
    }

    fn content_of(&self, position: usize) -> &[u8] {
        &self.content[position * CONTENT..][..CONTENT]
    }

    /// The better one of each sector of two copies. None if two intact ones differ.
    pub(super) fn merge(self, other: Frames) -> Option<Frames> {
        let (mut long, short) = if self.end() < other.end() { (other, self) } else { (self, other) };
        for (at, theirs) in short.sectors.iter().enumerate() {
            match (&long.sectors[at], theirs) {
                (Sector::Intact { .. }, Sector::Intact { .. })
                    if long.content_of(at) != short.content_of(at) =>
                {
                    return None;
                }
                (Sector::Intact { .. }, _) | (_, Sector::Damaged) => {}
                (Sector::Unwritten | Sector::Damaged, Sector::Unwritten) => {
                    long.sectors[at] = Sector::Unwritten
                }
                (Sector::Unwritten | Sector::Damaged, Sector::Intact { .. }) => {
                    long.put(at, short.content_of(at));
                    long.sectors[at] = theirs.clone();
                }
            }
        }
        Some(long)
    }

    pub(super) fn end(&self) -> u32 {
        self.start + self.sectors.len() as u32
    }

    pub(super) fn sector(&self, number: u32) -> &Sector {
        number
            .checked_sub(self.start)
            .and_then(|at| self.sectors.get(at as usize))
            .unwrap_or(&Sector::Damaged)
    }

    /// The last batch of which any sector is intact.
    pub(super) fn last_batch(&self) -> Option<Range<u32>> {
        self.sectors.iter().rev().find_map(Sector::batch)
    }

    /// Whether a crash has left a sector of this batch unwritten.
    pub(super) fn is_torn(&self, batch: &Range<u32>) -> bool {
        (batch.start..batch.end.min(self.end())).any(|number| *self.sector(number) == Sector::Unwritten)
    }

    pub(super) fn record_at(&self, at: usize) -> Option<Record<'_>> {
        let offset = at.checked_sub(self.start as usize * CONTENT)?;
        let (kind, body, _) = record::split(self.content.get(offset..)?).filter(|(kind, ..)| *kind != 0)?;
        let length = record::HEADER_BYTES + body.len();
        let sectors = &self.sectors[offset / CONTENT..(offset + length).div_ceil(CONTENT)];
        let batch = sectors[0].batch()?;
        let is_whole = sectors.iter().all(|sector| sector.batch().as_ref() == Some(&batch));
        is_whole.then_some(Record { kind, body, place: at..at + length, batch })
    }

    /// The records that begin before a sector, in order.
    pub(super) fn records(&self, end: u32) -> impl Iterator<Item = Record<'_>> {
        (self.start..end.min(self.end())).flat_map(move |number| {
            let first = if let Sector::Intact { first, .. } = self.sector(number) {
                usize::from(*first)
            } else {
                CONTENT
            };
            let start = number as usize * CONTENT;
            let begun_here = move |at: usize| if at < start + CONTENT { self.record_at(at) } else { None };
            core::iter::successors(begun_here(start + first), move |record| begun_here(record.place.end))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sector_of_lap(lap: u64) -> [u8; SECTOR] {
        let mut draft = Draft::default();
        draft.push_value(1, &"content");
        draft.finish(Seed { file: 7, lap }, 3).try_into().expect("it is one sector")
    }

    #[test]
    fn a_sector_of_an_earlier_lap_is_unwritten_and_one_of_a_later_lap_is_damaged() {
        let read = [0, 4, 5, 6].map(|lap| Sector::of(Seed { file: 7, lap: 5 }, 3, &sector_of_lap(lap)));
        let intact = Sector::Intact { batch: 3..4, first: 0 };
        assert_eq!(read, [Sector::Unwritten, Sector::Unwritten, intact, Sector::Damaged]);
    }

    /// Such a change in the last batch would pass for a crash, and so be a silent loss.
    #[test]
    fn no_change_of_one_byte_makes_a_sector_unwritten() {
        for lap in [1, 2, 1_000, 1 << 32] {
            for (at, change) in (0..HEADER + 2).flat_map(|at| (1..=u8::MAX).map(move |change| (at, change))) {
                let mut bytes = sector_of_lap(lap);
                bytes[at] ^= change;
                assert_eq!(
                    Sector::of(Seed { file: 7, lap }, 3, &bytes),
                    Sector::Damaged,
                    "{lap} {at} {change}"
                );
            }
        }
    }
}
