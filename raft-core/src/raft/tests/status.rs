//! What a node says that it waits for.

use alloc::string::ToString;

use super::solo::{Solo, acknowledgement, append, heartbeat, vote_answer};
use crate::action::WaitsFor;
use crate::config::Config;
use crate::error::{Limit, Refused};
use crate::types::{Index, Span};

fn waits_for(node: &Solo) -> WaitsFor {
    node.raft.waits_for()
}

#[test]
fn a_node_says_what_it_waits_for_on_its_way_to_office() {
    let mut node = Solo::new(3, 1, &[1]);
    assert_eq!(waits_for(&node), WaitsFor::Leader);
    node.pre_campaign();
    assert_eq!(waits_for(&node), WaitsFor::Votes, "answers to its pre-votes");
    node.stalled = true;
    node.campaign();
    assert_eq!(waits_for(&node), WaitsFor::Disk, "nobody is asked before its own vote is durable");
    node.sync();
    assert_eq!(waits_for(&node), WaitsFor::Votes);
    node.hear(2, vote_answer(2, true));
    assert_eq!(waits_for(&node), WaitsFor::Acknowledgements);
    node.hear(2, acknowledgement(2, 1, 2));
    assert_eq!(waits_for(&node), WaitsFor::Disk, "node 2 has the entry, and its own disk does not");
    node.hear(3, acknowledgement(2, 1, 2));
    assert_eq!(
        waits_for(&node),
        WaitsFor::Disk,
        "the entry is committed, and applied once it is durable here"
    );
    node.sync();
    assert_eq!(waits_for(&node), WaitsFor::Nothing);
}

#[test]
fn a_follower_waits_for_its_state_machine() {
    let mut node = Solo::new(3, 1, &[1]);
    node.hear(2, heartbeat(1, 1, 0));
    assert_eq!(waits_for(&node), WaitsFor::Nothing);
    node.lazy = true;
    node.hear(2, append(1, super::solo::id(1, 1), &[1], 2));
    assert_eq!(waits_for(&node), WaitsFor::StateMachine);
    node.raft.handle_applied(Index(2));
    assert_eq!(waits_for(&node), WaitsFor::Nothing);
}

#[test]
fn a_leader_that_refuses_says_how_long_its_oldest_write_is_under_way() {
    let config = Config { election_timeout: Span::from_millis(300), ..Config::default() };
    let mut node = Solo::leader_with_config(1, 2, &[1], config);
    assert_eq!(node.raft.status().oldest_write, None);
    node.stalled = true;
    node.propose("a").expect("the disk is idle");
    node.wait(Span::from_millis(299));
    node.propose("b").expect("a disk may take so long");
    node.wait(Span::from_millis(1_000));
    let age = Span::from_millis(1_299);
    assert_eq!(node.propose("c"), Err(Refused::Busy(Limit::OldestWrite(age))));
    assert_eq!(node.raft.status().oldest_write, Some(age));
    let text = Refused::Busy(Limit::OldestWrite(age)).to_string();
    assert_eq!(
        text,
        "busy: the disk is behind, and its oldest write has been under way for 1299 ms; try again later"
    );
}
