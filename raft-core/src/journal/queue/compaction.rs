//! When the files of a journal go.

use alloc::vec::Vec;

use super::{Journal, LiveSegment};
use crate::journal::{DiskOp, segment, snapshot};
use crate::types::Index;

impl Journal {
    /// Removes files that the durable record before these operations has made obsolete: segments whose entries are all discarded,
    /// and older snapshots.
    pub(super) fn remove_outdated(&mut self, snapshot_before: u64, ops: &mut Vec<DiskOp>) {
        assert!(
            matches!(ops.last(), Some(DiskOp::Sync { .. })),
            "a file goes after the record that replaces it is synced"
        );
        let before = ops.len();
        let may_be_first = |segment: &LiveSegment| segment.first_index.previous() <= self.base.through.index;
        let outdated = self.segments.iter().rposition(may_be_first).unwrap_or(0);
        // One that was begun among entries that are replaced must not become the first, or a start would miss those before it. So the
        // newest one goes before the others, and cuts them off.
        let is_cut_off = !self.segments.iter().take(outdated).all(may_be_first);
        for segment in self.segments.drain(..outdated) {
            assert!(segment.number != self.position.segment, "the segment in use stays");
            self.index.forget_segment(segment.number);
            ops.push(DiskOp::Remove { file: segment::file_name(segment.number) });
        }
        let cut_off: Vec<DiskOp> =
            ops.drain(before..if is_cut_off { ops.len() - 1 } else { before }).collect();
        for serial in self.snapshots.take_outdated(self.base.file, snapshot_before) {
            ops.push(DiskOp::Remove { file: snapshot::file_name(serial) });
        }
        assert!(self.snapshot().is_some(), "the snapshot before the log stays");
        if ops.len() > before {
            ops.push(DiskOp::SyncDirectory);
        }
        if !cut_off.is_empty() {
            ops.extend(cut_off);
            ops.push(DiskOp::SyncDirectory);
        }
    }

    /// Removes the segments that a start has set aside. This must precede a compaction: once the header that skips them is gone, they would
    /// look like a part of the log.
    pub(super) fn remove_set_aside(&mut self, ops: &mut Vec<DiskOp>) {
        ops.extend(
            self.set_aside.drain(..).map(|number| DiskOp::Remove { file: segment::file_name(number) }),
        );
        ops.push(DiskOp::SyncDirectory);
    }

    /// Adds nothing more to a segment. Returns the index through which the log must be discarded, so that the segment is removed; none
    /// if it is removed already.
    pub(crate) fn retire_segment(&mut self, number: u64) -> Option<Index> {
        let place = self.segments.iter().position(|segment| segment.number == number)?;
        // It goes when a later one can be the first. After a truncation, those may all begin beyond the end of the log.
        let ends = self.segments.iter().skip(place + 1).map(|later| later.first_index.previous());
        let end = ends.min().filter(|end| *end <= self.written_through);
        self.must_roll |= end.is_none();
        Some(end.unwrap_or(self.written_through))
    }
}
