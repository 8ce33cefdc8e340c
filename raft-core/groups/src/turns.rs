//! Something that only a few groups may do at a time, in the order in which they ask.

use alloc::collections::{BTreeMap, VecDeque};

use raft_core::{Instant, Span};

use crate::action::GroupId;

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

    /// Whether it is the group's turn now.
    pub(crate) fn try_take(&mut self, now: Instant, group: GroupId) -> bool {
        let may =
            self.holders.contains_key(&group) || (self.holders.len() < self.most && self.line.is_empty());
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

    /// Takes a turn beyond the most, if all are kept for `patience` times the usual time. Nobody knows whether their groups are stuck or slow,
    /// so the patience doubles with each such turn.
    pub(crate) fn overtake(&mut self, now: Instant, group: GroupId, patience: u64) -> bool {
        let excess = self.holders.len().saturating_sub(self.most).min(32);
        let wait = Span(self.lasts.0.saturating_mul(patience << excess));
        let may = self
            .holders
            .keys()
            .all(|holder| self.kept.get(holder).is_some_and(|since| now.since(*since) >= wait));
        let may = may && self.holders.len() >= self.most;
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

    pub(crate) fn expire(&mut self, now: Instant) {
        self.holders.retain(|group, asked| now.since(*asked) < self.lasts || self.kept.contains_key(group));
    }

    /// A group whose turn has come.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<GroupId> {
        let group = if self.holders.len() < self.most { self.line.pop_front()? } else { return None };
        self.waiting.remove(&group);
        self.holders.insert(group, now);
        Some(group)
    }

    pub(crate) fn most(&self) -> usize {
        self.most
    }

    pub(crate) fn has_line(&self) -> bool {
        !self.line.is_empty()
    }
}
