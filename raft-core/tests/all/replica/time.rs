//! The replicated time: its stamps, what it promises, and wake-ups.

use std::assert_matches;
use std::time::Duration;

use raft_core::replica::command::split_stamp;
use raft_core::replica::{Outcome, ReplicaConfig, Time, replay_directory};
use raft_core::{Config, Instant, Payload, Refused, Span};

use super::compacting;
use crate::cluster::{Clock, Cluster, Command, Counter};

const SECOND: Span = Span::from_millis(1_000);

/// Turns the time on. Returns the leader.
fn timed(cluster: &mut Cluster) -> u64 {
    let leader = cluster.elect();
    cluster.submit(leader, Command::KeepTime);
    leader
}

fn with(raft: Config) -> Cluster {
    let config = ReplicaConfig { raft, ..ReplicaConfig::default() };
    Cluster::with_config(3, config)
}

fn clock(cluster: &Cluster, id: u64) -> &Clock {
    cluster.state(id).clock.as_ref().unwrap()
}

/// The time of a command that is proposed now, in milliseconds.
fn read_ms(cluster: &mut Cluster, id: u64) -> u64 {
    let ticket = cluster.submit(id, Command::Add(0));
    assert_matches!(cluster.reply(id, ticket), Some(Outcome::Done(_)));
    clock(cluster, id).moments.last().unwrap().time.as_micros() / 1_000
}

fn last_bytes(cluster: &mut Cluster, id: u64) -> Vec<u8> {
    let raft = cluster.at(id).raft();
    match &raft.entries(raft.status().last.index).next().unwrap().payload {
        Payload::Command(bytes) => bytes.to_vec(),
        other => panic!("{other:?}"),
    }
}

/// These bytes are in logs.
#[test]
fn a_stamp_is_in_front_of_a_command_once_the_state_keeps_the_time() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.submit(leader, Command::Add(7)); // The first command has the shapes of its type.
    cluster.submit(leader, Command::Add(7));
    let plain = last_bytes(&mut cluster, leader);
    assert_eq!(split_stamp(&plain), Ok((None, &plain[..])));
    cluster.submit(leader, Command::KeepTime);
    cluster.run_for(Span(300));
    cluster.submit(leader, Command::Add(7));
    let stamped = last_bytes(&mut cluster, leader);
    assert_eq!(stamped, [&[0x7f, 0xac, 0x02], &plain[..]].concat());
    assert_eq!(split_stamp(&stamped), Ok((Some(Span(300)), &plain[..])));
    assert!(split_stamp(&stamped[..2]).is_err());
    cluster.submit(leader, Command::Alarm(1_000));
    cluster.run_for(SECOND);
    assert_eq!(last_bytes(&mut cluster, leader), [0x7f, 0xc0, 0x84, 0x3d], "a wake-up");
}

#[test]
fn whether_a_command_is_too_large_does_not_depend_on_its_stamp() {
    let mut cluster = Cluster::new(3);
    let leader = timed(&mut cluster);
    for id in [leader, cluster.follower(leader)] {
        cluster.submit(id, Command::Add(1));
        let shortest = split_stamp(&last_bytes(&mut cluster, id)).unwrap().1.len() as u64;
        let (now, bytes_max) = (cluster.now, shortest + 11);
        let limited = Config { command_bytes_max: bytes_max, ..Config::default() };
        for node in [id, leader] {
            cluster.at(node).reconfigure(now, limited.clone()).unwrap();
        }
        for pause in [Span(0), SECOND] {
            cluster.run_for(pause);
            let [fits, longer] = [1, 128].map(|by| cluster.submit(id, Command::Add(by)));
            assert_matches!(cluster.reply(id, fits), Some(Outcome::Done(_)));
            let refused = Refused::TooLarge { bytes: bytes_max + 1, bytes_max };
            assert_eq!(cluster.reply(id, longer), Some(Outcome::Refused(refused)));
        }
        let now = cluster.now;
        cluster.at(leader).reconfigure(now, Config::default()).unwrap();
    }
}

