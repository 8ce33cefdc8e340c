//! On a long link that loses datagrams by chance, a follower that catches up gets each message twice.
//!
//! An answer names only the first thing that is missing, so a round trip repairs one loss. At 2 % and 150 ms that is 50 datagrams a
//! round trip, or 0.3 MB/s, whatever the window and the length of the messages. But the receiver joins the datagrams of both copies
//! (`wire.rs`), and lacks only one that is lost twice: one in 2,500.
//!
//! Copies would only harm a link that loses datagrams because it is full. Its queue makes round trips longer, so nothing is doubled
//! while they are (as TCP Veno tells the two kinds of loss apart). A small queue overflows without that sign, but it drops many
//! messages in a row, which chance does not.

use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::message::Message;
use crate::types::{Index, Instant, Span};

/// A link counts as lossy for so many round trips after a loss.
const LOSSY_ROUND_TRIPS: u64 = 64;
/// And as full for so many after an overflow.
const FULL_ROUND_TRIPS: u64 = 16;
/// So many appends in a row are not lost by chance if each is sent twice.
const OVERFLOW_APPENDS: usize = 4;

/// What a leader knows of the link to one peer.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Doubling {
    /// The shortest round trip so far; zero before the first.
    shortest: Span,
    /// When a message was last lost.
    lost: Option<Instant>,
    /// When a queue last dropped many.
    overflowed: Option<Instant>,
}

impl Doubling {
    /// Takes the last round trip of a heartbeat; zero if there was none.
    pub(crate) fn note_link(&mut self, link: Span) {
        self.shortest = if self.shortest == Span(0) { link } else { self.shortest.min(link) };
    }

    /// A message to the peer counts as lost.
    pub(crate) fn handle_loss(&mut self, now: Instant) {
        self.lost = Some(now);
    }

    /// The last losses were an outage.
    pub(crate) fn take_back_loss(&mut self) {
        self.lost = None;
    }

    /// The peer lacks so many appends in a row, and has a later one. Unless they were doubled, that says nothing against doubling.
    pub(crate) fn handle_gap(&mut self, appends: usize, link: Span, now: Instant, config: &Config) {
        if appends >= OVERFLOW_APPENDS && self.is_on(link, now, config) {
            self.overflowed = Some(now);
        }
    }

    /// Whether the link is long, has lost something lately, and is not full. `link` is its last round trip.
    pub(crate) fn is_on(&self, link: Span, now: Instant, config: &Config) -> bool {
        let shortest = self.shortest.0;
        let is_lossy = self.lost.is_some_and(|at| now.since(at).0 / LOSSY_ROUND_TRIPS < shortest);
        let is_full = self.overflowed.is_some_and(|at| now.since(at).0 / FULL_ROUND_TRIPS < shortest);
        is_lossy
            && !is_full
            && shortest >= config.retransmit_after.0 / 2
            && link.0.saturating_sub(shortest) <= shortest / 2
    }
}

/// Whether a message is for a follower that catches up: a piece of a snapshot, or entries that were committed without it.
pub(super) fn is_catching_up(message: &Message, commit: Index) -> bool {
    if let Message::Append(append) = message {
        return append.entries.last().is_some_and(|last| last.index <= commit);
    }
    matches!(message, Message::SnapshotChunk(_))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a link is doubled that lost a message so long ago. All times are milliseconds.
    fn is_on(shortest: u64, link: u64, since_loss: Option<u64>) -> bool {
        let mut doubling = Doubling::default();
        [0, shortest, link].into_iter().for_each(|link| doubling.note_link(Span::from_millis(link)));
        if since_loss.is_some() {
            doubling.handle_loss(Instant(0));
        }
        let now = Instant(0).plus(Span::from_millis(since_loss.unwrap_or(0)));
        doubling.is_on(Span::from_millis(link), now, &Config::default())
    }

    #[test]
    fn an_overflow_ends_it_for_a_while() {
        let (mut doubling, link, config) = (Doubling::default(), Span::from_millis(100), Config::default());
        doubling.note_link(link);
        doubling.handle_loss(Instant(0));
        doubling.handle_gap(1, link, Instant(0), &config);
        assert!(doubling.is_on(link, Instant(0), &config));
        doubling.handle_gap(OVERFLOW_APPENDS, link, Instant(0), &config);
        assert_eq!(
            [15, 16].map(|trips| doubling.is_on(link, Instant(trips * link.0), &config)),
            [false, true]
        );
    }

    #[test]
    fn only_a_long_link_with_room_and_a_recent_loss_is_doubled() {
        assert!(is_on(150, 160, Some(1_000)));
        assert!(!is_on(150, 160, None), "nothing was lost");
        assert!(!is_on(150, 160, Some(10_000)), "the loss is long ago");
        assert!(!is_on(5, 5, Some(1)), "a repeat costs little time");
        assert!(!is_on(150, 300, Some(1_000)), "its queue is full");
    }
}
