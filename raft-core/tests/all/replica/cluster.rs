//! Three whole members.

use raft_core::replica::{Outcome, ReplicaConfig};
use raft_core::{Configuration, Limit, NodeId, ReadBasis, Refused, Span};

use super::world::{Command, World, is_forward, is_forward_answer, member};

const SHORT: Span = Span::from_millis(100);
const LONG: Span = Span::from_millis(20_000);

#[test]
fn anyone_proposes_and_anyone_queries() {
    let mut world = World::new(3);
    let leader = world.elect();
    let ids: Vec<u64> = world.nodes.keys().copied().collect();
    for (id, by) in ids.iter().zip([1, 10, 100]) {
        let ticket = world.propose(*id, None, by);
        assert_eq!(world.at(*id).pending(), [ticket]);
        world.pass(SHORT);
        assert!(matches!(world.reply(*id, ticket), Some(Outcome::Done(_))), "{:?}", world.reply(*id, ticket));
        assert!(world.at(*id).pending().is_empty());
    }
    assert_eq!(world.forwards().len(), 2, "only those that do not lead forward, once each");
    assert!(world.forwards().iter().all(|envelope| envelope.to == member(leader)));
    for id in ids {
        let ticket = world.query(id);
        world.pass(SHORT);
        assert_eq!(world.reply(id, ticket), Some(Outcome::Answer(111, ReadBasis::Round)));
    }
    world.assert_equal();
}

#[test]
fn a_lost_forward_is_sent_again_and_a_lost_answer_does_no_harm() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.loses = is_forward;
    let ticket = world.propose(follower, None, 5);
    world.pass(SHORT);
    assert_eq!(world.reply(follower, ticket), None);
    world.loses = is_forward_answer;
    world.pass(Span::from_millis(500));
    assert_eq!(world.reply(follower, ticket), Some(Outcome::Done(5)), "its own name in the entry ends it");
    assert!(world.forwards().len() >= 2);
    world.assert_equal();
}

#[test]
fn a_lost_burst_of_forwards_is_repeated_only_once_the_leader_answers() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.loses = is_forward;
    let tickets: Vec<_> = (0..200).map(|_| world.propose(follower, None, 1)).collect();
    world.pass(Span::from_millis(1_000));
    assert!((201..250).contains(&world.forwards().len()), "{}", world.forwards().len());
    world.loses = |_| false;
    world.pass(Span::from_millis(1_000));
    assert!(tickets.iter().all(|ticket| matches!(world.reply(follower, *ticket), Some(Outcome::Done(_)))));
    assert_eq!(world.at(leader).state().sum, 200);
}

#[test]
fn a_tick_before_the_poll_keeps_no_forward_back() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.pass(Span::from_millis(500));
    (0..20).for_each(|_| _ = world.propose(follower, None, 1));
    world.now = world.now.plus(world.config.forward_retry);
    let now = world.now;
    world.at(follower).tick(now);
    world.settle();
    assert_eq!(world.forwards().len(), 20);
}

#[test]
fn a_young_forward_does_not_wait_for_old_ones_and_its_answer_brings_them_in_order() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.loses = is_forward;
    (1..=20).for_each(|by| _ = world.propose(follower, None, by));
    world.pass(Span::from_millis(6_300));
    world.propose(follower, None, 0);
    world.settle();
    world.loses = |_| false;
    world.pass(Span::from_millis(300));
    let order: Vec<u64> = world.state(leader).history.iter().map(|it| it.1).collect();
    assert_eq!(order, (0..=20).collect::<Vec<u64>>());
}

#[test]
fn an_unanswered_forward_is_unknown_when_the_term_changes_and_never_goes_to_a_second_leader() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.loses = is_forward;
    let ticket = world.propose(follower, None, 5);
    world.settle();
    world.nodes.remove(&leader);
    let second = world.elect();
    assert_ne!(second, leader);
    world.pass(world.config.raft.heartbeat_interval);
    assert_eq!(world.reply(follower, ticket), Some(Outcome::Unknown), "soon, not at the deadline");
    world.loses = |_| false;
    world.pass(LONG);
    assert!(world.forwards().iter().all(|envelope| envelope.to == member(leader)));
    assert!(world.at(follower).pending().is_empty());
}

