//! Finds disk operations that never end. They return no error, so the node must check for them.

use alloc::vec::Vec;

use raft_core::{Instant, Span};

use crate::config::Limits;

/// The shortest time between two checks. Timers are not exact enough for less, and the host must not spin.
const LOOK_EVERY_MIN: Span = Span::from_millis(10);

/// Watches all disk threads by one rule: an operation that takes too long is worth a warning, and then stops the node.
#[derive(Debug)]
#[doc(hidden)]
pub struct Watchdog {
    warn_after: Span,
    stop_after: Span,
    look_every: Span,
    looked: Instant,
    /// For each thread: the operation that was under way at the last check, and for how long the checks have seen it.
    threads: Vec<(Option<u64>, Span)>,
}

impl Watchdog {
    pub fn new(limits: &Limits) -> Watchdog {
        Watchdog {
            warn_after: limits.warn_after.max(Span(1)),
            look_every: limits.warn_after.max(LOOK_EVERY_MIN),
            stop_after: limits.stop_after,
            looked: Instant(0),
            threads: Vec::new(),
        }
    }

    /// Checks the operations that are under way. Returns whether one of them hangs.
    pub fn look(
        &mut self,
        now: Instant,
        operations: &[Option<u64>],
        warn: &mut dyn FnMut(usize, Span),
    ) -> bool {
        // If this process was paused, its disk threads were paused too. So a long gap between two checks counts only in part.
        let passed = now.since(self.looked).min(Span(self.look_every.0.saturating_mul(2)));
        self.looked = now;
        self.threads.resize(operations.len(), (None, Span(0)));
        for (thread, ((seen, lasts), operation)) in self.threads.iter_mut().zip(operations).enumerate() {
            if core::mem::replace(seen, *operation) != *operation || operation.is_none() {
                *lasts = Span(0);
                continue;
            }
            let was_late = *lasts >= self.warn_after;
            lasts.0 += passed.0;
            if *lasts >= self.warn_after && !was_late {
                warn(thread, *lasts);
            }
        }
        self.threads.iter().any(|(_, lasts)| *lasts >= self.stop_after)
    }

    /// The latest time of the next check.
    pub fn next_look(&self) -> Instant {
        self.looked.plus(self.look_every)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Instant {
        Instant(milliseconds * 1_000)
    }

    /// A watchdog that stops after 1,000 ms.
    fn warning_after(warn_after: Span) -> Watchdog {
        Watchdog::new(&Limits { warn_after, stop_after: Span::from_millis(1_000), ..Limits::default() })
    }

    /// Makes all checks until a time, and returns the millisecond at which a thread hangs.
    fn hangs_at(watchdog: &mut Watchdog, operations: &[Option<u64>], until: u64) -> Option<u64> {
        while watchdog.next_look() <= at(until) {
            let now = watchdog.next_look();
            if watchdog.look(now, operations, &mut |_, _| {}) {
                return Some(now.0 / 1_000);
            }
        }
        None
    }

    #[test]
    fn any_thread_that_never_comes_back_is_noticed() {
        for operations in [[Some(1), None], [None, Some(1)]] {
            let mut watchdog = warning_after(Span::from_millis(100));
            assert_eq!(hangs_at(&mut watchdog, &[None; 2], 5_000), None, "there is nothing to do");
            assert_eq!(hangs_at(&mut watchdog, &operations, 10_000), Some(6_100), "seen at 5,100 first");
        }
    }

    #[test]
    fn operations_that_end_may_follow_each_other_without_a_pause() {
        let mut watchdog = warning_after(Span::from_millis(100));
        for second in 1..=10 {
            assert_eq!(hangs_at(&mut watchdog, &[Some(second)], second * 900), None);
        }
    }

    #[test]
    fn a_warning_at_once_leaves_the_watchdog_on() {
        for warn_after in [Span(0), Span(1)] {
            let mut watchdog = warning_after(warn_after);
            assert_eq!(watchdog.next_look(), at(10));
            assert_eq!(hangs_at(&mut watchdog, &[Some(1)], 5_000), Some(1_010));
        }
    }

    /// The process may be paused by a signal, or together with its machine.
    #[test]
    fn a_process_that_did_not_run_blames_no_disk() {
        let mut watchdog = warning_after(Span::from_millis(100));
        assert_eq!(hangs_at(&mut watchdog, &[Some(1)], 500), None);
        assert!(!watchdog.look(at(3_600_000), &[Some(1)], &mut |_, _| {}));
        assert_eq!(hangs_at(&mut watchdog, &[Some(1)], 3_605_000), Some(3_600_400));
    }
}
