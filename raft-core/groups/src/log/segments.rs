//! The segments of the log, and the recycling of their files.
//!
//! A new file costs two syncs and a refill of the reserve, and either zeros or a journal commit of the file system with each batch. So a
//! busy log keeps the files of dead segments as *spare* files, and overwrites them. The table names the new lap before the first write,
//! and `frames.rs` tells the sectors of the laps apart.
//!
//! Only a file that this process has written without a fault is recycled. A crash may have left a spoilt sector in any other, which a
//! later start would take for a lost batch. Damage that nobody has noticed in a dead segment becomes damage to the free space of the
//! open one, which scrubbing checks. Spare files are in no table, so a start removes them.

use alloc::vec::Vec;

use raft_core::journal::DiskOp;

use super::Log;
use super::frames::{BLOCK_SECTORS, bytes_of};
use super::layout::{Manifest, Segment};
use super::stream::Place;

/// A batch takes at least 4 KiB, so a shorter segment would hold too few of them for collection to gain anything.
pub(super) const SEGMENT_BYTES_MIN: u64 = 32 << 10;
/// The most sectors that a batch of one group needs beside its runs: for its two lists, and for the padding between them.
pub(super) const BATCH_OVERHEAD_SECTORS: u64 = BLOCK_SECTORS as u64 + 2;
/// Segments die in bursts, because many groups take their snapshots at about the same time.
const SPARE_FILES_MAX: usize = 16;

/// A batch of this size takes about as long to write as the journal commit that its sync needs in a file without zeros.
const LARGE_BATCH_BYTES: usize = 64 << 10;

/// Returns whether a file that the operations of a batch create should be filled with zeros, and not only allocated.
///
/// On most file systems, each sync of a newly written block also commits metadata, unless that block was written
/// before. So zeros make small batches faster, but they double the bytes that a busy log writes. If the file system
/// cannot allocate space, write the zeros anyway, because a later write must not find the disk full.
#[must_use]
pub fn is_worth_zeros(ops: &[DiskOp], created: &str) -> bool {
    !ops.iter().any(|op| matches!(op, DiskOp::Write { file, bytes, .. } if file == created && bytes.len() >= LARGE_BATCH_BYTES))
}

impl Log {
    pub(super) fn open_segment(&self) -> Option<&Segment> {
        self.manifest.segments.last().filter(|_| self.manifest.is_open)
    }

    /// Begins a segment of at least this many sectors. Its file exists before the table names it.
    pub(super) fn begin_segment(&mut self, needed: u32, ops: &mut Vec<DiskOp>) {
        self.manifest.last_segment += 1;
        let (number, sectors) = (self.manifest.last_segment, self.next_segment_sectors().max(needed));
        let spare = self.spare.pop_if(|_| sectors == self.segment_sectors);
        let lap = spare.map_or(0, |file| number - file.number);
        let segment = Segment { number, sectors, used: 0, live: 0, lap, is_recyclable: true };
        if spare.is_none() {
            let file = segment.file().name();
            self.reserve.release(bytes_of(sectors), ops);
            ops.push(DiskOp::Create { file: file.clone(), bytes: bytes_of(sectors) });
            ops.extend([DiskOp::Sync { file }, DiskOp::SyncDirectory]);
        }
        self.manifest.segments.push(segment);
        (self.manifest.is_open, self.is_table_due) = (true, true);
    }

    /// What has freed them is durable, or is in the same batch of the table that drops them.
    pub(super) fn take_dead_segments(&mut self) -> Vec<Segment> {
        let closed = self.manifest.closed().len();
        let is_dead = |segment: &mut Segment| segment.live == 0 && !self.kept.contains(&segment.number);
        self.manifest.segments.extract_if(..closed, is_dead).collect()
    }

    /// Keeps the files of the dead segments for the next segments, or else removes them with the next batch.
    pub(super) fn retire_dead_segments(&mut self) {
        for segment in self.take_dead_segments() {
            let is_spare = segment.is_recyclable
                && segment.sectors == self.segment_sectors
                && self.spare.len() < SPARE_FILES_MAX
                && !self.is_reserve_short();
            if is_spare { &mut self.spare } else { &mut self.dead }.push(segment.file());
        }
    }

    /// The next batch removes the spare files. Call it when the log is idle, or the disk needs the space.
    pub fn remove_spare_files(&mut self) {
        self.dead.append(&mut self.spare);
    }

    /// Bytes of all segments and spare files.
    #[must_use]
    pub fn file_bytes(&self) -> u64 {
        let segments: u64 = self.manifest.segments.iter().map(|segment| bytes_of(segment.sectors)).sum();
        segments + self.spare.len() as u64 * bytes_of(self.segment_sectors)
    }
}

impl Manifest {
    pub(super) fn closed(&self) -> &[Segment] {
        &self.segments[..self.segments.len().saturating_sub(usize::from(self.is_open))]
    }

    pub(super) fn position(&self, number: u64) -> Option<usize> {
        self.segments.iter().rposition(|segment| segment.number == number)
    }

    pub(super) fn segment(&mut self, number: u64) -> Option<&mut Segment> {
        self.position(number).map(|at| &mut self.segments[at])
    }

    /// A segment has shown damage, so its file is not used again.
    pub(super) fn distrust(&mut self, number: u64) {
        self.segment(number).into_iter().for_each(|segment| segment.is_recyclable = false);
    }

    pub(super) fn keep(&mut self, place: Place) {
        self.segment(place.segment).expect("a live run has its segment").live += u64::from(place.bytes);
    }

    pub(super) fn free(&mut self, place: Place) {
        if place.segment != 0 {
            self.segment(place.segment).expect("a live run has its segment").live -= u64::from(place.bytes);
        }
    }
}
