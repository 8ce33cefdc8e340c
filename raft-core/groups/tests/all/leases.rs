//! Leases of groups while the nodes have different settings, and their feature levels.

use raft_core::replica::Outcome;
use raft_core::{FeatureLevel, Span};
use raft_groups::{GroupId, Options};

use crate::cluster::{Cluster, MS};

fn options(has_leases: bool, timeout_ms: u64) -> Options {
    let mut options = Options::default();
    options.replica.raft.lease_drift_ppm = has_leases.then_some(1_000);
    options.replica.raft.election_timeout = Span::from_millis(timeout_ms);
    (options.balances_leaders, options.segment_bytes) = (false, 1 << 16);
    options
}

fn restart(cluster: &mut Cluster, at: usize, options: Options) {
    cluster.options = options;
    cluster.start(at);
}

fn has_lease(cluster: &mut Cluster, at: usize, id: GroupId) -> bool {
    cluster.call(at, |groups, now| groups.replica(id).is_ok_and(|it| it.raft().has_lease(now)))
}

fn successor(cluster: &mut Cluster, id: GroupId) -> Option<usize> {
    (1..3).find(|at| cluster.call(*at, |groups, _| groups.replica(id).is_ok_and(|it| it.raft().is_leader())))
}

/// A linearizable read that keeps the group awake. None if it has no answer within two milliseconds.
fn read(cluster: &mut Cluster, at: usize, id: GroupId) -> Option<u64> {
    let ticket = cluster.call(at, |groups, now| groups.query(now, id, ())).ok()?;
    cluster.pass(2 * MS);
    let Outcome::Answer(sum, _) = cluster.machines[at].replies.remove(&(id, ticket))? else { return None };
    Some(sum)
}

/// A node whose disk stalls says that it is not well, and the others replace it at once, unless they have granted it a lease.
#[test]
fn no_read_is_stale_while_leases_are_turned_on_node_by_node() {
    for nodes_with_leases in 1..=3 {
        let mut cluster = Cluster::new(3, options(false, 300));
        (0..nodes_with_leases).for_each(|at| restart(&mut cluster, at, options(true, 300)));
        let (read_only, written) = (cluster.found(1)[0], cluster.found(1)[0]);
        cluster.commit(0, &[read_only], "a");
        cluster.machines[0].is_stalled = true;
        cluster.call(0, |groups, now| groups.propose(now, written, None, &"b".to_owned())).unwrap();
        let mut had_lease = false;
        let next = (0..2_000).find_map(|_| {
            (0..3).for_each(|at| _ = read(&mut cluster, at, read_only));
            had_lease |= has_lease(&mut cluster, 0, read_only);
            successor(&mut cluster, read_only)
        });
        assert_eq!(cluster.commit(next.unwrap(), &[read_only], "b")[0].0, 2);
        assert_ne!(read(&mut cluster, 0, read_only), Some(1), "{nodes_with_leases} nodes have leases");
        assert_eq!(had_lease, nodes_with_leases > 1);
    }
}

#[test]
fn a_grant_outlives_restarts_with_a_shorter_timeout() {
    let mut cluster = Cluster::new(3, options(true, 2_000));
    let id = cluster.found(1)[0];
    cluster.commit(0, &[id], "a");
    cluster.machines[0].is_cut_off = true;
    [1, 2, 1, 2].into_iter().for_each(|at| restart(&mut cluster, at, options(false, 150)));
    let mut lasted = 0;
    while successor(&mut cluster, id).is_none() {
        (0..3).for_each(|at| _ = read(&mut cluster, at, id));
        lasted += u64::from(has_lease(&mut cluster, 0, id));
        assert!(cluster.now.0 < 60_000 * MS, "the others elect nobody");
    }
    assert!(lasted > 200 && !has_lease(&mut cluster, 0, id), "the lease was seen {lasted} times");
}

#[test]
fn the_level_of_a_group_is_raised_once_all_its_members_know_it() {
    let level = |cluster: &mut Cluster, id| {
        cluster.call(0, |groups, _| groups.replica(id).unwrap().raft().feature_level())
    };
    let mut earlier = options(true, 300);
    earlier.replica.raft.feature_level = FeatureLevel(3);
    let mut cluster = Cluster::new(3, earlier);
    let old = cluster.found(1)[0];
    cluster.pass(MS);
    restart(&mut cluster, 0, options(true, 300));
    cluster.pass(1_000 * MS);
    let new = cluster.found(1)[0];
    assert_eq!(level(&mut cluster, new), FeatureLevel(3), "the earlier version can join it");

    cluster.call(0, |groups, _| groups.set_feature_level(FeatureLevel::LATEST));
    cluster.commit(0, &[old, new], "a");
    cluster.rest();
    assert_eq!(level(&mut cluster, new), FeatureLevel(3), "two members do not know the level");

    for at in [1, 2] {
        restart(&mut cluster, at, options(true, 300));
        cluster.call(at, |groups, _| groups.set_feature_level(FeatureLevel::LATEST));
        cluster.rest();
    }
    for id in [old, new] {
        cluster.commit(0, &[id], "b");
        cluster.rest();
        let leader = cluster.leader_of(id);
        assert_eq!(cluster.commit(leader, &[id], "c")[0].0, 3);
        assert_eq!(level(&mut cluster, id), FeatureLevel::LATEST);
        assert!(has_lease(&mut cluster, leader, id));
    }
}
