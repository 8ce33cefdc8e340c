//! The reorder buffer: appends that arrived before their predecessors, and so need not be sent twice.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry::Vacant;

use serde::{Deserialize, Serialize};

use crate::entry::{Entries, entries_size, last_id};
use crate::invariant::{Checked, check};
use crate::types::{Index, LogId};

/// Runs of entries, by the index of the entry before each run. All of them are from the present leader in the present term.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ReorderBuffer {
    /// None while no append is early.
    early: Option<Box<Early>>,
    bytes: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Early {
    runs: BTreeMap<Index, (LogId, Entries)>,
    /// The last entry for which there was no room. The leader learns of it only from a rejection.
    dropped: LogId,
}

impl ReorderBuffer {
    /// Keeps a run if there is room; otherwise the leader must send it again.
    pub(crate) fn put(&mut self, previous: LogId, entries: Entries, bytes_max: u64) {
        if entries.is_empty() {
            return;
        }
        let size = entries_size(&entries);
        let early = self.early.get_or_insert_default();
        if self.bytes + size > bytes_max {
            early.dropped = early.dropped.max(last_id(previous, &entries));
        } else if let Vacant(place) = early.runs.entry(previous.index) {
            self.bytes += size;
            place.insert((previous, entries));
        }
    }

    /// Bytes of the entries in the buffer.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The entry before the first run.
    pub(crate) fn first(&self) -> Option<LogId> {
        self.early.as_ref()?.runs.first_key_value().map(|(_, (previous, _))| *previous)
    }

    /// The last entry that the follower needs before anything else: the entry before the first run. If there is no run, the last
    /// entry for which there was no room.
    pub(crate) fn lacks_through(&self) -> Option<LogId> {
        self.first().or_else(|| self.early.as_ref().map(|early| early.dropped))
    }

    /// Takes a run that starts at or before the end of the log.
    #[inline]
    pub(crate) fn take_through(&mut self, log_end: Index) -> Option<(LogId, Entries)> {
        let early = self.early.as_mut()?;
        let first = early.runs.first_entry().filter(|first| *first.key() <= log_end);
        let run = first.map(|first| first.remove());
        if early.runs.is_empty() && early.dropped.index <= log_end {
            self.early = None;
        }
        let (previous, entries) = run?;
        self.bytes -= entries_size(&entries);
        Some((previous, entries))
    }

    pub(crate) fn check_invariants(&self) -> Checked {
        let runs = || self.early.iter().flat_map(|early| &early.runs);
        check(
            runs().map(|(_, (_, entries))| entries_size(entries)).sum::<u64>() == self.bytes,
            "the bytes of the reorder buffer are those of its runs",
        )?;
        check(
            runs().all(|(at, (previous, entries))| {
                *at == previous.index && entries.first().is_some_and(|first| first.index == at.next())
            }),
            "each early run is kept under the entry before it",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{Entry, Payload};
    use crate::types::Term;

    fn run(from: u64, through: u64) -> (LogId, Entries) {
        let entry = |index| Entry { term: Term(1), index: Index(index), payload: Payload::Noop };
        let entries: alloc::vec::Vec<Entry> = (from..=through).map(entry).collect();
        (LogId { term: Term(1), index: Index(from - 1) }, entries.into())
    }

    #[test]
    fn what_had_no_room_is_lacking_until_the_log_has_it() {
        let lacks = |buffer: &ReorderBuffer| buffer.lacks_through().map(|last| last.index.0);
        let mut buffer = ReorderBuffer::default();
        assert_eq!(lacks(&buffer), None);
        let (previous, entries) = run(5, 5);
        let room = entries_size(&entries);
        buffer.put(previous, entries, room);
        for (from, through) in [(8, 9), (6, 7)] {
            let (previous, entries) = run(from, through);
            buffer.put(previous, entries, room);
        }
        assert_eq!(lacks(&buffer), Some(4), "what is kept can be used then");
        assert!(buffer.take_through(Index(4)).is_some());
        assert_eq!(lacks(&buffer), Some(9));
        assert!(buffer.take_through(Index(7)).is_none());
        assert_eq!(lacks(&buffer), Some(9));
        assert!(buffer.take_through(Index(9)).is_none());
        assert_eq!(lacks(&buffer), None);
    }
}
