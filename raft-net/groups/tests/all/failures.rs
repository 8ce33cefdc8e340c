//! What ends one group, what ends the node, and what keeps it from starting.

use std::assert_matches;
use std::fs;
use std::sync::{Arc, Barrier};
use std::time::Duration;

use raft_net::{ClientError, Consistency, Refused, Span, StopReason, directory};
use raft_net_groups::{CallError, GroupError, OpenError, Seat, StartError};
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;

use crate::site::{GATE, GATED, POISON, at, config, empty, found, launch, start_all, stop_all, tokens};

#[tokio::test]
async fn a_panic_in_the_event_loop_ends_only_its_group() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    let [ill, well] = [found(&nodes, 0).await, found(&nodes, 1).await].map(|id| at(&nodes[0], id));
    assert_eq!(ill.connect().propose(POISON).await, Err(ClientError::UnknownOutcome));
    assert_eq!(ill.connect().propose(1).await, Err(ClientError::Refused(Refused::Stopped)));
    let error = ill.propose(1).await.unwrap_err();
    assert!(matches!(error, CallError::Group(GroupError::Stopped(..))), "{error}");
    assert!(error.to_string().contains("a poisoned token"), "{error}");
    assert!(error.to_string().ends_with("then restart the replica"), "{error}");
    assert_eq!(well.connect().propose(1).await, Ok(0));

    let group = nodes[0].found(2).await.unwrap();
    let edited = tokio::spawn(async move { group.change_membership(|_| panic!("a wrong edit")).await }).await;
    assert_eq!(well.connect().propose(2).await, Ok(1));
    assert!(edited.unwrap_err().is_panic());
}

#[tokio::test]
async fn a_quick_machine_that_hangs_stops_the_node_and_ends_its_calls() {
    let cluster = Cluster::initialised(1);
    let mut config = config(&cluster, 1);
    config.disk.stop_after = Duration::from_secs(2);
    let (node, root) = launch(&cluster, config, empty).await.unwrap();
    let group = node.found(0).await.unwrap();
    group.connect().propose(1).await.unwrap();
    let hurried = group.with_timeout(Duration::from_millis(50));
    assert_eq!(hurried.propose(GATED).await, Err(CallError::UnknownOutcome));
    // Its own time limit is ten minutes.
    assert!(node.found(1).await.is_err());
    node.shutdown().await;
    assert_eq!(node.stopped().await, StopReason::Broken);
    assert_eq!(node.list().await, Err(CallError::Stopped));
    assert!(root.status().stopped.is_some());
    GATE.wait();
}

#[tokio::test]
async fn a_state_that_does_not_open_holds_up_neither_its_caller_nor_other_groups() {
    let (cluster, gate) = (Cluster::initialised(1), Arc::new(Barrier::new(2)));
    let (mut config, waits) = (config(&cluster, 1), Arc::clone(&gate));
    (config.file_threads, config.options.replica.raft.catch_up_timeout) = (1, Span::from_millis(200));
    let states = move |seat: &Seat| {
        if seat.tag == 0 {
            waits.wait();
        }
        empty(seat)
    };
    let (node, _) = launch(&cluster, config, states).await.unwrap();
    assert_eq!(node.found(0).await.unwrap_err(), CallError::UnknownOutcome);
    let _ = node.found(1).await;
    until("another group starts", async || node.figures().await.unwrap().replicas.running == 1).await;
    gate.wait();
}

#[tokio::test]
async fn a_backup_misses_nothing_if_its_replica_starts_again_meanwhile() {
    let cluster = Cluster::initialised(1);
    let config = config(&cluster, 1);
    let faults = config.disk.faults.clone();
    let (node, _) = launch(&cluster, config, empty).await.unwrap();
    let group = at(&node, node.found(0).await.unwrap().id());
    let client = group.connect();
    client.propose(1).await.unwrap();
    let status = async || group.status().await.unwrap().raft;
    let acknowledged = status().await.applied;

    let mut backup = Box::pin(client.back_up_to(std::io::sink(), Consistency::Linearizable));
    while status().await.last.index == acknowledged {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(backup.as_mut().poll(&mut context).is_pending());
    }
    until("its entry is applied", async || status().await.applied > acknowledged).await;
    faults.delay_syncs(Duration::from_millis(20));
    group.restart().await.unwrap();
    let last = backup.await.unwrap();
    assert!(last.index >= acknowledged, "{last:?}");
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
        (config.options.segment_bytes, config.file_threads, config.spare_threads) = (4 << 20, 1, 0);
        let (faults, path) = (config.disk.faults.clone(), config.directory.clone());
        let (node, root) = launch(&cluster, config, empty).await.unwrap();
        let id = node.found(0).await.unwrap().id();
        let (client, mut acknowledged) = (at(&node, id).connect(), Vec::new());
        for token in 0..1_000 {
            let Ok(_) = client.propose(token).await else { break };
            acknowledged.push(token);
            if token == 0 {
                // The first segment takes a part of the log's reserve. The jobs that replace it must not meet the fault.
                until("the reserve has its ten files", async || {
                    let files = fs::read_dir(&path).unwrap().flatten();
                    files.filter(|file| file.file_name().to_string_lossy().starts_with("reserve-")).count()
                        >= 10
                })
                .await;
                // The only file thread starts this replica after it has finished the last of those files.
                node.found(1).await.unwrap();
            }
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
    assert_matches!(error, StartError::Node(raft_net::StartError::Config(it)) if it.setting == "apply_threads");
    let error = launch(&cluster, foreign, empty).await.unwrap_err();
    assert!(matches!(error, StartError::Log(_, OpenError::Foreign { .. })), "{error}");
    assert!(
        !directory::is_served(&config(&cluster, 1).root.directory).unwrap(),
        "the root has stopped again"
    );
}
