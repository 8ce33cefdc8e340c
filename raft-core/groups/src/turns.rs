//! Something that only a few groups may do at a time, in the order in which they ask.

use alloc::collections::{BTreeMap, VecDeque};

use raft_core::{Instant, Span};

use crate::action::GroupId;

/// A group in line waits so many times as long for turns that don't end as one that overtakes.
const LINE_PATIENCE: u64 = 256;

#[derive(Debug)]
pub(crate) struct Turns {
    most: usize,
    /// A group loses its turn if it does not ask again for so long.
    lasts: Span,
    /// Each with the time at which it last asked.
    holders: BTreeMap<GroupId, Instant>,
    /// The holders whose turn does not expire, each with the time since when.
    kept: BTreeMap<GroupId, Instant>,
    waiting: BTreeMap<GroupId, Instant>,
    line: VecDeque<GroupId>,
}

impl Turns {
    pub(crate) fn new(most: usize, lasts: Span) -> Turns {
        let (holders, kept, waiting, line) = Default::default();
        Turns { most, lasts, holders, kept, waiting, line }
    }

    pub(crate) fn is_held_by(&self, group: GroupId) -> bool {
        self.holders.contains_key(&group)
    }

    pub(crate) fn is_open_to(&self, group: GroupId) -> bool {
        self.is_held_by(group) || (self.holders.len() < self.most && self.line.is_empty())
    }

    /// Whether it is the group's turn now.
    pub(crate) fn try_take(&mut self, now: Instant, group: GroupId) -> bool {
        let may = self.is_open_to(group);
        if may {
            self.holders.insert(group, now);
        }
        may
    }

    /// The same, but otherwise the group waits in line.
    pub(crate) fn take(&mut self, now: Instant, group: GroupId) -> bool {
        let may = self.try_take(now, group);
        if !may && self.waiting.insert(group, now).is_none() {
            self.line.push_back(group);
        }
        may
    }

    /// Ends the group's turn, if it has one that `is_over`.
    #[inline]
    pub(crate) fn end_if(&mut self, group: GroupId, is_over: impl FnOnce() -> bool) {
        if !self.holders.is_empty() && is_over() {
            self.holders.remove(&group);
            self.kept.remove(&group);
        }
    }

    /// The group keeps its turn until that is ended.
    pub(crate) fn keep(&mut self, now: Instant, group: GroupId) {
        self.holders.insert(group, now);
        self.kept.insert(group, now);
    }

    /// Whether all turns are kept for `patience` times the usual time. Nobody knows whether their groups are stuck or slow, so the patience
    /// doubles with each turn beyond the most.
    fn is_stuck(&self, now: Instant, patience: u64) -> bool {
        let Some(excess) = self.holders.len().checked_sub(self.most) else { return false };
        let wait = Span(self.lasts.0.saturating_mul(patience << excess.min(32)));
        self.kept.len() == self.holders.len() && self.kept.values().all(|since| now.since(*since) >= wait)
    }

    /// Takes a turn beyond the most for an urgent need, if the others are stuck.
    pub(crate) fn overtake(&mut self, now: Instant, group: GroupId) -> bool {
        let may = self.is_stuck(now, 1);
        if may {
            self.holders.insert(group, now);
        }
        may
    }

    /// Halves the number of turns, or lets it grow back.
    pub(crate) fn adapt(&mut self, is_congested: bool, most: usize) {
        self.most = if is_congested { self.most / 2 } else { self.most.saturating_add(1 + self.most / 8) }
            .clamp(1, most);
    }

    /// Sets the number of turns, and ends those beyond it that are not kept.
    pub(crate) fn limit(&mut self, most: usize) {
        self.most = most;
        while self.holders.len() > most
            && let Some(last) = self.holders.keys().rfind(|group| !self.kept.contains_key(group)).copied()
        {
            self.holders.remove(&last);
        }
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.holders.retain(|group, asked| now.since(*asked) < self.lasts || self.kept.contains_key(group));
    }

    /// A group whose turn has come.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<GroupId> {
        let has_room = || self.holders.len() < self.most || self.is_stuck(now, LINE_PATIENCE);
        let group = if self.has_line() && has_room() { self.line.pop_front()? } else { return None };
        self.waiting.remove(&group);
        self.holders.insert(group, now);
        Some(group)
    }

    pub(crate) fn most(&self) -> usize {
        self.most
    }

    pub(crate) fn is_kept(&self) -> bool {
        !self.kept.is_empty()
    }

    pub(crate) fn has_line(&self) -> bool {
        !self.line.is_empty()
    }
}
