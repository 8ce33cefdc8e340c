//! What a node says about why it does not do what is expected.

use alloc::string::{String, ToString};

use super::cluster::{member, steady};
use super::solo::*;
use crate::config::Config;
use crate::diagnosis::HeldMessage;
use crate::membership::Target;
use crate::types::Span;

/// The lines about leading, voting, committing and applying.
fn answers(node: &Solo) -> String {
    let text = node.raft.diagnose(node.now).to_string();
    text.lines().skip(1).take(4).map(|line| line.trim().to_string() + "\n").collect()
}

#[test]
fn a_node_says_what_keeps_it_from_leading_voting_committing_and_applying() {
    let mut node = Solo::new(3, 1, &[1]);
    insta::assert_snapshot!(answers(&node), @r"
    leads          no: it campaigns in 9 ms if no leader is heard
    would vote     yes
    all committed  no: it knows no leader
    all applied    yes
    ");
    node.hear(2, append(1, id(1, 1), &[1], 1));
    node.now = node.now.plus(Span(20_000));
    insta::assert_snapshot!(answers(&node), @r"
    leads          no: n2x102 leads
    would vote     no: it heard from a leader, or started, 20 ms ago
    all committed  no: n2x102 has not confirmed more
    all applied    yes
    ");
    node.stalled = true;
    node.campaign();
    node.now = node.now.plus(Span(230_000));
    insta::assert_snapshot!(answers(&node), @r"
    leads          no: it waits for the disk: write 2, for 230 ms
    would vote     no: it waits for the disk: write 2, for 230 ms
    all committed  no: it knows no leader
    all applied    yes
    ");
}

#[test]
fn a_leader_tells_about_each_peer_and_about_the_members() {
    let mut node =
        Solo::leader_with_config(3, 1, &[], Config { retransmit_after: Span(100_000), ..steady() });
    node.now = node.now.plus(Span(1_500));
    node.hear(2, acknowledgement(1, 1, 1));
    node.raft.change_membership(node.now, Target::of_voters([1, 2].map(member))).expect("it leads");
    node.stalled = true;
    node.drain();
    node.propose("x").expect("there is room");
    node.hear(3, request_vote(1, id(0, 0)));
    node.now = node.now.plus(Span(1_200_000));
    insta::assert_snapshot!(node.raft.diagnose(node.now), @r"
    n1x101 leads in t1
      leads          yes
      would vote     no: n1x101 leads
      all committed  no: no quorum heard for 1.2 s
      all applied    yes
      log            i1 to t1.i3; durable through i1, committed i1, applied i1
      members        {n1x101, n2x102} and, until the change is done, {n1x101, n2x102, n3x103}, as of i2
        committed    {n1x101, n2x102, n3x103}, as of i0
      peer           n2x102: Pipeline, matched i1, next i4, under way 2 (161 bytes), round trip 1 ms, heard 1.2 s ago
      peer           n3x103: Probe, matched i0, next i1, under way 1 (0 bytes), never heard
    ");
}

#[test]
fn a_node_names_the_messages_that_wait_for_its_disk() {
    let mut node = Solo::new(3, 1, &[1]);
    node.stalled = true;
    node.hear(2, request_vote(2, id(1, 1)));
    let vote = HeldMessage { message: "VoteAnswer", to: member(2), write: 1 };
    assert_eq!(node.raft.diagnose(node.now).held, [vote]);
    let write = node.disk.unsynced.pop_front().expect("the vote is being written");
    node.raft.handle_durable(node.now, write.durable());
    assert_eq!(node.raft.diagnose(node.now).held, [], "it only waits to be polled");
}
