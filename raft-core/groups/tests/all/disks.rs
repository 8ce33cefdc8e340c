//! Files that go and come back, and the length of the log.

use std::assert_matches;

use raft_groups::{GroupId, OpenError, Options, Recovery};

use crate::calls::small;
use crate::cluster::{Cluster, MS, owner};

pub(crate) const FIRST_SEGMENT: &str = "log-00000000000000000001";

/// Sole voters, each with the sum 3.
fn alone(count: u64, options: Options) -> (Cluster, Vec<GroupId>) {
    let mut cluster = Cluster::new(1, options);
    let ids: Vec<GroupId> = (0..count)
        .map(|tag| cluster.call(0, |groups, now| groups.found(now, tag)).expect("there is room"))
        .collect();
    cluster.commit(0, &ids, "abc");
    (cluster, ids)
}

#[test]
fn a_file_that_a_running_sole_voter_has_missed_can_be_put_back() {
    let (mut cluster, ids) = alone(1, small());
    crate::space::tear_last_segment(&mut cluster);
    cluster.start(0);
    cluster.rest();
    let file = cluster.machines[0].disk.files.remove_entry(FIRST_SEGMENT);
    cluster.call(0, |groups, now| groups.restart(now, ids[0])).unwrap();
    cluster.pass(2_000 * MS);
    assert!(cluster.call(0, |groups, _| groups.replica(ids[0]).is_err()));
    cluster.machines[0].disk.files.extend(file);
    cluster.start(0);
    assert_eq!(cluster.commit(0, &ids, "")[0].0, 3);
}

#[test]
fn the_file_in_use_is_not_deleted_when_it_is_put_back_for_a_sole_voter() {
    let (mut cluster, _) = alone(1, small());
    let file = cluster.machines[0].disk.files.remove_entry(FIRST_SEGMENT);
    cluster.start(0);
    cluster.machines[0].disk.files.extend(file);
    cluster.start(0);
    assert!(cluster.machines[0].disk.files.contains_key(FIRST_SEGMENT));
}

#[test]
fn a_segment_that_the_table_has_forgotten_shows_its_loss() {
    let (mut cluster, _) = alone(1, Options::default());
    let files = &mut cluster.machines[0].disk.files;
    for (_, table) in files.iter_mut().filter(|(name, _)| name.starts_with("table-")) {
        table.chunks_mut(512).rfind(|sector| **sector != [0; 512]).unwrap().fill(0);
    }
    assert_matches!(Recovery::start(small(), owner(0), files), Err(OpenError::TableLost { .. }));
}

#[test]
fn an_unreadable_segment_pins_no_other() {
    let (mut cluster, ids) = alone(1, small());
    cluster.start(0);
    let busy = cluster.call(0, |groups, now| groups.found(now, 1)).unwrap();
    cluster.rest();
    cluster.machines[0].disk.unreadable = Some(FIRST_SEGMENT.into());
    for _ in 0..30 {
        cluster.commit(0, &[busy], &"b".repeat(9_000));
        cluster.commit(0, &ids, &"c".repeat(200));
    }
    cluster.rest();
    let figures = cluster.call(0, |groups, _| groups.figures());
    assert!(figures.log_bytes <= 2 * figures.live_bytes + 7 * small().segment_bytes, "{figures:?}");
}

#[test]
fn a_long_log_is_shortened_and_futile_snapshots_are_not_repeated() {
    for fits in [true, false] {
        let mut options = Options::default();
        (options.log_bytes_max, options.replica.raft.snapshot_bytes_max) =
            (64 << 10, if fits { 1_000 } else { 1 });
        let (mut cluster, ids) = alone(10, options);
        cluster.commit(0, &ids, &"x".repeat(32 << 10));
        cluster.pass(3_000 * MS);
        let syncs = cluster.machines[0].disk.syncs;
        cluster.pass(3_000 * MS);
        assert_eq!(cluster.machines[0].disk.syncs, syncs);
        assert_eq!(cluster.call(0, |groups, _| groups.figures().live_bytes) <= 64 << 10, fits);
    }
}

