//! openraft's log: entries as values in memory, durable at once. It may also write them to files, which it never reads.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::rc::Rc;

use openraft::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};

use super::Types;
use super::segments::Segments;

/// The writer and all readers share one.
#[derive(Clone)]
pub struct Log(Rc<RefCell<Stored>>);

#[derive(Default)]
struct Stored {
    vote: Option<VoteOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    /// Invariant: consecutive, and the first one follows `purged`.
    entries: VecDeque<EntryOf<Types>>,
    segments: Option<Segments>,
}

impl Log {
    pub fn new(is_encoded: bool) -> Log {
        let segments = is_encoded.then(Segments::new);
        Log(Rc::new(RefCell::new(Stored { segments, ..Stored::default() })))
    }
}

impl Stored {
    /// How many of the entries are below this index.
    fn count_below(&self, index: u64) -> usize {
        let first = self.purged.map_or(0, |id| id.index + 1);
        (index.saturating_sub(first) as usize).min(self.entries.len())
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let stored = self.0.borrow();
        let start = match range.start_bound() {
            Bound::Included(index) => stored.count_below(*index),
            Bound::Excluded(index) => stored.count_below(index + 1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => stored.count_below(index + 1),
            Bound::Excluded(index) => stored.count_below(*index),
            Bound::Unbounded => stored.entries.len(),
        };
        Ok(stored.entries.range(start..end).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.0.borrow().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let stored = self.0.borrow();
        let last_log_id = stored.entries.back().map(|entry| entry.log_id).or(stored.purged);
        Ok(LogState { last_purged_log_id: stored.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.0.borrow_mut().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>>,
    {
        let stored = &mut *self.0.borrow_mut();
        let before = stored.entries.len();
        stored.entries.extend(entries);
        if let Some(segments) = &mut stored.segments {
            segments.write(&stored.entries.range(before..).collect::<Vec<_>>());
        }
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, _: Option<LogIdOf<Types>>) -> io::Result<()> {
        panic!("there is only one leader")
    }

    async fn purge(&mut self, through: LogIdOf<Types>) -> io::Result<()> {
        let mut stored = self.0.borrow_mut();
        let count = stored.count_below(through.index + 1);
        stored.entries.drain(..count);
        stored.purged = Some(through);
        if let Some(segments) = &mut stored.segments {
            segments.purge(through.index);
        }
        Ok(())
    }
}
