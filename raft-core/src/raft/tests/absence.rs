//! The log that is kept for a follower that is down, if the state is on disk.

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::cluster::{Cluster, steady};
use crate::config::Config;
use crate::snapshot::SnapshotMeta;
use crate::types::{NodeId, Span};

/// Node 1 leads. Node 3 is cut off and has missed more than the trailing entries, and the other two have written a checkpoint.
fn after_absence(config: Config) -> Cluster {
    let mut cluster = Cluster::with_config(&vec![(0, Vec::new()); 3], config);
    cluster.withholds_snapshots = true;
    cluster.elect_node(1);
    cluster.settle();
    cluster.cut_off(3);
    for _ in 0..cluster.config.trailing_entries + 10 {
        cluster.propose(1, "x");
    }
    cluster.run(Span::from_millis(500));
    for (_, node) in cluster.nodes.range_mut(1..=2) {
        let (last, configuration) = (node.raft.status().last, node.raft.configuration().clone());
        let checkpoint = SnapshotMeta { last, configuration, length: 0, digest: 0 };
        node.disk.own_snapshots.push((checkpoint.clone(), Bytes::new()));
        node.raft.use_checkpoints();
        node.raft.offer_snapshot(cluster.now, checkpoint).expect("all entries are applied");
    }
    cluster
}

/// Reconnects node 3, and returns whether the log is enough for it to catch up.
fn catches_up_without_a_copy(cluster: &mut Cluster) -> bool {
    cluster.cut.clear();
    cluster.run(Span::from_millis(500));
    cluster.raft(3).status().last == cluster.raft(1).status().last
}

#[test]
fn a_short_absence_costs_no_copy_of_a_small_state() {
    assert!(catches_up_without_a_copy(&mut after_absence(steady())));
}

#[test]
fn the_settings_limit_the_log_that_is_kept() {
    for config in
        [Config { pinned_bytes_max: 1_000, ..steady() }, Config { trailing_entries: 16, ..steady() }]
    {
        assert!(!catches_up_without_a_copy(&mut after_absence(config)));
    }
}

/// Followers do not know who is behind, so only the old leader has kept the entries.
#[test]
fn known_defect_a_short_absence_costs_a_copy_after_a_change_of_the_leader() {
    let mut cluster = after_absence(steady());
    let now = cluster.now;
    cluster.raft(1).transfer_leadership(now, Some(NodeId(2))).expect("it follows");
    cluster.settle();
    assert!(
        !catches_up_without_a_copy(&mut cluster),
        "remove the defect from docs/reference/known-issues.md"
    );
    assert!(cluster.raft(2).requested_snapshot().is_some());
}
