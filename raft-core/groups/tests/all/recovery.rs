//! Groups come back from a survivor or from a backup. `raft-sim/groups` adds crashes and stores.

use std::assert_matches;
use std::sync::mpsc;

use raft_core::Incarnation;
use raft_core::replica::StopReason;
use raft_core::snapshot::{Sink, Source, SourceError};
use raft_groups::{Event, GroupError, GroupId, Recovery};

use crate::calls::{rot, small};
use crate::cluster::{Cluster, MS, TODAY, owner};

struct Pipe(Vec<u8>);

impl Sink for Pipe {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend(bytes);
    }
}

impl Source for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let count = buffer.len().min(self.0.len());
        buffer[..count].copy_from_slice(self.0.drain(..count).as_slice());
        Ok(count)
    }
}

fn stop_of(cluster: &mut Cluster, at: usize) -> StopReason {
    let Event::Stopped(why) = cluster.event(at, |event| matches!(event, Event::Stopped(_))) else {
        unreachable!()
    };
    *why
}

fn has_new_indexes(cluster: &mut Cluster, at: usize, id: GroupId) -> bool {
    u128::from(cluster.call(at, |groups, _| groups.replica(id).expect("it runs").applied().0))
        > TODAY.as_micros()
}

#[test]
fn a_survivor_keeps_its_whole_log_and_the_old_members_stop() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    let leader = cluster.leader_of(id);
    cluster.commit(leader, &[id], &"x".repeat(9_000));
    cluster.commit(leader, &[id], "abc");
    assert_eq!(cluster.bootstrap(leader, id), Err(GroupError::HasMajority(id)));
    let others = Vec::from_iter((0..3).filter(|at| *at != leader));
    others.iter().for_each(|at| cluster.machines[*at].groups = None);
    cluster.call(leader, |groups, now| groups.propose(now, id, None, &"never committed".into())).unwrap();
    cluster.pass(1_000 * MS);
    cluster.bootstrap(leader, id).unwrap();
    assert_eq!(cluster.commit(leader, &[id], "")[0].0, 9_018);
    assert!(has_new_indexes(&mut cluster, leader, id));
    assert_eq!(cluster.bootstrap(leader, id), Err(GroupError::HasMajority(id)));

    cluster.enter(3, id, None);
    cluster.event(3, |event| *event == Event::Entered);
    (0..4).for_each(|at| cluster.start(at));
    for at in others {
        assert_matches!(stop_of(&mut cluster, at), StopReason::EpochOver { .. });
    }
    assert_eq!(cluster.commit(3, &[id], "")[0].0, 9_018);
}

#[test]
fn a_replica_that_has_just_started_or_has_stopped_or_is_empty_gets_no_bootstrap_beside_a_majority() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.start(2);
    for _ in 0..100 {
        cluster.pass(MS);
        assert!(cluster.bootstrap(2, id).is_err());
    }
    cluster.machines[2].panics = true;
    cluster.commit(0, &[id], "abc");
    stop_of(&mut cluster, 2);
    cluster.call(3, |groups, now| groups.join(now, id, 0)).unwrap();
    cluster.pass(5_000 * MS);
    assert_eq!(cluster.bootstrap(2, id), Err(GroupError::HasMajority(id)));
    assert_eq!(cluster.bootstrap(3, id), Err(GroupError::NoData(id)));
}

#[test]
fn a_bootstrap_that_fails_discards_nothing() {
    let mut cluster = Cluster::new(1, small());
    let id = cluster.call(0, |groups, now| groups.found(now, 0)).unwrap();
    (0..10).for_each(|_| _ = cluster.commit(0, &[id], "abc"));
    cluster.rest();
    let first = cluster.machines[0].disk.files.keys().find(|name| name.starts_with("log-")).unwrap().clone();
    let bytes = cluster.machines[0].disk.files.remove(&first).unwrap();
    cluster.start(0);
    cluster.pass(3_000 * MS);
    cluster.machines[0].events.clear();
    cluster.bootstrap(0, id).unwrap();
    let why = stop_of(&mut cluster, 0).to_string();
    assert!(why.contains("no data") && why.ends_with("repeat the forced bootstrap"), "{why}");
    cluster.pass(1_000 * MS);
    cluster.machines[0].disk.files.insert(first, bytes);
    cluster.start(0);
    assert_eq!(stop_of(&mut cluster, 0), StopReason::UnfinishedBootstrap);
    cluster.pass(3_000 * MS);
    cluster.bootstrap(0, id).unwrap();
    assert_eq!(cluster.commit(0, &[id], "")[0].0, 30);
}

#[test]
fn an_interrupted_bootstrap_does_not_run_until_it_is_repeated() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    cluster.commit(0, &[id], "abc");
    (1..3).for_each(|at| cluster.machines[at].groups = None);
    cluster.pass(1_000 * MS);
    cluster.machines[0].hung = vec![id];
    cluster.bootstrap(0, id).unwrap();
    cluster.pass(100 * MS);
    cluster.machines[0].hung.clear();
    cluster.start(0);
    assert_eq!(stop_of(&mut cluster, 0), StopReason::UnfinishedBootstrap);
    cluster.pass(3_000 * MS);
    cluster.bootstrap(0, id).unwrap();
    assert_eq!(cluster.commit(0, &[id], "")[0].0, 3);
}

