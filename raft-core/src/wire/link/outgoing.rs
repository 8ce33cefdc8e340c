//! The messages that wait for a packet, and those of which a part is not acknowledged yet.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use super::packet::{self, Part, WHOLE_OVERHEAD_BYTES};
use super::shrink_if_empty;
use crate::invariant::{Checked, check};
use crate::short_queue::ShortQueue;

pub(super) const LANES: usize = 3;
/// An urgent message is sent again so often. After that, the core's own timer is as quick.
const REPAIRS_MAX: u8 = 3;
/// After a heartbeat, every fourth packet with bulk carries a copy of it, up to three times. That takes about one percent of those packets.
const PACKETS_PER_COPY: u8 = 4;
const COPIES_MAX: u8 = 3;
/// A link with fewer bytes in its lanes will hardly send the packets for a copy, so it keeps none.
const COPY_FROM_BYTES: usize = 12_000;
/// Bytes of the urgent messages that wait. They wait only for the next poll.
const URGENT_BYTES_MAX: usize = 4 << 20;
/// What a message costs beside its bytes while it waits.
const MESSAGE_OVERHEAD_BYTES: usize = 64;

/// The messages of a lane arrive in order, and once. Lanes take turns, and a loss in one holds up no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::wire) enum Lane {
    Entries = 0,
    Snapshot = 1,
    /// Forwards, and urgent messages that are too long for one packet.
    Others = 2,
}

/// How a message is carried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::wire) enum Delivery {
    /// At once, and once.
    Urgent,
    /// At once, and again with some of the next packets of a busy link. A full queue can drop several heartbeats in a row, while each loss
    /// also holds up the entries behind it. Without the copies, a follower that gets most packets could time out.
    Heartbeat,
    /// At once, and again if it is lost.
    Repaired,
    /// As the window allows.
    InLane(Lane),
}

impl Delivery {
    /// A message that is too long for one packet needs a lane, however urgent it is.
    pub(super) fn for_length(self, length: usize, packet_bytes_max: usize) -> Delivery {
        let fits = length + WHOLE_OVERHEAD_BYTES <= packet_bytes_max;
        if fits || matches!(self, Delivery::InLane(_)) { self } else { Delivery::InLane(Lane::Others) }
    }
}

/// What a packet has carried, as far as that is sent again after a loss.
#[derive(Clone, Debug)]
pub(super) enum Piece {
    /// A message, and how often it may still be sent again.
    Whole(Vec<u8>, u8),
    Part(Place),
}

/// Most packets have one piece, or the end of one message and the beginning of the next.
pub(super) type Pieces = ShortQueue<Piece, 2>;

/// Some bytes of a message in a lane.
#[derive(Clone, Debug)]
pub(super) struct Place {
    lane: usize,
    message: u64,
    bytes: Range<usize>,
}

#[derive(Clone, Debug, Default)]
pub(in crate::wire) struct Outgoing {
    /// Each with how often it may be sent again.
    urgent: VecDeque<(Vec<u8>, u8)>,
    urgent_bytes: usize,
    /// The last heartbeat, and the number of packets until its last copy.
    heartbeat: Option<(Vec<u8>, u8)>,
    lanes: [Queue; LANES],
    /// The lane that has the next turn.
    turn: usize,
    /// Lost parts. They leave before new ones.
    repairs: VecDeque<Place>,
    /// Invariant: those of all lanes, at most `bytes_max`.
    bytes: usize,
    bytes_max: usize,
}

#[derive(Clone, Debug, Default)]
struct Queue {
    /// The number of the first message.
    oldest: u64,
    /// Invariant: the first one is not acknowledged in full.
    messages: VecDeque<Message>,
    /// The place of the message, and the offset in it, from which nothing was sent yet.
    unsent: (usize, usize),
    /// No message has had a higher name.
    highest_name: Option<u64>,
}

#[derive(Clone, Debug)]
struct Message {
    bytes: Vec<u8>,
    unacknowledged: usize,
    name: Option<u64>,
}

impl Outgoing {
    pub(super) fn new(bytes_max: usize) -> Outgoing {
        Outgoing { bytes_max, ..Outgoing::default() }
    }

    /// Queues a message, or drops it if there is no room for it. A message outside of a lane must fit one packet.
    pub(super) fn push(&mut self, bytes: Vec<u8>, delivery: Delivery, name: Option<u64>) {
        let lane = match delivery {
            Delivery::InLane(lane) => lane,
            Delivery::Urgent => return self.push_urgent(bytes, 0),
            Delivery::Heartbeat => {
                let is_busy = self.bytes >= COPY_FROM_BYTES;
                self.heartbeat = is_busy.then(|| (bytes.clone(), COPIES_MAX * PACKETS_PER_COPY));
                return self.push_urgent(bytes, 0);
            }
            Delivery::Repaired => return self.push_urgent(bytes, REPAIRS_MAX),
        };
        let (queue, cost) = (&mut self.lanes[lane as usize], bytes.len() + MESSAGE_OVERHEAD_BYTES);
        if self.bytes + cost <= self.bytes_max {
            (self.bytes, queue.highest_name) = (self.bytes + cost, queue.highest_name.max(name));
            queue.messages.push_back(Message { unacknowledged: bytes.len(), bytes, name });
        }
    }

