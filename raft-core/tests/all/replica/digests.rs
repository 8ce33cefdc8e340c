//! Members compare the digests of their states: the one that differs from a majority stops, and never another one.

use std::assert_matches;

use raft_core::journal::{OnDamage, StopMarker};
use raft_core::message::{Envelope, Message, StateDigest};
use raft_core::replica::{Outcome, ReplicaConfig, StopReason};
use raft_core::{Boot, Configuration, Index, LogId, Span, Term};

use super::snapshots::compacting;
use super::world::{World, identity, member};

const SHORT: Span = Span::from_millis(100);
const EVERY: u64 = 10;

fn of(founding: Configuration, servers: u64) -> World {
    World::found(ReplicaConfig { digest_every: EVERY, ..ReplicaConfig::default() }, founding, servers)
}

fn voters(count: u64) -> World {
    of(Configuration::of_voters((1..=count).map(member)), count)
}

fn is_digest(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::StateDigest(_))
}

/// Commits commands until the entry at `index` is applied everywhere.
fn apply_through(world: &mut World, leader: u64, index: u64) {
    while world.at(leader).applied() < Index(index) {
        world.propose(leader, None, 1);
        world.pass(Span::from_millis(1));
    }
    world.pass(SHORT);
}

/// The nodes that stopped because their state differs, with the index.
fn stopped(world: &World) -> Vec<(u64, u64)> {
    let at = |(id, node): (&u64, &super::world::Node)| match node.replica.stopped() {
        None => None,
        Some(StopReason::Differs { ours, theirs }) => {
            assert_eq!(ours.last, theirs.last);
            assert_ne!((ours.state, ours.sessions), (theirs.state, theirs.sessions));
            Some((*id, ours.last.index.0))
        }
        Some(other) => panic!("n{id} stopped: {other}"),
    };
    world.nodes.iter().filter_map(at).collect()
}

/// A message as a member sends it: no signature, and no proof but its sender's name.
fn digest_from(from: u64, to: u64, boot: u64, index: u64, state: u64) -> Envelope {
    let last = LogId { term: Term(1), index: Index(index) };
    Envelope {
        cluster: identity(from).cluster,
        epoch: identity(from).epoch,
        from: member(from),
        from_boot: Boot(boot),
        to: member(to),
        to_boot: Boot(0),
        message: Message::StateDigest(StateDigest { last, state, sessions: 0, method: 0 }),
    }
}

#[test]
fn all_take_the_digest_after_the_same_entries_however_these_come() {
    let mut world = voters(3);
    let leader = world.elect();
    let late = world.follower(leader);
    let node = world.nodes.remove(&late).unwrap();
    apply_through(&mut world, leader, 35);
    world.nodes.insert(late, node);
    // The late one applies everything at once.
    world.pass(Span::from_millis(1_000));
    world.assert_equal();
    for index in [10, 20, 30] {
        let digests: Vec<_> = (1..=3).map(|id| world.at(id).digest_at(Index(index))).collect();
        let first = digests[0].expect("all take one here");
        assert_eq!(digests, [Some(first); 3]);
        assert_eq!(first.last.index, Index(index));
        let history = &world.at(leader).state().history;
        let sum = history.iter().filter(|(at, _)| at.0 <= index).count() as u64;
        assert_eq!(first.state, sum, "of the state then, not of a later one");
    }
    assert_eq!(world.at(leader).digest_at(Index(34)), None);
}

#[test]
fn the_odd_replica_stops_and_the_others_go_on_whoever_it_is() {
    for odd in 1..=3 {
        let mut world = voters(3);
        let leader = world.elect();
        world.state_mut(odd).sum += 1;
        apply_through(&mut world, leader, 9);
        assert_eq!(stopped(&world), []);
        for _ in 0..3 {
            world.propose(leader, None, 1);
            world.pass(SHORT);
        }
        assert_eq!(stopped(&world), [(odd, EVERY)]);
        let text = world.at(odd).stopped().unwrap().to_string();
        assert!(text.contains("10") && text.contains("differs"), "{text}");
        assert_eq!(world.reports, [], "a majority knows who is right");

        world.nodes.remove(&odd);
        let leader = world.elect();
        let ticket = world.propose(leader, None, 1);
        apply_through(&mut world, leader, 40);
        assert_matches!(world.reply(leader, ticket), Some(Outcome::Done(_)));
        world.assert_equal();
    }
}

#[test]
fn without_a_majority_all_report_and_nobody_stops() {
    for (count, odd) in [(2, vec![1]), (3, vec![1, 2]), (4, vec![1, 2])] {
        let mut world = voters(count);
        let leader = world.elect();
        for id in odd {
            world.state_mut(id).sum += if count == 4 { 10 } else { 10 * id };
        }
        apply_through(&mut world, leader, EVERY);
        assert_eq!(stopped(&world), []);
        for id in 1..=count {
            assert!(world.reports.contains(&id), "n{id} of {count} is silent: {:?}", world.reports);
        }
    }
}

/// The third voter could decide, but it is down: it must not keep the two from reporting.
#[test]
fn a_voter_that_is_down_is_not_waited_for_and_decides_when_it_is_back() {
    let mut world = voters(3);
    let leader = world.elect();
    let (odd, down) = (world.follower(leader), 6 - leader - world.follower(leader));
    apply_through(&mut world, leader, EVERY);
    let node = world.nodes.remove(&down).unwrap();
    world.state_mut(odd).sum += 1;
    apply_through(&mut world, leader, 2 * EVERY);
    assert_eq!(world.reports, [], "it may only be late");
    apply_through(&mut world, leader, 3 * EVERY);
    assert!(world.reports.contains(&leader) && world.reports.contains(&odd));
    assert_eq!(stopped(&world), []);
    world.nodes.insert(down, node);
    world.pass(Span::from_millis(1_000));
    assert_eq!(stopped(&world), [(odd, 2 * EVERY)]);
}