#[test]
fn a_damaged_only_voter_keeps_the_entries_before_the_damage() {
    let mut cluster = Cluster::new(1, small());
    let id = cluster.call(0, |groups, now| groups.found(now, 0)).unwrap();
    ["a", "b", "c"].iter().for_each(|letter| _ = cluster.commit(0, &[id], &letter.repeat(2_000)));
    cluster.rest();
    rot(&mut cluster, 0, b'b');
    cluster.start(0);
    assert_eq!(stop_of(&mut cluster, 0), StopReason::SoleVoterDamaged);
    cluster.pass(3_000 * MS);
    cluster.bootstrap(0, id).unwrap();
    assert_eq!(cluster.commit(0, &[id], "")[0].0, 2_000);
    cluster.start(0);
    assert_eq!(cluster.commit(0, &[id], "")[0].0, 2_000);
}

#[test]
fn a_group_with_two_damaged_voters_comes_back_by_a_bootstrap() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    cluster.commit(0, &[id], &"a".repeat(2_000));
    cluster.rest();
    for at in [1, 2] {
        rot(&mut cluster, at, b'a');
    }
    (0..3).for_each(|at| cluster.start(at));
    cluster.pass(3_000 * MS);
    assert_eq!(cluster.leaders(), [0, 0, 0]);
    cluster.bootstrap(0, id).unwrap();
    assert_eq!(cluster.commit(0, &[id], "")[0].0, 2_000);
}

#[test]
fn a_backup_becomes_a_new_group_and_a_cut_one_leaves_nothing() {
    let mut cluster = Cluster::new(3, small());
    let old = cluster.found(1)[0];
    cluster.commit(0, &[old], "abc");
    let (sender, backups) = mpsc::channel();
    cluster
        .call(0, |groups, now| groups.inspect(now, old, move |applier| _ = sender.send(applier.backup())))
        .unwrap();
    cluster.pass(MS);
    let mut backup = Pipe(Vec::new());
    backups.try_recv().unwrap().unwrap().write(TODAY, &mut backup).unwrap();

    let cut = Pipe(backup.0[..backup.0.len() - 1].to_vec());
    cluster.call(1, |groups, now| groups.restore(now, 7, Box::new(cut), TODAY)).unwrap();
    assert!(stop_of(&mut cluster, 1).to_string().contains("cut off at byte"));
    cluster.event(1, |event| *event == Event::Removed);
    let id = cluster.call(1, |groups, now| groups.restore(now, 7, Box::new(backup), TODAY)).unwrap();
    cluster.enter(2, id, None);
    cluster.event(2, |event| *event == Event::Entered);
    (0..3).for_each(|at| cluster.start(at));
    assert_eq!(cluster.commit(2, &[id], "d")[0].0, 4);
    assert!(has_new_indexes(&mut cluster, 2, id));
    assert_eq!(cluster.call(1, |groups, _| groups.seats().map(|seat| seat.tag).collect::<Vec<_>>()), [0, 7]);
}

#[test]
fn a_directory_opens_for_a_new_member_of_the_same_node() {
    let mut cluster = Cluster::new(1, small());
    cluster.call(0, |groups, now| groups.found(now, 5)).unwrap();
    cluster.rest();
    let (mut successor, files) = (owner(0), &cluster.machines[0].disk.files);
    successor.incarnation = Incarnation(99);
    let recovery = Recovery::start(small(), successor, files).unwrap();
    assert_eq!((recovery.owner(), recovery.is_new()), (owner(0), false));
    assert_matches!(recovery.verify(files)[..], [(seat, None)] if seat.tag == 5);
}

#[test]
fn a_replica_that_has_left_gets_no_bootstrap_beside_a_majority() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.enter(3, id, Some(0));
    cluster.event(0, |event| *event == Event::Left);
    cluster.commit(1, &[id], "abc");
    cluster.pass(5_000 * MS);
    assert_eq!(cluster.bootstrap(0, id), Err(GroupError::HasMajority(id)));
}

#[test]
fn a_replica_that_has_just_been_reconnected_gets_no_bootstrap_beside_a_majority() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    cluster.machines[0].is_cut_off = true;
    cluster.commit(1, &[id], "abc");
    cluster.call(0, |groups, now| groups.query(now, id, ())).unwrap();
    cluster.pass(5_000 * MS);
    cluster.machines[0].is_cut_off = false;
    while cluster.call(0, |groups, _| groups.present().len()) < 2 {
        cluster.step();
    }
    assert_eq!(cluster.bootstrap(0, id), Err(GroupError::HasMajority(id)));
}

