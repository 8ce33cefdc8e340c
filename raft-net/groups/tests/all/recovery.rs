//! The procedures of `docs/how-to/multi-raft-operations.md`.

/// The listing in the rustdoc of `GroupNode::restore`.
mod whole_cluster;

use std::assert_matches;
use std::fs;
use std::time::Duration;

use raft_core::ClusterId;
use raft_net::secure::ClusterSecret;
use raft_net::{Consistency, NodeId, Plain, directory};
use raft_net_groups::{CallError, EnterRefusal, StartError, verify};
use raft_net_support::nodes::Cluster;

use crate::site::{Root, Tokens, at, config, empty, found, launch, start_all, stop_all, tokens};

#[tokio::test]
async fn groups_outlive_a_forced_bootstrap_of_the_root() {
    let (mut cluster, secret) = (Cluster::initialised(2), ClusterSecret::generate().unwrap());
    cluster.secrets = secret.clone().into();
    let nodes = start_all(&cluster).await;
    let id = found(&nodes, 0).await;
    at(&nodes[0], id).connect().propose(7).await.unwrap();
    stop_all(&nodes).await;

    let bootstrap =
        directory::plan_forced_bootstrap(&config(&cluster, 1).root, Plain(Tokens::default())).unwrap();
    bootstrap.perform(Duration::ZERO).unwrap();
    let (first, root) = launch(&cluster, config(&cluster, 1), empty).await.unwrap();
    root.client().propose(0).await.unwrap();
    let (path, aside) = (cluster.directory(NodeId(2)), cluster.root.path().join("old"));
    fs::rename(&path, &aside).unwrap();
    let (address, record) = (cluster.addresses[&NodeId(2)], root.record().await.unwrap());
    // The survivor keeps the lost member as a peer. Incarnations are random, and the hard case is that the lost member sorts first.
    let lost = directory::member(&aside).unwrap().member;
    let newcomer = loop {
        let newcomer = directory::prepare(&path, NodeId(2), address, &record, &secret).unwrap();
        if newcomer.member > lost {
            break newcomer;
        }
        fs::remove_dir_all(&path).unwrap();
    };
    fs::rename(aside.join("groups"), path.join("groups")).unwrap();
    let (second, _) = launch(&cluster, config(&cluster, 2), empty).await.unwrap();
    root.add_member(&newcomer).await.unwrap();
    at(&second, id).connect().propose(8).await.unwrap();
    assert_eq!(tokens(&first, id).await, [7, 8]);
}

#[tokio::test]
async fn groups_outlive_the_loss_of_one_root_directory() {
    let (mut cluster, secret) = (Cluster::initialised(3), ClusterSecret::generate().unwrap());
    cluster.secrets = secret.clone().into();
    let start = async |id| launch(&cluster, config(&cluster, id), empty).await.unwrap();
    let ((first, root), _second, (third, _)) = (start(1).await, start(2).await, start(3).await);
    // The group needs both of its voters, so each write shows that they reach each other.
    let id = found(&[first.clone(), third.clone()], 0).await;
    at(&first, id).connect().propose(7).await.unwrap();
    third.shutdown().await;

    let (path, aside) = (cluster.directory(NodeId(3)), cluster.root.path().join("old"));
    fs::rename(&path, &aside).unwrap();
    let (address, record) = (cluster.addresses[&NodeId(3)], root.record().await.unwrap());
    let newcomer = directory::prepare(&path, NodeId(3), address, &record, &secret).unwrap();
    fs::rename(aside.join("groups"), path.join("groups")).unwrap();
    let (third, _) = start(3).await;
    root.replace_member(NodeId(3), &newcomer).await.unwrap();
    at(&third, id).connect().propose(8).await.unwrap();
    assert_eq!(tokens(&first, id).await, [7, 8]);
}