#[test]
fn a_single_member_stops_nobody_whatever_it_sends() {
    let mut world = voters(3);
    let leader = world.elect();
    apply_through(&mut world, leader, 3 * EVERY);
    let victim = world.follower(leader);
    let own = world.at(victim).digest_at(Index(EVERY)).unwrap();
    for boot in 1..5 {
        for index in (EVERY..=10 * EVERY).step_by(EVERY as usize) {
            for state in [own.state + 1, own.state + 2, own.state + 1] {
                world.network.push_back(digest_from(leader, victim, boot, index, state));
            }
        }
    }
    // A server that is no member, and digests of entries that nobody has.
    world.network.push_back(digest_from(9, victim, 1, EVERY, own.state + 1));
    world.network.push_back(digest_from(leader, victim, 4, u64::MAX, 0));
    world.settle();
    assert_eq!(stopped(&world), []);
}

#[test]
fn learners_stop_too_and_do_not_count() {
    let founding = Configuration {
        learners: [member(3), member(4)].into_iter().collect(),
        ..Configuration::of_voters([member(1), member(2)])
    };
    // Both voters agree, and an odd learner hears it from both.
    let mut world = of(founding.clone(), 4);
    let leader = world.elect();
    world.state_mut(4).sum += 1;
    apply_through(&mut world, leader, EVERY);
    assert_eq!((stopped(&world), &world.reports[..]), (vec![(4, EVERY)], &[][..]));
    // Three of four agree, but only one of them is a voter.
    let mut world = of(founding, 4);
    let leader = world.elect();
    world.state_mut(leader).sum += 1;
    apply_through(&mut world, leader, EVERY);
    assert_eq!(stopped(&world), []);
    assert!((1..=4).all(|id| world.reports.contains(&id)));
}

#[test]
fn a_replay_leads_to_the_same_digests_and_cures_a_machine_whose_memory_failed() {
    let mut world = voters(3);
    let leader = world.elect();
    apply_through(&mut world, leader, EVERY);
    let before = world.at(leader).digest_at(Index(EVERY));
    world.state_mut(leader).sum += 1;
    apply_through(&mut world, leader, 2 * EVERY);
    assert_eq!(stopped(&world), [(leader, 2 * EVERY)]);
    world.nodes.get_mut(&leader).unwrap().files.remove(StopMarker::FILE);
    world.restart(leader);
    let next = world.elect();
    apply_through(&mut world, next, 3 * EVERY);
    assert_eq!(world.at(leader).digest_at(Index(EVERY)), before);
    world.assert_equal();
}

/// Nobody writes any more, so no further digest is due. The others answer the digest that the replay leads to.
#[test]
fn a_wrong_state_in_a_snapshot_is_found_at_the_restart_and_repaired_without_the_snapshot() {
    let mut world = voters(3);
    let leader = world.elect();
    let odd = world.follower(leader);
    apply_through(&mut world, leader, EVERY - 2);
    world.state_mut(odd).sum += 1;
    world.at(odd).take_snapshot();
    world.loses = is_digest;
    apply_through(&mut world, leader, EVERY);
    assert_eq!(stopped(&world), []);
    world.loses = |_| false;
    world.restart(odd);
    world.pass(Span::from_millis(1_000));
    assert_eq!(stopped(&world), [(odd, EVERY)]);

    let files = &mut world.nodes.get_mut(&odd).unwrap().files;
    files.remove(StopMarker::FILE);
    let before = files.len();
    files.retain(|name, _| !name.starts_with("snapshot-"));
    assert_eq!(files.len(), before - 1);
    world.on_damage = OnDamage::Abstain;
    world.restart(odd);
    world.pass(Span::from_millis(1_000));
    world.assert_equal();
}

/// Its state was wrong, and a snapshot replaced it. What the others say about the state of then comes too late.
#[test]
fn late_digests_of_a_state_that_a_snapshot_replaced_stop_nobody() {
    let mut world = compacting();
    let leader = world.elect();
    let odd = world.follower(leader);
    world.loses = is_digest;
    world.state_mut(odd).sum += 1;
    apply_through(&mut world, leader, 10);
    let wrong = world.at(odd).digest_at(Index(10));
    assert!(wrong.is_some() && wrong != world.at(leader).digest_at(Index(10)));
    let late: Vec<Envelope> = world.sent.iter().filter(|sent| is_digest(sent)).cloned().collect();
    let node = world.nodes.remove(&odd).unwrap();
    apply_through(&mut world, leader, 200);
    world.nodes.insert(odd, node);
    world.pass(Span::from_millis(2_000));
    assert!(world.at(odd).status().snapshot.index > Index(100));
    world.loses = |_| false;
    world.network.extend(late);
    world.pass(SHORT);
    apply_through(&mut world, leader, 220);
    world.assert_equal();
}

#[test]
fn the_comparison_can_be_turned_off() {
    let config = ReplicaConfig { digest_every: 0, ..ReplicaConfig::default() };
    let mut world = World::found(config, Configuration::of_voters((1..=3).map(member)), 3);
    let leader = world.elect();
    apply_through(&mut world, leader, 2 * EVERY);
    assert!(!world.sent.iter().any(is_digest));
}
