//! A data directory, or a file of it, is taken away while its node runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_net::{Node, NodeId, StopReason};
use raft_net_support::nodes::{Cluster, List};

/// A node with a snapshot, and without the thread that measures the room.
async fn running() -> (Cluster, Node<List>) {
    let cluster = Cluster::initialised(1);
    let mut config = cluster.config(NodeId(1));
    (config.disk.reserve_bytes, config.replica.snapshot_after_bytes) = (0, 16 << 10);
    let node = Node::start(config, List::default()).await.unwrap();
    node.client().propose("x".repeat(20_000)).await.unwrap();
    node.watch_status().wait_for(|status| status.raft.snapshot.index.0 > 0).await.unwrap();
    (cluster, node)
}

fn newest(directory: &Path, prefix: &str) -> PathBuf {
    let names = fs::read_dir(directory).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    directory.join(names.filter(|name| name.starts_with(prefix)).max().unwrap())
}

fn remove(directory: &Path, prefix: &str) {
    fs::remove_file(newest(directory, prefix)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_node_stops_and_names_what_it_has_lost() {
    type Take = fn(&Path);
    let cases: [(&str, Take); 8] = [
        ("was removed", |data| fs::remove_dir_all(data).unwrap()),
        ("1 was removed or moved", |data| fs::rename(data, data.with_extension("old")).unwrap()),
        ("1 was ", |data| {
            fs::rename(data, data.with_extension("old")).unwrap();
            fs::create_dir(data).unwrap();
        }),
        ("segment-", |data| remove(data, "segment-")),
        ("snapshot-", |data| remove(data, "snapshot-")),
        ("identity was removed", |data| remove(data, "identity")),
        ("members was removed", |data| (0..2).for_each(|_| remove(data, "members"))),
        ("was replaced", |data| {
            fs::copy(newest(data, "segment-"), data.join("copy")).unwrap();
            fs::rename(data.join("copy"), newest(data, "segment-")).unwrap();
        }),
    ];
    let runs = cases.map(|(expected, take)| {
        tokio::spawn(async move {
            let (cluster, node) = running().await;
            take(&cluster.directory(NodeId(1)));
            let reason = tokio::time::timeout(Duration::from_secs(60), node.stopped()).await.expect(expected);
            assert!(
                matches!(&reason, StopReason::DiskFailed(what) if what.contains(expected)),
                "{expected}: {reason}"
            );
        })
    });
    for run in runs {
        run.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_no_start_needs_may_go() {
    let (cluster, node) = running().await;
    let data = cluster.directory(NodeId(1));
    node.shutdown().await;
    fs::write(data.join("snapshot-notes.txt"), "").unwrap();
    let node = Node::start(cluster.config(NodeId(1)), List::default()).await.unwrap();
    for name in ["snapshot-notes.txt", "lock", "private-key", "members.copy"] {
        fs::remove_file(data.join(name)).unwrap();
    }
    // The node looks twice a second.
    tokio::time::sleep(Duration::from_millis(800)).await;
    assert_eq!(node.client().propose(String::new()).await, Ok(2));
    node.shutdown().await;
    assert_eq!(node.stopped().await, StopReason::Shutdown);
}
