//! Damage is found while the node runs, and a snapshot of its own state replaces the file.

use raft_core::journal::{Directory, Files, OnDamage, Recovery, SECTOR_BYTES};
use raft_core::replica::{Outcome, Scrubber};
use raft_core::{Instant, Span};

use crate::cluster::{Cluster, Command};

const SECTOR: usize = SECTOR_BYTES as usize;

/// A cluster whose nodes have a snapshot, and several segments. With `tail`, so many commands follow the snapshot.
fn used(size: u64, tail: u64) -> (Cluster, u64) {
    let mut cluster = Cluster::new(size);
    cluster.journal.segment_bytes = 8 * SECTOR_BYTES;
    (1..=size).for_each(|id| cluster.start(id));
    let leader = cluster.elect();
    add(&mut cluster, leader, 8);
    (1..=size).for_each(|id| cluster.at(id).take_snapshot());
    add(&mut cluster, leader, tail);
    (cluster, leader)
}

fn add(cluster: &mut Cluster, id: u64, count: u64) {
    cluster.settle();
    (0..count).for_each(|_| _ = cluster.submit(id, Command::Add(1)));
    cluster.run(200);
}

/// One round. Returns the damaged files.
fn scrub(cluster: &mut Cluster, id: u64) -> Vec<String> {
    let (mut scrubber, mut found) = (Scrubber::new(cluster.now), Vec::new());
    while scrubber.rounds() == 0 {
        let now = scrubber.next_tick().unwrap();
        let Some(job) = scrubber.poll(now, cluster.at(id)) else { continue };
        let scrubbed = job.run(&mut |file, offset, bytes| cluster.disks[&id].read(file, offset, bytes));
        let damaged =
            scrubber.finish(now, scrubbed, cluster.at(id)).inspect(|damaged| cluster.at(id).repair(damaged));
        found.extend(damaged.map(|damaged| damaged.name()));
        cluster.settle();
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

fn sector<'a>(cluster: &'a mut Cluster, id: u64, (name, at): &(String, usize)) -> &'a mut [u8] {
    &mut cluster.disk(id).get_mut(name).unwrap()[*at..at + SECTOR]
}

#[test]
fn each_damaged_sector_of_an_idle_only_voter_is_found_and_replaced() {
    for (tail, is_detached) in [(0, false), (5, false), (5, true)] {
        let create = || if is_detached { used(1, tail).0.detached() } else { used(1, tail).0 };
        let mut whole = create();
        whole.elect();
        assert_eq!(scrub(&mut whole, 1), [""; 0]);
        let places = written(&whole.disks[&1]);
        assert!(places.len() > 15, "{places:?}");
        for (number, place) in places.iter().enumerate() {
            let mut cluster = create();
            cluster.elect();
            if number % 2 == 0 {
                sector(&mut cluster, 1, place)[70] ^= 4
            } else {
                sector(&mut cluster, 1, place).fill(0)
            }
            assert_eq!(scrub(&mut cluster, 1), std::slice::from_ref(&place.0), "{place:?}");
            assert!(!cluster.disks[&1].contains_key(&place.0), "{place:?}");
            assert_eq!(scrub(&mut cluster, 1), [""; 0]);
            cluster.start(1);
            cluster.elect();
            assert_eq!(cluster.state(1).sum, 8 + tail, "{place:?}");
        }
    }
}

#[test]
fn damage_at_every_member_costs_neither_the_leader_nor_the_quorum_after_a_restart() {
    let (mut cluster, leader) = used(3, 5);
    let term = cluster.at(leader).raft().term();
    for id in 1..=3 {
        written(&cluster.disks[&id]).iter().for_each(|place| sector(&mut cluster, id, place).fill(0xFF));
        assert!(Recovery::start(cluster.journal.clone(), &cluster.disks[&id], OnDamage::Refuse).is_err());
    }
    (1..=3).for_each(|id| assert!(!scrub(&mut cluster, id).is_empty()));
    let ticket = cluster.submit(leader, Command::Add(1));
    assert_eq!(
        (cluster.reply(leader, ticket), cluster.at(leader).raft().term()),
        (Some(Outcome::Done(14)), term)
    );
    (1..=3).for_each(|id| cluster.start(id));
    let leader = cluster.elect();
    add(&mut cluster, leader, 1);
    cluster.assert_converged();
    assert_eq!(cluster.state(1).sum, 15);
}

