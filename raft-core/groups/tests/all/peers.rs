//! One peer can't use up what all peers share.

use raft_core::replica::Outcome;
use raft_groups::{GroupId, Options};

use crate::cluster::{Cluster, MS};

/// Linux keeps a datagram for a dead machine in the send buffer for up to three seconds, and the usual buffer holds about 500.
#[test]
#[ignore = "slow; CI runs it"]
fn dead_nodes_get_few_datagrams_however_many_they_are() {
    for nodes in [4, 33] {
        let mut cluster = Cluster::new(nodes, Options::default());
        cluster.pass(500 * MS);
        cluster.machines[1..].iter_mut().for_each(|machine| machine.groups = None);
        cluster.pass(4_000 * MS);
        cluster.machines[0].datagrams = 0;
        cluster.pass(3_000 * MS);
        let sent = cluster.machines[0].datagrams;
        assert!((30..=250).contains(&sent), "{sent} datagrams to {} dead nodes", nodes - 1);
    }
}

#[test]
fn snapshots_for_a_slow_node_do_not_hold_up_one_for_another_node() {
    let mut options = Options::default();
    options.balances_leaders = false;
    let mut cluster = Cluster::new(5, options);
    let ids: Vec<GroupId> = cluster.found(3 * 41).into_iter().step_by(3).collect();
    for id in &ids {
        assert_eq!(cluster.leader_of(*id), 0);
        cluster.call(0, |groups, now| groups.take_snapshot(now, *id)).unwrap();
    }
    cluster.machines[3].delay = 200 * MS;
    cluster.pass(2_000 * MS);
    let enter = |cluster: &mut Cluster, at, id| {
        cluster
            .call(at, |groups, now| groups.join(now, id, 0).and_then(|()| groups.enter(now, id, None)))
            .unwrap();
    };
    let has_state = |cluster: &Cluster, at: usize, id| {
        cluster.running().nth(at).unwrap().replica(id).is_ok_and(|replica| replica.applied().0 > 0)
    };
    ids[1..].iter().for_each(|id| enter(&mut cluster, 3, *id));
    cluster.until(&|cluster| ids[1..].iter().any(|id| has_state(cluster, 3, *id)));
    enter(&mut cluster, 4, ids[0]);
    cluster.until(&|cluster| has_state(cluster, 4, ids[0]));
    let before = ids[1..].iter().filter(|id| has_state(&cluster, 3, **id)).count();
    assert!(before <= 10, "it has waited for {before} of the 40 other snapshots");
    cluster.until(&|cluster| ids[1..].iter().all(|id| has_state(cluster, 3, *id)));
}

/// Each read begins a round of heartbeats, and together they need several times what the leader's line carries.
#[test]
fn heartbeats_do_not_pile_up_in_a_slow_link() {
    let mut options = Options::default();
    options.balances_leaders = false;
    let mut cluster = Cluster::new(3, options);
    let ids: Vec<GroupId> = cluster.found(12).into_iter().step_by(3).collect();
    cluster.machines[0].slowness = 20;
    let mut tickets = Vec::new();
    for _ in 0..1_000 {
        for id in &ids {
            tickets.push((*id, cluster.call(0, |groups, now| groups.query(now, *id, ())).unwrap()));
        }
        cluster.pass(5 * MS);
    }
    cluster.pass(500 * MS);
    let is_answered =
        |ticket: &&_| matches!(cluster.machines[0].replies.get(*ticket), Some(Outcome::Answer(..)));
    assert_eq!(tickets.iter().filter(is_answered).count(), tickets.len());
    assert_eq!(cluster.leaders(), [4, 4, 4]);
}
