//! The log in memory: where each term starts, and the newest entries, as many as a budget allows.
//!
//! ```text
//!      base         cached_from          last
//!   ────┼───────────────┼─────────────────┼──>  indexes
//!  gone   terms known      entries in memory
//!         entries on disk
//! ```
//!
//! The indexes of a node are ordered as follows, which `invariants.rs` checks:
//!
//! ```text
//!  base  <=  applied  <=  handed out  <=  commit  <=  last
//!
//!  base          the entry before the first entry of the log
//!  snapshot      the last entry that the current snapshot covers; above `applied` only until the state is restored
//!  applied       the state machine has applied everything through here
//!  handed out    given to the state machine; committed, and durable on this node
//!  commit        durable on a majority, as far as this node knows
//!  durable       this node's disk has the log through here; may be below or above `commit`
//!  cached_from   from here on, entries are in memory
//!
//!  at a leader, for each follower:
//!  matched < next   the follower has the log through `matched`, durably
//!
//!  at a follower:
//!  confirmed     the log agrees with the leader's through here
//! ```
//!
//! Entries stay in memory until they are durable and applied, and after that for as long as `cache_bytes_max` allows. A
//! follower also evicts uncommitted entries beyond `uncommitted_bytes_max`, because after a restart of all members it
//! may receive the whole log before any leader knows what is committed. An entry that is read back from disk is
//! compared with the terms kept here, since the log may have changed during the read.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::entry::{Entries, Entry};
use crate::invariant::{Checked, check};
use crate::raft::cache::Cache;
use crate::raft::recent::Recent;
use crate::types::{Index, LogId, Term};

/// Consecutive entries after a base.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[repr(C)] // A visit of a group prefetches only the first fields.
pub(crate) struct Log {
    base: LogId,
    last: LogId,
    /// The index in the last item of `term_starts`, or that of the base. Nearly all lookups are for the last term.
    last_term_from: Index,
    /// The index of the first entry in `cache`, or the one after `last`.
    cached_from: Index,
    /// The sum of the entry before the first one in `cache`.
    sum_before: u64,
    /// Where each term after the base starts. Invariant: both indexes and terms grow from item to item.
    term_starts: Vec<LogId>,
    /// Consecutive entries through `last`.
    cache: Cache,
    recent: Recent,
}

impl Log {
    /// A log after `base`, of which the newest entries are in memory.
    pub(crate) fn new(base: LogId, last: LogId, term_starts: Vec<LogId>, newest: Vec<Entry>) -> Log {
        assert!(newest.last().is_none_or(|entry| entry.id() == last), "the entries end where the log does");
        let mut sum = 0;
        let cached = newest.into_iter().map(|entry| {
            sum += entry.size();
            (entry, sum)
        });
        let (cache, last_term_from): (Cache, _) =
            (cached.collect(), term_starts.last().unwrap_or(&base).index);
        let cached_from = Index(last.index.0 + 1 - cache.len() as u64);
        Log {
            base,
            last,
            term_starts,
            last_term_from,
            cache,
            cached_from,
            sum_before: 0,
            recent: Recent::default(),
        }
    }

    fn find_last_term(&self) -> Index {
        self.term_starts.last().unwrap_or(&self.base).index
    }

    /// The entry before the log's first entry.
    pub(crate) fn base(&self) -> LogId {
        self.base
    }

    /// The last entry's identity, or the base's.
    pub(crate) fn last(&self) -> LogId {
        self.last
    }

    /// Bytes of the entries in memory.
    #[inline]
    pub(crate) fn bytes(&self) -> u64 {
        self.sum_of(self.cache.len()) - self.sum_before
    }

    /// How many terms the log has.
    pub(crate) fn term_count(&self) -> usize {
        self.term_starts.len()
    }

    /// The entries from this index on are in memory.
    #[inline]
    pub(crate) fn cached_from(&self) -> Index {
        self.cached_from
    }

