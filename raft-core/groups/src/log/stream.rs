//! One group's log: which runs it consists of, and where they are.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::cmp::Reverse;

use raft_core::shared::{SharedStart, prefetch, prefetch_bytes};
use raft_core::{Configuration, Index, LogId};

use super::layout::{Row, Run};

/// Where a record is: in the stream of a segment's contents. Segment 0 is the batch that is being made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) segment: u64,
    pub(super) at: u32,
    pub(super) bytes: u32,
}

/// A run on the disk. After a truncation its record has more entries than count.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extent {
    pub(super) run: Run,
    pub(super) place: Place,
}

/// What the table lacks of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unsaved {
    #[default]
    Nothing,
    Head,
    Row,
}

#[derive(Clone, Debug)]
pub(super) struct Stream {
    pub(super) row: Row,
    /// Ascending. Invariant: they lead from the base to the head without a gap, unless the log `is_lost`.
    pub(super) extents: VecDeque<Extent>,
    /// Runs beyond a gap, which the log does not include. They stay while the replica abstains: if its store covers the gap, a forced
    /// bootstrap can apply them.
    pub(super) set_aside: Vec<Extent>,
    pub(super) configurations: Vec<(LogId, Configuration)>,
    pub(super) unsaved: Unsaved,
    /// The batch that is being completed has its head.
    pub(super) has_head: bool,
    /// It has a gap, and no other voter can fill it. All that is left of it is kept.
    pub(super) is_lost: bool,
}

impl Stream {
    pub(super) fn new(row: Row) -> Stream {
        Stream {
            row,
            extents: VecDeque::new(),
            set_aside: Vec::new(),
            configurations: Vec::new(),
            unsaved: Unsaved::Nothing,
            has_head: false,
            is_lost: false,
        }
    }

    pub(super) fn last(&self) -> LogId {
        self.extents.back().map_or(self.row.base, |extent| extent.run.last)
    }

    /// Prefetches the allocations that a write changes.
    #[inline]
    pub(super) fn prefetch_parts(&self) {
        prefetch(&self.row.head.knowledge.heard[..]);
        self.extents.back().into_iter().for_each(|last| prefetch_bytes(last, 2 * size_of::<Extent>()));
    }

    /// All extents whose records must stay on the disk.
    pub(super) fn live(&self) -> impl Iterator<Item = &Extent> {
        self.extents.iter().chain(&self.set_aside)
    }

    /// The extent at the same place, if its record is still live.
    pub(super) fn live_mut(&mut self, wanted: &Extent) -> Option<&mut Extent> {
        match self.find(wanted) {
            Some(at) => Some(&mut self.extents[at]),
            None => self.set_aside.iter_mut().find(|extent| extent.place == wanted.place),
        }
    }

    pub(super) fn drop_set_aside(&mut self, free: &mut dyn FnMut(Place)) {
        core::mem::take(&mut self.set_aside).into_iter().for_each(|extent| free(extent.place));
    }

    /// The extents from the one with this entry on.
    pub(super) fn from(&self, index: Index) -> impl Iterator<Item = &Extent> {
        self.extents.range(self.extents.partition_point(|extent| extent.run.last.index < index)..)
    }

    /// The position of an extent that still counts, at the same place.
    pub(super) fn find(&self, wanted: &Extent) -> Option<usize> {
        let previous = wanted.run.previous.index;
        let first = self.extents.partition_point(|extent| extent.run.previous.index < previous);
        let mut equal =
            self.extents.range(first..).take_while(|extent| extent.run.previous.index == previous);
        Some(first + equal.position(|extent| extent.place == wanted.place)?)
    }

    pub(super) fn holds(&self, id: LogId) -> bool {
        id == self.row.base
            || (id.index > self.row.base.index
                && self.from(id.index).next().is_some_and(|extent| extent.run.holds(id)))
    }

    pub(super) fn truncate(&mut self, from: Index, free: &mut dyn FnMut(Place)) {
        let base = self.row.base.index;
        while let Some(last) = self.extents.back_mut() {
            if last.run.previous.index.max(base).next() < from {
                last.run.last.index = last.run.last.index.min(from.previous());
                break;
            }
            free(last.place);
            self.extents.pop_back();
        }
        self.configurations.retain(|(id, _)| id.index < from);
    }

    pub(super) fn discard(&mut self, through: LogId, free: &mut dyn FnMut(Place)) {
        let covered = self.extents.partition_point(|extent| extent.run.last.index <= through.index);
        self.extents.drain(..covered).for_each(|extent| free(extent.place));
        self.extents.shrink_to_fit();
        self.configurations.retain(|(id, _)| id.index > through.index);
        self.configurations.shrink_to_fit();
        self.row.base = through;
    }

