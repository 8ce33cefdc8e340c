//! Two nodes with [`Links`], and a path between them that the input controls.
//!
//! The first byte chooses the size of datagrams. Then each step has four bytes: what happens, at which node, and a number.

use std::collections::{BTreeSet, VecDeque};
use std::sync::LazyLock;

use bytes::Bytes;
use raft_core::journal::{Files, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::message::{Append, Envelope, Forward, Heartbeat, Message, ReadIndex};
use raft_core::wire::{Links, WireConfig, to_bytes};
use raft_core::{
    Boot, ClusterId, Config, Configuration, Entry, Epoch, Identity, Incarnation, Index, Instant, LogId,
    Member, NodeId, Payload, Raft, Round, Span, Term,
};
use xxhash_rust::xxh3::xxh3_64;

const MESSAGE_BYTES_MAX: usize = 20_000;
/// Polls at one moment. A full window of the smallest datagrams takes fewer.
const POLLS_MAX: usize = 10_000;
/// A link that gets no answer gives up within this time, even after the longest round trip.
const SETTLES_WITHIN: Span = Span::from_millis(600_000);

/// What has happened in a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reached {
    /// Messages that arrived.
    pub delivered: u64,
    /// Packets that a link counted as lost.
    pub lost: u64,
    /// Rewritten packets that a link accepted.
    pub forged: u64,
    /// Links that went down.
    pub given_up: u64,
}

/// Runs the target on an input.
///
/// # Panics
/// If something that must hold does not.
pub fn run(input: &[u8]) {
    reach(input);
}

/// The same, with what has happened.
///
/// # Panics
/// If something that must hold does not.
pub fn reach(input: &[u8]) -> Reached {
    let Some((size, steps)) = input.split_first() else { return Reached::default() };
    let mut pair = Pair::new([1_200, 128, 300, 16_384][usize::from(size % 4)]);
    for step in steps.as_chunks::<4>().0 {
        pair.step(step[0], usize::from(step[1] & 1), step[1] >> 1, u16::from_le_bytes([step[2], step[3]]));
    }
    pair.heal();
    pair.reached
}

struct Node {
    links: Links,
    boot: Boot,
    /// Its clock is so far behind.
    behind: u64,
    /// The datagrams that it has sent, and that have not arrived.
    path: VecDeque<Vec<u8>>,
    /// All its messages, by their number.
    sent: Vec<Envelope>,
    /// The numbers of the peer's messages that have arrived.
    arrived: Vec<u64>,
    /// Those of its appends that were given to a link that was up.
    in_lane: BTreeSet<u64>,
    /// The last such number of the peer that has arrived.
    last_append: Option<u64>,
    /// The bytes that it may still send.
    allowance: usize,
    /// The packets that its link has counted as lost.
    lost: u64,
    received_bytes: usize,
}

struct Pair {
    config: WireConfig,
    nodes: [Node; 2],
    now: Instant,
    /// No packet was rewritten.
    is_honest: bool,
    /// No node has started again, so no late packet can reset a link.
    is_first_start: bool,
    reached: Reached,
}

pub(crate) fn member(side: usize) -> Member {
    Member { id: NodeId(side as u64 + 1), incarnation: Incarnation(9) }
}

pub(crate) fn links(config: &WireConfig, side: usize, boot: Boot) -> Links {
    let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member: member(side) };
    let mut files = Files::new();
    perform(&mut files, &initialise(identity, &Configuration::of_voters([member(0), member(1)])));
    let recovery = Recovery::start(JournalConfig::default(), &files, OnDamage::Refuse).expect("it is new");
    let raft = Raft::new(Config::default(), recovery.finish().1, Instant(0), 2 * boot.0 + side as u64);
    Links::new(config.clone(), &raft.expect("the settings are valid"))
}

/// A message that carries its number.
fn message(kind: u8, number: u64, bytes: usize) -> Message {
    // All commands are slices of one pattern, because an instrumented loop over their bytes would cost more than the link does.
    static PATTERN: LazyLock<Bytes> =
        LazyLock::new(|| (0..256 + MESSAGE_BYTES_MAX).map(|at| (at * 31 + at / 251) as u8).collect());
    let (term, round, index) = (Term(1), Round(number), Index(number));
    let start = usize::from(number as u8);
    let command = PATTERN.slice(start..start + bytes);
    match kind % 4 {
        0 => Message::Heartbeat(Heartbeat { term, round, commit: index }),
        1 => Message::ReadIndex(ReadIndex { term, round }),
        2 => Message::Forward(Forward { term, request: number, command: Some(command) }),
        _ => {
            let entry = Entry { term, index: index.next(), payload: Payload::Command(command) };
            let (previous, entries) = (LogId { term, index }, [entry].into_iter().collect());
            Message::Append(Append { term, round, previous, entries, commit: index })
        }
    }
}

