//! The members compare their states soon after a write, whatever is lost, and are silent about them otherwise.

use std::assert_matches;

use raft_core::message::Envelope;
use raft_core::replica::{Outcome, ReplicaConfig, StopReason};
use raft_core::{Configuration, Span, Target};

use super::world::{World, is_comparison, member};

/// Four election timeouts.
const INTERVAL: Span = Span::from_millis(1_200);

fn differing(world: &World) -> Vec<u64> {
    let differs = |id: &u64| matches!(world.nodes[id].replica.stopped(), Some(StopReason::Differs { .. }));
    world.nodes.keys().copied().filter(differs).collect()
}

fn worlds() -> [World; 2] {
    [World::new(3), World::new(3).detached()]
}

fn make_wrong(world: &mut World, id: u64) {
    world.is_tampered = true;
    match &mut world.nodes.get_mut(&id).unwrap().applier {
        Some(applier) => applier.state_mut().sum += 500,
        None => world.state_mut(id).sum += 500,
    }
}

#[test]
fn one_write_is_compared_within_the_interval_and_adds_no_entry() {
    for odd in 1..=3 {
        for mut world in worlds() {
            let leader = world.elect();
            make_wrong(&mut world, odd);
            world.propose(leader, None, 1);
            let last = world.at(leader).status().last;
            world.pass(INTERVAL);
            assert_eq!(differing(&world), [odd]);
            assert_eq!(world.at(odd).status().last, last);
        }
    }
}

#[test]
fn a_steady_load_is_compared_too() {
    for mut world in worlds() {
        let leader = world.elect();
        let odd = world.follower(leader);
        make_wrong(&mut world, odd);
        for _ in 0..130 {
            world.propose(leader, None, 1);
            world.pass(Span::from_millis(10));
        }
        assert_eq!(differing(&world), [odd]);
    }
}

#[test]
fn an_idle_cluster_compares_once() {
    for mut world in worlds() {
        let leader = world.elect();
        world.propose(leader, None, 1);
        world.pass(Span::from_millis(20_000));
        assert_eq!(world.sent.iter().filter(|sent| is_comparison(sent)).count(), 2 + 6);
    }
}

#[test]
fn a_quiescent_cluster_compares_as_it_falls_quiet_and_then_needs_no_tick() {
    let mut config = ReplicaConfig::default();
    config.raft.quiescence = true;
    let feature_level = raft_core::FeatureLevel::LATEST;
    let founding = Configuration { feature_level, ..Configuration::of_voters((1..=3).map(member)) };
    let mut world = World::found(config, founding, 3);
    let leader = world.elect();
    world.propose(leader, None, 1);
    world.pass(Span::from_millis(400));
    let applied = world.at(leader).applied();
    for id in 1..=3 {
        assert!(world.at(id).digest_at(applied).is_some());
        assert_eq!(world.at(id).next_tick(), None);
    }
}

#[test]
fn a_wrong_member_that_has_missed_a_round_asks_for_another() {
    let mut world = World::new(3);
    let leader = world.elect();
    let odd = world.follower(leader);
    make_wrong(&mut world, odd);
    world.loses = [
        |sent: &Envelope| is_comparison(sent) && sent.to == member(1),
        |sent: &Envelope| is_comparison(sent) && sent.to == member(2),
    ][odd as usize - 1];
    world.propose(leader, None, 1);
    world.pass(Span::from_millis(10_000));
    assert_eq!(differing(&world), []);
    world.loses = |_| false;
    world.pass(Span::from_millis(21_000));
    assert_eq!(differing(&world), [odd]);
}

#[test]
fn a_new_member_neither_answers_nor_votes_before_its_state_is_the_leaders() {
    for is_detached in [false, true] {
        let world = World::found(ReplicaConfig::default(), Configuration::of_voters([member(1)]), 2);
        let mut world = if is_detached { world.detached() } else { world };
        make_wrong(&mut world, 1);
        world.loses = is_comparison;
        world.pass(INTERVAL);
        let (now, voters) = (world.now, [member(1), member(2)].into_iter().collect());
        world.at(1).change_membership(now, Target { voters, ..Target::default() }).unwrap();
        world.pass(INTERVAL);
        let (query, command) = (world.query(2), world.propose(2, None, 0));
        world.pass(Span::from_millis(300));
        assert_eq!((world.reply(2, query), world.reply(2, command)), (None, None));
        assert!(!world.at(1).raft().configuration().is_voter(member(2)));

        world.loses = |_| false;
        world.pass(Span::from_millis(3_000));
        assert_matches!(world.reply(2, query), Some(Outcome::Answer(500, _)));
        assert_eq!(world.reply(2, command), Some(Outcome::Done(500)));
        assert!(world.at(1).raft().configuration().is_voter(member(2)));
        world.assert_equal();
    }
}

#[test]
fn a_new_member_is_admitted_by_a_leader_that_compares_nothing() {
    let mut world = World::found(ReplicaConfig::default(), Configuration::of_voters([member(1)]), 2);
    world.config.digest_every = 0;
    world.restart(1);
    world.pass(INTERVAL);
    let (now, voters) = (world.now, [member(1), member(2)].into_iter().collect());
    world.at(1).change_membership(now, Target { voters, ..Target::default() }).unwrap();
    world.pass(INTERVAL);
    assert!(world.at(2).raft().configuration().is_voter(member(2)) && !world.at(2).is_joining());
}
