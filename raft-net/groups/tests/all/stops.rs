//! The procedure for a replica whose state differs, in `docs/how-to/multi-raft-operations.md`.

use std::assert_matches;
use std::fs;

use raft_core::replica::StopReason;
use raft_net::{Plain, PlainMachine};
use raft_net_groups::{CallError, GroupError, GroupId, GroupsConfig, Seat, back_up};
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;

use crate::site::{self, Node, Tokens, at, empty, found, launch, stop_all, tokens};

/// The tag of the group whose replicas disagree.
const DISPUTED: u64 = 1;

/// No snapshot replaces the state that a replica starts with.
fn config(cluster: &Cluster, id: u64) -> GroupsConfig {
    let mut config = site::config(cluster, id);
    (config.options.replica.snapshot_after_bytes, config.options.replica.digest_every) = (1 << 20, 4);
    config
}

fn wrong(seat: &Seat) -> Plain<Tokens> {
    let mut state = Tokens::default();
    if seat.tag == DISPUTED {
        state.apply(666);
    }
    Plain(state)
}

async fn start(cluster: &Cluster, id: u64, states: fn(&Seat) -> Plain<Tokens>) -> Node {
    launch(cluster, config(cluster, id), states).await.unwrap().0
}

async fn stop_of(node: &Node, id: GroupId) -> Option<StopReason> {
    let Err(CallError::Group(GroupError::Stopped(_, why))) = at(node, id).status().await else { return None };
    Some(*why)
}

/// Nodes 1 and 2 outvote node 3 in the first group, and agree with it in the second one. Node 3 has restarted since.
async fn outvoted() -> (Cluster, Vec<Node>, [GroupId; 2]) {
    let cluster = Cluster::initialised(3);
    let mut nodes = vec![
        start(&cluster, 1, empty).await,
        start(&cluster, 2, empty).await,
        start(&cluster, 3, empty).await,
    ];
    let ids = [found(&nodes, DISPUTED).await, found(&nodes, 0).await];
    at(&nodes[2], ids[0]).connect().propose(7).await.unwrap();
    stop_all(&nodes).await;
    nodes = vec![start(&cluster, 1, wrong).await, start(&cluster, 2, wrong).await];
    tokens(&nodes[0], ids[0]).await;
    nodes.push(start(&cluster, 3, empty).await);
    until("node 3 stops its replica", async || {
        at(&nodes[0], ids[0]).connect().propose(8).await.unwrap();
        stop_of(&nodes[2], ids[0]).await.is_some()
    })
    .await;
    assert_matches!(stop_of(&nodes[2], ids[0]).await, Some(StopReason::Differs { .. }));
    nodes[2].shutdown().await;
    nodes[2] = start(&cluster, 3, empty).await;
    (cluster, nodes, ids)
}

fn markers(cluster: &Cluster) -> Vec<String> {
    let names = fs::read_dir(config(cluster, 3).directory)
        .unwrap()
        .map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with("stopped")).collect()
}

#[tokio::test]
async fn the_stop_survives_restarts_and_the_backup_of_the_replica_restores_its_state() {
    let (cluster, mut nodes, [disputed, other]) = outvoted().await;
    assert!(at(&nodes[2], disputed).restart().await.is_err());
    let Some(StopReason::Recorded { file, reason }) = stop_of(&nodes[2], disputed).await else {
        panic!("it runs")
    };
    assert!(markers(&cluster) == [file] && reason.contains("the state differs"), "{reason}");
    at(&nodes[2], other).connect().propose(1).await.unwrap();

    let backup = cluster.root.path().join("backup");
    assert!(back_up(&config(&cluster, 3), &empty, disputed, &backup).is_err(), "the node runs");
    nodes[2].shutdown().await;
    back_up(&config(&cluster, 3), &empty, disputed, &backup).unwrap();
    nodes[2] = start(&cluster, 3, empty).await;
    let restored = nodes[2].restore([(2, backup)]).await.remove(0).unwrap().id();
    assert_eq!(tokens(&nodes[2], restored).await[0], 7);
    for node in &nodes {
        node.force_remove(disputed).await.unwrap();
    }
    assert_eq!(markers(&cluster), [""; 0]);
}

#[tokio::test]
async fn a_stopped_replica_starts_once_its_marker_is_removed() {
    let (cluster, mut nodes, [disputed, _]) = outvoted().await;
    nodes[2].shutdown().await;
    nodes[2] = start(&cluster, 3, wrong).await;
    assert!(at(&nodes[2], disputed).restart().await.is_err());
    fs::remove_file(config(&cluster, 3).directory.join(&markers(&cluster)[0])).unwrap();
    at(&nodes[2], disputed).restart().await.unwrap();
    assert_eq!(tokens(&nodes[2], disputed).await[..2], [666, 7]);
}

#[tokio::test]
async fn a_forced_bootstrap_clears_the_stop() {
    let (cluster, nodes, [disputed, _]) = outvoted().await;
    stop_all(&nodes[..2]).await;
    nodes[2].force_bootstrap([disputed], std::time::Duration::ZERO).await.remove(0).unwrap();
    assert_eq!((tokens(&nodes[2], disputed).await[0], markers(&cluster).len()), (7, 0));
}