#[test]
fn a_follower_that_lacks_the_entries_of_a_damaged_segment_gets_the_snapshot() {
    let (mut cluster, leader) = used(3, 0);
    cluster.network.isolated.push(cluster.follower(leader));
    add(&mut cluster, leader, 5);
    let last = written(&cluster.disks[&leader]).into_iter().rfind(|(name, _)| name.starts_with("segment-"));
    sector(&mut cluster, leader, &last.unwrap()).fill(0);
    assert_eq!(scrub(&mut cluster, leader).len(), 1);
    cluster.network.isolated.clear();
    cluster.run(2_000);
    cluster.assert_converged();
}

#[test]
fn a_file_that_is_removed_under_a_job_is_not_damaged() {
    let (mut cluster, _) = used(1, 5);
    let mut scrubber = Scrubber::new(Instant(0));
    let now = scrubber.next_tick().unwrap();
    let job = scrubber.poll(now, cluster.at(1)).unwrap();
    cluster.at(1).take_snapshot();
    cluster.settle();
    let scrubbed = job.run(&mut |file, offset, bytes| cluster.disks[&1].read(file, offset, bytes));
    assert_eq!(scrubber.finish(now, scrubbed, cluster.at(1)), None);
}

#[test]
fn a_round_keeps_its_rate_and_its_pause() {
    let (mut cluster, _) = used(1, 5);
    let (mut scrubber, mut bytes, mut now) = (Scrubber::new(Instant(0)), 0, Instant(7));
    assert_eq!(scrubber.next_tick(), Some(Instant(0).plus(Scrubber::PAUSE)));
    scrubber.set_pace(now, 1_000, Span(5));
    while let Some(job) = scrubber.poll(now, cluster.at(1)) {
        assert!(scrubber.next_tick().is_none() && scrubber.poll(Instant(u64::MAX), cluster.at(1)).is_none());
        let scrubbed = job.run(&mut |file, offset, bytes| cluster.disks[&1].read(file, offset, bytes));
        bytes += scrubbed.bytes();
        assert_eq!(scrubber.finish(now, scrubbed, cluster.at(1)), None);
        assert!(scrubber.poll(now, cluster.at(1)).is_none());
        now = scrubber.next_tick().unwrap();
    }
    assert!(bytes >= (written(&cluster.disks[&1]).len() * SECTOR) as u64);
    assert_eq!((now, scrubber.next_tick()), (Instant(7 + bytes * 1_000), Some(now.plus(Span(5)))));
    scrubber.set_pace(now, 0, Span(5));
    assert_eq!(scrubber.next_tick(), None);
}

#[test]
fn damage_behind_the_last_batch_that_a_start_would_refuse_is_found() {
    for is_cut in [false, true] {
        let (mut cluster, _) = used(1, 4);
        let (name, at) =
            written(&cluster.disks[&1]).into_iter().rfind(|(name, _)| name.starts_with("segment-")).unwrap();
        let bytes = cluster.disk(1).get_mut(&name).unwrap();
        if is_cut {
            bytes.truncate(at + 2 * SECTOR)
        } else {
            bytes[at + SECTOR] ^= 1
        }
        assert!(Recovery::start(cluster.journal.clone(), &cluster.disks[&1], OnDamage::Refuse).is_err());
        assert_eq!(scrub(&mut cluster, 1), [name]);
        cluster.start(1);
    }
}
