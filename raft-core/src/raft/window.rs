//! The appends that are under way to one peer, and which of them count as lost.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::rtt::REPEATS_MAX;
use crate::config::Config;
use crate::types::{Index, Instant, Span};

/// Appends under way, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Window {
    appends: VecDeque<Sent>,
    bytes: u64,
    gap: Option<Gap>,
    /// When an append was last sent again. Appends that left before then may have waited in the peer's reorder buffer for the
    /// lost one.
    repeated: Instant,
}

/// Entries that the peer reported as missing less than a round trip after they were sent: they may only be late.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Gap {
    pub(super) after: Index,
    pub(super) through: Index,
    /// When the oldest append of the gap counts as lost.
    pub(super) due: Instant,
}

/// An append under way: its entries, their bytes, and when it was last sent.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Sent {
    pub(super) first: Index,
    pub(super) last: Index,
    pub(super) bytes: u64,
    pub(super) at: Instant,
    /// When its first copy was sent.
    first_at: Instant,
    /// How often it was sent again. A repeated append does not measure the round trip.
    pub(super) repeats: u32,
    /// It counts as lost, and must be sent again.
    is_lost: bool,
}

/// How long acknowledged appends were under way.
pub(super) enum Took {
    /// No repeat delayed them: this is a round trip.
    Once(Span),
    /// The time since the first copy of the oldest one.
    WithRepeats(Span),
}

impl Sent {
    pub(super) fn new(first: Index, last: Index, bytes: u64, at: Instant) -> Sent {
        Sent { first, last, bytes, at, first_at: at, repeats: 0, is_lost: false }
    }
}

impl Window {
    pub(super) fn push(&mut self, sent: Sent) {
        self.bytes += sent.bytes;
        self.appends.push_back(sent);
    }

    pub(super) fn has_room(&self, appends_max: usize, config: &Config) -> bool {
        // Behind a lost append, the peer drops what its reorder buffer can't hold. If new appends followed, each would be dropped
        // behind the one before, and be sent twice, for as long as clients write.
        let lost = self.appends.front().filter(|oldest| oldest.is_lost || oldest.repeats > 0);
        let is_kept = lost.is_none_or(|lost| self.bytes - lost.bytes < config.reorder_bytes_max);
        is_kept && self.appends.len() < appends_max && self.bytes < config.window_bytes_max
    }

    /// The appends without an acknowledgement, and their bytes.
    pub(crate) fn under_way(&self) -> (usize, u64) {
        (self.appends.len(), self.bytes)
    }

    #[inline(always)]
    pub(super) fn has_lost(&self) -> bool {
        match self.appends.len() {
            0 => false,
            1 => self.appends[0].is_lost,
            _ => self.appends.iter().any(|sent| sent.is_lost),
        }
    }

    /// The next lost append to send again. The oldest append may always be sent: without it, no later one can be acknowledged.
    pub(super) fn next_lost(&self, appends_max: usize) -> Option<&Sent> {
        let place = self.appends.iter().position(|sent| sent.is_lost)?;
        let may = place == 0 || self.appends.iter().filter(|sent| !sent.is_lost).count() < appends_max;
        may.then(|| &self.appends[place])
    }

    /// Whether an append is under way that left before the last repeat.
    pub(super) fn is_recovering(&self) -> bool {
        self.appends.front().is_some_and(|oldest| oldest.first_at <= self.repeated)
    }

    pub(super) fn oldest(&self) -> Option<&Sent> {
        self.appends.front()
    }

    pub(super) fn gap(&self) -> Option<Gap> {
        self.gap
    }

    /// Whether nothing is under way, and no timer runs.
    pub(super) fn is_at_rest(&self) -> bool {
        self.appends.is_empty() && self.gap.is_none()
    }

    /// Room for one append stays, so that a command now and then needs no allocation.
    pub(super) fn shrink_to_fit(&mut self) {
        self.appends.shrink_to(1);
    }

    #[cfg(test)]
    pub(super) fn capacity(&self) -> usize {
        self.appends.capacity()
    }

    /// The first lost append was sent again, through `last`.
    pub(super) fn repeat(&mut self, last: Index, bytes: u64, at: Instant) {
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

    /// Removes the appends through `matched`. `arrived` gets the bytes of each, and how many were under way with it.
    #[inline]
    pub(super) fn acknowledge(
        &mut self,
        matched: Index,
        now: Instant,
        mut arrived: impl FnMut(u64, usize),
    ) -> Option<Took> {
        // The peer acknowledges an early append late: together with the append that filled the gap, or after it, since
        // its disk may need several batches for them. So only appends that left after the last repeat measure the round
        // trip (Karn's rule for a window), and the newest of them counts.
        let (mut newest, mut first_at) = (None, None);
        let mut is_clean = true;
        while let Some(sent) = self.appends.front().filter(|sent| sent.last <= matched) {
            arrived(sent.bytes, self.appends.len());
            self.bytes -= sent.bytes;
            is_clean &= sent.repeats == 0 && !sent.is_lost;
            newest = Some(sent.at);
            first_at.get_or_insert(sent.first_at);
            self.appends.pop_front();
        }
        self.gap = self.gap.filter(|gap| gap.through > matched);
        match newest.filter(|at| is_clean && *at > self.repeated) {
            Some(at) => Some(Took::Once(now.since(at))),
            None => first_at.map(|at| Took::WithRepeats(now.since(at))),
        }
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
    pub(super) fn retransmit_at(&self, timeout: Span) -> Option<Instant> {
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
