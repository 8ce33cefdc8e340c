//! The bytes of a packet, inside the frame of a datagram. `docs/reference/formats.md` draws them.
//!
//! A packet with a byte too many or too few is `Malformed`. Each range of an acknowledgement is the gap below the previous range, and its
//! length. A receiver skips the messages that it lacks below the oldest one that the sender holds.
//!
//! # Link ids
//! Each direction has an id, which is new at each start. Its lowest 16 bits are those of the XXH3-64 over its upper 48 bits and the id and
//! incarnation of sender and receiver, each as a u64. A packet whose id fails that check changes no link. Its complete
//! messages are delivered if they name the right node ids, and otherwise it is `Inconsistent`.
//!
//! A packet with another id resets the link. To keep late packets from doing so, there are two exceptions while the present id was heard
//! within the last half second: a packet with the previous id, and a packet whose sender has forgotten its packet 0. Such a packet resets
//! the link only if it acknowledges a packet that was sent after the id last changed.

use alloc::vec::Vec;
use core::ops::Range;

use super::outgoing::LANES;

/// No number of a packet or a message reaches this, so sums of two do not overflow.
const NUMBER_MAX: u64 = 1 << 62;
/// The most ranges in an acknowledgement.
pub(super) const RANGES_MAX: usize = 64;
/// The most bytes of a header without an acknowledgement, and of the beginning of a whole message.
pub(super) const WHOLE_OVERHEAD_BYTES: usize = 8 + 1 + 9 + 9 + 1 + 5;

const ASK_MASK: u8 = 3;
const HAS_ACKNOWLEDGEMENT: u8 = 4;
/// The first byte of a frame is this, or 1 and the number of a lane.
const WHOLE: u8 = 0;
/// The frame has no length, and ends with the packet.
const TO_THE_END: u8 = 0x80;

/// When the sender wants an acknowledgement, if no other packet carries one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ask {
    Never = 0,
    Soon = 1,
    Now = 2,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    /// The sender's id of the link.
    pub(super) link: u64,
    /// Never used twice with one id.
    pub(super) number: u64,
    /// The sender has forgotten all packets before this one.
    pub(super) oldest: u64,
    pub(super) ask: Ask,
}

/// The packets that have arrived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Acknowledgement<'a> {
    /// The lower half of their id.
    pub(super) link: u32,
    pub(super) newest: u64,
    /// When that has arrived, in microseconds of the receiver's clock. It wraps.
    pub(super) arrived_at: u32,
    /// Microseconds between then and this packet.
    pub(super) held: u64,
    count: u8,
    /// Invariant: `count` valid ranges.
    ranges: &'a [u8],
}

/// Where some bytes belong.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part {
    /// Below [`LANES`].
    pub(super) lane: usize,
    /// The number of the message in its lane.
    pub(super) message: u64,
    /// The sender has forgotten all messages before this one.
    pub(super) oldest: u64,
    /// The length of the message.
    pub(super) total: usize,
    pub(super) offset: usize,
}

pub(super) enum Frame<'a> {
    Whole(&'a [u8]),
    /// Invariant: the bytes are not empty, and lie within the message.
    Part(Part, &'a [u8]),
}

/// A packet of which each byte was checked.
pub(in crate::wire) struct Packet<'a> {
    pub(super) header: Header,
    pub(super) acknowledgement: Option<Acknowledgement<'a>>,
    frames: &'a [u8],
    /// The length of the longest message that it has a part of.
    pub(in crate::wire) longest: usize,
}

impl<'a> Packet<'a> {
    /// None if the bytes are no packet.
    pub(in crate::wire) fn parse(bytes: &'a [u8]) -> Option<Packet<'a>> {
        let mut rest = Reader(bytes);
        let (link, [flags]) = (u64::from_le_bytes(rest.array()?), rest.array()?);
        let number = rest.number()?;
        let oldest = number.checked_sub(rest.number()?)?;
        let ask = *[Ask::Never, Ask::Soon, Ask::Now].get(usize::from(flags & !HAS_ACKNOWLEDGEMENT))?;
        let acknowledgement =
            if flags & HAS_ACKNOWLEDGEMENT == 0 { None } else { Some(rest.acknowledgement()?) };
        let (frames, mut longest) = (rest.0, 0);
        while !rest.0.is_empty() {
            longest = longest.max(match rest.frame()? {
                Frame::Whole(message) => message.len(),
                Frame::Part(part, _) => part.total,
            });
        }
        Some(Packet { header: Header { link, number, oldest, ask }, acknowledgement, frames, longest })
    }

    /// The sender's id of the link.
    pub(in crate::wire) fn link(&self) -> u64 {
        self.header.link
    }

    /// The messages that are complete in this packet.
    pub(in crate::wire) fn whole_messages(&self) -> impl Iterator<Item = &'a [u8]> {
        self.frames().filter_map(|frame| if let Frame::Whole(message) = frame { Some(message) } else { None })
    }

    pub(super) fn frames(&self) -> impl Iterator<Item = Frame<'a>> {
        let mut rest = Reader(self.frames);
        core::iter::from_fn(move || rest.frame())
    }
}