#[test]
fn each_command_gets_its_index_and_the_time_of_its_arrival_at_the_leader() {
    let mut cluster = Cluster::new(3).detached();
    let leader = timed(&mut cluster);
    cluster.hosts.stalled_appliers = vec![1, 2, 3];
    for id in 1..=3 {
        cluster.run_for(SECOND);
        cluster.submit(id, Command::Add(1));
    }
    cluster.hosts.stalled_appliers.clear();
    cluster.run_for(SECOND);
    cluster.assert_converged();
    let moments = clock(&cluster, leader).moments.iter().map(|now| (now.index, now.time.as_micros()));
    let indexes = cluster.state(leader).history.iter().map(|(index, _)| *index);
    assert!(moments.eq(indexes.zip([1_000_000, 2_000_000, 3_000_000])));
}

#[test]
fn a_new_leader_counts_from_the_last_command_that_it_has_applied() {
    let mut cluster = Cluster::new(3);
    let leader = timed(&mut cluster);
    let began = cluster.now;
    cluster.run_for(SECOND);
    assert_eq!(read_ms(&mut cluster, leader), 1_000);
    cluster.crash(leader);
    let next = cluster.elect();
    assert_eq!(read_ms(&mut cluster, next), cluster.now.since(began).0 / 1_000);
}

#[test]
fn a_new_leader_with_stamps_that_it_has_not_applied_counts_no_time_twice() {
    let mut cluster = Cluster::new(3).detached();
    let leader = timed(&mut cluster);
    cluster.hosts.stalled_appliers = vec![1, 2, 3];
    cluster.run_for(SECOND);
    cluster.submit(leader, Command::Add(1));
    cluster.crash(leader);
    let next = cluster.elect();
    cluster.submit(next, Command::Add(1));
    cluster.hosts.stalled_appliers.clear();
    cluster.run_for(SECOND);
    assert_eq!(read_ms(&mut cluster, next), 2_000, "the election is lost");
}

#[test]
fn the_time_stands_still_while_the_cluster_is_down() {
    let mut cluster = Cluster::new(3);
    let leader = timed(&mut cluster);
    cluster.run_for(SECOND);
    assert_eq!(read_ms(&mut cluster, leader), 1_000);
    cluster.now = cluster.now.plus(Span::from_millis(3_600_000));
    (1..=3).for_each(|id| cluster.start(id));
    let leader = cluster.elect();
    assert!((1_000..=1_100).contains(&read_ms(&mut cluster, leader)));
}

#[test]
fn a_clock_that_is_set_back_stops_nothing_and_one_that_jumps_ahead_takes_the_time_along() {
    let mut cluster = Cluster::new(1);
    timed(&mut cluster);
    cluster.run_for(SECOND);
    assert_eq!(read_ms(&mut cluster, 1), 1_000);
    cluster.now = Instant(0);
    assert_eq!(read_ms(&mut cluster, 1), 1_000);
    cluster.run_for(SECOND);
    assert_eq!(read_ms(&mut cluster, 1), 2_000);
    cluster.now = cluster.now.plus(Span::from_millis(60_000));
    assert_eq!(read_ms(&mut cluster, 1), 62_000);
}

#[test]
fn a_wake_up_is_one_entry_at_its_time() {
    for mut cluster in [Cluster::new(3), Cluster::new(3).detached(), Cluster::new(1).detached()] {
        let leader = timed(&mut cluster);
        cluster.submit(leader, Command::Alarm(1_000));
        let last = cluster.at(leader).status().last.index;
        cluster.run_for(Span(SECOND.0 - 1));
        assert_eq!(clock(&cluster, leader).rung, []);
        cluster.run(2_000);
        assert_eq!(clock(&cluster, leader).rung, [Time::from_micros(SECOND.0)]);
        assert_eq!(cluster.at(leader).status().last.index, last.next());
        cluster.assert_converged();
    }
}

