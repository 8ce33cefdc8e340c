//! Members whose host sees that their files are copies.

use raft_core::Span;
use raft_core::journal::{Directory, Files, JournalConfig, OnDamage, ReadFailed, Recovery, perform};
use raft_core::replica::{Outcome, ReplicaConfig};

use crate::cluster::{Cluster, involves};

struct Copied<'a>(&'a Files);

impl Directory for Copied<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.0.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.0.read(file, offset, bytes)
    }

    fn is_copy(&self) -> bool {
        true
    }
}

/// Only a first start sees the copy, and ends at once. So each test also shows that the suspicion survives a restart.
fn start_copy(cluster: &mut Cluster, id: u64, mut files: Files) {
    let config = JournalConfig { segment_bytes: 256 << 10, ..JournalConfig::default() };
    let recovery = Recovery::start(config, &Copied(&files), OnDamage::Refuse).unwrap();
    perform(&mut files, recovery.ops());
    cluster.start_from(id, files);
    assert!(cluster.at(id).status().copied);
}

fn move_to_new_disk(cluster: &mut Cluster, id: u64) {
    let files = cluster.disks[&id].clone();
    start_copy(cluster, id, files);
}

fn await_trust(cluster: &mut Cluster) {
    cluster.run_until(|cluster| cluster.ids().into_iter().all(|id| !cluster.at(id).status().copied));
    cluster.run(100);
}

/// Only server 1 still has the second write. Servers 2 and 3 run, and server 2 has acknowledged the write before.
fn with_an_old_copy(config: ReplicaConfig) -> Cluster {
    let mut cluster = Cluster::led(3, 2, config);
    let copy = cluster.disks[&2].clone();
    cluster.crash(3);
    cluster.write(1, 2);
    cluster.crash(1);
    start_copy(&mut cluster, 2, copy);
    cluster.start(3);
    cluster
}

/// Server 1 has not stored the last acknowledgement of server 2, so its answer to the rollback check shows nothing.
#[test]
fn an_old_copy_elects_no_leader_that_lacks_a_write() {
    for recall_timeout in [ReplicaConfig::default().raft.recall_timeout, Span(0)] {
        let mut config = ReplicaConfig::default();
        config.raft.recall_timeout = recall_timeout;
        let mut cluster = with_an_old_copy(config);
        cluster.run(5_000);
        assert_eq!(cluster.leader(), None);
        cluster.start(1);
        assert_eq!(cluster.elect(), 1);
        await_trust(&mut cluster);
        assert_eq!(cluster.read(2), [1, 2]);
    }
}

#[test]
fn a_whole_cluster_moves_to_new_disks_and_then_tolerates_a_failure_again() {
    for voters in 1..=5 {
        let mut cluster = Cluster::local(voters);
        if voters > 2 {
            cluster.crash(voters);
        }
        cluster.write(1, 2);
        cluster.run(100);
        cluster.processes.clear();
        (1..=voters).for_each(|id| move_to_new_disk(&mut cluster, id));
        await_trust(&mut cluster);
        cluster.processes.clear();
        (1..=voters / 2 + 1).for_each(|id| cluster.start(id));
        let leader = cluster.elect();
        assert_eq!(cluster.read(leader), [1, 2], "{voters} voters");
    }
}

#[test]
fn a_moved_member_catches_up_although_another_member_was_replaced_meanwhile() {
    let mut cluster = Cluster::local(4);
    cluster.crash(2);
    cluster.join(5, raft_core::Epoch(0));
    cluster.change_voters(1, &[1, 2, 5]).unwrap();
    cluster.change_outcome();
    [3, 4].into_iter().for_each(|id| cluster.crash(id));
    move_to_new_disk(&mut cluster, 2);
    await_trust(&mut cluster);
    cluster.crash(1);
    let leader = cluster.elect();
    assert_eq!(cluster.read(leader), [1]);
}

/// Server 1 is paused as the leader. The others commit a write in a later term, which the copy of server 2 has forgotten.
#[test]
fn an_old_copy_does_not_help_a_deposed_leader_to_commit() {
    let mut cluster = Cluster::local(3);
    let copy = cluster.disks[&2].clone();
    let (paused, since) = (cluster.processes.remove(&1).unwrap(), cluster.now);
    let leader = cluster.elect();
    cluster.write(leader, 2);
    cluster.network.drops = |envelope| involves(envelope, 3);
    cluster.crash(2);
    cluster.run(10);
    // The clock of server 1 has stood still, so it does not step down at once.
    cluster.crash(3);
    cluster.now = since;
    start_copy(&mut cluster, 2, copy);
    cluster.run(1_000);
    cluster.now = since;
    cluster.processes.insert(1, paused);
    assert_eq!(cluster.leader(), Some(1));
    let ticket = cluster.add(1, 3);
    assert_eq!(cluster.outcome(1, ticket), Outcome::Unknown);
    assert!(cluster.at(2).status().copied);
}
