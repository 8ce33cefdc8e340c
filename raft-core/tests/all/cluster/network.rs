//! The network of the test cluster: filters, bottlenecks with queues, latency and random loss.

use std::collections::{BTreeMap, VecDeque};

use raft_core::message::{Envelope, Message};
use raft_core::wire::to_bytes;
use raft_core::{Instant, Member, NodeId, Span};

use crate::rng::Rng;

#[derive(Clone)]
pub(crate) enum Packet {
    /// From a host that has no `Links`.
    Message(Box<Envelope>),
    /// With its sender.
    Datagram(Member, Vec<u8>),
}

pub(crate) struct Network {
    /// Whether a message is lost.
    pub(crate) drops: fn(&Envelope) -> bool,
    /// Servers whose messages are lost, in both directions.
    pub(crate) isolated: Vec<u64>,
    /// Paths, by sender and receiver, whose packets wait as they do in a stalled TCP stream.
    pub(crate) stalled: Vec<(u64, u64)>,
    /// One way.
    pub(crate) latency: Span,
    /// The paths from and to this server have this much additional latency.
    pub(crate) far: Option<(u64, Span)>,
    /// Each packet takes up to this much longer, and overtakes no other.
    pub(crate) jitter: Span,
    pub(crate) loss_percent: u64,
    /// This share of the packets is duplicated, and an equal share is late.
    pub(crate) reorder_percent: u64,
    /// The longest delay of a duplicate or a late packet.
    pub(crate) reorder_delay_max: Span,
    /// The bottleneck of each path: the bytes that it carries in a millisecond, and the bytes that it queues.
    pub(crate) rate_and_queue: Option<(u64, u64)>,
    /// All paths from a server share one bottleneck.
    pub(crate) has_shared_uplink: bool,
    /// The paths to this server have this rate instead.
    pub(crate) narrow: Option<(u64, u64)>,
    /// Counts lost packets too.
    pub(crate) sent_bytes: u64,
    pub(crate) rng: Rng,
    /// In the order of arrival: the time, the sender and the receiver, and the packet.
    in_flight: VecDeque<(Instant, (u64, u64), Packet)>,
    /// When the queue of each bottleneck is empty.
    busy_until: BTreeMap<(u64, u64), Instant>,
    /// When the last packet of each path departs, including its jitter.
    last_departures: BTreeMap<(u64, u64), Instant>,
}

impl Network {
    /// A network that delivers everything at once.
    pub(super) fn new() -> Network {
        Network {
            drops: |_| false,
            isolated: Vec::new(),
            stalled: Vec::new(),
            latency: Span(0),
            far: None,
            jitter: Span(0),
            loss_percent: 0,
            reorder_percent: 0,
            reorder_delay_max: Span::from_millis(5),
            rate_and_queue: None,
            has_shared_uplink: false,
            narrow: None,
            sent_bytes: 0,
            rng: Rng(1),
            in_flight: VecDeque::new(),
            busy_until: BTreeMap::new(),
            last_departures: BTreeMap::new(),
        }
    }

    /// Adds a message that arrives at once, whatever the faults.
    pub(crate) fn inject(&mut self, envelope: Envelope) {
        let path = (envelope.from.id.0, envelope.to.id.0);
        self.schedule(Instant(0), path, Packet::Message(Box::new(envelope)));
    }

    pub(super) fn is_dropped(&self, envelope: &Envelope) -> bool {
        (self.drops)(envelope) || self.isolated.iter().any(|id| involves(envelope, *id))
    }

    pub(crate) fn send(&mut self, now: Instant, to: u64, packet: Packet) {
        let (from, bytes) = match &packet {
            Packet::Message(envelope) => (envelope.from.id.0, to_bytes(envelope).len() as u64),
            Packet::Datagram(from, bytes) => (from.id.0, bytes.len() as u64),
        };
        let path = (from, to);
        self.sent_bytes += bytes;
        if self.rng.below(100) < self.loss_percent {
            return;
        }
        let Some(mut departure) = self.pass_bottleneck(now, path, bytes) else { return };
        if self.jitter > Span(0) {
            let last = self.last_departures.entry(path).or_default();
            departure = departure.plus(Span(self.rng.below(self.jitter.0))).max(*last);
            *last = departure;
        }
        let further = self.far.filter(|(id, _)| [from, to].contains(id)).map_or(Span(0), |(_, span)| span);
        let mut arrival = departure.plus(self.latency).plus(further);
        if self.reorder_percent > 0 {
            let fate = self.rng.below(100);
            let late = arrival.plus(Span(self.rng.below(self.reorder_delay_max.0)));
            if fate < self.reorder_percent {
                self.schedule(late, path, packet.clone());
            } else if fate < 2 * self.reorder_percent {
                arrival = late;
            }
        }
        self.schedule(arrival, path, packet);
    }

    /// When a packet leaves its bottleneck, or `None` if the queue is full.
    fn pass_bottleneck(&mut self, now: Instant, (from, to): (u64, u64), bytes: u64) -> Option<Instant> {
        let Some((rate, queue_bytes)) = self.rate_and_queue else { return Some(now) };
        let rate = self.narrow.filter(|(id, _)| *id == to).map_or(rate, |(_, rate)| rate);
        let busy_until =
            self.busy_until.entry((from, if self.has_shared_uplink { from } else { to })).or_insert(now);
        (busy_until.since(now).0 * rate / 1_000 + bytes <= queue_bytes).then(|| {
            *busy_until = now.max(*busy_until).plus(Span(bytes * 1_000 / rate));
            *busy_until
        })
    }

    fn schedule(&mut self, arrival: Instant, path: (u64, u64), packet: Packet) {
        let place = self.in_flight.partition_point(|(other, ..)| *other <= arrival);
        self.in_flight.insert(place, (arrival, path, packet));
    }

    pub(super) fn next_arrival(&self) -> Option<Instant> {
        self.in_flight.iter().find(|(_, path, _)| !self.stalled.contains(path)).map(|(at, ..)| *at)
    }

    /// The packets that are due, each with its receiver.
    pub(super) fn take_arrived(&mut self, now: Instant) -> Vec<(u64, Packet)> {
        let due = self.in_flight.partition_point(|(at, ..)| *at <= now);
        let (stalled, arrived): (Vec<_>, Vec<_>) =
            self.in_flight.drain(..due).partition(|(_, path, _)| self.stalled.contains(path));
        stalled.into_iter().rev().for_each(|packet| self.in_flight.push_front(packet));
        arrived.into_iter().map(|(_, (_, to), packet)| (to, packet)).collect()
    }
}

/// Whether a message is from this server or to it.
pub(crate) fn involves(envelope: &Envelope, id: u64) -> bool {
    [envelope.from.id, envelope.to.id].contains(&NodeId(id))
}

pub(crate) fn is_forward(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::Forward(_))
}

pub(crate) fn is_forward_answer(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::ForwardAnswer(_))
}

pub(crate) fn is_comparison(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::StateDigest(_) | Message::DigestRequest(_))
}
