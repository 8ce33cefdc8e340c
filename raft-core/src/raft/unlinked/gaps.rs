//! Which of the appends under way count as lost.

use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::raft::rtt::REPEATS_MAX;
use crate::raft::window::{Sent, Window};
use crate::types::{Index, Instant, Span};

/// Entries that the peer reported as missing less than a round trip after they were sent: they may only be late.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::raft) struct Gap {
    pub(in crate::raft) after: Index,
    pub(in crate::raft) through: Index,
    /// When the oldest append of the gap counts as lost.
    pub(in crate::raft) due: Instant,
}

impl Window {
    pub(super) fn has_room_unlinked(&self, appends_max: usize, config: &Config) -> bool {
        // Behind a lost append, the peer drops what its reorder buffer can't hold. If new appends followed, each would be dropped
        // behind the one before, and be sent twice, for as long as clients write.
        let lost = self.appends.front().filter(|oldest| oldest.is_lost || oldest.repeats > 0);
        let is_kept = lost.is_none_or(|lost| self.bytes - lost.bytes < config.reorder_bytes_max);
        is_kept && self.appends.len() < appends_max && self.bytes < config.window_bytes_max
    }

    /// The next lost append to send again. The oldest append may always be sent: without it, no later one can be acknowledged.
    pub(super) fn next_lost(&self, appends_max: usize) -> Option<&Sent> {
        let place = self.appends.iter().position(|sent| sent.is_lost)?;
        let may = place == 0 || self.appends.iter().filter(|sent| !sent.is_lost).count() < appends_max;
        may.then(|| &self.appends[place])
    }

    /// Whether an append is under way that left before the last repeat.
    pub(in crate::raft) fn is_recovering(&self) -> bool {
        self.appends.front().is_some_and(|oldest| oldest.first_at <= self.repeated)
    }

    pub(super) fn oldest(&self) -> Option<&Sent> {
        self.appends.front()
    }

    pub(super) fn gap(&self) -> Option<Gap> {
        self.gap
    }

    /// The first lost append was sent again, through `last`.
    pub(in crate::raft) fn repeat(&mut self, last: Index, bytes: u64, at: Instant) {
        let lost = self.appends.iter_mut().find(|sent| sent.is_lost);
        let sent = lost.expect("a repeat is wanted only while one is lost");
        sent.repeats += 1;
        sent.at = at;
        self.repeated = at;
        // The repeat may carry only the first part of the append. The rest still counts as lost.
        if last < sent.last {
            let (rest, whole) = (Sent { first: last.next(), ..*sent }, sent.bytes);
            *sent = Sent { last, bytes, is_lost: false, ..*sent };
            let rest = Sent { bytes: whole.saturating_sub(bytes), ..rest };
            let place = self.appends.iter().position(|sent| sent.last == last);
            self.appends.insert(place.map_or(0, |place| place + 1), rest);
            self.bytes = self.appends.iter().map(|sent| sent.bytes).sum();
        } else {
            sent.is_lost = false;
        }
    }

    /// The repeats of the oldest append were not lost. Returns whether there is an append.
    pub(super) fn take_back_repeats(&mut self) -> bool {
        let Some(oldest) = self.appends.front_mut() else { return false };
        oldest.repeats = oldest.repeats.min(1);
        true
    }

    /// The peer lacks the entries after `after` through `through`. Those of their appends that are as old as `age` count as lost, and
    /// `lost` gets each of them once. Returns whether some of the entries are under way.
    pub(super) fn note_gap(
        &mut self,
        after: Index,
        through: Index,
        age: Span,
        now: Instant,
        mut lost: impl FnMut(&Sent),
    ) -> bool {
        let mut is_under_way = false;
        self.gap = None;
        for sent in self.appends.iter_mut().filter(|sent| sent.last > after && sent.first <= through) {
            is_under_way = true;
            let due = sent.at.plus(age);
            if due > now {
                let due = self.gap.map_or(due, |gap| gap.due.min(due));
                self.gap = Some(Gap { after, through, due });
            } else if !sent.is_lost {
                sent.is_lost = true;
                lost(sent);
            }
        }
        is_under_way
    }

    /// When the oldest append, or one in a gap, counts as lost.
    pub(in crate::raft) fn retransmit_at(&self, timeout: Span) -> Option<Instant> {
        let waiting = self.appends.front().filter(|sent| !sent.is_lost);
        let overdue = waiting.map(|sent| sent.at.plus(timeout));
        overdue.into_iter().chain(self.gap.map(|gap| gap.due)).min()
    }

    /// The oldest append has timed out. Returns whether it may be sent again.
    pub(super) fn lose_oldest(&mut self) -> bool {
        let Some(oldest) = self.appends.front_mut().filter(|sent| sent.repeats < REPEATS_MAX) else {
            return false;
        };
        oldest.is_lost = true;
        true
    }
}