    fn push_urgent(&mut self, bytes: Vec<u8>, repairs: u8) {
        if self.urgent_bytes + bytes.len() <= URGENT_BYTES_MAX {
            self.urgent_bytes += bytes.len();
            self.urgent.push_back((bytes, repairs));
        }
    }

    /// Whether a message of this name is on its way. New messages mostly have higher names than all before, which takes no search.
    pub(in crate::wire) fn has(&self, lane: Lane, name: u64) -> bool {
        let queue = &self.lanes[lane as usize];
        Some(name) <= queue.highest_name && queue.messages.iter().any(|message| message.name == Some(name))
    }

    /// The name of the first message of a lane that was not sent in full.
    pub(super) fn next_name(&self, lane: Lane) -> Option<u64> {
        let queue = &self.lanes[lane as usize];
        queue.messages.get(queue.unsent.0)?.name
    }

    /// How many messages of a lane were not yet sent in full.
    #[cfg(feature = "groups")]
    pub(in crate::wire) fn unsent(&self, lane: usize) -> usize {
        self.lanes[lane].messages.len() - self.lanes[lane].unsent.0
    }

    /// Drops the messages of a lane. The peer skips those that it lacks.
    pub(in crate::wire) fn clear_lane(&mut self, lane: Lane) {
        let queue = &mut self.lanes[lane as usize];
        self.bytes -= queue.messages.iter().map(|it| it.bytes.len() + MESSAGE_OVERHEAD_BYTES).sum::<usize>();
        *queue = Queue { oldest: queue.oldest + queue.messages.len() as u64, ..Queue::default() };
        self.repairs.retain(|place| place.lane != lane as usize);
        self.heartbeat = None;
    }