#[tokio::test]
async fn a_missing_directory_is_an_error_until_the_operator_accepts_the_loss() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    found(&nodes, 3).await;
    assert!(verify(&config(&cluster, 1)).is_err(), "it is in use");
    stop_all(&nodes).await;
    assert_matches!(verify(&config(&cluster, 1)).unwrap().replicas[..], [(seat, None)] if seat.tag == 3);

    let path = config(&cluster, 1).directory;
    fs::rename(&path, cluster.root.path().join("unmounted")).unwrap();
    let mut markers = Vec::new();
    // First the directory is missing, and then it is an empty mount point.
    for _ in 0..2 {
        assert!(verify(&config(&cluster, 1)).is_err());
        let error = launch(&cluster, config(&cluster, 1), empty).await.unwrap_err();
        let StartError::LogMissing { marker, .. } = error else { panic!("{error}") };
        markers.push(marker);
        fs::create_dir_all(&path).unwrap();
    }
    fs::remove_file(&markers[0]).unwrap();
    assert_eq!(start_all(&cluster).await[0].list().await, Ok(Vec::new()));
}

#[tokio::test]
async fn one_call_restores_groups_from_the_backups_of_a_single_node() {
    let cluster = Cluster::initialised(1);
    let (node, root) = launch(&cluster, config(&cluster, 1), empty).await.unwrap();
    root.client().propose(5).await.unwrap();
    let backup = cluster.root.path().join("backup");
    let last = root.back_up(&backup, Consistency::Linearizable).await.unwrap();
    let files =
        (0..20).map(|tag| (tag, if tag == 19 { backup.with_extension("missing") } else { backup.clone() }));
    let mut results = node.restore(Vec::from_iter(files)).await;
    let error = results.pop().unwrap().unwrap_err().to_string();
    assert!(error.contains("backup.missing can't be opened"), "{error}");
    assert!(error.ends_with("repeat the restore") && !error.contains("restart"), "{error}");
    node.shutdown().await;

    let node = start_all(&cluster).await.remove(0);
    assert_eq!(node.list().await.unwrap().len(), 19);
    for id in results.into_iter().map(|group| group.unwrap().id()) {
        assert_eq!(tokens(&node, id).await, [5]);
        assert!(at(&node, id).status().await.unwrap().raft.applied.0 > last.index.0 + (1 << 32));
    }
}

#[tokio::test]
async fn a_whole_cluster_comes_back_from_its_backups() {
    let (old, backups) = (Cluster::initialised(1), tempfile::tempdir().unwrap());
    let (node, root) = launch(&old, config(&old, 1), empty).await.unwrap();
    let (tags, folder, mut shards) = ([7, 8], backups.path().join("today"), Vec::new());
    root.client().propose(1).await.unwrap();
    for tag in tags {
        let shard = node.found(tag).await.unwrap().connect();
        shard.propose(tag).await.unwrap();
        shards.push((tag, shard));
    }
    whole_cluster::back_up_cluster(&root.client(), &shards, &folder).await.unwrap();
    node.shutdown().await;
    drop(old);

    // The new machines have other addresses, another secret and no data.
    let (mut new, secret) = (Cluster::initialised(3), ClusterSecret::generate().unwrap());
    new.secrets = secret.clone().into();
    let mut configs = [1, 2, 3].map(|id| config(&new, id));
    for config in &mut configs {
        fs::remove_dir_all(&config.root.directory).unwrap();
        config.root.addresses.clear();
    }
    let restored = whole_cluster::restore_cluster(&configs, &secret, empty, &folder, &tags, |_, id| id.0);
    let (nodes, root): (_, Root) = restored.await.unwrap();

    // The root group's state is a list: its old token, and then the new id of each shard.
    let map = root.client().query(()).await.unwrap();
    assert_eq!((map[0], map.len()), (1, 3));
    for (tag, id) in tags.into_iter().zip(map[1..].iter().copied().map(ClusterId)) {
        assert_eq!(tokens(&nodes[2], id).await, [tag]);
        assert_eq!(at(&nodes[2], id).status().await.unwrap().configuration.members().count(), 3);
    }
}

#[tokio::test]
async fn a_move_from_a_node_without_a_member_is_refused() {
    let cluster = Cluster::initialised(2);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes[..1], 0).await;
    let error = nodes[1].enter(id, 0, Some(NodeId(3))).await.unwrap_err();
    assert_eq!(error, CallError::EnterRefused(id, EnterRefusal::NoMember(NodeId(3))));
    assert_eq!(at(&nodes[0], id).status().await.unwrap().configuration.members().count(), 1);
}
