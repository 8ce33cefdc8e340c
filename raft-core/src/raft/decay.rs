//! Files of this node are damaged, and its state is whole. So it needs no peer: its next snapshot replaces them.
//!
//! That snapshot waits for no follower, since what is kept for one may be what can't be read.
//!
//! Stopping the node so that its peers repair it would throw away its one intact copy, the state in memory. Two such
//! nodes would cost the quorum that scrubbing is meant to protect.
//!
//! The repair waits for disk space for the snapshot and two segments, and the node should not be restarted meanwhile. A
//! damaged segment is removed once the node has applied as many entries as its log had at that segment's end. If the
//! node reads the damaged part for use before then, it stops, and abstains after its next start.

use serde::{Deserialize, Serialize};

use super::Raft;
use crate::types::Index;

/// What a snapshot has to replace.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Decay {
    snapshot: bool,
    /// The log must be discarded through this index.
    log: Option<Index>,
}

impl Decay {
    /// Whether a snapshot through this index repairs something.
    pub(super) fn is_repaired_by(self, last: Index) -> bool {
        self.snapshot || self.log.is_some_and(|through| through <= last)
    }

    /// How much of the log must go with such a snapshot.
    pub(super) fn discards(self, last: Index) -> Index {
        self.log.filter(|through| *through <= last).unwrap_or_default()
    }

    /// The log is cut back to this index. A repair does not wait until it is as long again: the next scrub tells what is needed now.
    pub(super) fn note_shortened(&mut self, last: Index) {
        self.log = self.log.map(|through| through.min(last));
    }

    /// Another file is the current snapshot, and the log begins after `base`.
    pub(super) fn note_compacted(&mut self, base: Index) {
        *self = Decay { snapshot: false, log: self.log.filter(|through| *through > base) };
    }
}

impl Raft {
    pub(crate) fn note_damaged_snapshot(&mut self) {
        self.node.decay.snapshot = true;
    }

    pub(crate) fn note_damaged_log(&mut self, through: Index) {
        self.node.decay.log = self.node.decay.log.max(Some(through));
    }

    /// Whether a snapshot of the present state would repair something.
    pub(crate) fn is_repair_due(&self) -> bool {
        self.node.decay.is_repaired_by(self.node.applying.applied) && !self.node.applying.is_replaced()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repair_waits_for_no_entry_that_was_replaced() {
        let mut decay = Decay { snapshot: false, log: Some(Index(40)) };
        assert!(!decay.is_repaired_by(Index(2)));
        decay.note_shortened(Index(2));
        assert_eq!((decay.is_repaired_by(Index(2)), decay.discards(Index(2))), (true, Index(2)));
    }
}
