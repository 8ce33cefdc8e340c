//! The monotonic clock of a node, in the core's unit.

use std::time::Duration;

use raft_core::{Instant, Span};
use rustix::time::{ClockId, clock_gettime};

/// Whether a [`Clock`] goes on while the machine sleeps. Leases, and the age of a state, need that.
pub(crate) const COUNTS_SLEEP: bool = cfg!(target_os = "linux");

#[cfg(target_os = "linux")]
const SOURCE: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const SOURCE: ClockId = ClockId::Monotonic;

/// Microseconds since the node's start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock(u64);

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock(Clock(0).now().0)
    }

    pub(crate) fn now(self) -> Instant {
        let time = clock_gettime(SOURCE);
        Instant((time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000).saturating_sub(self.0))
    }

    /// The time at which this clock will show `shown`. A sleep makes that late, since the timers of tokio do not count it.
    pub(crate) fn when(self, shown: Instant) -> tokio::time::Instant {
        /// A year in microseconds: it never ends in practice, and adding it to a time does not overflow.
        const NEVER: u64 = 365 * 24 * 3_600 * 1_000_000;
        let wait = Duration::from_micros(shown.since(self.now()).0.min(NEVER));
        tokio::time::Instant::from_std(std::time::Instant::now() + wait)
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

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// The uptime counts a sleep. `unshare --time --boottime 1000` shows this test a machine that has slept.
    #[test]
    fn the_clock_is_not_behind_the_uptime() {
        let uptime = std::fs::read_to_string("/proc/uptime").unwrap();
        let uptime: u64 = uptime.split('.').next().unwrap().parse().unwrap();
        // A container may show an uptime of its own, which is shorter.
        assert!(uptime <= Clock(0).now().0 / 1_000_000);
    }
}
