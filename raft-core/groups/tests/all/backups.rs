//! When a stale backup ends.

use raft_core::{Index, Span};
use raft_groups::{Duty, GroupId, Options};
use raft_node::{Ask, Call};

use crate::cluster::{Cluster, MS};

fn begin(cluster: &mut Cluster, at: usize, id: GroupId, ask: Ask, limit_ms: u64) -> Call {
    let machine = &mut cluster.machines[at];
    machine.services.begin(
        machine.groups.as_mut().expect("the node runs"),
        cluster.now,
        id,
        ask,
        Span::from_millis(limit_ms),
    )
}

/// The calls that have ended, and whether each has succeeded.
fn ended(cluster: &mut Cluster, at: usize) -> Vec<(Call, bool)> {
    let duties = std::iter::from_fn(|| cluster.machines[at].services.poll());
    duties.map(|(_, call, duty)| (call, !matches!(duty, Duty::End(Err(_))))).collect()
}

/// The commit index, the durable index and the applied index.
fn marks(cluster: &mut Cluster, at: usize, id: GroupId) -> (u64, u64, u64) {
    cluster.call(at, |groups, _| {
        groups.replica(id).map_or((0, 0, 0), |replica| {
            let status = replica.raft().status();
            (status.commit.0, status.durable.0, replica.applied().0)
        })
    })
}

#[test]
fn a_backup_of_a_newcomer_with_a_stalled_disk_ends_at_its_deadline() {
    let mut cluster = Cluster::new(4, Options::default());
    let id = cluster.found(1)[0];
    cluster.commit(0, &[id], "a");
    cluster.enter(3, id, None);
    for _ in 0..100_000 {
        if marks(&mut cluster, 3, id).0 > 0 {
            break;
        }
        cluster.step();
    }
    cluster.machines[3].is_stalled = true;
    let call = begin(&mut cluster, 3, id, Ask::StaleBackup, 1_000);
    cluster.pass(60_000 * MS);
    assert_eq!(ended(&mut cluster, 3), [(call, false)]);
}

/// Restarts a replica with a slow state machine while backups wait. The replica loses nothing, and has a leader.
fn restart_with(has_feed: bool, backups: usize) {
    let mut cluster = Cluster::new(3, Options::default());
    let id = cluster.found(1)[0];
    let leader = cluster.leader_of(id);
    let at = (leader + 1) % 3;
    cluster.machines[at].apply_time = 3_000 * MS;
    let from = Index(marks(&mut cluster, at, id).2 + 1);
    for _ in 0..3 {
        cluster.commit(leader, &[id], "a");
    }
    cluster.pass(500 * MS);
    if has_feed {
        begin(&mut cluster, at, id, Ask::Feed(from), 60_000);
    }
    let calls: Vec<_> = (0..backups).map(|_| begin(&mut cluster, at, id, Ask::StaleBackup, 5_000)).collect();
    cluster.call(at, |groups, now| groups.restart(now, id)).expect("the replica restarts");
    cluster.pass(28_000 * MS);
    let mut results = ended(&mut cluster, at);
    results.retain(|(call, _)| calls.contains(call));
    results.sort();
    assert_eq!(results, calls.iter().map(|call| (*call, true)).collect::<Vec<_>>());
}

#[test]
fn one_backup_outlasts_a_slow_replay_after_a_restart() {
    restart_with(false, 1);
}

#[test]
fn two_backups_outlast_a_slow_replay_after_a_restart() {
    restart_with(false, 2);
}

#[test]
fn a_backup_behind_a_feed_outlasts_a_slow_replay_after_a_restart() {
    restart_with(true, 1);
}
