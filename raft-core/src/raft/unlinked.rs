//! All that a leader does about losses and the rate for a peer without a [link](super::link): one of an earlier release, or in a host that
//! has only an [`Encoder`](crate::wire::Encoder). It is kept so that those go on working, and is tuned no further.
//!
//! | | |
//! |---|---|
//! | an append without an acknowledgement | is sent again, alone: the follower keeps the later ones (`reorder.rs`). After three repeats the leader probes |
//! | a gap that the follower reports | is sent again once it is as old as a round trip (`gaps.rs`) |
//! | a piece of a snapshot | is sent again by itself; after two lost ones in a row, all that is under way is (`pieces.rs`) |
//! | a loss | halves the length of the next messages (`budget.rs`) |
//! | an append that is lost with its repeats | halves the number of appends under way (`pace.rs`) |

mod budget;
mod gaps;
mod pace;
mod pieces;

use serde::{Deserialize, Serialize};

use self::budget::{Budget, When};
pub(super) use self::gaps::Gap;
use self::pace::Pace;
pub(super) use self::pieces::Pieces;
use super::progress::{Mode, Progress, Want};
use super::rtt::{REPEATS_MAX, RoundTrip};
use super::window::{Sent, Window};
use crate::config::Config;
use crate::types::{Index, Instant};

/// The bounds that losses have set. While a peer has a link, there are none.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Unlinked {
    /// How much one message may carry.
    pub(super) budget: Budget,
    /// How many appends may be under way.
    pace: Pace,
}

impl Unlinked {
    /// An append of so many bytes has arrived, while so many were under way.
    #[inline]
    pub(super) fn handle_arrival(&mut self, bytes: u64, under_way: usize) {
        self.pace.handle_arrival(under_way);
        self.budget.handle_arrival(bytes);
    }

    /// A peer answers a repeat without news if it has the entries, and its disk is still writing them. So the repeats were not lost, and
    /// the path is not full.
    pub(super) fn handle_same_answer(&mut self, window: &mut Window, round_trip: &mut RoundTrip) {
        if window.take_back_repeats() {
            self.budget.take_back_loss();
            round_trip.note_writing();
        }
    }

    /// An append was lost while `under_way` appends were under way.
    fn handle_loss(&mut self, sent: &Sent, under_way: usize, when: When, config: &Config) {
        self.budget.handle_lost_append(sent.bytes, config.append_bytes_max, sent.at, when);
        if sent.repeats >= REPEATS_MAX {
            self.pace.handle_repeats_lost(sent.at, under_way, when.now);
        }
    }
}

impl Progress {
    /// A repeat, or else the fresh entries.
    #[inline(always)]
    pub(super) fn wants_unlinked(&self, window: &Window, fresh: Want, config: &Config) -> Option<Want> {
        let appends_max = self.unlinked.pace.appends(config.window_appends_max);
        // The peer may hold the first of these entries, and the log may have discarded them: a repeat from there would
        // need a snapshot.
        let first = |sent: &Sent| sent.first.max(self.matched.next());
        let repeat = |sent: &Sent| Want { first: first(sent), through: sent.last, is_repeat: true };
        let has_fresh = fresh.first <= fresh.through && window.has_room_unlinked(appends_max, config);
        window.next_lost(appends_max).map(repeat).or(has_fresh.then_some(fresh))
    }

    /// Whether an append must have the same bytes as its other repeats, without round and commit index. One long entry can't be made
    /// shorter, and a lossy path hardly ever carries it whole. But the receiver joins the datagrams of all copies (`wire.rs`).
    #[inline(always)]
    pub(super) fn is_copy(&self, want: Want, entries: usize, bytes: u64) -> bool {
        let is_again = want.is_repeat || self.round_trip.has_timed_out();
        is_again && entries == 1 && bytes > budget::FLOOR_BYTES && self.room.is_none()
    }

    /// The peer has appends beyond `through`, but lacks the entries after `after` through there: they are late, or lost. Returns
    /// whether some of them are under way.
    pub(super) fn note_gap(&mut self, after: Index, through: Index, now: Instant, config: &Config) -> bool {
        let age = self.round_trip.gap_age(config);
        let Mode::Pipeline(window) = &mut self.mode else { return false };
        if window.gap().is_some_and(|gap| gap.after > after) {
            return true; // The answer is late: a newer one has reported a later gap.
        }
        let (under_way, when) = (window.under_way().0, When { heard: self.heard, now });
        window.note_gap(after, through, age, now, |sent| {
            self.unlinked.handle_loss(sent, under_way, when, config)
        })
    }

    /// Looks again at a gap that was too young when it was reported.
    pub(super) fn note_due_gap(&mut self, now: Instant, config: &Config) {
        if let Mode::Pipeline(window) = &self.mode
            && let Some(gap) = window.gap().filter(|gap| gap.due <= now)
        {
            self.note_gap(gap.after, gap.through, now, config);
        }
    }

    /// An answer is overdue. Only the oldest message is sent again: the peer may have the later ones.
    pub(super) fn lose_oldest(&mut self, now: Instant, config: &Config) {
        let when = When { heard: self.heard, now };
        self.round_trip.handle_timeout();
        match &mut self.mode {
            Mode::Probe { .. } => {}
            Mode::Pipeline(window) => {
                if let Some(sent) = window.oldest() {
                    self.unlinked.handle_loss(sent, window.under_way().0, when, config);
                }
                if !window.lose_oldest() {
                    self.next = self.matched.next();
                    self.probe();
                }
            }
            Mode::Snapshot(transfer) => {
                self.unlinked.budget.handle_lost_piece(transfer.retransmit_unlinked(now), when);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A link that drops everything, and a peer that names the gap again and again: fewer are under way each time, down to
    /// the oldest alone, and that one is always sent again.
    #[test]
    fn what_a_full_link_drops_goes_out_ever_slower() {
        let config = Config::default();
        let mut peer = Progress::new(Index(1), Instant(0), None);
        peer.acknowledge(Index(0), Instant(0));
        let last = Index(17);
        for index in 1..last.0 {
            let want = peer.wants(&config, last).expect("there is room");
            peer.sent(want, Index(index), 100, Instant(1));
        }
        let mut sent = alloc::vec::Vec::new();
        let mut now = Instant(1);
        for _ in 0..12 {
            now = now.plus(config.retransmit_min);
            peer.reject(Index(16), Some(Index(0)), Index(0), now, &config);
            let mut count = 0;
            while let Some(want) = peer.wants(&config, Index(16)).filter(|want| want.is_repeat) {
                peer.sent(want, want.through, 100, now);
                count += 1;
            }
            sent.push(count);
        }
        assert_eq!(sent[..3], [16, 16, 16], "a loss may be chance");
        assert_eq!(sent.last(), Some(&1), "{sent:?}");
        assert!(sent.is_sorted_by(|before, after| before >= after), "{sent:?}");
    }

    /// A peer that took entries from elsewhere than the append that is repeated gets only what it lacks: what it holds may
    /// be gone from the log.
    #[test]
    fn what_is_repeated_begins_after_what_the_peer_holds() {
        let config = Config::default();
        let mut peer = Progress::new(Index(1), Instant(0), None);
        peer.acknowledge(Index(0), Instant(0));
        let want = peer.wants(&config, Index(2)).expect("entries are there");
        peer.sent(want, Index(2), 100, Instant(1));
        peer.retransmit(Instant(10_000_000), &config);
        peer.acknowledge(Index(1), Instant(10_000_001));
        let repeat = Want { first: Index(2), through: Index(2), is_repeat: true };
        assert_eq!(peer.wants(&config, Index(2)), Some(repeat));
    }
}