/// The command is lost on its way to a leader that hands over. That leader still says that it did not take it.
#[test]
fn a_leader_that_handed_over_says_what_it_took() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    let now = world.now;
    world.at(leader).transfer_leadership(now, Some(NodeId(follower))).expect("it leads");
    world.loses = is_forward;
    let ticket = world.propose(follower, None, 5);
    world.settle();
    assert!(!world.at(leader).raft().is_leader());
    world.loses = |_| false;
    world.pass(world.config.raft.heartbeat_interval);
    assert_eq!(world.reply(follower, ticket), Some(Outcome::Refused(Refused::LeaderChanged)));
}

#[test]
fn a_forward_without_an_answer_is_unknown_at_its_deadline() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.loses = is_forward;
    let ticket = world.propose(follower, None, 5);
    world.pass(Span(world.config.raft.proposal_timeout.0 - 1));
    assert_eq!(world.reply(follower, ticket), None);
    world.pass(SHORT);
    assert_eq!(world.reply(follower, ticket), Some(Outcome::Unknown));
}

#[test]
fn without_a_leader_or_without_forwarding_a_proposal_is_refused() {
    let mut world = World::new(3);
    let ticket = world.propose(1, None, 5);
    world.settle();
    assert_eq!(world.reply(1, ticket), Some(Outcome::Refused(Refused::NotLeader(None))));
    let founding = Configuration::of_voters((1..=3).map(member));
    let config = ReplicaConfig { forwarding: false, ..ReplicaConfig::default() };
    let mut world = World::found(config, founding, 3);
    let leader = world.elect();
    let follower = world.follower(leader);
    let ticket = world.propose(follower, None, 5);
    world.settle();
    let refused = Outcome::Refused(Refused::NotLeader(Some(member(leader))));
    assert_eq!(world.reply(follower, ticket), Some(refused));
}

#[test]
fn tickets_are_bounded() {
    let config = ReplicaConfig { tickets_max: 2, ..ReplicaConfig::default() };
    let mut world = World::found(config, Configuration::of_voters((1..=3).map(member)), 3);
    let leader = world.elect();
    let tickets: Vec<_> = (0..3).map(|_| world.propose(leader, None, 1)).collect();
    world.pass(SHORT);
    let busy = Outcome::Refused(Refused::Busy(Limit::Tickets));
    assert_eq!(world.reply(leader, tickets[2]), Some(busy));
    assert_eq!(world.reply(leader, tickets[1]), Some(Outcome::Done(2)));
}

#[test]
fn after_a_disk_failure_only_replies_come_out() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.loses = is_forward_answer;
    world.slow_disks = vec![1, 2, 3];
    let logged = world.propose(leader, None, 1);
    let sent = world.propose(follower, None, 2);
    world.settle();
    let queued = world.propose(follower, None, 4);
    let reading = world.query(follower);
    let now = world.now;
    let before = world.sent.len();
    for id in [leader, follower] {
        world.at(id).handle_disk_failed(now);
    }
    let late = world.propose(leader, None, 8);
    world.nodes.retain(|id, _| [leader, follower].contains(id));
    world.pass(LONG);
    let stopped = Some(Outcome::Refused(Refused::Stopped));
    assert_eq!(world.reply(leader, logged), Some(Outcome::Unknown));
    assert_eq!(world.reply(follower, sent), Some(Outcome::Unknown));
    assert_eq!(world.reply(follower, queued), stopped);
    assert_eq!(world.reply(follower, reading), stopped);
    assert_eq!(world.reply(leader, late), stopped);
    assert_eq!(world.sent.len(), before);
    for id in [leader, follower] {
        assert!(world.at(id).pending().is_empty());
        assert!(world.at(id).stopped().is_some());
        assert_eq!(world.at(id).next_tick(), None);
    }
}

#[test]
fn a_held_command_is_refused_if_its_room_comes_after_its_time_and_before_a_tick() {
    for (waited, outcome) in
        [(2_400, Outcome::Done(0)), (2_600, Outcome::Refused(Refused::Busy(Limit::Proposals)))]
    {
        let mut world = World::new(1);
        let (id, now) = (world.elect(), world.now);
        world.at(id).handle_link(now, member(2), Some(1 << 20));
        let [_, held] =
            [300_000, 1].map(|bytes| world.at(id).propose(now, None, Command::Pad("x".repeat(bytes))));
        world.now = now.plus(Span::from_millis(waited));
        world.settle();
        assert_eq!(world.reply(id, held), Some(outcome));
    }
}
