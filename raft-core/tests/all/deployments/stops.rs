//! Stops that need an operator, at a host that embeds `Replica`.

use std::assert_matches;

use raft_core::journal::{JournalConfig, OnDamage, Recovery, StopMarker, found_anew, perform};
use raft_core::replica::{ReplicaConfig, StopReason, read_state};
use raft_core::{RestoreError, Span};

use crate::cluster::{Cluster, Counter, filler};

fn refusal(cluster: &Cluster, id: u64) -> Option<RestoreError> {
    Recovery::start(JournalConfig::default(), &cluster.disks[&id], OnDamage::Abstain).err()
}

/// Servers 1 and 2 are wrong, and outvote server 3. Its disk is slow, so a batch is under way when it stops.
fn outvoted() -> Cluster {
    let mut cluster = Cluster::led(3, 2, ReplicaConfig { digest_every: 16, ..ReplicaConfig::default() });
    [1, 2].into_iter().for_each(|id| cluster.state_mut(id).sum += 500);
    cluster.hosts.sync_times.insert(3, Span::from_millis(20));
    cluster.run_until(|cluster| {
        cluster.propose(1, filler(0));
        cluster.at(3).stopped().is_some()
    });
    assert_matches!(cluster.at(3).stopped(), Some(StopReason::Differs { .. }));
    cluster.crash(3);
    cluster
}

#[test]
fn an_outvoted_member_starts_again_only_after_its_marker_is_removed() {
    let mut cluster = outvoted();
    let error = refusal(&cluster, 3).unwrap().to_string();
    assert!(error.contains("the state differs") && error.contains("remove its `stopped` file"), "{error}");

    // A full disk may leave the marker without its text.
    cluster.disk(3).insert(StopMarker::FILE.into(), Vec::new());
    assert!(refusal(&cluster, 3).unwrap().to_string().contains("remove its `stopped` file"));

    cluster.disk(3).remove(StopMarker::FILE);
    assert_eq!(refusal(&cluster, 3), None);
}

#[test]
fn the_state_of_an_outvoted_member_can_be_read() {
    let cluster = outvoted();
    let applier = read_state(&cluster.disks[&3], Counter::default(), &cluster.config).unwrap();
    assert_eq!(applier.state().additions(), [1]);
}

#[test]
fn a_forced_bootstrap_clears_the_stop() {
    let mut cluster = outvoted();
    cluster.processes.clear();
    let files = cluster.disk(3);
    let recovery =
        Recovery::salvage(JournalConfig { segment_bytes: 256 << 10, ..JournalConfig::default() }, files)
            .unwrap();
    perform(files, recovery.ops());
    let (journal, restored) = recovery.finish();
    perform(files, &found_anew(journal, &restored, 7).unwrap().ops);
    cluster.start(3);
    cluster.elect();
    assert_eq!(cluster.read(3), [1]);
}

/// The volume of server 2 is rolled back unnoticed, so only server 1 keeps the writes.
#[test]
fn a_contradicted_member_keeps_its_writes() {
    let mut cluster = Cluster::local(3);
    let old = cluster.disks[&2].clone();
    cluster.crash(3);
    [2, 3].into_iter().for_each(|by| cluster.write(1, by));
    cluster.crash(1);
    cluster.start_from(2, old);
    cluster.start(3);
    cluster.make_leader(3);
    cluster.network.drops = |envelope| [envelope.from.id.0, envelope.to.id.0] == [1, 2];
    cluster.start(1);
    cluster.run_until(|cluster| cluster.at(1).stopped().is_some());
    assert_matches!(cluster.at(1).stopped(), Some(StopReason::Contradicted { .. }));
    assert_matches!(refusal(&cluster, 1), Some(RestoreError::Stopped { .. }));
    let applier = read_state(&cluster.disks[&1], Counter::default(), &cluster.config).unwrap();
    assert_eq!(applier.state().additions(), [1, 2, 3]);
}