#[test]
fn a_snapshot_that_is_lost_before_its_restore_is_repaired() {
    let mut cluster = Cluster::new(3, small());
    let ids = cluster.found(1);
    cluster.commit(0, &ids, &"x".repeat(9_000));
    cluster.rest();
    cluster.machines[2].disk.loses_snapshots = true;
    cluster.start(2);
    assert_eq!(cluster.commit(2, &ids, "")[0].0, 9_000);
}

#[test]
fn snapshots_that_hang_hold_up_the_others_for_a_time_that_doubles() {
    let mut options = small();
    options.copies_max = 1;
    let (mut cluster, ids) = alone(3, options);
    cluster.machines[0].hung = ids[..2].to_vec();
    for id in &ids {
        cluster.call(0, |groups, now| groups.take_snapshot(now, *id)).unwrap();
        cluster.pass(300 * MS);
    }
    let mut begins_after = |timeouts: u64, id| {
        cluster.now.0 += timeouts * 300 * MS;
        cluster.pass(10 * MS);
        cluster.call(0, |groups, _| !groups.replica(id).unwrap().wants_snapshot())
    };
    let tries =
        [(0, 0), (760, 1), (10, 1), (1_530, 2), (10, 2)].map(|(wait, at)| begins_after(wait, ids[at]));
    assert_eq!(tries, [true, false, true, false, true]);
    assert!(cluster.machines[0].disk.files.keys().any(|name| name.contains("snapshot")));
}

#[test]
fn a_snapshot_that_hangs_at_its_receiver_does_not_keep_the_next_one_out() {
    let mut options = small();
    options.copies_max = 1;
    let mut cluster = Cluster::new(4, options);
    let ids = cluster.found(2);
    for id in &ids {
        (0..3).for_each(|at| cluster.call(at, |groups, now| groups.take_snapshot(now, *id)).unwrap());
        cluster.call(3, |groups, now| groups.join(now, *id, 0)).unwrap();
    }
    cluster.pass(1_000 * MS);
    cluster.machines[3].hung = vec![ids[0]];
    for id in &ids {
        cluster.call(3, |groups, now| groups.enter(now, *id, None)).unwrap();
        cluster.pass(1_000 * MS);
    }
    assert!(cluster.call(3, |groups, _| groups.replica(ids[0]).unwrap().raft().is_receiving_snapshot()));
    assert_eq!(cluster.commit(3, &ids[1..], "a")[0].0, 1);
}

/// Node 0 leads the first of two groups, and must read an entry of it back for node 2. Node 1 is cut off.
pub(crate) fn with_laggard() -> (Cluster, Vec<GroupId>) {
    let mut cluster = Cluster::new(3, small());
    let ids = cluster.found(2);
    cluster.machines[2].is_cut_off = true;
    cluster.pass(1_000 * MS);
    cluster.commit(0, &ids[..1], "a");
    cluster.rest();
    (cluster.machines[1].is_cut_off, cluster.machines[2].is_cut_off) = (true, false);
    (cluster, ids)
}

#[test]
fn a_leader_that_can_commit_nothing_for_a_hung_read_gives_way_and_its_node_goes_on() {
    let (mut cluster, ids) = with_laggard();
    cluster.machines[0].read_time = u64::MAX;
    cluster.pass(1_000 * MS);
    cluster.call(0, |groups, now| groups.propose(now, ids[0], None, &String::new())).unwrap();
    cluster.pass(4_000 * MS);
    assert!(cluster.call(0, |groups, _| !groups.replica(ids[0]).unwrap().raft().is_leader()));
    assert_eq!(cluster.commit(0, &ids[1..], "b")[0].0, 1);
    cluster.machines[1].is_cut_off = false;
    assert_eq!(cluster.commit(2, &ids[..1], "b")[0].0, 2);
}

#[test]
fn a_leader_whose_reads_are_only_slow_gets_the_time_for_them() {
    let (mut cluster, ids) = with_laggard();
    cluster.machines[0].read_time = 2_500 * MS;
    assert_eq!(cluster.commit(0, &ids[..1], "")[0].0, 1);
}
