//! The replicated time: its stamps, what it promises, and wake-ups.

use std::assert_matches;
use std::time::Duration;

use raft_core::replica::command::split_stamp;
use raft_core::replica::{Outcome, ReplicaConfig, Time, replay_directory};
use raft_core::{Config, Configuration, Instant, Payload, Refused, Span};

use super::snapshots::compacting;
use super::world::{Clock, Command, Counter, World, member};

const SECOND: Span = Span::from_millis(1_000);

/// Turns the time on. Returns the leader.
fn timed(world: &mut World) -> u64 {
    let leader = world.elect();
    world.command(leader, Command::KeepTime);
    leader
}

fn with(raft: Config) -> World {
    let config = ReplicaConfig { raft, ..ReplicaConfig::default() };
    World::found(config, Configuration::of_voters((1..=3).map(member)), 3)
}

fn clock(world: &World, id: u64) -> &Clock {
    world.state(id).clock.as_ref().unwrap()
}

/// The time of a command that is proposed now, in milliseconds.
fn read_ms(world: &mut World, id: u64) -> u64 {
    let ticket = world.command(id, Command::Add(0));
    assert_matches!(world.reply(id, ticket), Some(Outcome::Done(_)));
    clock(world, id).moments.last().unwrap().time.as_micros() / 1_000
}

fn last_bytes(world: &mut World, id: u64) -> Vec<u8> {
    let raft = world.at(id).raft();
    match &raft.entries(raft.status().last.index).next().unwrap().payload {
        Payload::Command(bytes) => bytes.to_vec(),
        other => panic!("{other:?}"),
    }
}

/// These bytes are in logs.
#[test]
fn a_stamp_is_in_front_of_a_command_once_the_state_keeps_the_time() {
    let mut world = World::new(3);
    let leader = world.elect();
    world.command(leader, Command::Add(7)); // The first command has the shapes of its type.
    world.command(leader, Command::Add(7));
    let plain = last_bytes(&mut world, leader);
    assert_eq!(split_stamp(&plain), Ok((None, &plain[..])));
    world.command(leader, Command::KeepTime);
    world.pass(Span(300));
    world.command(leader, Command::Add(7));
    let stamped = last_bytes(&mut world, leader);
    assert_eq!(stamped, [&[0x7f, 0xac, 0x02], &plain[..]].concat());
    assert_eq!(split_stamp(&stamped), Ok((Some(Span(300)), &plain[..])));
    assert!(split_stamp(&stamped[..2]).is_err());
    world.command(leader, Command::Alarm(1_000));
    world.pass(SECOND);
    assert_eq!(last_bytes(&mut world, leader), [0x7f, 0xc0, 0x84, 0x3d], "a wake-up");
}

#[test]
fn whether_a_command_is_too_large_does_not_depend_on_its_stamp() {
    let mut world = World::new(3);
    let leader = timed(&mut world);
    for id in [leader, world.follower(leader)] {
        world.command(id, Command::Add(1));
        let shortest = split_stamp(&last_bytes(&mut world, id)).unwrap().1.len() as u64;
        let (now, bytes_max) = (world.now, shortest + 11);
        let limited = Config { command_bytes_max: bytes_max, ..Config::default() };
        for node in [id, leader] {
            world.at(node).reconfigure(now, limited.clone()).unwrap();
        }
        for pause in [Span(0), SECOND] {
            world.pass(pause);
            let [fits, longer] = [1, 128].map(|by| world.command(id, Command::Add(by)));
            assert_matches!(world.reply(id, fits), Some(Outcome::Done(_)));
            let refused = Refused::TooLarge { bytes: bytes_max + 1, bytes_max };
            assert_eq!(world.reply(id, longer), Some(Outcome::Refused(refused)));
        }
        let now = world.now;
        world.at(leader).reconfigure(now, Config::default()).unwrap();
    }
}

#[test]
fn each_command_gets_its_index_and_the_time_of_its_arrival_at_the_leader() {
    let mut world = World::new(3).detached();
    let leader = timed(&mut world);
    world.slow_machines = vec![1, 2, 3];
    for id in 1..=3 {
        world.pass(SECOND);
        world.command(id, Command::Add(1));
    }
    world.slow_machines.clear();
    world.pass(SECOND);
    world.assert_equal();
    let moments = clock(&world, leader).moments.iter().map(|now| (now.index, now.time.as_micros()));
    let indexes = world.state(leader).history.iter().map(|(index, _)| *index);
    assert!(moments.eq(indexes.zip([1_000_000, 2_000_000, 3_000_000])));
}

#[test]
fn a_new_leader_counts_from_the_last_command_that_it_has_applied() {
    let mut world = World::new(3);
    let leader = timed(&mut world);
    let began = world.now;
    world.pass(SECOND);
    assert_eq!(read_ms(&mut world, leader), 1_000);
    world.nodes.remove(&leader);
    let next = world.elect();
    assert_eq!(read_ms(&mut world, next), world.now.since(began).0 / 1_000);
}

#[test]
fn a_new_leader_with_stamps_that_it_has_not_applied_counts_no_time_twice() {
    let mut world = World::new(3).detached();
    let leader = timed(&mut world);
    world.slow_machines = vec![1, 2, 3];
    world.pass(SECOND);
    world.command(leader, Command::Add(1));
    world.nodes.remove(&leader);
    let next = world.elect();
    world.command(next, Command::Add(1));
    world.slow_machines.clear();
    world.pass(SECOND);
    assert_eq!(read_ms(&mut world, next), 2_000, "the election is lost");
}

