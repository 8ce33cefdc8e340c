//! The packets that are not acknowledged yet, and which of them count as lost (RACK, RFC 8985).
//!
//! A packet is lost once a later one has arrived, and it is older than a round trip and some time for reordering. That time grows when a
//! packet arrives after all.

use alloc::collections::VecDeque;

use super::delay::{Delay, Sample};
use super::outgoing::{Piece, Pieces};
use super::packet::Acknowledgement;
use super::shrink_if_empty;
use crate::invariant::{Checked, check, is_ascending};
use crate::types::{Instant, Span};

/// A packet that nothing depends on is forgotten after this time, or behind so many others.
const REMEMBER_FOR: Span = Span::from_millis(30_000);
const REMEMBERED_MAX: usize = 1 << 16;
/// The time for reordering is an eighth of a round trip, and at most so many eighths more.
const PATIENCE_MAX: u64 = 7;
/// It falls by an eighth after this time without a late packet.
const PATIENCE_LASTS: Span = Span::from_millis(5_000);
const REORDERING_MIN: Span = Span::from_millis(1);
/// An acknowledgement that the peer has held for longer measures the difference of the two clocks, and not the path.
const HELD_MAX: Span = Span::from_millis(100);

#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub(super) number: u64,
    pub(super) at: Instant,
    /// What it takes of the congestion window.
    pub(super) bytes: u64,
    pub(super) has_message: bool,
    /// It has asked for an acknowledgement.
    pub(super) is_awaited: bool,
    pub(super) pieces: Pieces,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Flight {
    next: u64,
    /// In the order of their numbers.
    packets: VecDeque<Sent>,
    /// Invariant: the sums over `packets`.
    bytes: u64,
    awaited: usize,
    /// A packet with this number has arrived.
    newest_arrived: u64,
    /// The packets that were lately counted as lost, and when.
    doubted: VecDeque<(u64, Instant)>,
    was_late: bool,
    /// Further eighths of a round trip for reordering, and when that last changed.
    patience: (u64, Instant),
    lost: u64,
}

