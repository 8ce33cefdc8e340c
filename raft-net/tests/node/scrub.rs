//! Nodes find the damage of their files while they run.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use raft_core::journal::OnDamage;
use raft_net::{Node, NodeConfig, NodeId};
use raft_net_support::nodes::{Cluster, List};
use raft_net_support::waiting::until;

/// No start forgives damage.
async fn start(cluster: &Cluster, id: u64) -> Node<List> {
    let mut config = NodeConfig { on_damage: OnDamage::Refuse, ..cluster.config(NodeId(id)) };
    config.replica.snapshot_after_bytes = 1 << 20;
    Node::start(config, List::default()).await.unwrap()
}

async fn start_all(cluster: &Cluster) -> [Node<List>; 3] {
    [start(cluster, 1).await, start(cluster, 2).await, start(cluster, 3).await]
}

/// Overwrites a sector of each segment and each snapshot. Returns their names.
fn damage(directory: &Path) -> Vec<String> {
    let names =
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let names: Vec<_> =
        names.filter(|name| name.starts_with("segment-") || name.starts_with("snapshot-")).collect();
    for name in &names {
        File::options()
            .write(true)
            .open(directory.join(name))
            .unwrap()
            .write_all_at(&[0xFF; 512], 1_024)
            .unwrap();
    }
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_whose_files_are_all_damaged_repairs_them_and_starts_again_with_all_writes() {
    let cluster = Cluster::initialised(3);
    let nodes = start_all(&cluster).await;
    let client = nodes[0].client();
    for _ in 0..15 {
        client.propose("x".repeat(100_000)).await.unwrap();
    }
    for (id, node) in (1..).zip(&nodes) {
        assert_eq!(node.client().query(()).await.unwrap().len(), 15);
        node.scrub(u64::MAX, Duration::from_millis(10)).await.unwrap();
        until("a snapshot", async || node.status().disk.snapshots > 0).await;
        let rounds = node.scrubbed().await.unwrap().rounds;
        until("two rounds", async || node.scrubbed().await.unwrap().rounds > rounds + 2).await;
        let figures = node.scrubbed().await.unwrap();
        assert!(figures.bytes > 2_000_000 && figures.damaged_files == 0, "{figures:?}");

        node.scrub(0, Duration::ZERO).await.unwrap();
        let directory = cluster.directory(NodeId(id));
        let names = damage(&directory);
        assert!(names.len() >= 3, "{names:?}");
        node.scrub(u64::MAX, Duration::from_millis(10)).await.unwrap();
        until("the repair", async || !names.iter().any(|name| directory.join(name).exists())).await;
        assert!(node.scrubbed().await.unwrap().damaged_files > 0);
    }
    assert_eq!(client.propose(String::from("after")).await, Ok(16));
    for node in nodes {
        node.shutdown().await;
    }
    let nodes = start_all(&cluster).await;
    assert_eq!(nodes[2].client().query(()).await.unwrap().len(), 16);
}

/// A node does not start if both copies are damaged, so each copy must be repaired before the other one is hit.
#[tokio::test]
async fn scrubbing_repairs_one_copy_of_each_small_file_after_the_other() {
    let cluster = Cluster::initialised(1);
    let (node, directory) = (start(&cluster, 1).await, cluster.directory(NodeId(1)));
    node.client().propose("a".into()).await.unwrap();
    node.scrub(u64::MAX, Duration::from_millis(10)).await.unwrap();
    let first = [("hard-state-a", 0, 32 << 10), ("identity", 0, 512), ("members", 0, 20)];
    let second = [("hard-state-b", 0, 32 << 10), ("identity", 512, 512), ("members.copy", 0, 20)];
    for (name, offset, bytes) in first.into_iter().chain(second) {
        let path = directory.join(name);
        File::options().write(true).open(&path).unwrap().write_all_at(&vec![0xA5; bytes], offset).unwrap();
        until(name, async || !fs::read(&path).unwrap().windows(20).any(|part| part == [0xA5; 20])).await;
    }
    node.shutdown().await;
    assert_eq!(start(&cluster, 1).await.client().query(()).await.unwrap(), ["a"]);
}
