//! Full disks, the bound on the log, and scrubbing.

use std::assert_matches;

use raft_core::replica::Outcome;
use raft_core::{Limit, Refused, Span};
use raft_groups::{Event, GroupError, GroupId, Options, Recovery};

use crate::calls::{rot, small};
use crate::cluster::{Cluster, MS, owner};

/// Two groups on one node, each with a command of 3,000 letters in the log.
fn alone(options: Options) -> (Cluster, [GroupId; 2]) {
    let mut cluster = Cluster::new(1, options);
    let ids = [0, 1].map(|tag| cluster.call(0, |groups, now| groups.found(now, tag)).expect("there is room"));
    cluster.commit(0, &ids[..1], &"a".repeat(3_000));
    cluster.commit(0, &ids[1..], &"b".repeat(3_000));
    cluster.rest();
    (cluster, ids)
}

fn fill_disk(cluster: &mut Cluster, at: usize) {
    let disk = &mut cluster.machines[at].disk;
    disk.capacity = Some(disk.used());
}

fn try_write(cluster: &mut Cluster, at: usize, id: GroupId) -> Option<Outcome<u64, u64>> {
    let ticket =
        cluster.call(at, |groups, now| groups.propose(now, id, None, &"x".repeat(500))).expect("it runs");
    cluster.pass(60 * MS);
    cluster.machines[at].replies.remove(&(id, ticket))
}

#[test]
fn a_full_disk_refuses_new_work_and_the_node_serves_again_when_there_is_space() {
    let (mut cluster, [id, _]) = alone(small());
    fill_disk(&mut cluster, 0);
    let refusal =
        (0..200).map(|_| try_write(&mut cluster, 0, id)).find(|it| !matches!(it, Some(Outcome::Done(_))));
    assert_eq!(refusal, Some(Some(Outcome::Refused(Refused::Busy(Limit::DiskReserve)))));
    let founded = cluster.call(0, |groups, now| groups.found(now, 2));
    assert_eq!(founded, Err(GroupError::Refused(Refused::Busy(Limit::DiskReserve))));
    cluster.machines[0].disk.capacity = None;
    cluster.until(&|cluster| cluster.running().all(|groups| !groups.figures().is_disk_low));
    assert_matches!(try_write(&mut cluster, 0, id), Some(Outcome::Done(_)));
}

#[test]
fn a_node_starts_again_and_again_on_a_full_disk_and_removes_a_group() {
    let (mut cluster, [kept, removed]) = alone(small());
    for _ in 0..30 {
        fill_disk(&mut cluster, 0);
        cluster.start(0);
        cluster.pass(800 * MS);
    }
    cluster.call(0, |groups, now| groups.force_remove(now, removed)).unwrap();
    cluster.event(0, |event| *event == Event::Removed);
    cluster.machines[0].disk.capacity = None;
    assert_eq!(cluster.commit(0, &[kept], "")[0].0, 3_000);
}

/// Spoils the sector after the last batch, as a torn write does. The next start then begins a new segment.
pub(crate) fn tear_last_segment(cluster: &mut Cluster) {
    let files = &mut cluster.machines[0].disk.files;
    let (_, segment) = files.iter_mut().rfind(|(name, _)| name.starts_with("log-")).expect("there is a log");
    if let Some(blank) = segment.chunks_mut(512).find(|sector| sector.iter().all(|byte| *byte == 0)) {
        blank.fill(0xEE);
    }
}

#[test]
fn a_node_serves_reads_after_any_number_of_starts_on_a_full_disk() {
    for is_torn in [false, true] {
        let (mut cluster, [id, _]) = alone(small());
        fill_disk(&mut cluster, 0);
        for start in 0..60 {
            if is_torn {
                tear_last_segment(&mut cluster);
            }
            cluster.start(0);
            cluster.pass(400 * MS);
            let ticket = cluster.call(0, |groups, now| groups.query(now, id, ())).expect("it runs");
            cluster.pass(20 * MS);
            let reply = cluster.machines[0].replies.remove(&(id, ticket));
            assert_matches!(reply, Some(Outcome::Answer(3_000, _)), "start {start}, torn: {is_torn}");
        }
    }
}

#[test]
fn a_snapshot_that_does_not_fit_is_taken_later() {
    let (mut cluster, [id, _]) = alone(small());
    fill_disk(&mut cluster, 0);
    cluster.call(0, |groups, now| groups.take_snapshot(now, id)).unwrap();
    cluster.event(0, |event| *event == Event::SnapshotPutOff);
    assert_matches!(try_write(&mut cluster, 0, id), Some(Outcome::Done(_)));
    cluster.machines[0].disk.capacity = None;
    cluster.until(&|cluster| cluster.machines[0].disk.files.keys().any(|name| name.contains("snapshot")));
}

