//! The monotonic clock of a node, in the core's unit.

use std::time::Duration;

use raft_core::{Instant, Span};

/// Microseconds since the node's start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock(std::time::Instant);

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock(std::time::Instant::now())
    }

    pub(crate) fn now(self) -> Instant {
        Instant(micros(self.0.elapsed()))
    }

    /// The time at which this clock will show `shown`.
    pub(crate) fn when(self, shown: Instant) -> tokio::time::Instant {
        /// A year in microseconds: it never ends in practice, and adding it to a time does not overflow.
        const NEVER: u64 = 365 * 24 * 3_600 * 1_000_000;
        let span = shown.0.min(self.now().0.saturating_add(NEVER));
        tokio::time::Instant::from_std(self.0 + Duration::from_micros(span))
    }
}

pub(crate) fn micros(span: Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}

/// Whether a time has come. If so, the next one is set.
pub(crate) fn is_due(at: &mut Instant, now: Instant, every: Span) -> bool {
    let is_due = *at <= now;
    if is_due {
        *at = now.plus(every);
    }
    is_due
}

/// The time of day. Only backups and forced bootstraps use it. Zero if the clock is before 1970.
pub(crate) fn since_1970() -> Duration {
    std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}
