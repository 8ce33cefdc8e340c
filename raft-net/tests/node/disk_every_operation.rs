//! A disk that fails at the first operation, at the second one, and so on through a node's life: start, writes, snapshots, compaction,
//! shutdown. Whatever fails, the node stops with the reason or does not start, and nothing that was acknowledged is lost.
//!
//! The short form tries every fifth operation.

use raft_core::{NodeId, Span};
use raft_net::{Consistency, Faults, Node, NodeConfig, NodeStatus, StopReason};
use raft_net_support::form::short_or_full;
use raft_net_support::nodes::{Cluster, List};

const COMMANDS: u64 = 24;
/// With this size, a life has several segments and snapshots.
const COMMAND_BYTES: usize = 30_000;

fn config(cluster: &Cluster) -> NodeConfig {
    let mut config = cluster.config(NodeId(1));
    config.journal.segment_bytes = 128 << 10;
    config.replica.snapshot_after_bytes = 200 << 10;
    config.replica.raft.election_timeout = Span::from_millis(20);
    config.replica.raft.heartbeat_interval = Span::from_millis(5);
    config
}

/// Runs a life, and returns how many commands were acknowledged, and whether the node stopped because of its disk.
async fn live(cluster: &Cluster) -> (u64, bool) {
    let Ok(node) = Node::start(config(cluster), List::default()).await else { return (0, true) };
    let mut status = node.watch_status();
    let leads_or_stopped = |status: &NodeStatus| status.raft.leader.is_some() || status.stopped.is_some();
    let _ = status.wait_for(leads_or_stopped).await;
    let mut acknowledged = 0;
    for number in 0..COMMANDS {
        let command = format!("{number} {}", "x".repeat(COMMAND_BYTES));
        if node.propose(command).await.is_err() {
            break;
        }
        acknowledged = number + 1;
    }
    node.shutdown().await;
    let reason = node.stopped().await;
    assert!(matches!(reason, StopReason::Shutdown | StopReason::DiskFailed(_)), "{reason}");
    (acknowledged, reason != StopReason::Shutdown)
}

#[tokio::test(flavor = "multi_thread")]
async fn long_an_error_at_any_operation_of_the_disk_loses_nothing() {
    let (mut stopped, mut went_on) = (0, 0);
    // Odd, so that both kinds of error take turns.
    let step = short_or_full(5, 1);
    for number in (1..).step_by(step) {
        let mut cluster = Cluster::initialised(1);
        let faults = Faults::default();
        faults.fail_at(number, number.is_multiple_of(2));
        cluster.faults.insert(NodeId(1), faults.clone());
        let (acknowledged, has_stopped) = live(&cluster).await;
        if faults.failures() == 0 {
            assert!(number > 60, "a life has {number} operations only");
            break;
        }
        // Another thread may be at its next operation just then.
        assert!(faults.tried_after_failure() <= 2, "operation {number}");
        *(if has_stopped { &mut stopped } else { &mut went_on }) += 1;

        cluster.faults.insert(NodeId(1), Faults::default());
        let node = Node::start(config(&cluster), List::default())
            .await
            .unwrap_or_else(|error| panic!("{number}: {error}"));
        let all = loop {
            if let Ok(all) = node.query((), Consistency::Linearizable).await {
                break all;
            }
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        };
        node.shutdown().await;
        assert!(
            all.len() as u64 >= acknowledged,
            "operation {number}: {} of {acknowledged} are left",
            all.len()
        );
        let mut last = None;
        for command in &all {
            let number: u64 = command.split(' ').next().unwrap().parse().unwrap();
            assert!(last.is_none_or(|last| number > last), "{number} after {last:?}");
            last = Some(number);
        }
    }
    println!("{stopped} errors stopped the node, {went_on} did not");
    assert!(stopped > 60 / step);
}