#[allow(clippy::wildcard_enum_match_arm, reason = "no others are sent")]
fn number_of(message: &Message) -> Option<u64> {
    match message {
        Message::Forward(forward) => Some(forward.request),
        Message::Heartbeat(Heartbeat { round, .. })
        | Message::ReadIndex(ReadIndex { round, .. })
        | Message::Append(Append { round, .. }) => Some(round.0),
        _ => None,
    }
}

impl Pair {
    fn new(datagram_bytes_max: usize) -> Pair {
        let config = WireConfig { datagram_bytes_max, message_bytes_max: MESSAGE_BYTES_MAX };
        let nodes = [0, 1].map(|side| Node {
            links: links(&config, side, Boot(1)),
            boot: Boot(1),
            behind: 0,
            path: VecDeque::new(),
            sent: Vec::new(),
            arrived: Vec::new(),
            in_lane: BTreeSet::new(),
            last_append: None,
            allowance: 0,
            lost: 0,
            received_bytes: 0,
        });
        let (now, reached) = (Instant(1 << 40), Reached::default());
        Pair { config, nodes, now, is_honest: true, is_first_start: true, reached }
    }

    fn step(&mut self, what: u8, side: usize, small: u8, number: u16) {
        let (path, count) = (&mut self.nodes[side].path, usize::from(small % 16) + 1);
        let place = usize::from(number) % path.len().max(1);
        match what {
            0..64 => self.send(side, small, usize::from(number) % (MESSAGE_BYTES_MAX - 100)),
            64..160 => (0..count).for_each(|_| self.deliver(side, 0)),
            160..176 => self.deliver(side, place),
            176..192 => drop(path.drain(place..path.len().min(place + count))),
            192..200 => path.extend(path.get(place).cloned()),
            200..244 => self.wait(Span(u64::from(number) / 4)),
            244..248 => self.wait(Span(u64::from(number) << (small % 10))),
            248..250 => self.nodes[side].behind += u64::from(number) << 6,
            250..252 => self.restart(side),
            252.. => self.forge(side, usize::from(small), number.to_le_bytes()),
        }
    }

    fn reading(&self, side: usize) -> Instant {
        Instant(self.now.0.saturating_sub(self.nodes[side].behind))
    }

    fn send(&mut self, side: usize, kind: u8, bytes: usize) {
        let (now, node) = (self.reading(side), &mut self.nodes[side]);
        let envelope = Envelope {
            cluster: ClusterId(1),
            epoch: Epoch(0),
            from: member(side),
            from_boot: node.boot,
            to: member(1 - side),
            to_boot: Boot(0),
            message: message(kind, node.sent.len() as u64, bytes),
        };
        assert_eq!(node.links.send(now, &envelope), Ok(()));
        // In the smallest datagrams, headers take more than half.
        node.allowance += 4 * to_bytes(&envelope).len() + 2 * self.config.datagram_bytes_max;
        if matches!(envelope.message, Message::Append(_)) && node.links.figures().all(|(_, it)| it.is_up) {
            node.in_lane.insert(node.sent.len() as u64);
        }
        node.sent.push(envelope);
        self.poll(side);
    }

    /// A datagram of `side` arrives.
    fn deliver(&mut self, side: usize, place: usize) {
        if let Some(datagram) = self.nodes[side].path.remove(place) {
            assert!(self.receive(1 - side, &datagram) || !self.is_honest, "an honest datagram is refused");
        }
    }

    fn receive(&mut self, side: usize, datagram: &[u8]) -> bool {
        let (now, node) = (self.reading(side), &mut self.nodes[side]);
        let result = node.links.handle_datagram(now, member(1 - side), datagram);
        node.allowance += self.config.datagram_bytes_max; // An acknowledgement.
        node.received_bytes += datagram.len();
        self.poll(side);
        result.is_ok()
    }

    /// A copy of a datagram arrives with another byte, or one more, and the right checksum.
    fn forge(&mut self, side: usize, place: usize, [byte, how]: [u8; 2]) {
        let Some(mut datagram) = self.nodes[side].path.pop_front() else { return };
        datagram.truncate(datagram.len() - 8);
        let place = 2 + place % (datagram.len() - 2);
        match how % 4 {
            0 => datagram.insert(place, byte),
            1 => drop(datagram.splice(place..=place, [0xff; 8].into_iter().chain([byte % 64]))),
            _ => datagram[place] = byte,
        }
        datagram.extend(xxh3_64(&datagram).to_le_bytes());
        self.is_honest = false;
        self.reached.forged += u64::from(self.receive(1 - side, &datagram));
        if how & 4 != 0 {
            self.nodes[side].path.push_front(datagram); // For a further change.
        }
    }

    fn restart(&mut self, side: usize) {
        let node = &mut self.nodes[side];
        node.boot.0 += 1;
        (node.links, node.lost) = (links(&self.config, side, node.boot), 0);
        self.is_first_start = false;
    }

