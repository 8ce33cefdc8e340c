//! What a node keeps in memory while nothing happens, and the work that it skips.

use alloc::vec::Vec;

use super::cluster::member;
use super::solo::{Solo, acknowledgement, append, heartbeat, heartbeat_answer, id};
use crate::message::Envelope;
use crate::raft::Raft;
use crate::types::{Index, Span};

/// A node that hears nothing but heartbeats holds no room for what may come; one whose log grows keeps it.
#[test]
fn an_idle_node_lets_go_of_its_room() {
    let mut node = Solo::new(3, 3, &[1]);
    let has_room = |node: &Solo| node.raft.node.log.recent().count() > 0;
    node.hear(2, append(3, id(1, 1), &[3], 0));
    node.hear(2, heartbeat(3, 2, 2));
    assert!(has_room(&node), "the log has grown since the last round");
    node.hear(2, heartbeat(3, 2, 2));
    assert!(has_room(&node), "that was no new round");
    node.hear(2, heartbeat(3, 3, 2));
    assert!(!has_room(&node));
    node.hear(2, append(3, id(3, 2), &[3], 3));
    node.hear(2, heartbeat(3, 4, 3));
    assert!(has_room(&node), "it is busy again");
    assert_eq!((node.raft.node.applying.applied, node.log()), (Index(3), alloc::vec![1, 3, 3]));
}

/// The twin has forgotten that it is idle, and so takes each message the long way.
#[test]
fn an_idle_leader_takes_any_answer_as_a_busy_one_does() {
    let mut node = Solo::leader(3, 2, &[1]);
    node.hear(2, acknowledgement(2, 1, 2));
    node.hear(3, acknowledgement(2, 1, 2));
    let interval = node.raft.node.config.heartbeat_interval;
    node.wait(interval);
    let round = node.latest_round();
    let usual = node.envelope(2, node.raft.boot(), heartbeat_answer(2, round));
    assert!(node.raft.node.leads_idly && node.raft.clone().take_idle_answer(node.now, &usual));

    let changes: [fn(&mut Envelope); 13] = [
        |_| {},
        |envelope| envelope.cluster.0 += 1,
        |envelope| envelope.epoch.0 += 1,
        |envelope| envelope.to = member(3),
        |envelope| envelope.to_boot.0 += 1,
        |envelope| envelope.from = member(1),
        |envelope| envelope.from = member(4),
        |envelope| envelope.from.incarnation.0 += 1,
        |envelope| envelope.from_boot.0 += 1,
        |envelope| envelope.from_boot.0 -= 1,
        |envelope| envelope.message = heartbeat_answer(1, 2),
        |envelope| envelope.message = heartbeat_answer(3, 2),
        |envelope| envelope.message = heartbeat_answer(2, 99),
    ];
    for change in changes {
        let mut envelope = usual.clone();
        change(&mut envelope);
        for delay in [Span(1), interval, Span(100 * interval.0)] {
            let outcome = |mut raft: Raft| {
                let result = raft.handle_message(node.now.plus(delay), envelope.clone());
                let actions: Vec<_> = core::iter::from_fn(|| raft.poll_action()).collect();
                (result, actions, raft.next_tick(), postcard::to_allocvec(&raft))
            };
            let mut twin = node.raft.clone();
            twin.node.expect_anything();
            assert_eq!(outcome(node.raft.clone()), outcome(twin), "{envelope:?} after {delay}");
        }
    }
}
