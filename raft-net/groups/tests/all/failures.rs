//! What ends one group, what ends the node, and what keeps it from starting.

use std::fs;
use std::time::Duration;

use raft_net::{StopReason, directory};
use raft_net_groups::{CallError, GroupError, OpenError, StartError};
use raft_net_support::nodes::Cluster;

use crate::site::{POISON, at, config, empty, found, launch, start_all, stop_all, tokens};

#[tokio::test]
async fn a_panic_in_the_event_loop_ends_only_its_group() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    let [ill, well] = [found(&nodes, 0).await, found(&nodes, 1).await].map(|id| at(&nodes[0], id).client());
    assert_eq!(ill.propose(POISON).await, Err(CallError::UnknownOutcome));
    let error = ill.propose(1).await.unwrap_err();
    assert!(matches!(error, CallError::Group(GroupError::Stopped(..))), "{error}");
    assert!(error.to_string().contains("a poisoned token"), "{error}");
    assert_eq!(well.propose(1).await, Ok(0));
}

#[tokio::test]
async fn nothing_follows_a_failed_operation_and_a_restart_has_what_was_acknowledged() {
    // The thread of the log meets the first fault, and that of a snapshot the second.
    for (fail, file) in [
        (raft_net::Faults::fail_syncs as fn(&_), "can't sync"),
        (raft_net::Faults::fail_creations, "snapshot"),
    ] {
        let cluster = Cluster::initialised(1);
        let mut config = config(&cluster, 1);
        config.options.segment_bytes = 4 << 20;
        let faults = config.disk.faults.clone();
        let (node, root) = launch(&cluster, config, empty).await.unwrap();
        let id = node.found(0).await.unwrap().id();
        let (client, mut acknowledged) = (at(&node, id).client(), Vec::new());
        for token in 0..1_000 {
            let Ok(_) = client.propose(token).await else { break };
            acknowledged.push(token);
            fail(&faults);
        }
        assert!((1..1_000).contains(&acknowledged.len()));
        let reason = node.stopped().await;
        assert!(matches!(&reason, StopReason::DiskFailed(what) if what.contains(file)), "{reason}");
        assert_eq!((faults.failures(), faults.tried_after_failure()), (1, 0));
        assert!(root.status().stopped.is_some());
        assert!(tokens(&start_all(&cluster).await[0], id).await.starts_with(&acknowledged));
    }
}

#[tokio::test]
async fn a_disk_that_hangs_stops_the_node() {
    let (cluster, limit) = (Cluster::initialised(1), Duration::from_millis(200));
    let mut config = config(&cluster, 1);
    (config.disk.warn_after, config.disk.stop_after) = (limit / 4, limit);
    let faults = config.disk.faults.clone();
    let (node, _) = launch(&cluster, config, empty).await.unwrap();
    faults.delay_syncs(Duration::from_secs(60));
    assert!(node.found(0).await.is_err());
    assert_eq!(node.stopped().await, StopReason::DiskStalled(limit));
}

#[tokio::test]
async fn a_directory_that_is_taken_away_stops_the_node() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    fs::rename(config(&cluster, 1).directory, cluster.root.path().join("moved")).unwrap();
    let reason = nodes[0].stopped().await;
    assert!(matches!(&reason, StopReason::DiskFailed(what) if what.contains("removed or moved")), "{reason}");
}

#[tokio::test]
async fn the_root_and_the_groups_stop_together() {
    let cluster = Cluster::initialised(1);
    let (node, root) = launch(&cluster, config(&cluster, 1), empty).await.unwrap();
    root.shutdown().await;
    assert_eq!(node.stopped().await, StopReason::Shutdown);
    let (node, root) = launch(&cluster, config(&cluster, 1), empty).await.unwrap();
    drop(node);
    assert_eq!(root.stopped().await, StopReason::Shutdown);
    assert!(!directory::is_served(&config(&cluster, 1).directory).unwrap());
}

#[tokio::test]
async fn a_wrong_setting_or_the_log_of_another_node_is_refused() {
    let cluster = Cluster::initialised(2);
    stop_all(&start_all(&cluster).await).await;
    let (mut without_threads, mut foreign) = (config(&cluster, 1), config(&cluster, 1));
    (without_threads.apply_threads, foreign.directory) = (0, config(&cluster, 2).directory);
    let error = launch(&cluster, without_threads, empty).await.unwrap_err();
    assert!(
        matches!(error, StartError::Node(raft_net::StartError::Config(it)) if it.setting == "apply_threads")
    );
    let error = launch(&cluster, foreign, empty).await.unwrap_err();
    assert!(matches!(error, StartError::Log(_, OpenError::Foreign { .. })), "{error}");
    assert!(
        !directory::is_served(&config(&cluster, 1).root.directory).unwrap(),
        "the root has stopped again"
    );
}