    /// Lets time pass, and polls each node when it has asked for that.
    fn wait(&mut self, span: Span) {
        let end = self.now.plus(span);
        while let Some((at, side)) = self.next_tick().filter(|(at, _)| *at <= end) {
            self.now = self.now.max(at);
            self.nodes[side].allowance += self.config.datagram_bytes_max; // A probe.
            self.poll(side);
        }
        self.now = end;
    }

    fn next_tick(&self) -> Option<(Instant, usize)> {
        let due = |side: usize| {
            Some((self.nodes[side].links.next_tick()?.plus(Span(self.nodes[side].behind)), side))
        };
        (0..2).filter_map(due).min()
    }

    /// What a host does after each event.
    fn poll(&mut self, side: usize) {
        self.take_rooms(side);
        while let Some(envelope) = self.nodes[side].links.poll_message() {
            self.check_arrival(side, &envelope);
        }
        let (now, node) = (self.reading(side), &mut self.nodes[side]);
        let lost = |links: &Links| links.figures().map(|(_, figures)| figures.packets_lost).sum::<u64>();
        let mut sent_bytes = 0;
        for polls in 0.. {
            let Some((to, datagram)) = node.links.poll_transmit(now) else { break };
            assert!(polls < POLLS_MAX && to == member(1 - side));
            assert!(datagram.len() <= self.config.datagram_bytes_max);
            sent_bytes += datagram.len();
            node.path.push_back(datagram.to_vec());
        }
        let newly_lost = lost(&node.links) - core::mem::replace(&mut node.lost, lost(&node.links));
        self.reached.lost += newly_lost;
        node.allowance += 2 * newly_lost as usize * self.config.datagram_bytes_max; // A repair may be split.
        node.allowance = node.allowance.checked_sub(sent_bytes).expect("it sends more than was asked for");
        assert!(node.links.reassembly_bytes() <= 16 * node.received_bytes, "it holds more than has arrived");
        self.take_rooms(side);
        assert!(self.nodes[side].links.next_tick().is_none_or(|at| at > now), "a host would never sleep");
    }

    fn take_rooms(&mut self, side: usize) {
        while let Some((_, room)) = self.nodes[side].links.poll_room() {
            self.reached.given_up += u64::from(room.is_none());
        }
    }

    fn check_arrival(&mut self, side: usize, envelope: &Envelope) {
        self.reached.delivered += 1;
        if !self.is_honest {
            return;
        }
        let number = number_of(&envelope.message).expect("it was sent");
        assert_eq!(Some(envelope), self.nodes[1 - side].sent.get(number as usize));
        self.nodes[side].arrived.push(number);
        if self.is_first_start && self.nodes[1 - side].in_lane.contains(&number) {
            let before = self.nodes[side].last_append.replace(number);
            assert!(before < Some(number), "append {number} arrives after {before:?}");
        }
    }

    /// Lets the path carry all datagrams for a while. Returns whether the nodes have fallen silent.
    fn carry(&mut self, span: Span) -> bool {
        let end = self.now.plus(span);
        while self.now < end {
            for side in 0..2 {
                (0..self.nodes[side].path.len()).for_each(|_| self.deliver(side, 0));
            }
            match self.next_tick() {
                _ if self.nodes.iter().any(|node| !node.path.is_empty()) => self.wait(Span(500)),
                Some((at, _)) => self.wait(at.since(self.now)),
                None => return true,
            }
        }
        false
    }

    /// The path is good from now on. Both nodes fall silent, and then carry each message once.
    fn heal(&mut self) {
        assert!(self.carry(SETTLES_WITHIN), "the link never rests");
        if !self.is_honest {
            return; // A peer that lies about its numbers can keep its own messages from arriving.
        }
        for side in [0, 1, 0, 1] {
            self.send(side, 1, 0);
            assert!(self.carry(SETTLES_WITHIN));
        }
        self.nodes.iter_mut().for_each(|node| node.arrived.clear());
        let firsts = [0, 1].map(|side| self.nodes[side].sent.len() as u64);
        for kind in [3, 2, 3, 3, 1, 0] {
            (0..2).for_each(|side| self.send(side, kind, 3_000));
        }
        assert!(self.carry(SETTLES_WITHIN));
        for (node, first) in self.nodes.iter_mut().rev().zip(firsts) {
            // An old message may have waited behind one that its sender has dropped.
            node.arrived.retain(|number| *number >= first);
            node.arrived.sort_unstable();
            // The last message is a heartbeat, which a busy link repeats.
            node.arrived.dedup_by(|one, other| one == other && *one == first + 5);
            assert_eq!(node.arrived, Vec::from_iter(first..first + 6), "a good path loses messages");
            assert!(node.links.figures().all(|(_, figures)| figures.is_up && figures.queue_bytes == 0));
        }
    }
}