impl Flight {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.awaited > 0
    }

    /// Packets with messages that count as lost.
    pub(super) fn lost(&self) -> u64 {
        self.lost
    }

    /// The number that the next packet will have.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    /// The number for a new packet, and the oldest one of which an acknowledgement is of use.
    pub(super) fn next_number(&mut self, now: Instant) -> (u64, u64) {
        while let Some(old) = self.packets.front().filter(|sent| sent.bytes == 0)
            && (now.since(old.at) > REMEMBER_FOR || self.packets.len() > REMEMBERED_MAX)
        {
            self.awaited -= usize::from(old.is_awaited);
            self.packets.pop_front();
        }
        let oldest = self.doubted.front().map(|(number, _)| *number);
        let oldest = oldest.or(self.packets.front().map(|sent| sent.number)).unwrap_or(self.next);
        self.next += 1;
        (self.next - 1, oldest)
    }

    pub(super) fn push(&mut self, sent: Sent) {
        assert!(sent.number + 1 == self.next, "each packet has a new number");
        assert!(
            sent.is_awaited || sent.pieces.is_empty(),
            "a packet that may need a repair asks for an acknowledgement"
        );
        (self.bytes, self.awaited) = (self.bytes + sent.bytes, self.awaited + usize::from(sent.is_awaited));
        self.packets.push_back(sent);
    }

    /// The packets count as lost, and nothing depends on them any more. They stay, so that a path that has become very long can be measured.
    pub(super) fn abandon(&mut self) {
        for sent in &mut self.packets {
            self.lost += u64::from(core::mem::take(&mut sent.has_message));
            (sent.bytes, sent.is_awaited, sent.pieces) = (0, false, Pieces::new());
        }
        (self.bytes, self.awaited) = (0, 0);
        self.doubted.clear();
    }

    /// What an acknowledgement measures, if anything.
    pub(super) fn sample_of(&self, now: Instant, acknowledgement: &Acknowledgement<'_>) -> Option<Sample> {
        let Acknowledgement { newest, arrived_at, held, .. } = *acknowledgement;
        let sent = self.packets.get(self.packets.partition_point(|sent| sent.number < newest))?;
        let took = now.since(sent.at).0.checked_sub(held)?;
        let sample = Sample {
            took: Span(took),
            there: arrived_at.wrapping_sub(sent.at.0 as u32),
            in_flight: self.bytes,
        };
        (sent.number == newest && held <= HELD_MAX.0).then_some(sample)
    }

    /// Gives `arrived` each packet that is acknowledged for the first time. Returns whether the acknowledgement has news.
    pub(super) fn acknowledge(
        &mut self,
        acknowledgement: &Acknowledgement<'_>,
        arrived: &mut dyn FnMut(Sent),
    ) -> bool {
        if acknowledgement.newest >= self.next {
            return false;
        }
        let mut is_news = acknowledgement.newest > self.newest_arrived;
        self.newest_arrived = self.newest_arrived.max(acknowledgement.newest);
        for range in acknowledgement.ranges() {
            let place = |number| self.packets.partition_point(|sent| sent.number < number);
            for sent in self.packets.drain(place(range.start)..place(range.end)) {
                (self.bytes, self.awaited) =
                    (self.bytes - sent.bytes, self.awaited - usize::from(sent.is_awaited));
                is_news = true;
                arrived(sent);
            }
            let place = |number| self.doubted.partition_point(|(doubted, _)| *doubted < number);
            self.was_late |= self.doubted.drain(place(range.start)..place(range.end)).len() > 0;
        }
        shrink_if_empty(&mut self.packets);
        is_news
    }

    fn lost_after(&self, delay: &Delay) -> Span {
        let usual = delay.usual().0;
        Span(usual.max(delay.latest().0) + (usual / 8).max(REORDERING_MIN.0) * (1 + self.patience.0))
    }

    /// When the next packet counts as lost, if one may be that matters.
    pub(super) fn loss_at(&self, delay: &Delay) -> Option<Instant> {
        let oldest =
            self.packets.front().filter(|sent| sent.number < self.newest_arrived && self.awaited > 0)?;
        Some(oldest.at.plus(self.lost_after(delay)))
    }

    /// Gives `lost` each packet that counts as lost from now on.
    pub(super) fn find_losses(&mut self, now: Instant, delay: &Delay, lost: &mut dyn FnMut(Sent)) {
        let (eighths, since) = (self.patience.0, now.since(self.patience.1));
        if core::mem::take(&mut self.was_late) && since >= delay.usual() {
            self.patience = ((eighths + 1).min(PATIENCE_MAX), now);
        } else if since >= PATIENCE_LASTS {
            self.patience = (eighths.saturating_sub(1), now);
        }
        let lost_after = self.lost_after(delay);
        while self.doubted.front().is_some_and(|(_, at)| now.since(*at) >= lost_after) {
            self.doubted.pop_front();
        }
        shrink_if_empty(&mut self.doubted);
        let is_lost = |sent: &Sent| sent.number < self.newest_arrived && sent.at.plus(lost_after) <= now;
        while let Some(sent) = self.packets.pop_front_if(|sent| is_lost(sent)) {
            (self.bytes, self.awaited) =
                (self.bytes - sent.bytes, self.awaited - usize::from(sent.is_awaited));
            self.lost += u64::from(sent.has_message);
            if self.doubted.len() < REMEMBERED_MAX {
                self.doubted.push_back((sent.number, now));
            }
            lost(sent);
        }
    }

    /// All that the packets carry, as far as it is sent again after a loss.
    pub(super) fn pieces(&self) -> impl Iterator<Item = &Piece> {
        self.packets.iter().flat_map(|sent| sent.pieces.iter())
    }

    pub(super) fn check_invariants(&self) -> Checked {
        let packets = || self.packets.iter();
        let numbers = self.doubted.iter().map(|(number, _)| *number).chain(packets().map(|sent| sent.number));
        check(
            is_ascending(numbers.chain([self.next])),
            "the lost packets and those in flight are in the order of their numbers",
        )?;
        check(
            packets().map(|sent| sent.bytes).sum::<u64>() == self.bytes,
            "the bytes in flight are those of the packets",
        )?;
        check(
            packets().filter(|sent| sent.is_awaited).count() == self.awaited,
            "the count of awaited packets is that of the packets",
        )?;
        check(
            packets().all(|sent| sent.is_awaited || sent.bytes == 0),
            "a packet that takes of the window is awaited",
        )?;
        check(self.newest_arrived < self.next.max(1), "only a packet that was sent has arrived")
    }
}
