//! Finds disk operations that never end. They return no error, so the event loop must check for them.

use std::time::Duration;

use raft_core::{Instant, Span};

use crate::clock::micros;
use crate::config::DiskConfig;
use crate::disk::Activity;

/// The shortest time between two checks. Timers are not exact enough for less, and the event loop must not spin.
const LOOK_EVERY_MIN: Span = Span::from_millis(10);

/// Watches all disk threads by one rule: an operation that takes too long is logged, and then stops the node.
#[derive(Debug)]
pub(super) struct Watchdog {
    warn_after: Span,
    stop_after: Span,
    look_every: Span,
    looked: Instant,
    threads: Vec<Watched>,
}

#[derive(Debug)]
struct Watched {
    activity: Activity,
    /// The operation that was under way at the last check.
    operation: Option<u64>,
    /// For how long the checks have seen this operation.
    lasts: Span,
}

impl Watchdog {
    pub(super) fn new(config: &DiskConfig, threads: impl IntoIterator<Item = Activity>) -> Watchdog {
        let watched = |activity| Watched { activity, operation: None, lasts: Span(0) };
        Watchdog {
            warn_after: Span(micros(config.warn_after).max(1)),
            look_every: Span(micros(config.warn_after)).max(LOOK_EVERY_MIN),
            stop_after: Span(micros(config.stop_after)),
            looked: Instant(0),
            threads: threads.into_iter().map(watched).collect(),
        }
    }

    /// Checks all threads. Returns whether one of them hangs.
    pub(super) fn look(&mut self, now: Instant) -> bool {
        // If this process was paused, its disk threads were paused too. So a long gap between two checks counts only in part.
        let passed = now.since(self.looked).min(Span(self.look_every.0.saturating_mul(2)));
        self.looked = now;
        for thread in &mut self.threads {
            let before = std::mem::replace(&mut thread.operation, thread.activity.under_way());
            if thread.operation.is_none() || thread.operation != before {
                thread.lasts = Span(0);
                continue;
            }
            let was_late = thread.lasts >= self.warn_after;
            thread.lasts.0 += passed.0;
            if thread.lasts >= self.warn_after && !was_late {
                let (name, lasts) = (thread.activity.thread(), Duration::from_micros(thread.lasts.0));
                tracing::warn!(thread = name, ?lasts, "the disk is slow: an operation has not ended yet");
            }
        }
        self.threads.iter().any(|thread| thread.lasts >= self.stop_after)
    }

    /// The latest time of the next check.
    pub(super) fn next_look(&self) -> Instant {
        self.looked.plus(self.look_every)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Instant {
        Instant(milliseconds * 1_000)
    }

    /// A watchdog that warns after 100 ms and stops after 1,000, over two threads.
    fn watched() -> (Watchdog, [Activity; 2]) {
        let threads = ["one", "other"].map(Activity::new);
        let (warn_after, stop_after) = (Duration::from_millis(100), Duration::from_secs(1));
        let config = DiskConfig { warn_after, stop_after, ..DiskConfig::default() };
        (Watchdog::new(&config, threads.clone()), threads)
    }

    /// Makes all checks until a time, and returns the millisecond at which a thread hangs.
    fn hangs_at(watchdog: &mut Watchdog, until: u64) -> Option<u64> {
        while watchdog.next_look() <= at(until) {
            let now = watchdog.next_look();
            if watchdog.look(now) {
                return Some(now.0 / 1_000);
            }
        }
        None
    }

    #[test]
    fn any_thread_that_never_comes_back_is_noticed() {
        for place in [0, 1] {
            let (mut watchdog, threads) = watched();
            assert_eq!(hangs_at(&mut watchdog, 5_000), None, "there is nothing to do");
            let hangs = threads[place].during(|| hangs_at(&mut watchdog, 10_000));
            assert_eq!(hangs, Some(6_100), "seen at 5,100 first");
        }
    }

    #[test]
    fn operations_that_end_may_follow_each_other_without_a_pause() {
        let (mut watchdog, threads) = watched();
        for second in 1..=10 {
            assert_eq!(threads[0].during(|| hangs_at(&mut watchdog, second * 900)), None);
        }
    }

    #[test]
    fn a_warning_at_once_leaves_the_watchdog_on() {
        for warn_after in [Duration::ZERO, Duration::from_micros(1)] {
            let config =
                DiskConfig { warn_after, stop_after: Duration::from_secs(1), ..DiskConfig::default() };
            let thread = Activity::new("one");
            let mut watchdog = Watchdog::new(&config, [thread.clone()]);
            assert_eq!(watchdog.next_look(), at(10));
            assert_eq!(thread.during(|| hangs_at(&mut watchdog, 5_000)), Some(1_010));
        }
    }

    /// The process may be paused by a signal, or together with its machine.
    #[test]
    fn a_process_that_did_not_run_blames_no_disk() {
        let (mut watchdog, threads) = watched();
        threads[0].during(|| {
            assert_eq!(hangs_at(&mut watchdog, 500), None);
            assert!(!watchdog.look(at(3_600_000)));
            assert_eq!(hangs_at(&mut watchdog, 3_605_000), Some(3_600_400));
        });
    }
}
