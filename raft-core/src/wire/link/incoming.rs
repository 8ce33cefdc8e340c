//! The receiving ends of the lanes: parts in any order become messages in the order of their numbers.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::outgoing::LANES;
use super::packet::Part;
use crate::invariant::{Checked, check};

/// What a part costs beside its bytes while it waits.
const PART_OVERHEAD_BYTES: usize = 64;
/// The length of a message is only a claim. If it is longer than this, its memory grows with what arrives.
const CLAIMED_BYTES_MAX: usize = 32 << 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Incoming {
    lanes: [Lane; LANES],
    bytes_max: usize,
    message_bytes_max: usize,
}

#[derive(Clone, Debug, Default)]
struct Lane {
    /// The message that is delivered next.
    next: u64,
    /// Its first bytes.
    begun: Vec<u8>,
    /// Parts behind a gap, by message and offset.
    early: BTreeMap<(u64, usize), Early>,
    early_bytes: usize,
}

/// The length of a message, and some of its bytes.
type Early = (usize, Box<[u8]>);

impl Incoming {
    pub(super) fn new(bytes_max: usize, message_bytes_max: usize) -> Incoming {
        Incoming { lanes: Default::default(), bytes_max, message_bytes_max }
    }

    pub(super) fn clear(&mut self) {
        self.lanes = Default::default();
    }

    /// Frees all memory. No message is delivered again.
    pub(super) fn drop_parts(&mut self) {
        self.lanes.iter_mut().for_each(|lane| *lane = Lane { next: lane.next, ..Lane::default() });
    }

    /// At most `bytes_max`, and one message for each lane.
    pub(super) fn bytes(&self) -> usize {
        self.lanes.iter().map(|lane| lane.begun.len() + lane.early_bytes).sum()
    }

    /// Returns false if there is no room for the part. Its packet must not be acknowledged then.
    pub(super) fn handle_part(
        &mut self,
        part: Part,
        bytes: &[u8],
        arrived: &mut dyn FnMut(Cow<'_, [u8]>),
    ) -> bool {
        // An empty message takes the place of one that is too long, so that the lane goes on.
        let is_too_long = part.total > self.message_bytes_max;
        let (part, bytes) =
            if is_too_long { (Part { total: 0, offset: 0, ..part }, &[][..]) } else { (part, bytes) };
        let has_room = self.bytes() + bytes.len() + PART_OVERHEAD_BYTES <= self.bytes_max;
        let lane = &mut self.lanes[part.lane];
        lane.advance(part.oldest, arrived);
        if (part.message, part.offset) <= (lane.next, lane.begun.len()) {
            lane.take(part.message, part.offset, part.total, bytes, arrived);
            lane.advance(part.oldest, arrived);
        } else if has_room {
            lane.keep(part, bytes);
        } else {
            return false;
        }
        true
    }

    pub(super) fn check_invariants(&self) -> Checked {
        self.lanes.iter().try_for_each(|lane| {
            let early: usize = lane.early.values().map(|(_, bytes)| bytes.len() + PART_OVERHEAD_BYTES).sum();
            check(
                early == lane.early_bytes && early <= self.bytes_max,
                "the bytes of the early parts are their sum, and bounded",
            )?;
            check(
                lane.early.keys().next().is_none_or(|first| *first > (lane.next, lane.begun.len())),
                "a part waits only behind a gap",
            )?;
            check(lane.begun.len() <= self.message_bytes_max, "a message that is begun is not too long")
        })
    }
}

impl Lane {
    /// Of two parts with one beginning, the longer one stays: a repair may be split anew.
    fn keep(&mut self, part: Part, bytes: &[u8]) {
        let place = (part.message, part.offset);
        let known = self.early.get(&place).map_or(0, |(_, known)| known.len() + PART_OVERHEAD_BYTES);
        if known < bytes.len() + PART_OVERHEAD_BYTES {
            self.early_bytes += bytes.len() + PART_OVERHEAD_BYTES - known;
            self.early.insert(place, (part.total, bytes.into()));
        }
    }

    /// Takes a part that leaves no gap.
    fn take(
        &mut self,
        message: u64,
        offset: usize,
        total: usize,
        bytes: &[u8],
        arrived: &mut dyn FnMut(Cow<'_, [u8]>),
    ) {
        if message < self.next {
            return;
        }
        if bytes.len() == total {
            Some(Cow::Borrowed(bytes)).into_iter().filter(|_| total > 0).for_each(arrived);
        } else {
            if total <= CLAIMED_BYTES_MAX {
                self.begun.reserve_exact(total.saturating_sub(self.begun.len()));
            }
            self.begun.extend_from_slice(bytes.get(self.begun.len() - offset..).unwrap_or_default());
            if self.begun.len() < total {
                return;
            }
            arrived(Cow::Owned(core::mem::take(&mut self.begun)));
        }
        (self.next, self.begun) = (self.next + 1, Vec::new());
    }

    /// Takes the early parts that now leave no gap. A gap before the message `oldest` is never filled, and its message is skipped.
    fn advance(&mut self, oldest: u64, arrived: &mut dyn FnMut(Cow<'_, [u8]>)) {
        loop {
            match self.early.first_entry() {
                Some(first) if *first.key() <= (self.next, self.begun.len()) => {
                    let ((message, offset), (total, bytes)) = first.remove_entry();
                    self.early_bytes -= bytes.len() + PART_OVERHEAD_BYTES;
                    self.take(message, offset, total, &bytes, arrived);
                }
                first if self.next < oldest => {
                    let kept = first.map_or(oldest, |first| first.key().0.clamp(self.next + 1, oldest));
                    (self.next, self.begun) = (kept, Vec::new());
                }
                Some(_) | None => return,
            }
        }
    }
}
