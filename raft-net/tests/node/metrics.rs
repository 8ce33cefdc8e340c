//! The values of the metrics. A runtime with one thread keeps a test's nodes with its recorder.
#![cfg(feature = "kv")]

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use raft_net::NodeId;
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;

/// Those of all series of a name, ascending.
fn values(metrics: &PrometheusHandle, name: &str) -> Vec<u64> {
    let text = metrics.render();
    let series = text.lines().filter(|line| line.starts_with(&format!("{name}{{")));
    let mut values: Vec<u64> = series.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect();
    values.sort_unstable();
    values
}

#[tokio::test]
async fn two_clusters_in_one_process_have_metrics_of_their_own() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let clusters = [Cluster::started(1).await, Cluster::started(1).await];
    let clients = [0, 1, 1].map(|cluster| clusters[cluster].nodes[&NodeId(1)].client());
    for client in &clients {
        client.propose(String::new()).await.unwrap();
    }
    assert_eq!(values(&recorder.handle(), "raft_sessions"), [1, 2]);
    assert_eq!(values(&recorder.handle(), "raft_proposal_seconds_count"), [1, 2]);
    assert!(values(&recorder.handle(), "raft_apply_seconds_count")[0] >= 2);
}

#[tokio::test]
async fn the_lag_of_a_follower_and_its_copy_show() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let most = |name| values(&recorder.handle(), name).pop().unwrap_or(0);
    let mut cluster = Cluster::started_with(3, |config| {
        let raft = &mut config.replica.raft;
        (raft.trailing_entries, raft.pinned_bytes_max, config.replica.snapshot_after_bytes) = (0, 1, 1_000);
    })
    .await;
    let leader = cluster.settled().await;
    let (behind, client) = (cluster.followers(leader)[0], cluster.nodes[&leader].client());
    cluster.nodes[&behind].shutdown().await;
    until("the log is cut", async || {
        client.propose("x".repeat(1_000)).await.unwrap();
        cluster.nodes.iter().all(|(id, node)| *id == behind || node.status().raft.log_start.0 > 10)
    })
    .await;
    assert!(most("raft_follower_lag_entries") >= 8 && most("raft_snapshots_written_total") > 0);
    cluster.start(behind).await;
    until("it catches up", async || {
        most("raft_follower_lag_entries") == 0 && most("raft_snapshots_restored_total") > 0
    })
    .await;
    assert!(most("raft_snapshot_sent_bytes_total") > 5_000);
}

#[tokio::test]
async fn counters_begin_at_zero_and_go_on_after_a_restart() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let mut cluster = Cluster::initialised(1);
    for round in 1..=2 {
        cluster.start(NodeId(1)).await;
        assert!(values(&recorder.handle(), "raft_requests_total").len() >= 8);
        let client = cluster.nodes[&NodeId(1)].client();
        for _ in 0..10 {
            client.propose(String::new()).await.unwrap();
        }
        cluster.stop_all().await;
        assert!(values(&recorder.handle(), "raft_disk_entries_total").iter().sum::<u64>() >= 10 * round);
    }
}

#[tokio::test]
async fn a_leader_that_has_stopped_lags_by_what_came_after_it_and_has_no_link() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let most = |name| values(&recorder.handle(), name).pop().unwrap();
    let mut cluster = Cluster::started(3).await;
    for commands in [40, 5] {
        let leader = cluster.settled().await;
        let client = cluster.nodes[&leader].client();
        for _ in 0..commands {
            client.propose(String::new()).await.unwrap();
        }
        if cluster.nodes.len() == 3 {
            cluster.nodes.remove(&leader).unwrap().shutdown().await;
        }
    }
    until("the lag shows", async || (1..40).contains(&most("raft_follower_lag_entries"))).await;
    cluster.stop_all().await;
    until("no link is up", async || most("raft_link_up") == 0).await;
}
