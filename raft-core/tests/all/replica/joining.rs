//! Data that the first member has brought along reaches every later member, under seeded faults.

use raft_core::message::Envelope;
use raft_core::replica::{Outcome, ReplicaConfig};
use raft_core::{Configuration, Span, Target};

use super::dice::Dice;
use super::world::{World, is_comparison, member};

const BROUGHT: u64 = 1_000_000;
const NODES: u64 = 4;

/// Asks each node that leads for these voters, and for all other nodes as learners.
fn change_voters(world: &mut World, is_voter: impl Fn(u64) -> bool) {
    for id in 1..=NODES {
        let members = |votes| (1..=NODES).filter(|id| is_voter(*id) == votes).map(member).collect();
        let (now, target) =
            (world.now, Target { voters: members(true), learners: members(false), ..Target::default() });
        _ = world.at(id).change_membership(now, target);
    }
}

fn assert_no_answer_lacks_the_data(world: &World, seed: u64) {
    for (id, node) in &world.nodes {
        assert_eq!(node.replica.stopped(), None, "seed {seed}, node {id}");
        for outcome in node.replies.values() {
            if let Outcome::Done(sum) | Outcome::Answer(sum, _) = outcome {
                assert!(*sum >= BROUGHT, "seed {seed}: node {id} has answered {sum}");
            }
        }
    }
}

fn run(seed: u64) {
    let mut dice = Dice(seed);
    let snapshot_after_bytes = [100, 1 << 20][dice.roll(2) as usize];
    let mut config = ReplicaConfig {
        snapshot_after_bytes,
        digest_every: [2, 4_096][dice.roll(2) as usize],
        ..ReplicaConfig::default()
    };
    config.raft.quiescence = dice.roll(2) == 0;
    let mut world = World::found(config, Configuration::of_voters([member(1)]), NODES);
    (world.initial_sum, world.is_detached, world.dice) = (BROUGHT, dice.roll(2) == 0, Some(Dice(!seed)));
    (1..=NODES).for_each(|id| world.restart(id));
    for _ in 0..40 {
        let (id, now) = (1 + dice.roll(NODES), world.now);
        // Without comparisons, a new member stays in the state that is under test.
        if dice.roll(8) == 0 {
            world.loses = [is_comparison, |_: &Envelope| false][dice.roll(2) as usize];
        }
        match dice.roll(10) {
            0 => world.restart(id),
            1 => world.cut_off = vec![id],
            2 => world.cut_off.clear(),
            3 | 4 => {
                let voters = dice.roll(1 << NODES) << 1;
                change_voters(&mut world, |id| voters >> id & 1 == 1);
            }
            5 => _ = world.at(id).transfer_leadership(now, None),
            6 | 7 => _ = world.propose(id, None, 1),
            _ => _ = world.query(id),
        }
        world.pass(Span::from_millis([0, 1, 30, 300][dice.roll(4) as usize]));
        assert_no_answer_lacks_the_data(&world, seed);
    }
    world.cut_off.clear();
    world.loses = |_| false;
    for _ in 0..4 {
        change_voters(&mut world, |_| true);
        world.pass(Span::from_millis(2_500));
    }
    assert_no_answer_lacks_the_data(&world, seed);
    for id in 1..=NODES {
        assert!(world.state(id).sum >= BROUGHT && !world.at(id).is_joining(), "seed {seed}, node {id}");
    }
}

#[test]
fn no_member_answers_without_the_data_of_the_first_member() {
    (0..300).for_each(run);
}