#[test]
fn a_wake_up_is_not_repeated_while_it_waits_for_the_state_machine() {
    let mut cluster = Cluster::new(3).detached();
    let leader = timed(&mut cluster);
    cluster.submit(leader, Command::Alarm(10));
    let last = cluster.at(leader).status().last.index;
    cluster.hosts.stalled_appliers = vec![leader];
    cluster.run_for(SECOND);
    assert_eq!(cluster.at(leader).status().last.index, last.next());
}

#[test]
fn a_wake_up_comes_while_the_disk_is_low() {
    let mut cluster = Cluster::new(1);
    timed(&mut cluster);
    cluster.submit(1, Command::Alarm(10));
    cluster.at(1).handle_disk_low(true);
    cluster.run_for(SECOND);
    assert_eq!(clock(&cluster, 1).rung.len(), 1);
}

#[test]
fn restarts_do_not_put_a_distant_wake_up_off_for_ever() {
    let mut cluster = Cluster::new(1);
    timed(&mut cluster);
    cluster.submit(1, Command::Alarm(60_000));
    for _ in 0..4 {
        cluster.start(1);
        cluster.run(25_000);
    }
    assert_eq!(clock(&cluster, 1).rung.len(), 1);
}

#[test]
fn a_quiet_cluster_wakes_its_state_machines_with_its_leader_and_without() {
    for is_gone in [false, true] {
        let mut cluster = with(Config { quiescence: true, ..Config::default() }).detached();
        let leader = timed(&mut cluster);
        let follower = cluster.follower(leader);
        cluster.submit(leader, Command::Alarm(8_000));
        cluster.run(7_000);
        assert!((1..=3).all(|id| cluster.at(id).raft().is_quiet()));
        if is_gone {
            cluster.crash(leader);
        }
        cluster.run(if is_gone { 3_000 } else { 1_000 });
        let rung = &clock(&cluster, follower).rung;
        assert!(rung.len() == 1 && rung[0] >= Time::from_micros(8_000_000), "{rung:?}");
        if !is_gone {
            cluster.run(7_000);
            assert!((1..=3).all(|id| cluster.at(id).next_tick().is_none()), "it is quiet again");
        }
    }
}

#[test]
fn a_quiet_cluster_with_a_distant_deadline_rarely_wakes_and_rolling_restarts_lose_no_time() {
    const HOUR_MS: u64 = 3_600_000;
    let mut cluster = with(Config { quiescence: true, ..Config::default() }).detached();
    let leader = timed(&mut cluster);
    cluster.submit(leader, Command::Alarm(24 * HOUR_MS));
    let before = cluster.at(leader).raft().status().last;
    cluster.run(HOUR_MS);
    assert_eq!(cluster.at(leader).raft().status().last, before);
    for id in [cluster.follower(leader), leader] {
        cluster.start(id);
        cluster.run(5_000);
    }
    cluster.run(23 * HOUR_MS);
    assert_eq!(clock(&cluster, leader).rung.len(), 1);
    assert!(cluster.at(leader).raft().status().last.index.0 < before.index.0 + 150);
}

#[test]
fn a_stored_log_gives_the_same_times_again() {
    let mut cluster = compacting();
    let leader = timed(&mut cluster);
    cluster.open_session(leader);
    for ms in 0..42 {
        cluster.submit(leader, Command::Alarm(ms));
        cluster.run(60);
    }
    let replayed = replay_directory(&cluster.disks[&leader], Counter::default(), &cluster.config).unwrap();
    assert!(replayed.snapshot.is_some() && replayed.commands > 0, "{replayed:?}");
    assert_eq!(&replayed.state, cluster.state(leader));
    assert_eq!(clock(&cluster, leader).rung.len(), 42);
}

#[test]
fn times_saturate() {
    let (early, end) = (Time::from_micros(5), Time::from_micros(u64::MAX));
    assert_eq!(early + Duration::MAX, end);
    assert_eq!(early.since(end), Duration::ZERO);
    assert_eq!((early + Duration::from_secs(1)).since(early), Duration::from_secs(1));
}