#[test]
fn the_time_stands_still_while_the_cluster_is_down() {
    let mut world = World::new(3);
    let leader = timed(&mut world);
    world.pass(SECOND);
    assert_eq!(read_ms(&mut world, leader), 1_000);
    world.now = world.now.plus(Span::from_millis(3_600_000));
    (1..=3).for_each(|id| world.restart(id));
    let leader = world.elect();
    assert!((1_000..=1_100).contains(&read_ms(&mut world, leader)));
}

#[test]
fn a_clock_that_is_set_back_stops_nothing_and_one_that_jumps_ahead_takes_the_time_along() {
    let mut world = World::new(1);
    timed(&mut world);
    world.pass(SECOND);
    assert_eq!(read_ms(&mut world, 1), 1_000);
    world.now = Instant(0);
    assert_eq!(read_ms(&mut world, 1), 1_000);
    world.pass(SECOND);
    assert_eq!(read_ms(&mut world, 1), 2_000);
    world.now = world.now.plus(Span::from_millis(60_000));
    assert_eq!(read_ms(&mut world, 1), 62_000);
}

#[test]
fn a_wake_up_is_one_entry_at_its_time() {
    for mut world in [World::new(3), World::new(3).detached(), World::new(1).detached()] {
        let leader = timed(&mut world);
        world.command(leader, Command::Alarm(1_000));
        let last = world.at(leader).status().last.index;
        world.pass(Span(SECOND.0 - 1));
        assert_eq!(clock(&world, leader).rung, []);
        world.pass(Span::from_millis(2_000));
        assert_eq!(clock(&world, leader).rung, [Time::from_micros(SECOND.0)]);
        assert_eq!(world.at(leader).status().last.index, last.next());
        world.assert_equal();
    }
}

#[test]
fn a_wake_up_is_not_repeated_while_it_waits_for_the_state_machine() {
    let mut world = World::new(3).detached();
    let leader = timed(&mut world);
    world.command(leader, Command::Alarm(10));
    let last = world.at(leader).status().last.index;
    world.slow_machines = vec![leader];
    world.pass(SECOND);
    assert_eq!(world.at(leader).status().last.index, last.next());
}

#[test]
fn a_wake_up_comes_while_the_disk_is_low() {
    let mut world = World::new(1);
    timed(&mut world);
    world.command(1, Command::Alarm(10));
    world.at(1).handle_disk_low(true);
    world.pass(SECOND);
    assert_eq!(clock(&world, 1).rung.len(), 1);
}

#[test]
fn restarts_do_not_put_a_distant_wake_up_off_for_ever() {
    let mut world = World::new(1);
    timed(&mut world);
    world.command(1, Command::Alarm(60_000));
    for _ in 0..4 {
        world.restart(1);
        world.pass(Span::from_millis(25_000));
    }
    assert_eq!(clock(&world, 1).rung.len(), 1);
}

#[test]
fn a_quiet_cluster_wakes_its_state_machines_with_its_leader_and_without() {
    for is_gone in [false, true] {
        let mut world = with(Config { quiescence: true, ..Config::default() }).detached();
        let leader = timed(&mut world);
        let follower = world.follower(leader);
        world.command(leader, Command::Alarm(8_000));
        world.pass(Span::from_millis(7_000));
        assert!((1..=3).all(|id| world.at(id).raft().is_quiet()));
        if is_gone {
            world.nodes.remove(&leader);
        }
        world.pass(Span::from_millis(if is_gone { 3_000 } else { 1_000 }));
        let rung = &clock(&world, follower).rung;
        assert!(rung.len() == 1 && rung[0] >= Time::from_micros(8_000_000), "{rung:?}");
        if !is_gone {
            world.pass(Span::from_millis(7_000));
            assert!((1..=3).all(|id| world.at(id).next_tick().is_none()), "it is quiet again");
        }
    }
}

#[test]
fn a_quiet_cluster_with_a_distant_deadline_rarely_wakes_and_rolling_restarts_lose_no_time() {
    const HOUR_MS: u64 = 3_600_000;
    let mut world = with(Config { quiescence: true, ..Config::default() }).detached();
    let leader = timed(&mut world);
    world.command(leader, Command::Alarm(24 * HOUR_MS));
    let before = world.at(leader).raft().status().last;
    world.pass(Span::from_millis(HOUR_MS));
    assert_eq!(world.at(leader).raft().status().last, before);
    for id in [world.follower(leader), leader] {
        world.restart(id);
        world.pass(Span::from_millis(5_000));
    }
    world.pass(Span::from_millis(23 * HOUR_MS));
    assert_eq!(clock(&world, leader).rung.len(), 1);
    assert!(world.at(leader).raft().status().last.index.0 < before.index.0 + 150);
}

#[test]
fn a_stored_log_gives_the_same_times_again() {
    let mut world = compacting();
    let leader = timed(&mut world);
    world.open_session(leader);
    for ms in 0..42 {
        world.command(leader, Command::Alarm(ms));
        world.pass(Span::from_millis(60));
    }
    let replayed = replay_directory(&world.nodes[&leader].files, Counter::default(), &world.config).unwrap();
    assert!(replayed.snapshot.is_some() && replayed.commands > 0, "{replayed:?}");
    assert_eq!(&replayed.state, world.state(leader));
    assert_eq!(clock(&world, leader).rung.len(), 42);
}

#[test]
fn times_saturate() {
    let (early, end) = (Time::from_micros(5), Time::from_micros(u64::MAX));
    assert_eq!(early + Duration::MAX, end);
    assert_eq!(early.since(end), Duration::ZERO);
    assert_eq!((early + Duration::from_secs(1)).since(early), Duration::from_secs(1));
}
