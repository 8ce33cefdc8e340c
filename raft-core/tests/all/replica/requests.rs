//! How commands end: forwarding, its retries, and refusals.

use raft_core::replica::{Outcome, ReplicaConfig};
use raft_core::{Limit, NodeId, ReadBasis, Refused, Span};

use crate::cluster::{Cluster, filler, is_forward, is_forward_answer, member};

const SHORT: Span = Span::from_millis(100);
const LONG: Span = Span::from_millis(20_000);

#[test]
fn anyone_proposes_and_anyone_queries() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let ids: Vec<u64> = cluster.ids();
    for (id, by) in ids.iter().zip([1, 10, 100]) {
        let ticket = cluster.add(*id, by);
        assert_eq!(cluster.at(*id).pending(), [ticket]);
        cluster.run_for(SHORT);
        assert!(
            matches!(cluster.reply(*id, ticket), Some(Outcome::Done(_))),
            "{:?}",
            cluster.reply(*id, ticket)
        );
        assert!(cluster.at(*id).pending().is_empty());
    }
    assert_eq!(cluster.forwards().len(), 2, "only those that do not lead forward, once each");
    assert!(cluster.forwards().iter().all(|envelope| envelope.to == member(leader)));
    for id in ids {
        let ticket = cluster.query(id);
        cluster.run_for(SHORT);
        assert_eq!(cluster.reply(id, ticket), Some(Outcome::Answer(111, ReadBasis::Round)));
    }
    cluster.assert_converged();
}

#[test]
fn a_lost_forward_is_sent_again_and_a_lost_answer_does_no_harm() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.network.drops = is_forward;
    let ticket = cluster.add(follower, 5);
    cluster.run_for(SHORT);
    assert_eq!(cluster.reply(follower, ticket), None);
    cluster.network.drops = is_forward_answer;
    cluster.run(500);
    assert_eq!(cluster.reply(follower, ticket), Some(Outcome::Done(5)), "its own name in the entry ends it");
    assert!(cluster.forwards().len() >= 2);
    cluster.assert_converged();
}

#[test]
fn a_lost_burst_of_forwards_is_repeated_only_once_the_leader_answers() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.network.drops = is_forward;
    let tickets: Vec<_> = (0..200).map(|_| cluster.add(follower, 1)).collect();
    cluster.run(1_000);
    assert!((201..250).contains(&cluster.forwards().len()), "{}", cluster.forwards().len());
    cluster.network.drops = |_| false;
    cluster.run(1_000);
    assert!(tickets.iter().all(|ticket| matches!(cluster.reply(follower, *ticket), Some(Outcome::Done(_)))));
    assert_eq!(cluster.at(leader).state().sum, 200);
}

#[test]
fn a_tick_before_the_poll_keeps_no_forward_back() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.run(500);
    (0..20).for_each(|_| _ = cluster.add(follower, 1));
    cluster.now = cluster.now.plus(cluster.config.forward_retry);
    let now = cluster.now;
    cluster.at(follower).tick(now);
    cluster.settle();
    assert_eq!(cluster.forwards().len(), 20);
}

#[test]
fn a_young_forward_does_not_wait_for_old_ones_and_its_answer_brings_them_in_order() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.network.drops = is_forward;
    (1..=20).for_each(|by| _ = cluster.add(follower, by));
    cluster.run(6_300);
    cluster.add(follower, 0);
    cluster.settle();
    cluster.network.drops = |_| false;
    cluster.run(300);
    let order: Vec<u64> = cluster.state(leader).history.iter().map(|it| it.1).collect();
    assert_eq!(order, (0..=20).collect::<Vec<u64>>());
}

#[test]
fn an_unanswered_forward_is_unknown_when_the_term_changes_and_never_goes_to_a_second_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.network.drops = is_forward;
    let ticket = cluster.add(follower, 5);
    cluster.settle();
    cluster.crash(leader);
    let second = cluster.elect();
    assert_ne!(second, leader);
    cluster.run_for(cluster.config.raft.heartbeat_interval);
    assert_eq!(cluster.reply(follower, ticket), Some(Outcome::Unknown), "soon, not at the deadline");
    cluster.network.drops = |_| false;
    cluster.run_for(LONG);
    assert!(cluster.forwards().iter().all(|envelope| envelope.to == member(leader)));
    assert!(cluster.at(follower).pending().is_empty());
}

