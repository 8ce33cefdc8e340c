//! Two [`Links`] on a path with a rate, a queue and losses. The fuzz target `link` has the paths that no network has.

mod late;

use std::collections::BTreeMap;

use proptest::prelude::*;
use raft_core::journal::{Files, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::message::{Envelope, Forward, Heartbeat, Message};
use raft_core::wire::{LINKS_MAX, LinkFigures, Links, WireConfig, WireError, to_bytes};
use raft_core::*;

use super::any;
use crate::rng::Rng;

pub(super) fn member(side: usize) -> Member {
    Member { id: NodeId(side as u64 + 1), incarnation: Incarnation(9) }
}

pub(super) fn links(side: usize, seed: u64) -> Links {
    links_with(WireConfig::default(), side, seed)
}

fn links_with(config: WireConfig, side: usize, seed: u64) -> Links {
    let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member: member(side) };
    let mut files = Files::new();
    perform(&mut files, &initialise(identity, &Configuration::of_voters([member(0), member(1)])));
    let recovery = Recovery::start(JournalConfig::default(), &files, OnDamage::Refuse).unwrap();
    let raft = Raft::new(Config::default(), recovery.finish().1, Instant(0), seed).unwrap();
    Links::new(config, &raft)
}

fn from_first(message: Message) -> Envelope {
    Envelope { from: member(0), to: member(1), ..any::around(message) }
}

fn heartbeat(round: u64) -> Envelope {
    from_first(Message::Heartbeat(Heartbeat { term: Term(3), round: Round(round), commit: Index(0) }))
}

/// The append of the entry after `previous`.
fn append(previous: u64, bytes: usize) -> Envelope {
    let Message::Append(mut append) = any::append(1, bytes).message else { unreachable!() };
    append.previous.index = Index(previous);
    from_first(Message::Append(append))
}

fn forward(request: u64, bytes: usize) -> Envelope {
    from_first(Message::Forward(Forward { term: Term(3), request, command: Some(vec![7; bytes].into()) }))
}

/// The first node sends, over a line of 1,000 bytes a millisecond. The second one only acknowledges.
struct Pair {
    links: [Links; 2],
    now: Instant,
    one_way: Span,
    queue: Span,
    loss_percent: u64,
    /// Each datagram takes up to so many microseconds more.
    jitter: u64,
    /// Longer datagrams are lost.
    mtu: usize,
    rng: Rng,
    line_busy_until: Instant,
    /// By arrival and number: the sender, and the datagram.
    path: BTreeMap<(Instant, u64), (usize, Vec<u8>)>,
    datagrams: u64,
    /// Of the first node.
    sent_bytes: usize,
    arrived: Vec<Envelope>,
    errors: Vec<WireError>,
}

impl Pair {
    /// The link is up.
    fn new(round_trip_ms: u64) -> Pair {
        let mut pair = Pair {
            links: [links(0, 1), links(1, 2)],
            now: Instant(0),
            one_way: Span::from_millis(round_trip_ms / 2),
            queue: Span::from_millis(2_000),
            loss_percent: 0,
            jitter: 1,
            mtu: 1_500,
            rng: Rng(1),
            line_busy_until: Instant(0),
            path: BTreeMap::new(),
            datagrams: 0,
            sent_bytes: 0,
            arrived: Vec::new(),
            errors: Vec::new(),
        };
        pair.send(&heartbeat(0));
        pair.run(round_trip_ms + 5);
        assert!(pair.figures().is_up);
        (pair.arrived, pair.sent_bytes) = (Vec::new(), 0);
        pair
    }

    fn figures(&self) -> LinkFigures {
        self.links[0].figures().next().unwrap().1
    }

    fn send(&mut self, envelope: &Envelope) {
        self.links[0].send(self.now, envelope).unwrap();
    }

    /// So many appends of 10 kB.
    fn send_appends(&mut self, count: u64) -> Vec<Envelope> {
        let appends: Vec<_> = (0..count).map(|previous| append(previous, 10_000)).collect();
        appends.iter().for_each(|append| self.send(append));
        appends
    }

