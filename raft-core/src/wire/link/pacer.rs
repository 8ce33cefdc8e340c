//! A token bucket that spreads the packets of a congestion window over its round trip. Rates are in bytes per second.

use super::congestion::FIRST;
use crate::types::{Instant, Span};

/// A burst has what is due in this time, since timers are not more precise, or else a first window.
const BURST: Span = Span::from_millis(2);

#[derive(Clone, Debug)]
pub(super) struct Pacer {
    /// The bytes that may be sent. A packet may overdraw them.
    credit: i64,
    refilled_at: Instant,
}

impl Pacer {
    pub(super) fn new() -> Pacer {
        Pacer { credit: FIRST as i64, refilled_at: Instant(0) }
    }

    pub(super) fn refill(&mut self, now: Instant, rate: u64) {
        let burst = (rate * BURST.0 / 1_000_000).max(FIRST);
        let earned = (rate.saturating_mul(now.since(self.refilled_at).0) / 1_000_000).min(2 * burst);
        if earned > 0 || now < self.refilled_at {
            (self.credit, self.refilled_at) = ((self.credit + earned as i64).min(burst as i64), now);
        }
    }

    pub(super) fn spend(&mut self, bytes: u64) {
        self.credit -= bytes as i64;
    }

    pub(super) fn has_credit(&self) -> bool {
        self.credit > 0
    }

    /// When there is credit again.
    pub(super) fn credit_at(&self, rate: u64) -> Instant {
        let lacking = (1 - self.credit).max(1) as u64;
        self.refilled_at.plus(Span((lacking * 1_000_000).div_ceil(rate)))
    }
}