    /// Makes the log of extents in any order, among which may be copies and replaced entries. Returns false if an entry after the snapshot
    /// is missing. Then the replica abstains with the newest log that has no gap, or the log is lost.
    pub(super) fn rebuild(&mut self) -> bool {
        let mut found = Vec::from(core::mem::take(&mut self.extents));
        let covered = self.row.snapshot.as_ref().map_or(LogId::default(), |snapshot| snapshot.1.last);
        found.sort_unstable_by_key(newest_first);
        let is_whole = self.link(&found, covered);
        if !is_whole && !self.row.head.knowledge.has_other_voters {
            found.sort_unstable_by_key(|extent| extent.run.previous.index);
            (self.extents, self.is_lost) = (found.into(), true);
            return false;
        }
        if !is_whole {
            self.row.hard_state.abstaining = true;
            // That log may end in entries that were replaced, so it is not known how much of it is committed.
            self.row.head.knowledge.commit = covered.index;
            self.row.head.last = reach(&found, covered);
            if !self.link(&found, covered) {
                (self.row.base, self.row.head.last) = (covered, covered);
                self.extents.clear();
            }
        }
        if self.row.hard_state.abstaining {
            self.set_aside_rest(found);
        }
        for (id, configuration) in core::mem::take(&mut self.configurations) {
            let at = self.configurations.binary_search_by_key(&id, |(id, _)| *id);
            if let Err(at) = at
                && id != self.row.base
                && self.holds(id)
            {
                self.configurations.insert(at, (id, configuration));
            }
        }
        self.configurations.shrink_to_fit();
        self.extents.shrink_to_fit();
        is_whole
    }

    /// Sets the extents aside that end beyond the log, each run once.
    fn set_aside_rest(&mut self, mut newest_first: Vec<Extent>) {
        // After a truncation, a record of the log may end beyond it too.
        let (end, in_log) = (self.last().index, BTreeSet::from_iter(self.extents.iter().map(|it| it.place)));
        newest_first.dedup_by_key(|extent| (extent.run.previous, extent.run.last));
        newest_first.retain(|extent| extent.run.last.index > end && !in_log.contains(&extent.place));
        self.set_aside.append(&mut newest_first);
    }

    /// Follows the entries back from the head. Returns whether they lead to the snapshot. Those that it covers may be missing.
    fn link(&mut self, newest_first: &[Extent], covered: LogId) -> bool {
        let (wanted, base) = (self.row.head.last, self.row.base);
        self.extents = follow_back(newest_first, wanted, base.index);
        let wanted = self.extents.front().map_or(wanted, |first| first.run.previous);
        let is_whole = wanted == covered || self.extents.iter().any(|extent| extent.run.holds(covered));
        if is_whole && wanted.index > base.index {
            self.row.base = wanted;
        }
        is_whole
    }

    pub(super) fn start(&self) -> SharedStart {
        let row = &self.row;
        let mut term_starts: Vec<LogId> = Vec::new();
        for Extent { run, .. } in &self.extents {
            if term_starts.last().is_none_or(|start| start.term != run.last.term) {
                let index = run.previous.index.max(row.base.index).next();
                term_starts.push(LogId { term: run.last.term, index });
            }
        }
        let alone = |feature_level| Configuration {
            feature_level,
            ..Configuration::of_voters([row.identity.member])
        };
        let configurations = self.configurations.iter().map(|(id, members)| (id.index, members.clone()));
        SharedStart {
            identity: row.identity,
            boot: row.boot,
            hard_state: row.hard_state,
            grant: row.grant,
            founding: row
                .founding
                .as_deref()
                .cloned()
                .or_else(|| row.founded_at.map(alone))
                .unwrap_or_default(),
            snapshot: row.snapshot.as_deref().cloned(),
            base: row.base,
            term_starts,
            last: self.last(),
            configurations: configurations.collect(),
            knowledge: row.head.knowledge.clone(),
        }
    }
}

fn newest_first(extent: &Extent) -> Reverse<(LogId, Place)> {
    Reverse((extent.run.last, extent.place))
}

/// The extents that lead to an entry without a gap, ascending, as far back as the index `after`.
fn follow_back(newest_first: &[Extent], mut wanted: LogId, after: Index) -> VecDeque<Extent> {
    let mut extents = VecDeque::new();
    for extent in newest_first {
        if wanted.index > after && extent.run.holds(wanted) {
            extents.push_front(Extent { run: Run { last: wanted, ..extent.run }, ..*extent });
            wanted = extent.run.previous;
        }
    }
    extents
}

/// Of extents in any order, the newest ones that continue a log after this entry without a gap, ascending.
pub(super) fn continuation(mut extents: Vec<Extent>, after: LogId) -> VecDeque<Extent> {
    extents.sort_unstable_by_key(newest_first);
    follow_back(&extents, reach(&extents, after), after.index)
}

/// The newest entry to which the extents lead from an entry without a gap.
fn reach(newest_first: &[Extent], from: LogId) -> LogId {
    // The last entry that is reached, for each term.
    let mut reached = Vec::from([from]);
    for Extent { run, .. } in newest_first.iter().rev() {
        let leads_to_it = |last: &LogId| {
            last.term == run.previous.term && (from.index..=last.index).contains(&run.previous.index)
        };
        if run.holds(from) || reached.iter().rev().any(leads_to_it) {
            reached.pop_if(|last| last.term == run.last.term);
            reached.push(run.last);
        }
    }
    reached.pop().unwrap_or(from)
}