    fn step(&mut self) {
        self.now = self.now.plus(Span(500));
        while let Some(first) = self.path.first_entry().filter(|first| first.key().0 <= self.now) {
            let (from, datagram) = first.remove();
            self.errors.extend(self.links[1 - from].handle_datagram(self.now, member(from), &datagram).err());
        }
        self.arrived.extend(std::iter::from_fn(|| self.links[1].poll_message()));
        for (side, links) in self.links.iter_mut().enumerate() {
            while links.poll_room().is_some() {}
            while let Some((_, datagram)) = links.poll_transmit(self.now) {
                let mut left = self.now;
                self.datagrams += 1;
                if side == 0 {
                    self.sent_bytes += datagram.len();
                    if self.line_busy_until.since(self.now) > self.queue {
                        continue;
                    }
                    left = left.max(self.line_busy_until).plus(Span(datagram.len() as u64));
                    self.line_busy_until = left;
                }
                if self.rng.below(100) >= self.loss_percent && datagram.len() <= self.mtu {
                    let at = left.plus(self.one_way).plus(Span(self.rng.below(self.jitter)));
                    self.path.insert((at, self.datagrams), (side, datagram.to_vec()));
                }
            }
        }
    }

    fn run(&mut self, millis: u64) {
        (0..2 * millis).for_each(|_| self.step());
    }