#[test]
fn a_replica_that_has_left_gets_a_bootstrap_if_the_voters_have_returned_empty() {
    let mut cluster = Cluster::new(4, small());
    let id = cluster.found(1)[0];
    cluster.commit(1, &[id], "abc");
    cluster.enter(3, id, Some(0));
    cluster.event(0, |event| *event == Event::Left);
    cluster.pass(3_000 * MS);
    for at in 1..4 {
        cluster.machines[at].disk.files.clear();
        cluster.start(at);
    }
    for _ in 0..10 {
        cluster.pass(1_000 * MS);
        _ = cluster.bootstrap(0, id);
    }
    assert_eq!(cluster.commit(0, &[id], "")[0].0, 3);
}

#[test]
fn an_interrupted_bootstrap_is_not_repeated_beside_a_majority_that_has_returned() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    (1..3).for_each(|at| cluster.machines[at].groups = None);
    cluster.pass(3_000 * MS);
    cluster.machines[0].hung = vec![id];
    cluster.bootstrap(0, id).unwrap();
    cluster.pass(100 * MS);
    cluster.machines[0].hung.clear();
    (0..3).for_each(|at| cluster.start(at));
    assert_eq!(cluster.commit(1, &[id], "abc")[0].0, 3);
    cluster.pass(5_000 * MS);
    assert!(
        cluster.machines[0].events.contains(&(id, Event::Stopped(Box::new(StopReason::UnfinishedBootstrap))))
    );
    let repeated = cluster.bootstrap(0, id);
    cluster.pass(5_000 * MS);
    assert_eq!(repeated, Err(GroupError::HasMajority(id)), "{:?}", cluster.machines[1].events);
}

/// Repeats the call for five seconds. It must be refused each time.
#[track_caller]
fn check_refused(cluster: &mut Cluster, at: usize, id: GroupId) {
    for _ in 0..25 {
        assert_eq!(cluster.bootstrap(at, id), Err(GroupError::HasMajority(id)));
        cluster.pass(200 * MS);
    }
}

/// The group has moved from the nodes 0, 1 and 2 to 2, 3 and 4. Node 2 has missed that, and can't store what it has missed.
fn with_outdated_replica() -> (Cluster, GroupId) {
    let mut cluster = Cluster::new(5, small());
    let id = cluster.found(1)[0];
    cluster.commit(0, &[id], "abc");
    cluster.rest();
    cluster.machines[2].groups = None;
    for (new, old) in [(3, 0), (4, 1)] {
        cluster.enter(new, id, Some(old));
        cluster.event(new, |event| *event == Event::Entered);
    }
    (0..2).for_each(|at| cluster.machines[at].groups = None);
    (0..3).for_each(|_| _ = cluster.commit(3, &[id], &"x".repeat(9_000)));
    cluster.pass(5_000 * MS);
    (3..5).for_each(|at| cluster.machines[at].read_time = u64::MAX);
    cluster.start(2);
    cluster.pass(3_000 * MS);
    assert_eq!(cluster.voters(2, id), [0, 1, 2]);
    (cluster, id)
}

#[test]
fn an_outdated_replica_gets_no_bootstrap_while_the_new_voters_serve() {
    let (mut cluster, id) = with_outdated_replica();
    check_refused(&mut cluster, 2, id);
    assert_eq!(cluster.commit(3, &[id], "")[0].0, 27_003);
}

#[test]
fn an_outdated_replica_gets_no_bootstrap_while_the_new_voters_only_need_a_restart() {
    let (mut cluster, id) = with_outdated_replica();
    (3..5).for_each(|at| cluster.machines[at].panics = true);
    for at in 3..5 {
        cluster.call(at, |groups, now| groups.inspect(now, id, |_| {})).unwrap();
        stop_of(&mut cluster, at);
    }
    check_refused(&mut cluster, 2, id);
    (3..5).for_each(|at| cluster.call(at, |groups, now| groups.force_remove(now, id)).unwrap());
    cluster.until_bootstrapped(2, id);
    assert_eq!(cluster.commit(2, &[id], "")[0].0, 3);
}

#[test]
fn a_replica_that_cannot_reach_the_leader_gets_no_bootstrap_while_another_one_can() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    let leader = cluster.leader_of(id);
    let cut = (leader + 1) % 3;
    cluster.machines[cut].cut_from = Some(leader);
    cluster.commit(leader, &[id], "abc");
    check_refused(&mut cluster, cut, id);
    cluster.machines[cut].cut_from = None;
    assert_eq!(cluster.commit(cut, &[id], "")[0].0, 3);
}

#[test]
fn either_of_two_idle_survivors_of_five_gets_a_bootstrap() {
    for is_leader in [false, true] {
        let mut cluster = Cluster::new(5, small());
        let id = cluster.found(1)[0];
        (3..5).for_each(|at| cluster.enter(at, id, None));
        cluster.commit(0, &[id], "abc");
        cluster.rest();
        let leader = cluster.leader_of(id);
        (2..5).for_each(|step| cluster.machines[(leader + step) % 5].groups = None);
        cluster.pass(3_000 * MS);
        let survivor = if is_leader { leader } else { (leader + 1) % 5 };
        cluster.until_bootstrapped(survivor, id);
        assert_eq!(cluster.commit(survivor, &[id], "")[0].0, 3);
    }
}