    /// The term at an index; none before the base and beyond the end.
    #[inline]
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index >= self.last_term_from {
            (index <= self.last.index).then_some(self.last.term)
        } else {
            self.earlier_term_at(index)
        }
    }

    fn earlier_term_at(&self, index: Index) -> Option<Term> {
        let after = self.term_starts.partition_point(|start| start.index <= index);
        let start = after.checked_sub(1).map_or(&self.base, |last| &self.term_starts[last]);
        (index >= self.base.index).then_some(start.term)
    }

    /// The identity of the entry at an index, where the term is known.
    #[inline]
    pub(crate) fn id_at(&self, index: Index) -> Option<LogId> {
        self.term_at(index).map(|term| LogId { term, index })
    }

    /// Whether the log holds exactly this entry.
    #[inline]
    pub(crate) fn holds(&self, id: LogId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// The last entry at or below `at.index` whose term is at most `at.term`: the last place where two logs may agree. None if
    /// such an entry could only be before the base.
    ///
    /// Terms only grow along a log, so nothing above that entry and at or below `at.index` can match an entry of
    /// term `at.term` or less: a whole divergent term is skipped at once.
    pub(crate) fn agreement_hint(&self, at: LogId) -> Option<LogId> {
        let index = at.index.min(self.last.index);
        let after = self.term_starts.partition_point(|start| start.index <= index && start.term <= at.term);
        let Some(found) = after.checked_sub(1).map(|last| self.term_starts[last]) else {
            return (self.base.index <= at.index && self.base.term <= at.term).then_some(self.base);
        };
        let end = self.term_starts.get(after).map_or(self.last.index, |after| after.index.previous());
        Some(LogId { term: found.term, index: end.min(index) })
    }

    /// Where each term in a range starts, the first at or before `from`: see [`Wanted::Entries`].
    ///
    /// [`Wanted::Entries`]: crate::load::Wanted::Entries
    pub(crate) fn term_starts_between(&self, from: Index, through: Index) -> Vec<LogId> {
        let first = self.term_starts.partition_point(|start| start.index <= from).saturating_sub(1);
        self.term_starts[first..].iter().copied().take_while(|start| start.index <= through).collect()
    }

    /// The entries in memory from `from` through `through`, and their bytes: `bytes_max` at most, but at least one entry if there
    /// is one.
    ///
    /// If all entries through `through` have `ahead_bytes_max` bytes at most, all of them are kept in `recent` for
    /// later calls.
    #[inline(always)]
    pub(crate) fn slice(
        &mut self,
        from: Index,
        through: Index,
        bytes_max: u64,
        ahead_bytes_max: u64,
    ) -> (Entries, u64) {
        // With one proposal at a time, all that need it ask for the same single entry.
        if from == through
            && let Some(run) = self.recent.single(from)
        {
            return (run.clone(), run[0].size());
        }
        self.any_slice(from, through, bytes_max, ahead_bytes_max)
    }

    /// The number and the bytes of the entries in memory from `from` through `through`: `bytes_max` at most, but at least one entry if
    /// there is one.
    #[inline(always)]
    pub(crate) fn span(&self, from: Index, through: Index, bytes_max: u64) -> (usize, u64) {
        let (start, all) = (self.count_before(from), self.count_before(through.next()));
        if from < self.cached_from() || start >= all {
            return (0, 0);
        }
        let before = self.sum_of(start);
        // Nearly always, all entries fit and no search is needed.
        let bytes = self.sum_of(all) - before;
        if bytes <= bytes_max {
            return (all - start, bytes);
        }
        let end = self.cache.sums().partition_point(|sum| *sum <= before + bytes_max).max(start + 1);
        (end - start, self.sum_of(end) - before)
    }

    fn any_slice(
        &mut self,
        from: Index,
        through: Index,
        bytes_max: u64,
        ahead_bytes_max: u64,
    ) -> (Entries, u64) {
        let (count, bytes) = self.span(from, through, bytes_max);
        if count == 0 {
            return (Entries::default(), 0);
        }
        let (start, all) = (self.count_before(from), self.count_before(through.next()));
        let (before, end) = (self.sum_of(start), start + count);
        if let Some(run) = self.recent.find(from, count) {
            return (run, bytes);
        }
        if start + 1 == all {
            return (self.recent.copy_single(self.cache.entry(start)), bytes);
        }
        let is_near = self.sum_of(all) - before <= ahead_bytes_max;
        let end = if is_near { all } else { end };
        let run = self.cache.run(start, end - start, self.sum_of(end) - before);
        self.recent.remember(&run);
        (if run.len() == count { run } else { run.part(0, count) }, bytes)
    }

    /// Bytes of the entries in memory from `from` through `through`.
    #[inline]
    pub(crate) fn bytes_between(&self, from: Index, through: Index) -> u64 {
        self.sum_of(self.count_before(through.next())).saturating_sub(self.sum_of(self.count_before(from)))
    }

    /// The bytes of all entries through this one, counted from any beginning; none unless all later ones are in memory.
    pub(crate) fn bytes_through(&self, index: Index) -> Option<u64> {
        (index.next() >= self.cached_from()).then(|| self.sum_of(self.count_before(index.next())))
    }

    /// The last entry that more than so many bytes of the log begin with, if the entries in memory show that.
    pub(crate) fn before_last_bytes(&self, bytes: u64) -> Option<Index> {
        let above = self.bytes().checked_sub(bytes).filter(|above| *above > 0)?;
        let count = self.cache.sums().partition_point(|sum| *sum < self.sum_before + above);
        (count < self.cache.len()).then(|| Index(self.cached_from().0 + count as u64))
    }

    /// How many of the entries in memory are before an index.
    #[inline]
    fn count_before(&self, index: Index) -> usize {
        let count = index.0.saturating_sub(self.cached_from().0);
        usize::try_from(count).map_or(self.cache.len(), |count| count.min(self.cache.len()))
    }

    /// The sum through the first `count` entries in memory.
    #[inline]
    fn sum_of(&self, count: usize) -> u64 {
        count.checked_sub(1).map_or(self.sum_before, |at| self.cache.sums()[at])
    }

    /// Evicts the oldest `count` entries from memory.
    #[inline]
    fn drop_oldest(&mut self, count: usize) {
        self.sum_before = self.sum_of(count);
        self.cache.drop_oldest(count);
        self.cached_from.0 += count as u64;
        if !self.recent.is_empty() {
            self.recent.forget_before(self.cached_from());
        }
    }

    /// Adds the next entry.
    #[inline(always)]
    pub(crate) fn append(&mut self, entry: Entry) {
        self.note_next(&entry);
        let sum = self.sum_of(self.cache.len()) + entry.size();
        self.cache.push(entry, sum);
    }

    /// Adds the next entries. Those that nobody shares are moved. Others are kept in `recent`, in place of the runs that the state machine
    /// has got.
    #[inline(always)]
    pub(crate) fn append_run(&mut self, run: &mut Entries, handed_out: Index) {
        if let Some(entries) = run.as_owned() {
            return entries.drain(..).for_each(|entry| self.append(entry));
        }
        if let [entry] = &run[..] {
            self.append(entry.clone());
        } else {
            run.iter().for_each(|entry| self.note_next(entry));
            self.cache.extend(run, self.sum_of(self.cache.len()));
        }
        self.recent.release_through(handed_out);
        self.recent.remember(run);
    }

    #[inline(always)]
    fn note_next(&mut self, entry: &Entry) {
        assert!(entry.index == self.last.index.next(), "an append leaves no gap");
        assert!(entry.term >= self.last.term, "terms never fall along a log");
        if self.last.term < entry.term || self.term_starts.is_empty() {
            self.term_starts.push(entry.id());
            self.last_term_from = entry.index;
        }
        self.last = entry.id();
    }

    /// Removes the entry at `from` and all after it.
    pub(crate) fn truncate_from(&mut self, from: Index) {
        assert!(from > self.base.index, "nothing at or before the base is ever truncated");
        let Some(last) = self.id_at(from.previous()) else { return };
        let left = self.count_before(from);
        self.cache.truncate(left);
        self.cached_from = self.cached_from.min(from);
        self.recent.forget_from(from);
        while self.term_starts.pop_if(|start| start.index >= from).is_some() {}
        (self.last, self.last_term_from) = (last, self.find_last_term());
    }

    /// Discards the entries through `base`.
    pub(crate) fn discard_through(&mut self, base: LogId) {
        assert!(self.holds(base), "only what the log holds is discarded");
        self.drop_oldest(self.count_before(base.index.next()));
        let covers = self.term_starts.partition_point(|start| start.index <= base.index.next());
        self.term_starts.drain(..covers.saturating_sub(1));
        let first = base.index.next();
        match self.term_starts.first_mut() {
            Some(_) if first > self.last.index => self.term_starts.clear(),
            Some(run) => run.index = run.index.max(first),
            None => {}
        }
        self.base = base;
        self.last_term_from = self.find_last_term();
    }

    /// Replaces the log by an empty one after an installed snapshot.
    pub(crate) fn reset(&mut self, base: LogId) {
        *self = Log::new(base, base, Vec::new(), Vec::new());
    }

    /// Evicts the oldest entries while the entries in memory have more than `bytes_max` bytes. Entries after `through` stay.
    pub(crate) fn evict(&mut self, through: Index, bytes_max: u64) {
        let above = self.bytes().saturating_sub(bytes_max);
        if above > 0 {
            let enough = self.cache.sums().partition_point(|sum| *sum < self.sum_before + above) + 1;
            self.drop_oldest(enough.min(self.count_before(through.next())));
        }
    }

    /// Evicts the entries through an index.
    #[cfg(feature = "groups")]
    #[inline]
    pub(crate) fn evict_through(&mut self, through: Index) {
        let count = self.count_before(through.next());
        if count > 0 {
            self.drop_oldest(count);
        }
    }

    /// Frees spare capacity.
    pub(crate) fn shrink_to_fit(&mut self) {
        self.term_starts.shrink_to_fit();
        self.cache.shrink_to_fit();
        self.recent.clear();
    }

    /// The recent runs. Each of them equals entries in memory.
    pub(crate) fn recent(&self) -> impl Iterator<Item = &Entries> {
        self.recent.iter()
    }

    /// The entries in memory, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.cache.iter_from(0)
    }

    /// The entries in memory from an index on. Those before it cost no time.
    pub(crate) fn iter_from(&self, from: Index) -> impl Iterator<Item = &Entry> {
        self.cache.iter_from(self.count_before(from))
    }

    /// `count` entries in memory from an index on.
    #[cfg(feature = "groups")]
    #[inline]
    pub(crate) fn range(&self, from: Index, count: usize) -> impl ExactSizeIterator<Item = &Entry> + Clone {
        self.cache.range(self.count_before(from), count)
    }

    /// An entry in memory.
    #[cfg(feature = "groups")]
    #[inline]
    pub(crate) fn entry(&self, index: Index) -> &Entry {
        self.cache.entry(self.count_before(index))
    }

    /// See [`Cache::newest`].
    #[cfg(feature = "groups")]
    #[inline]
    pub(crate) fn newest(&self) -> Option<&Entry> {
        self.cache.newest()
    }

    pub(crate) fn check_invariants(&self) -> Checked {
        let starts = &self.term_starts;
        check(starts.is_sorted_by(|a, b| a.index < b.index && a.term < b.term), "the starts of terms grow")?;
        let first = (self.last != self.base).then(|| self.base.index.next());
        check(
            starts.first().map(|start| start.index) == first,
            "the first term starts right after the base",
        )?;
        let newest = starts.last().unwrap_or(&self.base);
        check(
            newest.term == self.last.term
                && newest.index <= self.last.index
                && newest.index == self.last_term_from,
            "the last entry is of the last term",
        )?;
        check(
            self.cache.len().checked_sub(1).is_none_or(|at| self.cache.entry(at).id() == self.last),
            "the entries in memory end where the log does",
        )?;
        check(
            self.cached_from.0 + self.cache.len() as u64 == self.last.index.0 + 1,
            "the entries in memory are counted",
        )?;
        let mut sum = self.sum_before;
        self.cache.iter().try_for_each(|(entry, cached)| {
            sum += entry.size();
            check(cached == sum, "the sums are those of the entries in memory")
        })
    }
}