    /// Returns how many milliseconds that took.
    #[track_caller]
    fn run_until(&mut self, has_happened: impl Fn(&Pair) -> bool) -> u64 {
        let has_ended = |_: &u64| {
            self.run(1);
            has_happened(self)
        };
        (1..60_000).find(has_ended).expect("it happens within a minute")
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_message_arrives_as_it_was_sent(envelope in any::envelope(), datagram_bytes_max in 128..1_500usize) {
        let (mut pair, envelope) = (Pair::new(2), Envelope { to: member(1), ..envelope });
        pair.links[0] = links_with(WireConfig { datagram_bytes_max, ..WireConfig::default() }, 0, 3);
        pair.mtu = datagram_bytes_max;
        pair.send(&heartbeat(1));
        pair.run(50);
        pair.arrived.clear();
        pair.send(&envelope);
        pair.run_until(|pair| !pair.arrived.is_empty());
        prop_assert_eq!(pair.arrived, [envelope]);
    }
}

#[test]
fn only_what_is_lost_is_sent_again_and_the_line_stays_busy() {
    let mut pair = Pair::new(100);
    pair.loss_percent = 5;
    pair.send_appends(1_000);
    let took_ms = pair.run_until(|pair| pair.arrived.len() == 1_000);
    assert!(pair.sent_bytes < 11_200_000, "{} bytes for 10 MB", pair.sent_bytes);
    assert!(took_ms < 14_000, "{took_ms} ms");
    let LinkFigures { round_trip, packets_sent, packets_lost, .. } = pair.figures();
    assert!((100_000..200_000).contains(&round_trip.0), "{round_trip:?}");
    assert!((4..=6).contains(&(100 * packets_lost / packets_sent)), "{packets_lost} of {packets_sent}");
}

#[test]
fn a_stream_that_stalls_carries_each_byte_once() {
    let mut pair = Pair::new(20);
    let sent = pair.send_appends(100);
    for _ in 0..3 {
        pair.run(100);
        pair.line_busy_until = pair.line_busy_until.max(pair.now).plus(Span::from_millis(900));
        pair.run(900);
    }
    pair.run_until(|pair| pair.figures().queue_bytes == 0);
    assert!(pair.arrived == sent);
    assert!(pair.sent_bytes < 1_060_000, "{} bytes for 1 MB", pair.sent_bytes);
}

/// The queue of the line could hold two seconds.
#[test]
fn a_heartbeat_waits_little_behind_a_deep_queue() {
    let mut pair = Pair::new(20);
    pair.send_appends(1_000);
    for round in 1..100 {
        pair.run(30);
        pair.send(&heartbeat(round));
        let took_ms =
            pair.run_until(|pair| pair.arrived.iter().rev().take(9).any(|it| *it == heartbeat(round)));
        assert!(took_ms < 10 + 90, "round {round} takes {took_ms} ms");
    }
    assert!(pair.figures().queue_bytes > 0);
}

/// A queue that another sender keeps full happens to drop each packet that leaves at the moment of a heartbeat.
#[test]
fn heartbeats_arrive_while_most_packets_of_a_busy_link_do() {
    let mut pair = Pair::new(20);
    pair.send_appends(1_000);
    pair.run(500);
    for round in 1..=6 {
        pair.send(&heartbeat(round));
        pair.loss_percent = 100;
        pair.step();
        pair.loss_percent = 0;
        pair.run(50);
    }
    pair.run(100);
    assert!((1..=6).all(|round| pair.arrived.contains(&heartbeat(round))));
}

/// The first node keeps a queue in its line. The way of the second one has no bottleneck, and loses packets by chance.
#[test]
fn the_queue_of_the_opposite_direction_slows_no_link() {
    let mut pair = Pair::new(60);
    pair.send_appends(3_000);
    pair.run(3_000);
    pair.loss_percent = 1;
    let back = Envelope { from: member(1), to: member(0), ..forward(1, 2_000_000) };
    pair.links[1].send(pair.now, &back).unwrap();
    let took_ms = pair.run_until(|pair| pair.links[1].figures().all(|(_, it)| it.queue_bytes == 0));
    assert!(took_ms < 1_500, "{took_ms} ms");
}

#[test]
fn a_short_queue_drops_little() {
    let mut pair = Pair::new(100);
    pair.queue = Span::from_millis(25);
    pair.send_appends(1_000);
    let took_ms = pair.run_until(|pair| pair.arrived.len() == 1_000);
    assert!(pair.sent_bytes < 11_000_000 && took_ms < 14_000, "{} bytes, {took_ms} ms", pair.sent_bytes);
}

#[test]
fn a_new_link_starts_slowly() {
    let mut pair = Pair::new(200);
    pair.send_appends(100);
    pair.run(199);
    assert!((10_000..15_000).contains(&pair.sent_bytes), "{}", pair.sent_bytes);
}

#[test]
fn a_forward_takes_turns_with_entries_and_is_not_queued_twice() {
    let mut pair = Pair::new(20);
    pair.send_appends(100);
    (0..15).for_each(|_| pair.send(&forward(1, 50_000)));
    pair.run(300);
    assert!(pair.arrived.contains(&forward(1, 50_000)));
    pair.run_until(|pair| pair.figures().queue_bytes == 0);
    assert_eq!(pair.arrived.len(), 101);
}

#[test]
fn entries_that_wait_are_dropped_when_the_leader_goes_back_or_is_deposed() {
    let newer =
        from_first(Message::Heartbeat(Heartbeat { term: Term(4), round: Round(1), commit: Index(0) }));
    for next in [append(0, 5), newer] {
        let mut pair = Pair::new(20);
        pair.send_appends(100);
        pair.run(5);
        pair.send(&next);
        pair.run(2_000);
        assert!(pair.arrived.len() <= 2 && pair.arrived.last() == Some(&next), "{}", pair.arrived.len());
    }
}

#[test]
fn a_peer_that_is_gone_costs_no_memory_and_no_timer() {
    let mut pair = Pair::new(20);
    pair.loss_percent = 100;
    pair.send_appends(100);
    pair.run(3_000);
    assert_eq!(
        (pair.figures().is_up, pair.figures().queue_bytes, pair.links[0].next_tick()),
        (false, 0, None)
    );
    assert!(pair.sent_bytes < 20_000, "{} bytes", pair.sent_bytes);

    pair.loss_percent = 0;
    pair.send(&heartbeat(1));
    pair.run(30);
    assert!(pair.figures().is_up && pair.arrived == [heartbeat(1)]);
}

#[test]
fn a_peer_that_starts_again_gets_new_messages() {
    let mut pair = Pair::new(20);
    pair.send_appends(100);
    pair.run(200);
    pair.links[1] = links(1, 3);
    pair.run(200);
    pair.arrived.clear();
    pair.send(&append(100, 10_000));
    pair.run(200);
    assert_eq!(pair.arrived.last(), Some(&append(100, 10_000)));
}

#[test]
fn what_a_peer_has_missed_before_it_starts_again_is_no_congestion() {
    let mut pair = Pair::new(200);
    pair.send(&forward(0, 90_000));
    pair.run_until(|pair| pair.arrived.len() == 1);
    pair.run(200);
    pair.loss_percent = 100;
    pair.send(&forward(1, 200_000));
    pair.run(1_000);
    (pair.links[1], pair.loss_percent) = (links(1, 3), 0);
    pair.send(&heartbeat(1));
    pair.run(500);
    pair.arrived.clear();
    pair.send(&forward(2, 2_000_000));
    let took = pair.run_until(|pair| !pair.arrived.is_empty());
    assert!(took < 3_300, "{took} ms");
}

#[test]
fn a_path_that_is_cut_in_one_direction_shows_as_down_and_lossy() {
    let mut pair = Pair::new(20);
    let answer = Envelope { from: member(1), to: member(0), ..heartbeat(1) };
    pair.loss_percent = 100;
    for round in 0..160 {
        pair.send(&append(round, 100));
        pair.run(50);
        for datagram in transmitted(&mut pair.links[1], pair.now, &answer) {
            pair.links[0].handle_datagram(pair.now, member(1), &datagram).unwrap();
        }
        assert!(round < 60 || !pair.figures().is_up, "round {round}");
    }
    assert!(pair.figures().packets_lost > 50, "{:?}", pair.figures());
    pair.loss_percent = 0;
    pair.send(&append(160, 100));
    pair.run_until(|pair| pair.figures().is_up);
}

#[test]
fn a_message_that_is_too_long_for_its_receiver_holds_up_no_other() {
    let mut pair = Pair::new(20);
    pair.links[1] = links_with(WireConfig { message_bytes_max: 20_000, ..WireConfig::default() }, 1, 3);
    pair.send(&forward(0, 10));
    pair.run(200);
    (pair.arrived, pair.sent_bytes, pair.loss_percent) = (Vec::new(), 0, 5);
    let sent = [forward(1, 100_000), forward(2, 10_000), forward(3, 100_000), forward(4, 10)];
    sent.iter().for_each(|envelope| pair.send(envelope));
    pair.run(1_500);
    assert!(pair.arrived == [forward(2, 10_000), forward(4, 10)] && pair.sent_bytes < 250_000);
    assert!(!pair.errors.is_empty() && pair.errors.iter().all(|error| *error == WireError::TooLarge));
}

#[test]
fn a_path_that_drops_all_long_datagrams_is_not_flooded_and_carries_short_messages() {
    let mut pair = Pair::new(2);
    pair.send_appends(1_000);
    pair.run(1_000);
    (pair.mtu, pair.sent_bytes) = (1_000, 0);
    for round in 1..60 {
        pair.send(&heartbeat(round));
        pair.run(50);
    }
    assert!(pair.sent_bytes < 600_000, "{} bytes in three seconds", pair.sent_bytes);
    pair.send(&forward(1, 10));
    pair.run(50);
    assert_eq!(pair.arrived.last(), Some(&forward(1, 10)));
}

#[test]
fn a_long_message_is_not_sent_in_a_burst_while_its_link_is_given_up() {
    let mut pair = Pair::new(20);
    pair.loss_percent = 100;
    for _ in 0..10 {
        pair.send(&forward(1, 1_000_000));
        pair.run(1_000);
    }
    assert!(pair.sent_bytes < 20_000, "{} bytes", pair.sent_bytes);
}

#[test]
fn the_queue_is_bounded() {
    let mut pair = Pair::new(20);
    (0..50).for_each(|request| pair.send(&forward(request, 1 << 20)));
    assert!((39 << 20..=40 << 20).contains(&pair.figures().queue_bytes));
    assert_eq!(pair.links[0].send(pair.now, &forward(99, 2 << 20)), Err(WireError::TooLarge));
}

/// The datagrams for one message to a peer that never answers.
fn transmitted(links: &mut Links, now: Instant, envelope: &Envelope) -> Vec<Vec<u8>> {
    links.send(now, envelope).unwrap();
    std::iter::from_fn(|| Some(links.poll_transmit(now)?.1.to_vec())).collect()
}

#[test]
fn a_packet_for_another_node_is_refused() {
    let packet = &transmitted(&mut links(0, 1), Instant(0), &heartbeat(1))[0];
    assert_eq!(links(2, 1).handle_datagram(Instant(0), member(0), packet), Err(WireError::Inconsistent));
    assert_eq!(links(1, 1).handle_datagram(Instant(0), member(2), packet), Err(WireError::Inconsistent));
    assert_eq!(links(1, 1).handle_datagram(Instant(0), member(0), packet), Ok(()));
}

#[test]
fn a_message_to_an_earlier_disk_of_this_node_arrives_and_resets_no_link() {
    let mut pair = Pair::new(20);
    let sent = pair.send_appends(10);
    pair.run(30);
    let stray = Envelope { to: Member { incarnation: Incarnation(8), ..member(1) }, ..heartbeat(1) };
    pair.send(&stray);
    pair.run(500);
    let place = pair.arrived.iter().position(|it| *it == stray).unwrap();
    pair.arrived.remove(place);
    assert!(pair.arrived == sent && pair.errors.is_empty());
}

#[test]
fn the_number_of_links_is_bounded() {
    let mut links = links(0, 1);
    for peer in 1..2 * LINKS_MAX {
        let sent = transmitted(&mut links, Instant(0), &Envelope { to: member(peer), ..heartbeat(1) });
        assert_eq!(sent.len(), 1);
    }
    assert_eq!(links.figures().count(), LINKS_MAX);
    links.retain_peers(&|peer| peer == member(2 * LINKS_MAX - 1));
    assert_eq!(links.figures().count(), 1);
}

#[test]
fn a_new_peer_takes_the_place_of_the_one_that_has_been_silent_longest() {
    let mut links = links(0, 1);
    for peer in 1..=LINKS_MAX {
        let packet = super::packet(member(peer), member(0), &[]);
        links.handle_datagram(Instant(peer as u64), member(peer), &packet).unwrap();
    }
    assert_eq!(std::iter::from_fn(|| links.poll_room()).count(), LINKS_MAX);
    let (now, envelope) = (Instant(1_000), Envelope { to: member(LINKS_MAX + 1), ..heartbeat(1) });
    assert_eq!(transmitted(&mut links, now, &envelope).len(), 0);
    assert_eq!([links.poll_room(), links.poll_room()], [Some((member(1), None)), None]);
    assert_eq!(transmitted(&mut links, now, &envelope).len(), 1);
    assert!(links.figures().all(|(peer, _)| peer != member(1)));
}

#[test]
fn a_new_link_carries_a_heartbeat_at_once_and_entries_after_the_first_reply() {
    for (first, arrives) in [(heartbeat(1), true), (append(0, 10), false)] {
        let mut pair = Pair::new(20);
        pair.links = [links(0, 3), links(1, 4)];
        pair.send(&first);
        pair.run(12);
        assert_eq!((pair.arrived.contains(&first), pair.figures().is_up), (arrives, false));
        pair.run(12);
        pair.send(&append(0, 10));
        pair.run(12);
        assert_eq!(pair.arrived.last(), Some(&append(0, 10)));
    }
}

#[test]
fn a_message_of_exactly_the_bound_arrives_and_a_byte_more_is_not_sent() {
    let mut pair = Pair::new(2);
    let bytes = (2 << 20) - (to_bytes(&forward(1, 2_000_000)).len() - 2_000_000);
    assert_eq!(pair.links[0].send(pair.now, &forward(1, bytes + 1)), Err(WireError::TooLarge));
    pair.send(&forward(1, bytes));
    pair.run_until(|pair| !pair.arrived.is_empty());
    assert!(pair.arrived == [forward(1, bytes)] && pair.errors.is_empty());
}

/// Once released, the bytes of a packet never change: a first message, its acknowledgement, a whole message with a part, the rest, and an acknowledgement with a gap.
#[test]
fn packets_of_version_2() {
    let (mut links, mut lines) = ([links(0, 1), links(1, 2)], Vec::new());
    let mut pass = |links: &mut [Links; 2], side: usize, millis: u64, lost: Option<usize>| {
        let now = Instant(millis * 1_000);
        let sent: Vec<_> = std::iter::from_fn(|| Some(links[side].poll_transmit(now)?.1.to_vec())).collect();
        for (place, datagram) in sent.iter().enumerate() {
            let (start, checksum) = datagram.split_at(datagram.len() - 8);
            let hex = |bytes: &[u8]| hex::encode(&bytes[..bytes.len().min(100)]);
            lines.push(format!("{} bytes from {side}: {} .. {}", datagram.len(), hex(start), hex(checksum)));
            if lost != Some(place) {
                links[1 - side].handle_datagram(now, member(side), datagram).unwrap();
            }
        }
    };
    links[0].send(Instant(0), &heartbeat(1)).unwrap();
    pass(&mut links, 0, 0, None);
    pass(&mut links, 1, 2, None);
    links[0].send(Instant(2_000), &heartbeat(2)).unwrap();
    links[0].send(Instant(2_000), &append(0, 2_400)).unwrap();
    pass(&mut links, 0, 3, Some(1));
    pass(&mut links, 1, 5, None);
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn a_short_outage_resets_no_link() {
    for seed in 1..=40 {
        let mut pair = Pair::new(20);
        (pair.rng, pair.jitter) = (Rng(seed), 20_000);
        pair.send_appends(20);
        for round in 1..=120 {
            pair.loss_percent = if (5..85).contains(&round) { 100 } else { 10 };
            pair.links[1]
                .send(pair.now, &Envelope { from: member(1), to: member(0), ..heartbeat(round) })
                .unwrap();
            pair.run(10);
        }
        pair.run_until(|pair| pair.figures().queue_bytes == 0);
        pair.run(100);
        assert_eq!(pair.arrived.len(), 20, "seed {seed}");
    }
}
