//! The last runs of entries that were copied from the log or into it.
//!
//! The disk, each follower and the state machine mostly need the same entries. So the log copies them once, into a
//! reference-counted block, and keeps the last eight blocks at hand.
//!
//! `Entries` could hold a single entry inline instead of in a block. That is no faster, because each message and each
//! write gets larger. A leader therefore reuses the blocks of single entries. For longer runs, reuse is no faster than a
//! new block.

use serde::{Deserialize, Serialize};

use crate::entry::{Entries, Entry};
use crate::short_queue::ShortQueue;
use crate::types::Index;

/// How many runs are kept: enough for the appends of one turn, and for the write of the turn before, whose entries are applied
/// next.
const RUNS_MAX: usize = 8;

/// Runs of entries that the log also has in memory. The disk, each follower and the state machine mostly need the same run: it is
/// copied once, and shared.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Recent(ShortQueue<Run, 2>);

/// Consecutive entries between two indexes.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Run {
    first: Index,
    last: Index,
    entries: Entries,
}

impl Recent {
    /// Keeps a run, and discards the oldest run if there are too many.
    #[inline(always)]
    pub(crate) fn remember(&mut self, entries: &Entries) {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        if self.0.len() == RUNS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Run { first: first.index, last: last.index, entries: entries.clone() });
    }

    /// Copies one entry into a run, and keeps it. If the run that it displaces is a single entry without another owner, it takes that
    /// memory. So one proposal at a time needs no allocation.
    pub(crate) fn copy_single(&mut self, entry: &Entry) -> Entries {
        let displaced = if self.0.len() == RUNS_MAX { self.0.pop_front() } else { None };
        let entries = displaced.map(|run| run.entries).unwrap_or_default().replaced_by(entry.clone());
        self.0.push_back(Run { first: entry.index, last: entry.index, entries: entries.clone() });
        entries
    }

    /// Discards the oldest runs, as far as they end at an index or before it.
    #[inline(always)]
    pub(crate) fn release_through(&mut self, index: Index) {
        while self.0.front().is_some_and(|run| run.last <= index) {
            self.0.pop_front();
        }
    }

    /// One of the two newest runs, if it is just the entry at an index. The older one is applied while the newer one is written.
    #[inline(always)]
    pub(crate) fn single(&self, index: Index) -> Option<&Entries> {
        let is_it = |run: &&Run| run.first == index && run.last == index;
        let run =
            self.0.back().filter(is_it).or_else(|| self.0.get(self.0.len().wrapping_sub(2)).filter(is_it));
        run.map(|run| &run.entries)
    }

    /// `count` entries from an index on, if one of the runs has them all.
    pub(crate) fn find(&self, from: Index, count: usize) -> Option<Entries> {
        let through = Index(from.0.checked_add(count as u64)?).previous();
        // Mostly, the newest run has the entries, or no run has them.
        self.0.back().filter(|newest| through <= newest.last)?;
        let run = self.0.iter().rev().find(|run| run.first <= from && through <= run.last)?;
        let before = usize::try_from(from.0 - run.first.0).ok()?;
        Some(run.entries.part(before, count))
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Discards the runs that have entries before an index.
    pub(crate) fn forget_before(&mut self, index: Index) {
        // The runs are nearly always in order, and removing from the front is much cheaper than `retain`.
        while self.0.front().is_some_and(|run| run.first < index) {
            self.0.pop_front();
        }
        if self.0.len() > 1 {
            self.0.retain(|run| run.first >= index);
        }
    }

    /// Discards the runs that have entries at an index or after it.
    pub(crate) fn forget_from(&mut self, index: Index) {
        self.0.retain(|run| run.last < index);
    }

    /// Discards all runs.
    pub(crate) fn clear(&mut self) {
        self.0 = ShortQueue::new();
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entries> {
        self.0.iter().map(|run| &run.entries)
    }
}
