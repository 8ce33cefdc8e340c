//! The known defects of `docs/reference/known-issues.md`. Each test asserts today's wrong behaviour, so it fails when the defect is fixed.

use raft_core::Target;
use raft_groups::{Event, Groups};

use crate::calls::small;
use crate::cluster::{Cluster, MS};
use crate::disks::with_laggard;

#[test]
fn known_defect_a_leader_whose_read_hangs_leaves_a_follower_behind() {
    let (mut cluster, ids) = with_laggard();
    (cluster.machines[0].read_time, cluster.machines[1].is_cut_off) = (u64::MAX, false);
    (0..10).for_each(|_| {
        cluster.commit(0, &ids[..1], "a");
        cluster.pass(1_000 * MS);
    });
    let [leader, follower] =
        [0, 2].map(|at| cluster.call(at, |groups, _| groups.replica(ids[0]).unwrap().applied()));
    assert!(follower.0 + 10 < leader.0);
}

#[test]
fn known_defect_one_congested_link_pauses_the_balancing_among_other_nodes() {
    let mut cluster = Cluster::new(4, small());
    cluster.found(9);
    let busy = cluster.call(3, |groups, now| groups.found(now, 0)).unwrap();
    cluster.enter(0, busy, None);
    (1..3).for_each(|at| cluster.call(at, |groups, _| groups.drain(true)));
    cluster.rest();
    cluster.machines[3].slowness = 10;
    for round in 0..50 {
        _ = cluster.call(3, |groups, now| groups.propose(now, busy, None, &"x".repeat(100_000)));
        cluster.pass(100 * MS);
        (1..3).for_each(|at| cluster.call(at, |groups, _| groups.drain(round < 10)));
    }
    assert_eq!(cluster.leaders()[1..3], [0, 0]);
}

#[test]
fn known_defect_a_stopped_replica_keeps_its_group_awake() {
    let mut cluster = Cluster::new(3, small());
    let id = cluster.found(1)[0];
    cluster.machines[2].panics = true;
    cluster.commit(0, &[id], "a");
    cluster.event(2, |event| matches!(event, Event::Stopped(_)));
    cluster.commit(0, &[id], "b");
    cluster.pass(10_000 * MS);
    assert!(cluster.running().map(Groups::figures).all(|figures| figures.quiet == 0));
}

#[test]
fn known_defect_a_change_that_waits_for_an_absent_node_blocks_enter() {
    let mut cluster = Cluster::new(5, small());
    let id = cluster.found(1)[0];
    cluster.call(3, |groups, now| groups.join(now, id, 0)).unwrap();
    cluster.pass(100 * MS);
    let absent = cluster.call(3, |groups, _| groups.seats().next().unwrap().member);
    cluster.machines[3].stuck = Some(id);
    let leader = cluster.leader_of(id);
    cluster.commit(leader, &[id], "wakes the group");
    cluster.call(leader, |groups, now| {
        let voters = groups.replica(id).unwrap().raft().configuration().voters.iter();
        groups.change_membership(now, id, Target::of_voters(voters.chain([absent]))).unwrap();
    });
    cluster.pass(100 * MS);
    cluster.machines[3].is_cut_off = true;
    cluster.enter(4, id, None);
    cluster.pass(20_000 * MS);
    assert_eq!(cluster.voters(leader, id), [0, 1, 2]);
}
