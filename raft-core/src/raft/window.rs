//! The appends that are under way to one peer.

use serde::{Deserialize, Serialize};

use crate::short_queue::ShortQueue;
use crate::types::{Index, Instant, Span};

/// The most appends under way to one peer. Beyond that, entries wait and share an append.
const APPENDS_MAX: usize = 1_024;

/// Appends under way, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Window {
    pub(super) appends: ShortQueue<Sent, 2>,
    pub(super) bytes: u64,
    /// When the peer last acknowledged one, or was asked what it has.
    pub(super) waits_since: Instant,
    pub(super) is_question_due: bool,
}

/// An append under way: its entries, their bytes, and when it was sent.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Sent {
    pub(super) first: Index,
    pub(super) last: Index,
    pub(super) bytes: u64,
    pub(super) at: Instant,
}

impl Window {
    #[inline]
    pub(super) fn push(&mut self, sent: Sent) {
        self.bytes += sent.bytes;
        self.appends.push_back(sent);
    }

    /// Whether a further append may follow.
    #[inline]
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

    /// Whether nothing is under way, and no timer runs.
    #[inline]
    pub(super) fn is_at_rest(&self) -> bool {
        self.appends.is_empty()
    }

    /// Frees spare capacity.
    pub(super) fn shrink_to_fit(&mut self) {
        self.appends.shrink_to_fit();
    }

    /// Removes the appends through `matched`. Returns how long the newest one has taken.
    #[inline]
    pub(super) fn acknowledge(&mut self, matched: Index, now: Instant) -> Option<Span> {
        let mut newest = None;
        while let Some(sent) = self.appends.front().filter(|sent| sent.last <= matched) {
            self.bytes -= sent.bytes;
            newest = Some(sent.at);
            self.appends.pop_front();
            (self.waits_since, self.is_question_due) = (now, false);
        }
        newest.map(|at| now.since(at))
    }
}
