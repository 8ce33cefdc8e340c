//! Frees segments, whatever their groups do. A run means the same at any place, so it is copied as it is, and a crash amid copying needs no care.
//!
//! A segment without live runs is recycled or removed. When the files hold about twice the live bytes plus four segments, the live
//! runs of the emptiest segment are copied. While the disk is full, that begins at twice the live bytes.
//!
//! No group takes part, so idle, slow and leaderless groups pin nothing. Only
//! damaged segments stay, while a sole voter has lost data.

use alloc::vec::Vec;

use super::Log;
use super::frames::{CONTENT, bytes_of};
use super::layout::{Segment, kind};
use super::reading::{ReadRun, Reading};
use super::segments::{BATCH_OVERHEAD_SECTORS, SEGMENT_BYTES_MIN};
use super::stream::{Extent, Place};

/// Collection begins when the files have twice the live bytes, and so many segments more.
const SPARE_SEGMENTS: u64 = 4;

#[derive(Debug, Default)]
pub(super) struct Collection {
    is_reading: bool,
    /// The segments that the disk has refused to read, the latest one last. They are tried after all others.
    refused: Vec<u64>,
    /// The segments in which scrubbing has found damage that a live run may have. Reading such a run would stop its replica, which
    /// can replace the run by a snapshot instead.
    suspects: Vec<u64>,
    /// What was read and is not written yet, the last one first.
    waiting: Vec<ReadRun>,
    /// The copies in the batch under way. Until it is durable, loads read the originals.
    copies: Vec<(ReadRun, Place)>,
}

impl Collection {
    pub(super) fn has_copies(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn places(&mut self) -> impl Iterator<Item = &mut Place> {
        self.copies.iter_mut().map(|(_, place)| place)
    }
}

impl Log {
    /// A plan to read what is live in the emptiest segment, if the files are too long. Give it to [`Log::handle_read`], and then to
    /// [`Log::handle_collected`].
    pub fn poll_collection(&mut self) -> Option<Reading> {
        let Collection { is_reading, refused, suspects, waiting, copies } = &self.collection;
        if *is_reading || !waiting.is_empty() || !copies.is_empty() {
            return None;
        }
        let closed = self.manifest.closed().iter().filter(|segment| segment.live > 0);
        let bytes: u64 = closed.clone().map(|segment| bytes_of(segment.sectors)).sum();
        let spare_segments = if self.is_disk_full() { 0 } else { SPARE_SEGMENTS - 1 };
        if bytes <= 2 * self.live_bytes() + spare_segments * bytes_of(self.segment_sectors) {
            return None;
        }
        // Unless two such copies fit one segment, copying might never end. Earlier versions wrote shorter segments than any new one.
        let gains = |segment: &&Segment| {
            let room = bytes_of(segment.sectors).max(SEGMENT_BYTES_MIN) / bytes_of(2);
            segment.live / CONTENT as u64 + BATCH_OVERHEAD_SECTORS <= room
        };
        let emptiest = closed
            .filter(gains)
            .filter(|segment| !suspects.contains(&segment.number))
            .min_by_key(|segment| {
                let refusal = refused.iter().position(|it| *it == segment.number);
                (refusal, segment.live / u64::from(segment.sectors))
            })?;
        self.collection.is_reading = true;
        Some(self.plan_segment(emptiest.number))
    }

    /// Takes what scrubbing has found in a segment.
    pub(super) fn note_suspect(&mut self, number: u64, is_suspect: bool) {
        self.collection.suspects.retain(|it| *it != number && self.manifest.segment(*it).is_some());
        self.collection.suspects.extend(is_suspect.then_some(number));
        if is_suspect {
            self.manifest.distrust(number);
        }
    }

    /// A plan to read the live runs of a segment.
    pub(super) fn plan_segment(&self, number: u64) -> Reading {
        let mut runs = Vec::new();
        for (slot, stream) in &self.streams {
            let there = stream.live().filter(|extent| extent.place.segment == number);
            runs.extend(there.map(|extent| self.plan_run(*slot, extent)));
        }
        runs.sort_unstable_by_key(|run| run.extent.place);
        Reading::new(self.manifest.owner, runs)
    }

    /// The next batches write these runs again.
    pub fn handle_collected(&mut self, mut reading: Reading) {
        let segment = reading.runs.first().map(|run| run.extent.place.segment);
        self.collection.refused.retain(|it| Some(*it) != segment && self.manifest.segment(*it).is_some());
        self.collection.refused.extend(segment.filter(|_| reading.refused.is_some()));
        reading.runs.reverse();
        (self.collection.is_reading, self.collection.waiting) = (false, reading.runs);
    }

    /// Copies get as much room as the groups may have, so collection keeps up with any load. In shorter batches than the least room, the
    /// padding would leave the new segment as empty as the old one.
    pub(super) fn stage_copies(&mut self) {
        let end = self.draft.len() + self.batch_limit.bytes.max(SEGMENT_BYTES_MIN as usize / 2);
        while self.draft.len() < end
            && let Some(bytes) = self.collection.waiting.last().map(|run| u64::from(run.extent.place.bytes))
            && self.has_space_for(|| bytes)
            && let Some(mut run) = self.collection.waiting.pop()
        {
            let is_live = self.streams.get_mut(&run.slot).and_then(|it| it.live_mut(&run.extent)).is_some();
            if let Some(body) = run.body.take().filter(|_| is_live) {
                let place = Place::in_draft(self.draft.push(kind::RUN, |out| out.extend_from_slice(&body)));
                self.collection.copies.push((run, place));
            }
        }
    }

    pub(super) fn move_to_copies(&mut self) {
        for (ReadRun { slot, extent, .. }, copy) in core::mem::take(&mut self.collection.copies) {
            let Some(stream) = self.streams.get_mut(&slot) else { continue };
            let Some(Extent { place, .. }) = stream.live_mut(&extent) else {
                continue;
            };
            self.manifest.free(core::mem::replace(place, copy));
            self.manifest.keep(copy);
        }
    }
}
