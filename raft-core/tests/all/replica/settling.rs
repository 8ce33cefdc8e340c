//! A query settles the earlier commands of its member whose outcome is unknown.

use raft_core::Span;
use raft_core::message::Envelope;
use raft_core::replica::{Outcome, Ticket};

use super::world::{World, is_forward};

const SHORT: Span = Span::from_millis(300);

fn worlds() -> [World; 2] {
    [World::new(3), World::new(3).detached()]
}

fn answer(world: &World, id: u64, query: Ticket) -> Option<u64> {
    world.reply(id, query).map(|outcome| match outcome {
        Outcome::Answer(sum, _) => sum,
        other => panic!("{other:?}"),
    })
}

/// Nothing is committed from now on, but the followers still confirm reads.
fn stall_followers(world: &mut World, leader: u64) {
    world.pass(SHORT);
    world.slow_disks = (1..=3).filter(|id| *id != leader).collect();
}

/// Queries a member while the disks stall, and checks that the answer waits for the command that adds 5.
fn assert_query_waits(world: &mut World, id: u64) {
    let query = world.query(id);
    world.pass(SHORT);
    assert_eq!(answer(world, id, query), None);
    world.slow_disks.clear();
    world.pass(SHORT);
    assert_eq!(answer(world, id, query), Some(5));
}

/// Returns the forward of a command that adds 5. The network has not delivered it.
fn delayed_forward(world: &mut World, follower: u64) -> (Ticket, Envelope) {
    world.loses = is_forward;
    let command = world.propose(follower, None, 5);
    world.settle();
    (command, world.forwards()[0].clone())
}

/// Checks that the command is missing from a query, and stays so when its forward arrives.
fn assert_never_applied(world: &mut World, follower: u64, forward: Envelope) {
    world.loses = |_| false;
    let query = world.query(follower);
    world.settle();
    assert_eq!(answer(world, follower, query), Some(0));
    world.network.push_back(forward);
    world.pass(SHORT);
    assert_eq!(world.state(follower).sum, 0);
}

#[test]
fn a_query_waits_for_an_uncommitted_command_that_has_timed_out() {
    for mut world in worlds() {
        let leader = world.elect();
        stall_followers(&mut world, leader);
        let command = world.propose(leader, None, 5);
        world.pass(Span(world.config.raft.proposal_timeout.0 + SHORT.0));
        assert_eq!(world.reply(leader, command), Some(Outcome::Unknown));
        assert_query_waits(&mut world, leader);
    }
}

#[test]
fn a_query_waits_for_an_abandoned_command_but_not_for_an_awaited_one() {
    for mut world in worlds() {
        let leader = world.elect();
        stall_followers(&mut world, leader);
        let (command, concurrent) = (world.propose(leader, None, 5), world.query(leader));
        world.at(leader).abandon(command);
        world.pass(SHORT);
        assert_eq!(answer(&world, leader, concurrent), Some(0));
        assert_query_waits(&mut world, leader);

        let (last, query) = (world.at(leader).status().last, world.query(leader));
        world.pass(SHORT);
        assert_eq!(answer(&world, leader, query), Some(5));
        assert_eq!(world.at(leader).status().last, last, "later queries write nothing");
    }
}

#[test]
fn a_forward_that_arrives_after_the_query_is_never_applied() {
    for mut world in worlds() {
        let leader = world.elect();
        let follower = world.follower(leader);
        let (command, forward) = delayed_forward(&mut world, follower);
        world.pass(Span(world.config.raft.proposal_timeout.0 + SHORT.0));
        assert_eq!(world.reply(follower, command), Some(Outcome::Unknown));
        assert_never_applied(&mut world, follower, forward);
    }
}

#[test]
fn a_barrier_does_not_settle_a_command_that_was_sent_after_it() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    let (first, _) = delayed_forward(&mut world, follower);
    world.at(follower).abandon(first);
    world.query(follower);
    world.settle();
    let second = world.propose(follower, None, 7);
    world.settle();
    world.at(follower).abandon(second);
    let query = world.query(follower);
    let [_, barrier, late] = world.forwards().into_iter().cloned().collect::<Vec<_>>().try_into().unwrap();

    world.loses = |_| false;
    world.network.push_back(barrier);
    world.settle();
    assert_eq!(answer(&world, follower, query), Some(0));
    assert_never_applied(&mut world, follower, late);
}

#[test]
fn a_query_waits_for_an_uncommitted_command_from_before_a_restart() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.pass(SHORT);
    world.slow_disks = (1..=3).filter(|id| *id != follower).collect();
    world.propose(follower, None, 5);
    world.settle();
    world.restart(follower);
    world.pass(SHORT);
    assert_query_waits(&mut world, follower);
}
