//! Reads that a leader answers alone (thesis §6.4.1): when it may, and when it may not any more.

use super::cluster::{Cluster, member, steady};
use super::solo::*;
use crate::action::{Action, ReadBasis, RoleName};
use crate::config::Config;
use crate::membership::Target;
use crate::message::{AppendAcknowledgement, FollowerState, Message};
use crate::types::{Instant, Round, Span};

const TIMEOUT: u64 = 300_000;

fn leases(drift_ppm: u32) -> Config {
    Config { lease_drift_ppm: Some(drift_ppm), ..steady() }
}

/// A leader of three that has committed an entry of its term in round 1.
fn leader(drift_ppm: u32) -> Solo {
    let mut node = Solo::leader_with_config(3, 1, &[], leases(drift_ppm));
    answer(&mut node, 2, 1);
    assert_eq!(node.commit(), 1);
    node
}

/// A follower has everything, answers this round, and grants an election timeout.
fn answer(node: &mut Solo, from: u64, round: u64) {
    let (term, round, matched) = (node.raft.term(), Round(round), node.raft.status().last.index);
    node.hear(
        from,
        Message::AppendAcknowledgement(AppendAcknowledgement {
            term,
            round,
            matched,
            follower: FollowerState { lease_grant: Span(TIMEOUT), ..FollowerState::default() },
        }),
    );
}

/// What a read rests on, if it is answered at once.
fn read(node: &mut Solo) -> Option<ReadBasis> {
    let id = node.raft.read(node.now).expect("there is room");
    let mut basis = None;
    while let Some(action) = node.raft.poll_action() {
        if let Action::ReadReady(ready, _, of) = action {
            assert_eq!(ready, id);
            basis = Some(of);
        }
    }
    basis
}

/// Until when the leader has a lease, if it hears nothing more.
fn end(node: &Solo) -> Instant {
    let times = (0..2 * TIMEOUT).step_by(1_000).map(|span| node.now.plus(Span(span)));
    times.take_while(|at| node.raft.has_lease(*at)).last().expect("it has a lease now").plus(Span(1_000))
}

#[test]
fn without_a_bound_for_the_clocks_each_read_needs_a_round() {
    let mut node = Solo::leader(3, 1, &[]);
    answer(&mut node, 2, 1);
    assert_eq!(read(&mut node), None);
}

#[test]
fn a_lease_counts_from_the_round_and_not_from_its_answers() {
    let mut node = leader(0);
    node.wait(Span(50_000));
    let began = node.now;
    node.now = node.now.plus(Span(40_000));
    answer(&mut node, 2, 2);
    assert_eq!(read(&mut node), Some(ReadBasis::Lease));
    assert_eq!(end(&node), began.plus(Span(TIMEOUT)));
}

#[test]
fn a_grant_counts_neither_for_a_later_round_nor_for_one_that_was_not_sent() {
    let mut node = leader(0);
    let first_end = end(&node);
    answer(&mut node, 2, 3);
    node.wait(Span(50_000));
    node.hear(2, rejection(1, id(1, 1), id(0, 0)));
    node.wait(Span(50_000));
    node.hear(3, heartbeat_answer(1, 3));
    assert_eq!(end(&node), first_end);
}

#[test]
fn the_worse_the_clocks_the_shorter_the_lease() {
    let ends = [0, 100_000, 500_000].map(|drift| {
        let node = leader(drift);
        end(&node).since(node.now).0
    });
    assert_eq!(ends[0] - ends[1], TIMEOUT / 10);
    assert_eq!(ends[0] - ends[2], TIMEOUT / 2);
}

/// Nobody knows how long ago the earlier rounds began.
#[test]
fn a_clock_that_is_set_back_ends_the_lease_until_a_later_round() {
    let mut node = leader(0);
    node.now = Instant(node.now.0 - 1);
    assert!(!node.raft.has_lease(node.now));
    assert_eq!(read(&mut node), None);
    answer(&mut node, 2, 1);
    assert_eq!(read(&mut node), None);
    answer(&mut node, 2, 2);
    assert_eq!(read(&mut node), Some(ReadBasis::Lease), "the first read began round 2");
}

/// Who answered round 1 promised patience by the old settings.
#[test]
fn other_settings_end_the_lease_until_a_later_round() {
    let mut node = leader(0);
    node.raft.reconfigure(node.now, leases(0)).expect("the settings are valid");
    assert!(!node.raft.has_lease(node.now));
    node.wait(Span(50_000));
    answer(&mut node, 2, 2);
    assert!(node.raft.has_lease(node.now));
}

/// The successor's campaign does not wait for the patience of the others.
#[test]
fn a_leader_that_asked_its_successor_to_campaign_has_no_lease_in_that_term() {
    let mut node = leader(0);
    node.raft.transfer_leadership(node.now, Some(member(2).id)).expect("it leads");
    node.drain();
    assert!(node.names_to(2).contains(&"TimeoutNow"));
    node.wait(Span(TIMEOUT / 3));
    answer(&mut node, 2, 2);
    answer(&mut node, 3, 2);
    assert_eq!(node.role(), RoleName::Leader);
    assert!(!node.raft.has_lease(node.now));
}

#[test]
fn the_configuration_in_force_says_whose_answers_count() {
    let mut node = leader(0);
    assert!(node.raft.has_lease(node.now), "2 has answered");
    let target = Target { is_forced: true, ..Target::of_voters([1, 3].map(member)) };
    node.raft.change_membership(node.now, target).expect("it leads");
    node.drain();
    assert!(node.raft.configuration().is_joint());
    assert!(!node.raft.has_lease(node.now), "of 1 and 3, both must have answered");
    answer(&mut node, 3, 1);
    assert!(node.raft.has_lease(node.now));
}

/// A host may be wrong about its leader.
#[test]
fn a_follower_stays_patient_whatever_its_host_says() {
    for (config, votes) in [(leases(0), None), (steady(), Some(true))] {
        let mut node = Solo::with_config(3, 1, &[1], config);
        node.hear(2, heartbeat(1, 1, 0));
        node.raft.handle_leader_gone(node.now, member(2));
        node.hear(3, request_vote(2, id(1, 1)));
        node.sync();
        assert_eq!(node.vote_given_to(3), votes);
    }
}

/// The whole way: clients of a cluster.
#[test]
fn a_new_leader_has_a_lease_only_after_the_old_one_has_lost_its_own() {
    let mut cluster = Cluster::with_config(&alloc::vec![(0, alloc::vec::Vec::new()); 3], leases(0));
    cluster.elect_node(1);
    cluster.run(Span(TIMEOUT));
    let now = cluster.now;
    assert!(cluster.raft(1).has_lease(now));
    cluster.cut_off(1);
    for _ in 0..1_000 {
        cluster.run(Span(5_000));
        let now = cluster.now;
        if let Some(leader) = [2, 3].into_iter().find(|id| cluster.raft(*id).is_leader()) {
            assert!(!cluster.raft(1).has_lease(now));
            if cluster.raft(leader).has_lease(now) {
                return;
            }
        }
    }
    panic!("no other node ever had a lease");
}