impl Acknowledgement<'_> {
    /// The newest range first.
    pub(super) fn ranges(&self) -> impl Iterator<Item = Range<u64>> {
        let (mut rest, mut below) = (Reader(self.ranges), self.newest + 1);
        (0..self.count).map_while(move |_| rest.range(&mut below))
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    #[inline]
    fn number(&mut self) -> Option<u64> {
        let (number, rest) = crate::encode::take_number(self.0)?;
        self.0 = rest;
        (number < NUMBER_MAX).then_some(number)
    }

    fn length(&mut self) -> Option<usize> {
        usize::try_from(self.number()?).ok()
    }

    fn range(&mut self, below: &mut u64) -> Option<Range<u64>> {
        let end = below.checked_sub(self.number()?)?;
        *below = end.checked_sub(self.number()?)?;
        Some(*below..end)
    }

    fn acknowledgement(&mut self) -> Option<Acknowledgement<'a>> {
        let (link, newest) = (u32::from_le_bytes(self.array()?), self.number()?);
        let (arrived_at, held) = (u32::from_le_bytes(self.array()?), self.number()?);
        let [count] = self.array().filter(|[count]| usize::from(*count) <= RANGES_MAX)?;
        let (ranges, mut below) = (self.0, newest + 1);
        for _ in 0..count {
            self.range(&mut below)?;
        }
        Some(Acknowledgement { link, newest, arrived_at, held, count, ranges })
    }

    fn frame(&mut self) -> Option<Frame<'a>> {
        let [first] = self.array()?;
        let part = match usize::from(first & !TO_THE_END).checked_sub(1) {
            None => None,
            Some(lane) => {
                let message = self.number().filter(|_| lane < LANES)?;
                let oldest = message.checked_sub(self.number()?)?;
                Some(Part { lane, message, oldest, total: self.length()?, offset: self.length()? })
            }
        };
        let length = if first & TO_THE_END == 0 { self.length()? } else { self.0.len() };
        let (bytes, rest) = self.0.split_at_checked(length).filter(|_| length > 0)?;
        self.0 = rest;
        let Some(part) = part else { return Some(Frame::Whole(bytes)) };
        (part.offset <= part.total.checked_sub(length)?).then_some(Frame::Part(part, bytes))
    }
}

fn write_number(out: &mut Vec<u8>, number: u64) {
    crate::encode::number(number, out);
}

fn number_bytes(number: u64) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

/// Begins a packet. Returns the place of its flags.
pub(super) fn write_header(out: &mut Vec<u8>, link: u64, number: u64, oldest: u64) -> usize {
    out.extend_from_slice(&link.to_le_bytes());
    let flags = out.len();
    out.push(0);
    write_number(out, number);
    write_number(out, number - oldest);
    flags
}

pub(super) fn set_ask(out: &mut [u8], flags: usize, ask: Ask) {
    out[flags] = out[flags] & !ASK_MASK | ask as u8;
}

/// Adds as many of the ranges as fit, which come newest first. The smallest datagram has room for one.
pub(super) fn write_acknowledgement(
    out: &mut Vec<u8>,
    (flags, bytes_max): (usize, usize),
    (link, newest, arrived_at, held): (u64, u64, u64, u64),
    ranges: &mut dyn Iterator<Item = &Range<u64>>,
) {
    out[flags] |= HAS_ACKNOWLEDGEMENT;
    out.extend_from_slice(&(link as u32).to_le_bytes());
    write_number(out, newest);
    out.extend_from_slice(&(arrived_at as u32).to_le_bytes());
    write_number(out, held.min(NUMBER_MAX - 1));
    let (count, mut below) = (out.len(), newest + 1);
    out.push(0);
    for range in ranges {
        let (gap, length) = (below - range.end, range.end - range.start);
        if out.len() + number_bytes(gap) + number_bytes(length) > bytes_max {
            break;
        }
        write_number(out, gap);
        write_number(out, length);
        (out[count], below) = (out[count] + 1, range.start);
    }
}

/// Adds a whole message, if it fits.
pub(super) fn write_whole(out: &mut Vec<u8>, bytes_max: usize, message: &[u8]) -> bool {
    let fits = out.len() + 1 + number_bytes(message.len() as u64) + message.len() <= bytes_max;
    if fits {
        out.push(WHOLE);
        write_number(out, message.len() as u64);
        out.extend_from_slice(message);
    }
    fits
}

/// Adds as many of these bytes as fit, and returns their number. If that is not all, the packet is full.
pub(super) fn write_part(out: &mut Vec<u8>, bytes_max: usize, part: Part, bytes: &[u8]) -> usize {
    let numbers = [part.message, part.message - part.oldest, part.total as u64, part.offset as u64];
    let header: usize = 1 + numbers.into_iter().map(number_bytes).sum::<usize>();
    let room = bytes_max.saturating_sub(out.len() + header);
    if room == 0 {
        return 0;
    }
    // With less than a length to spare, no further frame fits either.
    let has_length = bytes.len() + number_bytes(bytes.len() as u64) <= room;
    out.push((1 + part.lane as u8) | if has_length { 0 } else { TO_THE_END });
    numbers.into_iter().for_each(|number| write_number(out, number));
    if has_length {
        write_number(out, bytes.len() as u64);
    }
    let taken = bytes.len().min(room);
    out.extend_from_slice(&bytes[..taken]);
    taken
}
