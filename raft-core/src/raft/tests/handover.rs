//! Leadership goes from one node to another without an election timeout (thesis §3.10).

use alloc::vec::Vec;

use bytes::Bytes;

use super::cluster::{Cluster, member};
use super::solo::{Solo, acknowledgement, heartbeat_answer};
use crate::config::Config;
use crate::error::{Limit, Refused};
use crate::membership::Target;
use crate::types::{NodeId, Span};

const SECOND: Span = Span::from_millis(1_000);

#[test]
fn leadership_goes_where_it_is_sent() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.run(SECOND);
    for to in (1..=3).filter(|id| *id != leader).chain([leader]) {
        let (from, now) = (cluster.leader().expect("one leads"), cluster.now);
        cluster.raft(from).transfer_leadership(now, Some(NodeId(to))).expect("it was heard lately");
        cluster.run(Span::from_millis(20));
        assert_eq!(cluster.leader(), Some(to), "at once, while nobody is in doubt about the old one");
    }
}

/// The successor lacks an entry and can't get it. The leader takes proposals again after an election timeout.
#[test]
fn a_transfer_that_fails_costs_an_election_timeout() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.run(SECOND);
    let to = (1..=3).find(|id| *id != leader).expect("there are three");
    cluster.cut_off(to);
    cluster.propose(leader, "what it lacks");
    let now = cluster.now;
    cluster.raft(leader).transfer_leadership(now, Some(NodeId(to))).expect("it was heard lately");
    let command = Bytes::from_static(b"too early");
    let refused = cluster.raft(leader).propose(now, command.clone());
    assert_eq!(refused, Err(Refused::Busy(Limit::Handover)));
    cluster.run(SECOND);
    let now = cluster.now;
    assert!(cluster.raft(leader).propose(now, command).is_ok());
    assert_eq!(cluster.raft(leader).transfer_leadership(now, Some(NodeId(to))), Err(Refused::NoSuccessor));
    assert_eq!(cluster.raft(leader).transfer_leadership(now, Some(NodeId(9))), Err(Refused::NoSuccessor));
}

#[test]
fn a_leader_that_gives_up_follows_whoever_comes() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.run(SECOND);
    let now = cluster.now;
    cluster.raft(leader).step_down(now).expect("others were heard lately");
    cluster.run(Span::from_millis(20));
    assert!(cluster.leader().is_some_and(|next| next != leader));
}

/// The leader's machine is gone, and the hosts of the others know it.
#[test]
fn nobody_waits_for_a_leader_that_is_known_to_be_gone() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.run(SECOND);
    cluster.nodes.remove(&leader);
    let now = cluster.now;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.raft(id).handle_leader_gone(now, member(leader));
    }
    cluster.run(Span::from_millis(100));
    assert!(cluster.leader().is_some(), "in a third of the shortest election timeout");
}

#[test]
fn a_leader_gives_way_to_a_higher_priority() {
    let mut cluster = Cluster::new(3);
    cluster.elect_node(1);
    let config = Config { priority: 1, ..cluster.config.clone() };
    let now = cluster.now;
    cluster.raft(3).reconfigure(now, config).expect("it is valid");
    cluster.run(Span::from_millis(4_000));
    assert_eq!(cluster.leader(), Some(3));
    let term = cluster.raft(3).term();
    cluster.run(Span::from_millis(10_000));
    assert_eq!((cluster.leader(), cluster.raft(3).term()), (Some(3), term), "and it stays there");
}

/// A host that asks again and again does not put the end off.
#[test]
fn a_leader_that_gives_up_leaves_in_time_though_nobody_can_follow() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.run(SECOND);
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    cluster.slow_disks.clone_from(&others); // Nobody's vote becomes durable.
    for _ in 0..5 {
        let now = cluster.now;
        let _ = cluster.raft(leader).step_down(now);
        cluster.run(Span::from_millis(100));
    }
    assert!(!cluster.raft(leader).is_leader());
}

/// Lets half an election timeout pass. Both followers answer before the tick, and neither campaigns.
fn answer_and_wait(node: &mut Solo) {
    node.now = node.now.plus(Span(Config::default().election_timeout.0 / 2));
    node.hear(2, heartbeat_answer(2, 1));
    node.hear(3, heartbeat_answer(2, 1));
    node.wait(Span(0));
}

#[test]
fn a_message_between_the_deadline_and_its_tick_does_not_keep_a_leader_that_gives_up() {
    let mut node = Solo::leader(3, 2, &[1]);
    node.hear(2, acknowledgement(2, 1, 2));
    node.raft.step_down(node.now).expect("node 2 was heard");
    answer_and_wait(&mut node);
    assert!(node.raft.is_leader());
    answer_and_wait(&mut node);
    assert!(!node.raft.is_leader());
}

