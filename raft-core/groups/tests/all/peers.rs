//! One peer can't use up what all peers share.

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

/// The groups never fall quiet, and their heartbeats and answers need about twice what the lines carry.
#[test]
fn heartbeats_do_not_pile_up_in_a_slow_link() {
    let mut cluster = Cluster::new(3, Options::default());
    let ids = cluster.found(90);
    cluster.options.replica.raft.quiescence = false;
    (0..3).for_each(|at| cluster.start(at));
    cluster.commit(0, &ids, "x");
    cluster.pass(1_000 * MS);
    let term_of =
        |cluster: &Cluster, id| cluster.running().next().unwrap().replica(id).unwrap().raft().term();
    let terms = Vec::from_iter(ids.iter().map(|id| term_of(&cluster, *id)));
    cluster.machines.iter_mut().for_each(|machine| machine.slowness = 24);
    let mut longest = 0;
    for _ in 0..100 {
        cluster.pass(100 * MS);
        let queues = cluster.running().flat_map(|groups| groups.links()).map(|(_, link)| link.queue_bytes);
        longest = queues.fold(longest, u64::max);
    }
    let kept = ids.iter().zip(terms).filter(|(id, term)| term_of(&cluster, **id) == *term).count();
    println!("the longest queue has {longest} bytes, and {kept} groups keep their leader");
    assert!(longest < 32 << 10, "{longest}");
    assert_eq!(kept, ids.len());
}
