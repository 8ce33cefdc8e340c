//! A checksum shows that bytes are as they were written, and not that their writer was right. So each stored number from which a node counts
//! on has a bound here, far above all that a node reaches or takes from a peer, and far below an overflow.

use super::found::Found;
use super::hard_state::HardStateRecord;
use super::record::Record;
use super::sector::FILE_NUMBER_MAX;
use super::segment::{Base, BatchHeader, SegmentHeader};
use crate::error::RestoreError;
use crate::types::LogId;

/// Whether all of these stored counters are within their bound.
#[must_use]
#[cfg_attr(not(feature = "groups"), expect(unreachable_pub, reason = "only raft-groups imports it"))]
pub fn are_possible(numbers: &[u64]) -> bool {
    numbers.iter().all(|number| *number < 1 << 63)
}

/// The error for a part of a file that has a number beyond the bound.
pub(super) fn refusal(file: &str, part: &str) -> RestoreError {
    let what =
        alloc::format!("{part} holds an impossibly large number; replace this member, or restore a backup");
    RestoreError::Unsupported { file: file.into(), what }
}

impl Found<'_> {
    /// A recovery numbers new batches and reads them back, so it must begin far below the bound.
    pub(super) fn check_batches_left(&self) -> Result<(), RestoreError> {
        if self.reading.last_batch.max(self.reading.synced_to) > 1 << 62 {
            return Err(refusal("the data directory", "its log"));
        }
        Ok(())
    }
}

impl LogId {
    pub(crate) fn is_possible(self) -> bool {
        are_possible(&[self.term.0, self.index.0])
    }
}

impl HardStateRecord {
    pub(super) fn is_possible(&self) -> bool {
        let HardStateRecord { sequence, boot, hard_state, mark, .. } = *self;
        mark.segment < FILE_NUMBER_MAX && are_possible(&[sequence, boot.0, hard_state.term.0, mark.synced_to])
    }
}

impl SegmentHeader {
    pub(super) fn is_possible(&self) -> bool {
        are_possible(&[self.first_batch, self.synced_to, self.bytes, self.first_index.0])
            && self.base.is_possible()
    }
}

impl Base {
    fn is_possible(self) -> bool {
        self.file <= FILE_NUMBER_MAX && self.last.is_possible() && self.through.is_possible()
    }
}

/// Whether a log can begin after `through`, with a snapshot that ends at `last` in this file. Without a snapshot, all numbers are zero.
#[cfg(feature = "groups")]
#[must_use]
pub fn is_possible_base(file: u64, last: LogId, through: LogId) -> bool {
    let is_covered = through == last || (through.index < last.index && through.term <= last.term);
    Base { file, last, through }.is_possible() && is_covered && (file > 0) == (last.index.0 > 0)
}

impl BatchHeader {
    pub(super) fn is_possible(&self) -> bool {
        are_possible(&[self.number, self.synced_to, self.payload])
    }
}

impl Record {
    pub(super) fn is_possible(&self) -> bool {
        match self {
            Record::Append { entries } => entries.iter().all(|entry| entry.id().is_possible()),
            Record::Install { file, snapshot } => {
                Base { file: *file, last: snapshot.last, through: snapshot.last }.is_possible()
            }
            Record::Discard { file, discard } => {
                Base { file: *file, last: discard.snapshot.last, through: discard.through }.is_possible()
            }
            Record::Truncate { .. } | Record::Seal | Record::Knowledge { .. } => true,
        }
    }
}
