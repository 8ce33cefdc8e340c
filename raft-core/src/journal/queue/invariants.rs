//! Rules that hold between two calls of a journal: its queue, its segments, its index and its snapshots agree.

use alloc::string::String;

use super::Journal;
use crate::invariant::{Checked, broken, check, is_ascending};
use crate::journal::SECTOR_BYTES;
use crate::journal::segment::{self, HEADER_BYTES};
use crate::types::{Index, LogId};

impl Journal {
    /// Checks everything that must hold between two calls.
    ///
    /// # Errors
    /// The broken rule, in words: a defect of this crate.
    #[doc(hidden)]
    pub fn check_invariants(&self) -> Result<(), String> {
        let checked = if self.is_poisoned {
            check(self.is_idle(), "nothing is written after a failure")
        } else if self.is_shared() {
            self.check_queue().and_then(|()| self.snapshots.check_invariants())
        } else {
            self.check_batches().and_then(|()| self.check_queue()).and_then(|()| self.check_files())
        };
        checked.map_err(broken)
    }

    /// Where the log ends after all writes so far, and whether the proof for one of them is still to come.
    pub(crate) fn submitted(&self) -> (Index, bool) {
        let is_under_way = self.under_way.as_ref().is_some_and(|batch| batch.durable.is_some());
        (self.last_index, is_under_way || !self.queue.is_empty())
    }

    /// Whether a snapshot of this node's state is being written.
    pub(crate) fn has_plan(&self) -> bool {
        self.snapshots.planned.is_some()
    }

    fn check_batches(&self) -> Checked {
        let (position, mark) = (&self.position, self.newest.mark);
        let written = self.synced_to..=self.synced_to + u64::from(self.under_way.is_some());
        check(written.contains(&position.last_batch), "only the batch under way is not synced")?;
        check(
            self.attested.max(mark.synced_to) <= self.synced_to,
            "no record confirms a batch that is not synced",
        )?;
        check(mark.segment == position.segment, "the hard state names the segment in use")?;
        check(
            position.file == segment::file_name(position.segment),
            "batches go to the file of the segment in use",
        )?;
        let offset = position.offset as u64;
        check(
            position.offset >= HEADER_BYTES
                && offset <= position.bytes
                && offset.is_multiple_of(SECTOR_BYTES),
            "the next batch begins at a sector of its segment",
        )?;
        check(self.newest.boot >= self.boot, "the next start takes a higher boot")
    }

    fn check_queue(&self) -> Checked {
        let under_way = self.under_way.iter().filter_map(|batch| batch.durable).map(|durable| durable.number);
        check(
            is_ascending(under_way.chain(self.queue.iter().map(|persist| persist.number))),
            "writes reach the disk in order",
        )?;
        let mut last = self.written_through;
        for write in self.queue.iter().map(|persist| &persist.write) {
            last = write.truncate_from.map_or(last, Index::previous);
            last = write.append.last().map_or(last, |entry| entry.index);
            last = write.install.as_ref().map_or(last, |snapshot| snapshot.last.index);
            let named =
                write.install.as_deref().or(write.discard_through.as_ref().map(|discard| &discard.snapshot));
            check(
                named.is_none_or(|named| self.snapshots.serial_of(named).is_some()),
                "the snapshot of a queued write stays",
            )?;
        }
        check(last == self.last_index, "the queue leads from the log on the disk to the submitted one")
    }

    fn check_files(&self) -> Checked {
        let (base, segments) = (self.base, &self.segments);
        check(
            segments.iter().is_sorted_by(|a, b| a.number < b.number && a.first_batch <= b.first_batch),
            "the segments are in order",
        )?;
        let is_in_use = segments.back().is_some_and(|last| {
            last.number == self.position.segment && last.first_batch <= self.position.last_batch + 1
        });
        check(is_in_use, "the last segment is the one in use")?;
        check(
            base.through.index <= base.last.index && base.last.index <= self.written_through,
            "base <= snapshot <= the end of the log on the disk",
        )?;
        check(
            self.snapshot().map_or(LogId::default(), |snapshot| snapshot.last) == base.last,
            "the snapshot before the log is complete",
        )?;
        self.index.check_invariants(
            |number| segments.iter().any(|segment| segment.number == number),
            self.position.last_batch,
        )?;
        let first = base.through.index.next();
        check(
            first > self.written_through || self.index.find(first).is_some(),
            "each entry of the log can be read back",
        )?;
        self.snapshots.check_invariants()
    }
}
