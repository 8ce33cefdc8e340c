//! The records in the sectors of a table or a segment, as `docs/reference/formats.md` describes them.

use std::ops::Range;

use raft_sim_world::disk::SECTOR;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

const HEADER: usize = 18;
const CONTENT: usize = SECTOR - HEADER;
pub(super) const RECORD_HEADER: usize = 5;
const LAP_FACTOR: u64 = 0x9E37_79B9_7F4A_7C15;

/// A record whose sectors are all intact.
#[derive(PartialEq, Eq)]
pub(super) struct Record {
    /// The sector in which it begins.
    pub(super) sector: usize,
    pub(super) batch: Range<usize>,
    pub(super) kind: u8,
    pub(super) body: Vec<u8>,
}

/// The copies of a file, and what their checksums depend on.
pub(super) struct File<'a> {
    pub(super) copies: [Option<&'a [u8]>; 2],
    pub(super) seed: u64,
    pub(super) lap: u64,
}

impl File<'_> {
    fn copies_of(&self, number: usize) -> impl Iterator<Item = &[u8]> {
        self.copies.iter().filter_map(move |copy| (*copy)?.get(number * SECTOR..(number + 1) * SECTOR))
    }

    fn is_intact(&self, number: usize, bytes: &[u8], mut laps: Range<u64>) -> bool {
        let hash = xxh3_64(&bytes[8..]) ^ xxh3_64_with_seed(&(number as u32).to_le_bytes(), self.seed);
        laps.any(|lap| bytes[..8] == (hash ^ lap.wrapping_mul(LAP_FACTOR)).to_le_bytes())
    }

    fn sector(&self, number: usize) -> Option<&[u8]> {
        self.copies_of(number).find(|bytes| self.is_intact(number, bytes, self.lap..self.lap + 1))
    }

    /// Whether a sector has zeros, or what an earlier lap has written.
    pub(super) fn is_blank(&self, number: usize) -> bool {
        self.copies_of(number).any(|bytes| bytes == [0; SECTOR] || self.is_intact(number, bytes, 0..self.lap))
    }

    /// The records from a sector on, up to the first one that is not intact; and the number of that one.
    pub(super) fn stretch(&self, start: usize) -> (Vec<Record>, usize) {
        let sectors: Vec<&[u8]> = (start..).map_while(|number| self.sector(number)).collect();
        let content = sectors.iter().map(|sector| &sector[HEADER..]).collect::<Vec<_>>().concat();
        let mut records = Vec::new();
        for (place, sector) in sectors.iter().enumerate() {
            let mut at = place * CONTENT + number(&sector[16..18]);
            while at < (place + 1) * CONTENT
                && let Some([kind @ 1..=u8::MAX, length @ ..]) = content.get(at..at + RECORD_HEADER)
                && let Some(body) = content[at + RECORD_HEADER..].get(..number(length))
            {
                let batch = number(&sector[8..12])..number(&sector[12..16]);
                records.push(Record { sector: start + place, batch, kind: *kind, body: body.to_vec() });
                at += RECORD_HEADER + body.len();
            }
        }
        (records, start + sectors.len())
    }

    /// All records, also behind damage.
    pub(super) fn records(&self) -> Vec<Record> {
        let (mut all, mut next) = (Vec::new(), 0);
        while next * SECTOR < self.copies[0].map_or(0, <[u8]>::len) {
            let (records, end) = self.stretch(next);
            all.extend(records);
            next = end + 1;
        }
        all
    }
}

fn number(little_endian: &[u8]) -> usize {
    little_endian.iter().rfold(0, |sum, byte| sum << 8 | usize::from(*byte))
}
