//! A leader that ends has a successor without an election timeout. That of the followers is an hour here.

use std::time::Duration;

use raft_net::{NodeId, Span};
use raft_net_support::nodes::{Cluster, List};
use raft_net_support::over_each_transport;
use raft_net_support::transports::Over;
use raft_net_support::waiting::until;

over_each_transport!(a_leader_that_shuts_down_hands_over, a_closed_port_ends_a_leadership_that_has_no_lease);

const LEADER: NodeId = NodeId(1);

/// The followers start again, since a node that has just started would not vote for an hour.
async fn started(over: Over, lease_drift_ppm: Option<u32>) -> Cluster {
    let mut cluster = Cluster::initialised_over(over, 3);
    let mut config = cluster.config(LEADER);
    (config.replica.raft.lease_drift_ppm, config.replica.raft.election_timeout) =
        (lease_drift_ppm, Span::from_millis(20_000));
    cluster.nodes.insert(LEADER, cluster.launch(config, List::default()).await.unwrap());
    for id in [2, 3].map(NodeId) {
        cluster.start(id).await;
    }
    until("the first node leads", async || {
        let leader = cluster.settled().await;
        let _ = cluster.nodes[&leader].transfer_leadership(Some(LEADER)).await;
        leader == LEADER
    })
    .await;
    cluster.election_timeout = Some(Span::from_millis(3_600_000));
    for id in [2, 3].map(NodeId) {
        cluster.nodes[&id].shutdown().await;
        cluster.start(id).await;
        cluster.settled().await;
    }
    for node in cluster.nodes.values() {
        node.propose(String::new()).await.unwrap();
    }
    cluster
}

async fn a_leader_that_shuts_down_hands_over(over: Over) {
    let cluster = started(over, cfg!(target_os = "linux").then_some(1_000)).await;
    let leader = &cluster.nodes[&LEADER];
    let client = leader.client();
    let (open, (), late) =
        tokio::join!(biased; client.propose(String::new()), leader.shutdown(), leader.propose(String::new()));
    assert_eq!((open, late), (Ok(4), Err(raft_net::ProposeError::Stopped)));
    assert_ne!(cluster.settled().await, LEADER);
}

async fn a_closed_port_ends_a_leadership_that_has_no_lease(over: Over) {
    let run = async |has_lease: bool| {
        let cluster = started(over, has_lease.then_some(1_000)).await;
        let is_followed =
            || cluster.nodes.values().any(|node| node.status().raft.leader.is_some_and(|it| it.id == LEADER));
        // The node stops without a word.
        std::fs::rename(cluster.directory(LEADER), cluster.root.path().join("away")).unwrap();
        cluster.nodes[&LEADER].stopped().await;
        if has_lease {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert!(is_followed());
        } else {
            until("all give it up", async || !is_followed()).await;
        }
    };
    tokio::join!(run(false), run(cfg!(target_os = "linux")));
}

#[tokio::test]
async fn a_shutdown_keeps_the_successor_that_was_named() {
    let run = async |named| {
        let cluster = started(Over::Udp, None).await;
        let leader = &cluster.nodes[&LEADER];
        until("it may succeed", async || leader.transfer_leadership(Some(named)).await.is_ok()).await;
        leader.shutdown().await;
        assert_eq!(cluster.settled().await, named);
    };
    tokio::join!(run(NodeId(2)), run(NodeId(3)));
}
