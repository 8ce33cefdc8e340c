//! A query settles the earlier commands of its member whose outcome is unknown.

use raft_core::Span;
use raft_core::message::Envelope;
use raft_core::replica::{Outcome, Ticket};

use super::both_kinds;
use crate::cluster::{Cluster, is_forward};

const SHORT: Span = Span::from_millis(300);

/// Nothing is committed from now on, but the followers still confirm reads.
fn stall_followers(cluster: &mut Cluster, leader: u64) {
    cluster.run_for(SHORT);
    cluster.hosts.stalled_disks = (1..=3).filter(|id| *id != leader).collect();
}

/// Queries a member while the disks stall, and checks that the answer waits for the command that adds 5.
fn assert_query_waits(cluster: &mut Cluster, id: u64) {
    let query = cluster.query(id);
    cluster.run_for(SHORT);
    assert_eq!(cluster.answer(id, query), None);
    cluster.hosts.stalled_disks.clear();
    cluster.run_for(SHORT);
    assert_eq!(cluster.answer(id, query), Some(5));
}

/// Returns the forward of a command that adds 5. The network has not delivered it.
fn delayed_forward(cluster: &mut Cluster, follower: u64) -> (Ticket, Envelope) {
    cluster.network.drops = is_forward;
    let command = cluster.add(follower, 5);
    cluster.settle();
    (command, cluster.forwards()[0].clone())
}

/// Checks that the command is missing from a query, and stays so when its forward arrives.
fn assert_never_applied(cluster: &mut Cluster, follower: u64, forward: Envelope) {
    cluster.network.drops = |_| false;
    let query = cluster.query(follower);
    cluster.settle();
    assert_eq!(cluster.answer(follower, query), Some(0));
    cluster.network.inject(forward);
    cluster.run_for(SHORT);
    assert_eq!(cluster.state(follower).sum, 0);
}

#[test]
fn a_query_waits_for_an_uncommitted_command_that_has_timed_out() {
    for mut cluster in both_kinds() {
        let leader = cluster.elect();
        stall_followers(&mut cluster, leader);
        let command = cluster.add(leader, 5);
        cluster.run_for(Span(cluster.config.raft.proposal_timeout.0 + SHORT.0));
        assert_eq!(cluster.reply(leader, command), Some(Outcome::Unknown));
        assert_query_waits(&mut cluster, leader);
    }
}

#[test]
fn a_query_waits_for_an_abandoned_command_but_not_for_an_awaited_one() {
    for mut cluster in both_kinds() {
        let leader = cluster.elect();
        stall_followers(&mut cluster, leader);
        let (command, concurrent) = (cluster.add(leader, 5), cluster.query(leader));
        cluster.at(leader).abandon(command);
        cluster.run_for(SHORT);
        assert_eq!(cluster.answer(leader, concurrent), Some(0));
        assert_query_waits(&mut cluster, leader);

        let (last, query) = (cluster.at(leader).status().last, cluster.query(leader));
        cluster.run_for(SHORT);
        assert_eq!(cluster.answer(leader, query), Some(5));
        assert_eq!(cluster.at(leader).status().last, last, "later queries write nothing");
    }
}

#[test]
fn a_forward_that_arrives_after_the_query_is_never_applied() {
    for mut cluster in both_kinds() {
        let leader = cluster.elect();
        let follower = cluster.follower(leader);
        let (command, forward) = delayed_forward(&mut cluster, follower);
        cluster.run_for(Span(cluster.config.raft.proposal_timeout.0 + SHORT.0));
        assert_eq!(cluster.reply(follower, command), Some(Outcome::Unknown));
        assert_never_applied(&mut cluster, follower, forward);
    }
}

#[test]
fn a_barrier_does_not_settle_a_command_that_was_sent_after_it() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    let (first, _) = delayed_forward(&mut cluster, follower);
    cluster.at(follower).abandon(first);
    cluster.query(follower);
    cluster.settle();
    let second = cluster.add(follower, 7);
    cluster.settle();
    cluster.at(follower).abandon(second);
    let query = cluster.query(follower);
    let [_, barrier, late] = cluster.forwards().into_iter().cloned().collect::<Vec<_>>().try_into().unwrap();

    cluster.network.drops = |_| false;
    cluster.network.inject(barrier);
    cluster.settle();
    assert_eq!(cluster.answer(follower, query), Some(0));
    assert_never_applied(&mut cluster, follower, late);
}

#[test]
fn a_query_waits_for_an_uncommitted_command_from_before_a_restart() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.run_for(SHORT);
    cluster.hosts.stalled_disks = (1..=3).filter(|id| *id != follower).collect();
    cluster.add(follower, 5);
    cluster.settle();
    cluster.start(follower);
    cluster.run_for(SHORT);
    assert_query_waits(&mut cluster, follower);
}
