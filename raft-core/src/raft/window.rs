//! The appends that are under way to one peer.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::unlinked::Gap;
use crate::types::{Index, Instant, Span};

/// Appends under way on a link, at most. Beyond that, entries wait and share an append.
const APPENDS_MAX: usize = 1_024;

/// Appends under way, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Window {
    pub(super) appends: VecDeque<Sent>,
    pub(super) bytes: u64,
    /// When the peer last acknowledged one, or was asked what it has.
    pub(super) waits_since: Instant,
    pub(super) is_question_due: bool,
    /// This field and the next are for a peer without a link.
    pub(super) gap: Option<Gap>,
    /// When an append was last sent again. Appends that left before then may have waited in the peer's reorder buffer for the
    /// lost one.
    pub(super) repeated: Instant,
}

/// An append under way: its entries, their bytes, and when it was last sent.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Sent {
    pub(super) first: Index,
    pub(super) last: Index,
    pub(super) bytes: u64,
    pub(super) at: Instant,
    /// When its first copy was sent.
    pub(super) first_at: Instant,
    /// How often it was sent again. A repeated append does not measure the round trip.
    pub(super) repeats: u32,
    /// It counts as lost, and must be sent again.
    pub(super) is_lost: bool,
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

    /// Whether a further append may follow on a link.
    pub(super) fn has_room(&self, bytes_max: u64) -> bool {
        self.appends.len() < APPENDS_MAX && self.bytes < bytes_max
    }

    /// When the peer is asked what it has, because it has acknowledged nothing for so long.
    pub(super) fn question_at(&self, timeout: Span) -> Option<Instant> {
        let oldest = self.appends.front().filter(|_| !self.is_question_due)?;
        Some(oldest.at.max(self.waits_since).plus(timeout))
    }

    /// The appends without an acknowledgement, and their bytes.
    pub(crate) fn under_way(&self) -> (usize, u64) {
        (self.appends.len(), self.bytes)
    }

    /// Whether a question or a repeat is to be sent.
    #[inline(always)]
    pub(super) fn has_due(&self) -> bool {
        self.is_question_due
            || match self.appends.len() {
                0 => false,
                1 => self.appends[0].is_lost,
                _ => self.appends.iter().any(|sent| sent.is_lost),
            }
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
            (self.waits_since, self.is_question_due) = (now, false);
        }
        self.gap = self.gap.filter(|gap| gap.through > matched);
        match newest.filter(|at| is_clean && *at > self.repeated) {
            Some(at) => Some(Took::Once(now.since(at))),
            None => first_at.map(|at| Took::WithRepeats(now.since(at))),
        }
    }
}