/// The command is lost on its way to a leader that hands over. That leader still says that it did not take it.
#[test]
fn a_leader_that_handed_over_says_what_it_took() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    let now = cluster.now;
    cluster.at(leader).transfer_leadership(now, Some(NodeId(follower))).expect("it leads");
    cluster.network.drops = is_forward;
    let ticket = cluster.add(follower, 5);
    cluster.settle();
    assert!(!cluster.at(leader).raft().is_leader());
    cluster.network.drops = |_| false;
    cluster.run_for(cluster.config.raft.heartbeat_interval);
    assert_eq!(cluster.reply(follower, ticket), Some(Outcome::Refused(Refused::LeaderChanged)));
}

#[test]
fn a_forward_without_an_answer_is_unknown_at_its_deadline() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.network.drops = is_forward;
    let ticket = cluster.add(follower, 5);
    cluster.run_for(Span(cluster.config.raft.proposal_timeout.0 - 1));
    assert_eq!(cluster.reply(follower, ticket), None);
    cluster.run_for(SHORT);
    assert_eq!(cluster.reply(follower, ticket), Some(Outcome::Unknown));
}

#[test]
fn without_a_leader_or_without_forwarding_a_proposal_is_refused() {
    let mut cluster = Cluster::new(3);
    let ticket = cluster.add(1, 5);
    cluster.settle();
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Refused(Refused::NotLeader(None))));
    let config = ReplicaConfig { forwarding: false, ..ReplicaConfig::default() };
    let mut cluster = Cluster::with_config(3, config);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    let ticket = cluster.add(follower, 5);
    cluster.settle();
    let refused = Outcome::Refused(Refused::NotLeader(Some(member(leader))));
    assert_eq!(cluster.reply(follower, ticket), Some(refused));
}

#[test]
fn tickets_are_bounded() {
    let config = ReplicaConfig { tickets_max: 2, ..ReplicaConfig::default() };
    let mut cluster = Cluster::with_config(3, config);
    let leader = cluster.elect();
    let tickets: Vec<_> = (0..3).map(|_| cluster.add(leader, 1)).collect();
    cluster.run_for(SHORT);
    let busy = Outcome::Refused(Refused::Busy(Limit::Tickets));
    assert_eq!(cluster.reply(leader, tickets[2]), Some(busy));
    assert_eq!(cluster.reply(leader, tickets[1]), Some(Outcome::Done(2)));
}

#[test]
fn after_a_disk_failure_only_replies_come_out() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.network.drops = is_forward_answer;
    cluster.hosts.stalled_disks = vec![1, 2, 3];
    let logged = cluster.add(leader, 1);
    let sent = cluster.add(follower, 2);
    cluster.settle();
    let queued = cluster.add(follower, 4);
    let reading = cluster.query(follower);
    let now = cluster.now;
    let before = cluster.hosts.sent.len();
    for id in [leader, follower] {
        cluster.at(id).handle_disk_failed(now);
    }
    let late = cluster.add(leader, 8);
    cluster.processes.retain(|id, _| [leader, follower].contains(id));
    cluster.run_for(LONG);
    let stopped = Some(Outcome::Refused(Refused::Stopped));
    assert_eq!(cluster.reply(leader, logged), Some(Outcome::Unknown));
    assert_eq!(cluster.reply(follower, sent), Some(Outcome::Unknown));
    assert_eq!(cluster.reply(follower, queued), stopped);
    assert_eq!(cluster.reply(follower, reading), stopped);
    assert_eq!(cluster.reply(leader, late), stopped);
    assert_eq!(cluster.hosts.sent.len(), before);
    for id in [leader, follower] {
        assert!(cluster.at(id).pending().is_empty());
        assert!(cluster.at(id).stopped().is_some());
        assert_eq!(cluster.at(id).next_tick(), None);
    }
}

#[test]
fn a_held_command_is_refused_if_its_room_comes_after_its_time_and_before_a_tick() {
    for (waited, outcome) in
        [(2_400, Outcome::Done(0)), (2_600, Outcome::Refused(Refused::Busy(Limit::Proposals)))]
    {
        let mut cluster = Cluster::new(1);
        let (id, now) = (cluster.elect(), cluster.now);
        cluster.at(id).handle_link(now, member(2), Some(1 << 20));
        let [_, held] = [300_000, 1].map(|bytes| cluster.at(id).propose(now, None, filler(bytes)));
        cluster.now = now.plus(Span::from_millis(waited));
        cluster.settle();
        assert_eq!(cluster.reply(id, held), Some(outcome));
    }
}
