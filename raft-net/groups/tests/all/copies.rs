//! Nodes that start from file copies of their directories.

use std::fs;
use std::path::Path;
use std::time::Duration;

use raft_net::{Consistency, NodeId};
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;

use crate::site::{Node, at, config, empty, found, launch, start_all, stop_all, tokens};

fn copy_files(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_files(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn replace(directory: &Path, copy: &Path) {
    fs::remove_dir_all(directory).unwrap();
    fs::rename(copy, directory).unwrap();
}

async fn start(cluster: &Cluster, id: u64) -> Node {
    launch(cluster, config(cluster, id), empty).await.unwrap().0
}

#[tokio::test]
async fn an_old_copy_elects_no_leader_that_lacks_a_write() {
    let cluster = Cluster::initialised(3);
    let (directory, copy) = (cluster.directory(NodeId(2)), cluster.root.path().join("copy"));
    let nodes = start_all(&cluster).await;
    let id = found(&nodes, 0).await;
    stop_all(&nodes).await;
    copy_files(&directory, &copy);
    let writers = [start(&cluster, 1).await, start(&cluster, 2).await];
    at(&writers[0], id).connect().propose(7).await.unwrap();
    stop_all(&writers).await;

    replace(&directory, &copy);
    start(&cluster, 2).await.shutdown().await;
    let (second, third) = (start(&cluster, 2).await, start(&cluster, 3).await);
    assert!(at(&second, id).status().await.unwrap().raft.copied, "the suspicion survives a restart");
    let read =
        third.group(id).with_timeout(Duration::from_secs(3)).query((), Consistency::Linearizable).await;
    assert!(read.is_err(), "{read:?}");
    let _first = start(&cluster, 1).await;
    assert_eq!(tokens(&third, id).await, [7]);
}

#[tokio::test]
async fn a_whole_cluster_moves_to_new_disks() {
    let cluster = Cluster::initialised(3);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes, 0).await;
    at(&nodes[0], id).connect().propose(7).await.unwrap();
    stop_all(&nodes).await;
    for directory in cluster.addresses.keys().map(|id| cluster.directory(*id)) {
        let copy = cluster.root.path().join("copy");
        copy_files(&directory, &copy);
        replace(&directory, &copy);
    }
    let nodes = start_all(&cluster).await;
    for node in &nodes {
        until("it is trusted", async || at(node, id).status().await.is_ok_and(|status| !status.raft.copied))
            .await;
    }
    nodes[0].shutdown().await;
    assert_eq!(tokens(&nodes[1], id).await, [7]);
}