#[test]
fn a_low_node_hands_its_groups_over_and_two_of_them_stop_the_writes() {
    let mut cluster = Cluster::new(3, small());
    let ids = cluster.found(6);
    cluster.call(0, |groups, _| groups.handle_disk_low(true));
    cluster.rest();
    assert_eq!(cluster.leaders(), [2, 2, 2], "quiet groups stay");
    cluster.commit(0, &ids, "x");
    assert_eq!(cluster.leaders()[0], 0);
    cluster.call(1, |groups, _| groups.handle_disk_low(true));
    cluster.rest();
    try_write(&mut cluster, 2, ids[0]);
    assert_eq!(cluster.leader_of(ids[0]), 2);
    assert_eq!(try_write(&mut cluster, 2, ids[0]), Some(Outcome::Refused(Refused::Busy(Limit::DiskReserve))));
}

#[test]
fn a_stuck_state_machine_does_not_fill_the_log_of_its_node() {
    let mut options = small();
    options.log_bytes_max = 64 << 10;
    let mut cluster = Cluster::new(3, options);
    let ids = cluster.found(3);
    cluster.machines[2].stuck = Some(ids[0]);
    (0..100).for_each(|_| _ = cluster.commit(0, &ids[..1], &"x".repeat(5_000)));
    let live = cluster.call(2, |groups, _| groups.figures().live_bytes);
    assert!(live < 3 * (64 << 10), "{live}");
    assert_eq!(cluster.commit(2, &ids[2..], "x")[0].0, 1);
}

fn damage_by_tag(cluster: &Cluster) -> Vec<(u64, bool)> {
    let files = &cluster.machines[0].disk.files;
    let replicas = Recovery::start(small(), owner(0), files).expect("it opens").verify(files);
    replicas.into_iter().map(|(seat, damage)| (seat.tag, damage.is_some())).collect()
}

fn rot_file(cluster: &mut Cluster, ending: &str) {
    let file = cluster.machines[0].disk.files.iter_mut().find(|(name, _)| name.ends_with(ending));
    file.expect("there is one").1[100] ^= 1;
}

#[test]
fn scrubbing_repairs_the_log_a_snapshot_and_the_table_of_an_only_voter() {
    let mut options = small();
    options.scrub_pause = Span::from_millis(1_000);
    let (mut cluster, ids) = alone(options);
    rot(&mut cluster, 0, b'b');
    assert_eq!(damage_by_tag(&cluster), [(0, false), (1, true)]);
    cluster.event(0, |event| matches!(event, Event::Decayed(_)));
    cluster.pass(2_000 * MS);
    assert_eq!(damage_by_tag(&cluster), [(0, false), (1, false)]);
    rot_file(&mut cluster, "snapshot-00000000000000000001");
    assert_eq!(damage_by_tag(&cluster), [(0, false), (1, true)]);
    for copy in ["-a", "-b"] {
        rot_file(&mut cluster, copy);
        cluster.pass(2_000 * MS);
    }
    cluster.start(0);
    assert!(cluster.commit(0, &ids, "").iter().all(|(sum, _)| *sum == 3_000));
}

#[test]
fn one_full_disk_never_stops_the_majority_and_comes_back() {
    for seed in 1..7_u64 {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut draw = |below: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % below
        };
        let mut options = small();
        options.scrub_pause = Span::from_millis(200);
        let mut cluster = Cluster::new(3, options);
        let ids = cluster.found(3 * seed as usize);
        fill_disk(&mut cluster, 0);
        for _ in 0..50 {
            cluster.commit(1 + draw(2) as usize, &ids, &"x".repeat(draw(1_500) as usize));
            if draw(5) == 0 {
                cluster.start(draw(3) as usize);
            }
            cluster.pass(draw(100) * MS);
        }
        cluster.machines[0].disk.capacity = None;
        cluster.pass(5_000 * MS);
        cluster.rest();
        cluster.machines[1].groups = None;
        cluster.commit(0, &ids, "x");
    }
}

#[test]
fn a_voter_that_has_lost_its_snapshot_is_repaired_on_a_low_disk() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    (0..4).for_each(|_| _ = cluster.commit(0, &[id], &"x".repeat(9_000)));
    cluster.rest();
    cluster.machines[2].disk.files.retain(|name, _| !name.contains("snapshot"));
    cluster.start(2);
    cluster.call(2, |groups, _| groups.handle_disk_low(true));
    cluster.pass(10_000 * MS);
    assert_eq!(cluster.voters(2, id), [0, 1, 2]);
}

#[test]
fn a_full_disk_is_noticed_although_each_batch_begins_a_segment() {
    let mut options = small();
    (options.segment_bytes, options.batch_bytes_max) = (32 << 10, 16 << 10);
    let mut cluster = Cluster::new(1, options);
    let ids =
        Vec::from_iter((0..60).map(|tag| cluster.call(0, |groups, now| groups.found(now, tag)).unwrap()));
    cluster.rest();
    fill_disk(&mut cluster, 0);
    for id in &ids {
        cluster.call(0, |groups, now| groups.propose(now, *id, None, &"x".repeat(16_000))).unwrap();
    }
    cluster.pass(1_000 * MS);
    assert!(cluster.call(0, |groups, _| groups.figures().is_disk_low));
    cluster.machines[0].disk.capacity = None;
    assert!(cluster.commit(0, &ids, "").iter().all(|(sum, _)| *sum == 16_000));
}
