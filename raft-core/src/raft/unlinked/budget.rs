//! The bound of bytes in one append. A message is sent as several datagrams, and is lost if one of them is. So a long append
//! hardly ever arrives whole where losses repeat.

use serde::{Deserialize, Serialize};

use crate::types::Instant;

/// The lowest bound: about one datagram. A shorter append would not arrive any sooner.
pub(crate) const FLOOR_BYTES: u64 = 1_024;

/// An append that arrives raises the bound by its own bytes divided by this. Growth and halving are in balance where about one
/// append in 23 is lost (the 22nd power of 33/32 is 2), whatever the loss of a single datagram.
const GROWTH_PART: u64 = 32;

/// The bound of bytes of entries in one append to one peer: a loss halves it, and arrivals raise it slowly.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Budget {
    bytes: u64,
    /// When a loss last lowered it, and what it was before the losses that came in a row, without an answer between them.
    lowered: (Instant, u64),
}

/// When a loss is noticed, and when the peer last answered.
#[derive(Clone, Copy)]
pub(crate) struct When {
    pub(crate) heard: Instant,
    pub(crate) now: Instant,
}

impl Default for Budget {
    /// No bound of its own, as long as nothing was lost.
    fn default() -> Budget {
        Budget { bytes: u64::MAX, lowered: (Instant(0), 0) }
    }
}

impl Budget {
    /// The bound now; `bytes_max` at most.
    pub(crate) fn bytes(&self, bytes_max: u64) -> u64 {
        self.bytes.min(bytes_max)
    }

    /// An append of so many bytes was lost. If it had about one datagram, the bound stays: such an append can't be made any
    /// safer.
    pub(crate) fn handle_loss(&mut self, bytes: u64) {
        if bytes > FLOOR_BYTES {
            self.bytes = self.bytes.min(bytes / 2).max(FLOOR_BYTES);
        }
    }

    /// The same for an append that left at `sent`. A full queue drops many at once, short ones too. So what left before the bound was
    /// lowered does not lower it again, and one loss leaves a quarter at least.
    pub(crate) fn handle_lost_append(&mut self, bytes: u64, bytes_max: u64, sent: Instant, when: When) {
        if sent >= self.lowered.0 && bytes > FLOOR_BYTES {
            self.handle_lost_piece(bytes.max(self.bytes(bytes_max) / 2), when);
        }
    }

    /// A loss that can be [taken back](Budget::take_back_loss).
    pub(crate) fn handle_lost_piece(&mut self, bytes: u64, When { heard, now }: When) {
        if bytes > FLOOR_BYTES {
            self.lowered = (now, if heard < self.lowered.0 { self.lowered.1 } else { self.bytes });
            self.handle_loss(bytes);
        }
    }

    /// The last losses say nothing about lengths: the appends had arrived at a slow disk, or no message of any length arrived.
    pub(crate) fn take_back_loss(&mut self) {
        self.bytes = self.bytes.max(core::mem::take(&mut self.lowered.1));
    }

    /// An append of so many bytes arrived. An append far below the bound does not show that the bound is low.
    pub(crate) fn handle_arrival(&mut self, bytes: u64) {
        if bytes >= self.bytes / 2 {
            self.bytes = self.bytes.saturating_add(bytes / GROWTH_PART);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: u64 = 64 << 10;

    #[test]
    fn losses_halve_it_to_a_floor() {
        let mut budget = Budget::default();
        assert_eq!(budget.bytes(MAX), MAX);
        let mut seen = alloc::vec::Vec::new();
        for _ in 0..8 {
            budget.handle_loss(budget.bytes(MAX));
            seen.push(budget.bytes(MAX) >> 10);
        }
        assert_eq!(seen, [32, 16, 8, 4, 2, 1, 1, 1], "in KiB");
    }

    /// The lost append was too long, whatever the bound was.
    #[test]
    fn a_loss_halves_what_was_lost() {
        let mut budget = Budget::default();
        budget.handle_loss(6_000);
        assert_eq!(budget.bytes(MAX), 3_000);
        budget.handle_loss(20_000); // It was sent when the bound was higher.
        assert_eq!(budget.bytes(MAX), 3_000, "a loss never raises the bound");
    }

    #[test]
    fn a_burst_of_losses_counts_once_and_a_slow_disk_not_at_all() {
        let mut budget = Budget::default();
        for bytes in [2_000, MAX, 3_000] {
            budget.handle_lost_append(bytes, MAX, Instant(1), When { heard: Instant(2), now: Instant(2) });
        }
        assert_eq!(budget.bytes(MAX), MAX / 4);
        budget.handle_lost_append(MAX / 4, MAX, Instant(2), When { heard: Instant(2), now: Instant(3) });
        assert_eq!(budget.bytes(MAX), MAX / 8);
        budget.take_back_loss();
        assert_eq!(budget.bytes(MAX), MAX / 4);
    }

    #[test]
    fn the_loss_of_a_short_append_changes_nothing() {
        let mut budget = Budget::default();
        budget.handle_loss(FLOOR_BYTES);
        assert_eq!(budget.bytes(MAX), MAX);
    }

    #[test]
    fn arrivals_grow_it_back_and_short_ones_do_not() {
        let mut budget = Budget::default();
        budget.handle_loss(2 * FLOOR_BYTES);
        for _ in 0..1_000 {
            budget.handle_arrival(100);
        }
        assert_eq!(budget.bytes(MAX), FLOOR_BYTES);
        let mut arrivals = 0;
        while budget.bytes(MAX) < MAX {
            budget.handle_arrival(budget.bytes(MAX));
            arrivals += 1;
        }
        assert_eq!(arrivals, 136, "slowly: 64 times as much after some hundred arrivals");
    }

    /// Where one append in 16 is lost, the bound falls; where one in 32 is lost, it grows.
    #[test]
    fn growth_and_halving_balance() {
        let run = |loses_one_in: u64| {
            let mut budget = Budget::default();
            budget.handle_loss(16 << 10);
            for append in 1..=1_000 {
                let bytes = budget.bytes(MAX);
                if append % loses_one_in == 0 {
                    budget.handle_loss(bytes)
                } else {
                    budget.handle_arrival(bytes)
                }
            }
            budget.bytes(MAX)
        };
        assert!(run(16) < 2 << 10);
        assert!(run(32) > 32 << 10);
    }
}