/// It takes no proposals, so an operator that asks again and again would stop the cluster. Seed 2000055 found this.
#[test]
fn a_request_to_hand_over_does_not_keep_a_leader_that_was_removed() {
    let mut node = Solo::leader(3, 2, &[1]);
    let commit = |node: &mut Solo, index| [2, 3].map(|peer| node.hear(peer, acknowledgement(2, 1, index)));
    commit(&mut node, 2);
    node.raft.change_membership(node.now, Target::of_voters([2, 3].map(member))).expect("both were heard");
    node.drain();
    let round = node.latest_round();
    node.hear(2, heartbeat_answer(2, round));
    commit(&mut node, 3);
    commit(&mut node, 4);
    answer_and_wait(&mut node);
    node.raft.transfer_leadership(node.now, Some(NodeId(2))).expect("it still leads");
    answer_and_wait(&mut node);
    assert!(!node.raft.is_leader());
}

/// A leader whose disk stands still from now on, with an entry that the others have on theirs.
fn one_that_stalls(size: u64) -> Cluster {
    let mut cluster = Cluster::new(size);
    cluster.elect_node(1);
    cluster.run(SECOND);
    cluster.slow_disks = alloc::vec![1];
    cluster.propose(1, "what the disk does not write");
    cluster
}

#[test]
fn a_leader_whose_disk_stands_still_is_replaced_without_an_election_timeout() {
    let mut cluster = one_that_stalls(3);
    // After three quarters of the 300 ms that it would wait for its disk.
    cluster.run(Span::from_millis(220));
    assert_eq!(cluster.leader(), Some(1));
    cluster.run(Span::from_millis(20));
    assert!(cluster.leader().is_some_and(|next| next != 1));
}

/// The successor is asked, and can't be elected. Then the disk gets on: the leader stays, and takes proposals again.
#[test]
fn a_leader_whose_disk_gets_on_in_time_goes_on() {
    let mut cluster = one_that_stalls(3);
    let term = cluster.raft(1).term();
    cluster.run(Span::from_millis(200));
    cluster.cut.extend([(1, 2), (1, 3)]);
    cluster.run(Span::from_millis(40));
    cluster.cut.clear();
    cluster.network.clear();
    cluster.slow_disks.clear();
    cluster.sync(1, usize::MAX);
    cluster.run(Span::from_millis(100));
    cluster.propose(1, "soon");
    cluster.run(SECOND);
    assert_eq!((cluster.leader(), cluster.raft(1).term()), (Some(1), term));
}

/// Nobody could be elected without the leader's vote, which waits for its disk; or the others' disks are no better.
#[test]
fn a_leader_whose_disk_stands_still_waits_if_nobody_is_better_off() {
    for (size, slow) in [(2, &[1][..]), (3, &[1, 2, 3]), (3, &[1, 2])] {
        let mut cluster = Cluster::new(size);
        cluster.elect_node(1);
        cluster.run(SECOND);
        cluster.slow_disks = slow.to_vec();
        cluster.propose(1, "slow");
        cluster.run(Span::from_millis(290));
        let command = Bytes::from_static(b"another");
        let now = cluster.now;
        assert!(cluster.raft(1).propose(now, command).is_ok(), "{slow:?} of {size}");
        cluster.slow_disks.clear();
        slow.iter().for_each(|id| _ = cluster.sync(*id, usize::MAX));
        cluster.run(SECOND);
        assert_eq!(cluster.leader(), Some(1), "{slow:?} of {size}");
    }
}

/// The leader asks for a tick at the time at which it would repeat its request. That tick must end the transfer.
#[test]
fn a_transfer_for_a_disk_that_works_again_ends_when_its_request_counts_as_lost() {
    let lost_after = Span::from_millis(60);
    let config = Config { retransmit_after: lost_after, recall_timeout: Span(0), ..Config::default() };
    let mut node = Solo::leader_with_config(3, 2, &[1], config);
    let acknowledge =
        |node: &mut Solo, index| [2, 3].map(|peer| node.hear(peer, acknowledgement(2, 1, index)));
    acknowledge(&mut node, 2);
    node.stalled = true;
    node.propose("x").expect("there is room");
    acknowledge(&mut node, 3);
    node.wait(Span::from_millis(230));
    assert!(node.names_to(3).contains(&"TimeoutNow"));
    node.sync();
    node.wait(Span(lost_after.0 - 1));
    assert_eq!(node.propose("y"), Err(Refused::Busy(Limit::Handover)));
    node.wait(Span(1));
    assert!(node.propose("y").is_ok());
}