    /// Drops the messages of all lanes.
    pub(super) fn clear(&mut self) {
        [Lane::Entries, Lane::Snapshot, Lane::Others].into_iter().for_each(|lane| self.clear_lane(lane));
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the next packet waits for nothing.
    pub(in crate::wire) fn has_urgent(&self) -> bool {
        !self.urgent.is_empty()
    }

    /// Whether a part of a long message waits for a packet.
    pub(in crate::wire) fn has_bulk(&self) -> bool {
        !self.repairs.is_empty() || self.lanes.iter().any(Queue::has_unsent)
    }

    pub(super) fn write_urgent(&mut self, out: &mut Vec<u8>, bytes_max: usize, pieces: &mut Pieces) {
        while let Some((message, repairs)) =
            self.urgent.pop_front_if(|(message, _)| packet::write_whole(out, bytes_max, message))
        {
            self.urgent_bytes -= message.len();
            pieces.extend(repairs.checked_sub(1).map(|left| Piece::Whole(message, left)));
        }
        shrink_if_empty(&mut self.urgent);
    }

    /// Adds a copy of the last heartbeat to a packet with bulk, if one is due.
    pub(super) fn write_heartbeat_copy(&mut self, out: &mut Vec<u8>, bytes_max: usize) {
        if let Some((heartbeat, packets_left @ 1..)) = &mut self.heartbeat {
            *packets_left -= 1;
            if packets_left.is_multiple_of(PACKETS_PER_COPY) {
                packet::write_whole(out, bytes_max, heartbeat);
            }
        }
    }

    /// Fills a packet with repairs, and then with new parts.
    pub(super) fn write_bulk(&mut self, out: &mut Vec<u8>, bytes_max: usize, pieces: &mut Pieces) {
        while let Some(repair) = self.repairs.front_mut() {
            let Some(sent) = self.lanes[repair.lane].write(out, bytes_max, repair) else { return };
            repair.bytes.start = sent.bytes.end;
            pieces.push_back(Piece::Part(sent));
            if !repair.bytes.is_empty() {
                return;
            }
            self.repairs.pop_front();
        }
        shrink_if_empty(&mut self.repairs);
        for lane in (0..LANES).map(|step| (self.turn + step) % LANES) {
            let queue = &mut self.lanes[lane];
            while queue.has_unsent() {
                let ((place, offset), oldest) = (queue.unsent, queue.oldest);
                let total = queue.messages[place].bytes.len();
                let rest = Place { lane, message: oldest + place as u64, bytes: offset..total };
                let end = queue.write(out, bytes_max, &rest).map_or(offset, |sent| {
                    pieces.push_back(Piece::Part(sent.clone()));
                    sent.bytes.end
                });
                if end < total {
                    (queue.unsent.1, self.turn) = (end, lane + 1);
                    return;
                }
                queue.unsent = (place + 1, 0);
            }
        }
    }

    /// A packet has arrived. Each byte is in one packet at a time, so none is counted twice.
    pub(super) fn handle_arrival(&mut self, pieces: &Pieces) {
        for piece in pieces.iter() {
            let Piece::Part(place) = piece else { continue };
            let queue = &mut self.lanes[place.lane];
            let Some(at) = place.message.checked_sub(queue.oldest) else { continue };
            queue.messages[at as usize].unacknowledged -= place.bytes.len();
            while let Some(done) = queue.messages.front().filter(|message| message.unacknowledged == 0) {
                self.bytes -= done.bytes.len() + MESSAGE_OVERHEAD_BYTES;
                (queue.oldest, queue.unsent.0) = (queue.oldest + 1, queue.unsent.0 - 1);
                queue.messages.pop_front();
            }
            shrink_if_empty(&mut queue.messages);
        }
    }

    /// A packet is lost. Its urgent messages are of use only if it `is_recent`.
    pub(super) fn handle_loss(&mut self, mut pieces: Pieces, is_recent: bool) {
        while let Some(piece) = pieces.pop_front() {
            match piece {
                Piece::Whole(message, repairs) if is_recent => self.push_urgent(message, repairs),
                Piece::Part(place) if place.message >= self.lanes[place.lane].oldest => {
                    self.repairs.push_back(place)
                }
                Piece::Whole(..) | Piece::Part(_) => {}
            }
        }
    }

    /// `in_flight` is what the packets carry that have neither arrived nor count as lost.
    pub(super) fn check_invariants<'a>(&self, in_flight: impl Iterator<Item = &'a Piece>) -> Checked {
        let urgent: usize = self.urgent.iter().map(|(message, _)| message.len()).sum();
        check(
            urgent == self.urgent_bytes && urgent <= URGENT_BYTES_MAX,
            "the urgent bytes are those of the messages, and bounded",
        )?;
        let messages = self.lanes.iter().flat_map(|queue| &queue.messages);
        let bytes: usize = messages.map(|message| message.bytes.len() + MESSAGE_OVERHEAD_BYTES).sum();
        check(
            bytes == self.bytes && bytes <= self.bytes_max,
            "the bytes of the lanes are those of the messages, and bounded",
        )?;
        let mut under_way = [0; LANES];
        for piece in in_flight {
            if let Piece::Part(place) = piece
                && place.message >= self.lanes[place.lane].oldest
            {
                under_way[place.lane] += place.bytes.len();
            }
        }
        for place in &self.repairs {
            check(
                place.message >= self.lanes[place.lane].oldest && !place.bytes.is_empty(),
                "a repair is of a message that is kept",
            )?;
            under_way[place.lane] += place.bytes.len();
        }
        self.lanes.iter().zip(under_way).try_for_each(|(queue, under_way)| queue.check_invariants(under_way))
    }
}

impl Queue {
    fn has_unsent(&self) -> bool {
        self.unsent.0 < self.messages.len()
    }

    /// Adds as much of a part to a packet as fits, and returns that.
    fn write(&self, out: &mut Vec<u8>, bytes_max: usize, place: &Place) -> Option<Place> {
        let (lane, message, offset) = (place.lane, place.message, place.bytes.start);
        let bytes = &self.messages[(message - self.oldest) as usize].bytes;
        let part = Part { lane, message, oldest: self.oldest, total: bytes.len(), offset };
        let taken = packet::write_part(out, bytes_max, part, &bytes[place.bytes.clone()]);
        (taken > 0).then_some(Place { lane, message, bytes: offset..offset + taken })
    }

    /// So many of its bytes are in flight, or wait for their repair.
    fn check_invariants(&self, under_way: usize) -> Checked {
        let ((place, offset), messages) = (self.unsent, || self.messages.iter());
        check(
            self.messages
                .get(place)
                .map_or((place, offset) == (self.messages.len(), 0), |next| offset < next.bytes.len()),
            "a lane goes on within its messages",
        )?;
        check(
            self.messages.front().is_none_or(|first| first.unacknowledged > 0),
            "a message goes once it is acknowledged",
        )?;
        check(
            messages().all(|message| message.name <= self.highest_name),
            "no message of a lane has a name above the highest",
        )?;
        let unsent = messages().skip(place).map(|message| message.bytes.len()).sum::<usize>() - offset;
        check(
            messages().map(|message| message.unacknowledged).sum::<usize>() == unsent + under_way,
            "each byte of a lane is unsent, in flight, to be repaired or acknowledged",
        )
    }
}
