//! Very late datagrams do no lasting harm to a link.

use raft_core::message::Envelope;
use raft_core::wire::WireConfig;
use raft_core::{Boot, Span};

use super::{Pair, heartbeat, member};
use crate::wire::datagrams;

/// After a late message of an earlier boot, the next message without a link looks like a restart.
#[test]
fn two_ends_that_both_take_their_link_for_ended_link_again() {
    let mut pair = Pair::new(2);
    let (earlier, present) = (heartbeat(1).from_boot, Boot(heartbeat(1).from_boot.0 + 1));
    let of =
        |side, from_boot| Envelope { from: member(side), to: member(1 - side), from_boot, ..heartbeat(1) };
    let are_up = |pair: &Pair| pair.links.each_ref().map(|links| links.figures().all(|(_, it)| it.is_up));
    for (side, boot) in [(0, earlier), (0, present), (1, earlier), (1, present)] {
        let unlinked = datagrams(&WireConfig::default(), &of(side, boot));
        pair.links[1 - side].handle_datagram(pair.now, member(side), &unlinked[0]).unwrap();
    }
    assert_eq!(are_up(&pair), [false; 2]);
    for _ in 0..40 {
        (0..2).for_each(|side| pair.links[side].send(pair.now, &of(side, present)).unwrap());
        pair.run(50);
    }
    assert_eq!(are_up(&pair), [true; 2]);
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
