//! Keeps the callers of one batch together for the next one.
//!
//! Callers that are answered together mostly come back together. But the first of them wakes the event loop, which may take the core from
//! the others. Then one command begins a batch, and the rest pay for a second one. So the loop yields its core while they keep coming.

use std::time::Duration;

use super::EVENTS_MAX;

/// Fewer missing callers are not worth a system call.
const MISSING_MIN: usize = 4;

/// Callers on another core may pause for so long.
const GAP: Duration = Duration::from_micros(10);

/// No yield begins later than this. On a busy machine, one yield can take longer, and that gathering counts as a miss.
const TIME_MAX: Duration = Duration::from_millis(1);

/// After so many misses in a row, the loop takes only one in so many chances. Callers on its own thread can't come while it yields.
const MISSES_MAX: u64 = 16;

#[derive(Default)]
pub(super) struct Gathering {
    /// How many requests were open at the last look.
    open: usize,
    /// How many have ended since one last came.
    answered: usize,
    /// The chances since the last one that has brought a request in time.
    misses: u64,
}

impl Gathering {
    /// The loop is about to wait, with so many open requests.
    pub(super) fn end_round(&mut self, open: usize) {
        self.answered += std::mem::replace(&mut self.open, open).saturating_sub(open);
    }

    /// The loop has handled its events. `pause` yields and takes what has come. It returns how many requests are open, and the time since
    /// its first call began.
    pub(super) fn gather(&mut self, open: usize, mut pause: impl FnMut() -> (usize, Duration)) {
        let before = std::mem::replace(&mut self.open, open);
        if open <= before {
            return;
        }
        let expected = before + std::mem::take(&mut self.answered).min(EVENTS_MAX);
        if expected < open + MISSING_MIN {
            return;
        }
        self.misses += 1;
        if self.misses > MISSES_MAX && !self.misses.is_multiple_of(MISSES_MAX) {
            return;
        }
        let (mut took, mut last_came) = (Duration::ZERO, Duration::ZERO);
        while self.open < expected && took < TIME_MAX.min(last_came + GAP) {
            let had = self.open;
            (self.open, took) = pause();
            if self.open > had {
                last_came = took;
            }
        }
        if self.open > open && took < TIME_MAX {
            self.misses = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// So many callers are answered, and one is back. Each pause takes `micros`, and brings `more`. Returns the number of pauses.
    fn pauses(gathering: &mut Gathering, callers: usize, more: usize, micros: u64) -> u64 {
        gathering.end_round(callers);
        gathering.end_round(0);
        let (mut open, mut pauses) = (1, 0);
        gathering.gather(open, || {
            (open, pauses) = (callers.min(open + more), pauses + 1);
            (open, Duration::from_micros(pauses * micros))
        });
        pauses
    }

    #[test]
    fn it_ends_with_the_last_caller_after_a_gap_or_at_its_limit() {
        for (callers, more, micros, expected) in
            [(1, 1, 1, 0), (4, 1, 1, 0), (64, 21, 30, 3), (64, 0, 2, 5), (64, 1, 200, 5), (9_000, 128, 1, 2)]
        {
            assert_eq!(
                pauses(&mut Gathering::default(), callers, more, micros),
                expected,
                "{callers} by {more}"
            );
        }
    }

    #[test]
    fn yields_that_bring_nothing_or_take_long_become_rare_until_one_helps() {
        for (more, micros) in [(0, 10), (63, 3_000)] {
            let mut gathering = Gathering::default();
            let mut of = |rounds, more, micros| {
                (0..rounds).map(|_| pauses(&mut gathering, 64, more, micros)).sum::<u64>()
            };
            assert_eq!(of(16 + 160, more, micros), 16 + 10);
            assert_eq!(of(15 + 100, 63, 50), 100);
        }
    }
}
