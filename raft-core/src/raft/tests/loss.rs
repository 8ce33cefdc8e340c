//! What a leader sends after a loss, after an outage, and when a link comes or goes.

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::cluster::{member, steady};
use super::solo::{Solo, acknowledgement, heartbeat_answer, id, rejection};
use crate::entry::entries_size;
use crate::message::{Append, Message};
use crate::types::Span;

/// A leader that pipelines to node 2, and hears node 3 whenever it should.
fn leader() -> Solo {
    let mut node = Solo::leader_with_config(3, 2, &[1], steady());
    node.hear(2, acknowledgement(2, 1, 2));
    node.hear(3, acknowledgement(2, 1, 2));
    node.sent();
    node
}

/// Proposes so many commands of 224 bytes, 256 with the allowance, which leave as one append.
fn propose(node: &mut Solo, count: usize) -> Vec<Append> {
    for _ in 0..count {
        node.raft.propose(node.now, Bytes::from(vec![7; 224])).expect("the leader accepts");
    }
    node.drain();
    node.appends_to(2)
}

fn sizes(appends: &[Append]) -> Vec<u64> {
    appends.iter().map(|append| entries_size(&append.entries)).collect()
}

/// Appends that repeat a part of what was lost follow each other, and together they are what was lost.
fn assert_repeats(appends: &[Append], first: u64, last: u64) {
    let indexes: Vec<u64> =
        appends.iter().flat_map(|append| append.entries.iter().map(|entry| entry.index.0)).collect();
    assert_eq!(indexes, (first..=last).collect::<Vec<u64>>());
}

/// The probe is short. The rest follows in one append as soon as the probe is acknowledged.
#[test]
fn after_a_loss_a_leader_probes_with_about_a_datagram() {
    let mut node = leader();
    assert_eq!(sizes(&propose(&mut node, 32)), [8_192]);
    propose(&mut node, 1);
    node.hear(2, rejection(2, id(2, 34), id(2, 2)));
    assert_eq!(sizes(&node.appends_to(2)), [1_024]);
    node.hear(2, acknowledgement(2, 1, 6));
    assert_repeats(&node.appends_to(2), 7, 35);
}

/// The appends were only reordered, and the follower has them by now.
#[test]
fn a_rejection_that_an_acknowledgement_has_overtaken_repeats_nothing() {
    let mut node = leader();
    (0..3).for_each(|_| _ = propose(&mut node, 1));
    node.hear(2, acknowledgement(2, 1, 3));
    node.hear(2, rejection(2, id(2, 4), id(2, 2)));
    assert_eq!((node.appends_to(2).len(), node.progress(2)), (0, (6, 3)));
}

/// The earlier probe may still be on its way, so its entries are not sent a second time.
#[test]
fn a_probe_that_has_timed_out_is_repeated_without_entries() {
    let mut node = Solo::leader(3, 2, &[1]);
    propose(&mut node, 32);
    node.hear(3, heartbeat_answer(2, 1));
    node.wait(Span::from_millis(100));
    assert_eq!(sizes(&node.appends_to(2)), [0]);
    node.hear(2, acknowledgement(2, 1, 1));
    assert_repeats(&node.appends_to(2), 2, 34);
}

/// A link drops appends until its peer has replied.
#[test]
fn a_probe_is_repeated_at_once_when_the_link_comes_up_but_not_when_its_window_changes() {
    let mut node = Solo::leader(3, 2, &[1]);
    node.sent();
    let probes = [1 << 20, 2 << 20].map(|room| {
        node.raft.handle_link(node.now, member(2), Some(room));
        node.drain();
        node.appends_to(2).len()
    });
    assert_eq!(probes, [1, 0]);
}

/// A link drops the last probe when the first packet of its peer's new start arrives.
#[test]
fn a_follower_with_a_link_that_answers_after_a_long_silence_is_probed_again_at_once() {
    let mut node = Solo::leader_with_config(3, 2, &[1], steady());
    node.raft.handle_link(node.now, member(2), Some(1 << 20));
    let probes =
        |node: &mut Solo| node.sent_to(2).iter().filter(|it| matches!(it, Message::Append(_))).count();
    for _ in 0..100 {
        node.wait(Span::from_millis(10));
        node.hear(3, acknowledgement(2, 1, 2));
    }
    assert!(probes(&mut node) > 1, "they have timed out");
    node.hear(2, heartbeat_answer(2, 1));
    assert_eq!(probes(&mut node), 1);
}
