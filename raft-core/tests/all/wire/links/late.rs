//! Very late datagrams do no lasting harm to a link.

use super::*;

/// Each of those packets looks like a new start of its sender.
#[test]
fn two_ends_that_both_get_a_late_first_packet_link_again() {
    let mut pair = Pair::new(2);
    let of = |side| Envelope { from: member(side), to: member(1 - side), ..heartbeat(1) };
    for side in 0..2 {
        let late = transmitted(&mut links(side, 7), pair.now, &of(side)).remove(0);
        pair.links[1 - side].handle_datagram(pair.now, member(side), &late).unwrap();
    }
    for _ in 0..20 {
        (0..2).for_each(|side| pair.links[side].send(pair.now, &of(side)).unwrap());
        pair.run(50);
    }
    pair.send(&append(0, 100));
    pair.run(5);
    assert_eq!(pair.arrived.last(), Some(&append(0, 100)));
}

#[test]
fn a_dead_link_is_given_up_in_time_although_its_only_round_trip_took_very_long() {
    let mut pair = Pair::new(20_000);
    assert!(pair.figures().round_trip >= Span::from_millis(20_000));
    pair.loss_percent = 100;
    pair.send_appends(1);
    pair.run(23_000);
    assert_eq!((pair.figures().is_up, pair.figures().queue_bytes), (false, 0));
}

#[test]
fn a_late_packet_of_an_earlier_start_resets_nothing() {
    let mut pair = Pair::new(20);
    pair.send(&append(0, 100));
    pair.run_until(|pair| pair.path.values().any(|(from, _)| *from == 1));
    let (_, (_, late)) = pair.path.pop_last().unwrap();
    for start in 3..6 {
        pair.links[1] = links(1, start);
        pair.send(&append(start, 100));
        pair.run(500);
        (pair.arrived, pair.sent_bytes) = (Vec::new(), 0);
        pair.send(&forward(start, 1_000_000));
        for _ in 0..20 {
            pair.run(if pair.arrived.is_empty() { 100 } else { 0 });
            pair.links[0].handle_datagram(pair.now, member(1), &late).unwrap();
        }
        assert!(pair.arrived == [forward(start, 1_000_000)], "start {start}");
        assert!(pair.sent_bytes < 1_060_000, "start {start}: {}", pair.sent_bytes);
    }
}

/// That packet looks like a new start.
#[test]
fn the_late_first_packet_of_an_earlier_start_costs_two_round_trips() {
    for start in 3..6 {
        let mut pair = Pair::new(20);
        let late = transmitted(&mut links(0, start), pair.now, &heartbeat(0)).remove(0);
        pair.links[1].handle_datagram(pair.now, member(0), &late).unwrap();
        pair.send(&append(0, 100));
        let took_ms = pair.run_until(|pair| pair.arrived.contains(&append(0, 100)));
        assert!(took_ms <= 2 * 20 + 10 + 5, "{took_ms} ms");
    }
}

#[test]
fn such_a_packet_loses_no_message_that_its_receiver_sends_after_it() {
    let (mut pair, answer) = (Pair::new(20), Envelope { from: member(1), to: member(0), ..heartbeat(0) });
    let late = transmitted(&mut links(1, 3), pair.now, &answer).remove(0);
    pair.links[0].handle_datagram(pair.now, member(1), &late).unwrap();
    let sent = pair.send_appends(10);
    pair.run(1_000);
    assert!(pair.arrived == sent, "{} have arrived", pair.arrived.len());
}

#[test]
fn a_late_duplicate_of_a_heartbeat_is_dropped_and_a_heartbeat_that_is_only_late_is_not() {
    let mut pair = Pair::new(2);
    let packets =
        [1, 2, 3].map(|round| transmitted(&mut pair.links[0], pair.now, &heartbeat(round)).remove(0));
    let mut arrives = |after_ms, place: usize| {
        let now = pair.now.plus(Span::from_millis(after_ms));
        pair.links[1].handle_datagram(now, member(0), &packets[place]).unwrap();
        pair.links[1].poll_message().is_some()
    };
    assert!(arrives(0, 0) && arrives(0, 2));
    assert_eq!([0, 1, 2].map(|place| arrives(1_000, place)), [false, true, false]);
}
