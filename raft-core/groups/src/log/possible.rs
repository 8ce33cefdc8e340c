//! Bounds for stored numbers, which are those of the journal of one group. A correct checksum shows that a record is as it was written, but
//! not that its writer was right.

use alloc::collections::BTreeSet;

use raft_core::LogId;
use raft_core::shared::{are_possible, is_possible_base};

use super::frames::bytes_of;
use super::layout::{Manifest, Row, Segment};

pub(super) fn is_possible(entry: LogId) -> bool {
    are_possible(&[entry.term.0, entry.index.0])
}

impl Manifest {
    pub(super) fn is_possible(&self) -> bool {
        // Positions within a segment have 32 bits.
        let fits =
            |segment: &Segment| segment.used <= segment.sectors && bytes_of(segment.sectors) <= 1 << 32;
        let is_numbered =
            |segment: &Segment| segment.lap < segment.number && segment.number <= self.last_segment;
        let mut files = BTreeSet::new();
        are_possible(&[self.last_slot.0, self.last_segment])
            && self.segments.is_sorted_by(|a, b| a.number < b.number)
            && self.segments.iter().all(|segment| fits(segment) && is_numbered(segment))
            && self.segments.iter().all(|segment| files.insert(segment.file().number))
    }
}

impl Row {
    pub(super) fn is_possible(&self) -> bool {
        let (serial, covered) =
            self.snapshot.as_deref().map(|(serial, snapshot)| (*serial, snapshot.last)).unwrap_or_default();
        are_possible(&[self.boot.0, self.hard_state.term.0])
            && is_possible(self.head.last)
            && self.founding.as_ref().is_none_or(|it| it.is_voter(self.identity.member) && !it.is_joint())
            && is_possible_base(serial, covered, self.base)
    }
}
