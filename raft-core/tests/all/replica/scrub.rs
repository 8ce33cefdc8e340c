//! Damage is found while the node runs, and a snapshot of its own state replaces the file.

use raft_core::journal::{Directory, Files, OnDamage, Recovery, SECTOR_BYTES};
use raft_core::replica::{Outcome, ReplicaConfig, Scrubber};
use raft_core::{Configuration, Instant, Span};

use super::world::{Command, World, member};

const SECTOR: usize = SECTOR_BYTES as usize;

/// A cluster whose nodes have a snapshot, and several segments. With `tail`, so many commands follow the snapshot.
fn used(voters: u64, tail: u64) -> (World, u64) {
    let mut world =
        World::found(ReplicaConfig::default(), Configuration::of_voters((1..=voters).map(member)), voters);
    world.journal.segment_bytes = 8 * SECTOR_BYTES;
    (1..=voters).for_each(|id| world.restart(id));
    let leader = world.elect();
    add(&mut world, leader, 8);
    (1..=voters).for_each(|id| world.at(id).take_snapshot());
    add(&mut world, leader, tail);
    (world, leader)
}

fn add(world: &mut World, id: u64, count: u64) {
    world.settle();
    (0..count).for_each(|_| _ = world.command(id, Command::Add(1)));
    world.pass(Span::from_millis(200));
}

/// One round. Returns the damaged files.
fn scrub(world: &mut World, id: u64) -> Vec<String> {
    let (mut scrubber, mut found) = (Scrubber::new(world.now), Vec::new());
    while scrubber.rounds() == 0 {
        let (now, node) = (scrubber.next_tick().unwrap(), world.nodes.get_mut(&id).unwrap());
        let Some(job) = scrubber.poll(now, &node.replica) else { continue };
        let scrubbed = job.run(&mut |file, offset, bytes| node.files.read(file, offset, bytes));
        let damaged =
            scrubber.finish(now, scrubbed, &node.replica).inspect(|damaged| node.replica.repair(damaged));
        found.extend(damaged.map(|damaged| damaged.name()));
        world.settle();
    }
    found
}

/// The sectors of the log and the snapshot that hold something.
fn written(files: &Files) -> Vec<(String, usize)> {
    let files =
        files.iter().filter(|(name, _)| name.starts_with("segment-") || name.starts_with("snapshot-"));
    let places =
        files.flat_map(|(name, bytes)| (0..bytes.len()).step_by(SECTOR).map(move |at| (name, bytes, at)));
    let used = places.filter(|(_, bytes, at)| bytes[*at..at + SECTOR] != [0; SECTOR]);
    used.map(|(name, _, at)| (name.clone(), at)).collect()
}

fn sector<'a>(world: &'a mut World, id: u64, (name, at): &(String, usize)) -> &'a mut [u8] {
    &mut world.nodes.get_mut(&id).unwrap().files.get_mut(name).unwrap()[*at..at + SECTOR]
}

#[test]
fn each_damaged_sector_of_an_idle_only_voter_is_found_and_replaced() {
    for (tail, is_detached) in [(0, false), (5, false), (5, true)] {
        let world = || if is_detached { used(1, tail).0.detached() } else { used(1, tail).0 };
        let mut whole = world();
        whole.elect();
        assert_eq!(scrub(&mut whole, 1), [""; 0]);
        let places = written(&whole.nodes[&1].files);
        assert!(places.len() > 15, "{places:?}");
        for (number, place) in places.iter().enumerate() {
            let mut world = world();
            world.elect();
            if number % 2 == 0 {
                sector(&mut world, 1, place)[70] ^= 4
            } else {
                sector(&mut world, 1, place).fill(0)
            }
            assert_eq!(scrub(&mut world, 1), std::slice::from_ref(&place.0), "{place:?}");
            assert!(!world.nodes[&1].files.contains_key(&place.0), "{place:?}");
            assert_eq!(scrub(&mut world, 1), [""; 0]);
            world.restart(1);
            world.elect();
            assert_eq!(world.state(1).sum, 8 + tail, "{place:?}");
        }
    }
}

