//! The numbers of the peer's packets that have arrived, and when the peer is told.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use super::packet::{self, Ask, RANGES_MAX};
use crate::invariant::{Checked, check, is_ascending};
use crate::types::{Instant, Span};

/// An acknowledgement waits so long for a packet that leaves anyway. Most disks sync sooner, and then it rides with the core's answer.
pub(super) const ACKNOWLEDGE_WITHIN: Span = Span::from_millis(10);
/// It waits only so long after a packet that is out of order, so that a repair begins soon.
const REPORT_GAP_WITHIN: Span = Span::from_millis(1);
/// A packet is stale if a later one has arrived this long before it.
const STALE_AFTER: Span = Span::from_millis(100);

#[derive(Clone, Debug, Default)]
pub(super) struct Receipts {
    /// The oldest first. Invariant: at most [`RANGES_MAX`], none is empty, and none touches the next.
    ranges: VecDeque<Range<u64>>,
    /// When the newest packet came.
    newest_at: Instant,
    has_news: bool,
    due_at: Option<Instant>,
}

impl Receipts {
    /// A packet has come, whose sender has forgotten those before `oldest`.
    pub(super) fn note(&mut self, now: Instant, number: u64, oldest: u64, ask: Ask) {
        let expected = self.ranges.back().map_or(number, |newest| newest.end);
        if number >= expected {
            self.newest_at = now;
        }
        self.insert(number);
        while self.ranges.len() > RANGES_MAX || self.ranges.front().is_some_and(|range| range.end <= oldest) {
            self.ranges.pop_front();
        }
        self.has_news = true;
        let wait = match ask {
            Ask::Now => Span(0),
            Ask::Soon if number != expected => REPORT_GAP_WITHIN,
            Ask::Soon => ACKNOWLEDGE_WITHIN,
            Ask::Never => return,
        };
        self.due_at = Some(self.due_at.map_or(now.plus(wait), |at| at.min(now.plus(wait))));
    }

    /// Whether a packet arrives well after the newest one, and fills no gap. It is a duplicate, or its sender counts it as lost.
    pub(super) fn is_stale(&self, now: Instant, number: u64) -> bool {
        now.since(self.newest_at) > STALE_AFTER
            && self.ranges.front().is_some_and(|first| {
                number < first.start || self.ranges.iter().any(|range| range.contains(&number))
            })
    }

    fn insert(&mut self, number: u64) {
        let place = self.ranges.partition_point(|range| range.end < number);
        match self.ranges.get_mut(place) {
            Some(range) if range.end == number => {
                range.end += 1;
                if let Some(next) = self.ranges.get(place + 1).filter(|next| next.start == number + 1) {
                    self.ranges[place].end = next.end;
                    self.ranges.remove(place + 1);
                }
            }
            Some(range) if range.start <= number + 1 => range.start = range.start.min(number),
            Some(_) | None => self.ranges.insert(place, number..number + 1),
        }
    }

    pub(super) fn due_at(&self) -> Option<Instant> {
        self.due_at
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.due_at.is_some_and(|at| at <= now)
    }

    /// Adds an acknowledgement to a packet, if a packet has come since the last one.
    pub(super) fn write(
        &mut self,
        now: Instant,
        link: u64,
        out: &mut Vec<u8>,
        flags: usize,
        bytes_max: usize,
    ) {
        self.due_at = None;
        if let Some(newest) = self.ranges.back().filter(|_| core::mem::take(&mut self.has_news)) {
            let about = (link, newest.end - 1, self.newest_at.0, now.since(self.newest_at).0);
            packet::write_acknowledgement(out, (flags, bytes_max), about, &mut self.ranges.iter().rev());
        }
    }

    pub(super) fn check_invariants(&self) -> Checked {
        check(self.ranges.len() <= RANGES_MAX, "the ranges of packets that have arrived are bounded")?;
        check(
            is_ascending(self.ranges.iter().flat_map(|range| [range.start, range.end])),
            "no range of packets is empty, or touches the next",
        )?;
        check(self.due_at.is_none() || self.has_news, "an acknowledgement is due only for a new packet")
    }
}