#[test]
fn damage_at_every_member_costs_neither_the_leader_nor_the_quorum_after_a_restart() {
    let (mut world, leader) = used(3, 5);
    let term = world.at(leader).raft().term();
    for id in 1..=3 {
        written(&world.nodes[&id].files).iter().for_each(|place| sector(&mut world, id, place).fill(0xFF));
        assert!(Recovery::start(world.journal.clone(), &world.nodes[&id].files, OnDamage::Refuse).is_err());
    }
    (1..=3).for_each(|id| assert!(!scrub(&mut world, id).is_empty()));
    let ticket = world.command(leader, Command::Add(1));
    assert_eq!(
        (world.reply(leader, ticket), world.at(leader).raft().term()),
        (Some(Outcome::Done(14)), term)
    );
    (1..=3).for_each(|id| world.restart(id));
    let leader = world.elect();
    add(&mut world, leader, 1);
    world.assert_equal();
    assert_eq!(world.state(1).sum, 15);
}

#[test]
fn a_follower_that_lacks_the_entries_of_a_damaged_segment_gets_the_snapshot() {
    let (mut world, leader) = used(3, 0);
    world.cut_off.push(world.follower(leader));
    add(&mut world, leader, 5);
    let last =
        written(&world.nodes[&leader].files).into_iter().rfind(|(name, _)| name.starts_with("segment-"));
    sector(&mut world, leader, &last.unwrap()).fill(0);
    assert_eq!(scrub(&mut world, leader).len(), 1);
    world.cut_off.clear();
    world.pass(Span::from_millis(2_000));
    world.assert_equal();
}

#[test]
fn a_file_that_is_removed_under_a_job_is_not_damaged() {
    let (mut world, _) = used(1, 5);
    let mut scrubber = Scrubber::new(Instant(0));
    let now = scrubber.next_tick().unwrap();
    let job = scrubber.poll(now, world.at(1)).unwrap();
    world.at(1).take_snapshot();
    world.settle();
    let scrubbed = job.run(&mut |file, offset, bytes| world.nodes[&1].files.read(file, offset, bytes));
    assert_eq!(scrubber.finish(now, scrubbed, world.at(1)), None);
}

#[test]
fn a_round_keeps_its_rate_and_its_pause() {
    let (mut world, _) = used(1, 5);
    let (mut scrubber, mut bytes, mut now) = (Scrubber::new(Instant(0)), 0, Instant(7));
    assert_eq!(scrubber.next_tick(), Some(Instant(0).plus(Scrubber::PAUSE)));
    scrubber.set_pace(now, 1_000, Span(5));
    while let Some(job) = scrubber.poll(now, world.at(1)) {
        assert!(scrubber.next_tick().is_none() && scrubber.poll(Instant(u64::MAX), world.at(1)).is_none());
        let scrubbed = job.run(&mut |file, offset, bytes| world.nodes[&1].files.read(file, offset, bytes));
        bytes += scrubbed.bytes();
        assert_eq!(scrubber.finish(now, scrubbed, world.at(1)), None);
        assert!(scrubber.poll(now, world.at(1)).is_none());
        now = scrubber.next_tick().unwrap();
    }
    assert!(bytes >= (written(&world.nodes[&1].files).len() * SECTOR) as u64);
    assert_eq!((now, scrubber.next_tick()), (Instant(7 + bytes * 1_000), Some(now.plus(Span(5)))));
    scrubber.set_pace(now, 0, Span(5));
    assert_eq!(scrubber.next_tick(), None);
}

#[test]
fn damage_behind_the_last_batch_that_a_start_would_refuse_is_found() {
    for is_cut in [false, true] {
        let (mut world, _) = used(1, 4);
        let (name, at) = written(&world.nodes[&1].files)
            .into_iter()
            .rfind(|(name, _)| name.starts_with("segment-"))
            .unwrap();
        let files = &mut world.nodes.get_mut(&1).unwrap().files;
        let bytes = files.get_mut(&name).unwrap();
        if is_cut {
            bytes.truncate(at + 2 * SECTOR)
        } else {
            bytes[at + SECTOR] ^= 1
        }
        assert!(Recovery::start(world.journal.clone(), files, OnDamage::Refuse).is_err());
        assert_eq!(scrub(&mut world, 1), [name]);
        world.restart(1);
    }
}
