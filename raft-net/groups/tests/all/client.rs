//! The client that a group shares with a single node.

use std::assert_matches;
use std::time::Duration;

use raft_core::Index;
use raft_net::{
    Client, ClientError, Consistency, FeedError, Freshness, MemberError, NodeId, Plain, Refused, Retry,
};
use raft_net_groups::GroupId;
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;

use crate::site::{Node, Tokens, at, config, empty, found, launch, start_all, stop_all};

type TokenClient = Client<Plain<Tokens>>;

fn connect(node: &Node, id: GroupId) -> TokenClient {
    at(node, id).connect()
}

async fn voters(node: &Node, id: GroupId) -> Vec<u64> {
    node.group(id).status().await.unwrap().configuration.voters.iter().map(|voter| voter.id.0).collect()
}

/// Writes at one member, and reads in each way at another one.
async fn write_and_read(writer: &TokenClient, reader: &TokenClient) {
    let (before, index) = reader.inspect(()).await.unwrap();
    assert!(before.is_empty());
    let mut feed = reader.feed(index.next());
    for token in 0..3 {
        assert_eq!(writer.propose(token).await, Ok(token as usize));
        let after = Freshness::After(writer.applied().await.unwrap());
        assert_eq!(reader.read((), after).await.unwrap().len() as u64, token + 1);
        assert_eq!(feed.next().await.unwrap().1, token);
    }
    assert_eq!(writer.propose(3).await, Ok(3));
    assert_eq!(reader.read((), Freshness::Within(Duration::ZERO)).await.unwrap(), [0, 1, 2, 3]);
    assert_eq!(reader.read((), Freshness::Any).await.unwrap(), [0, 1, 2, 3]);
    assert_eq!(reader.query(()).await.unwrap(), [0, 1, 2, 3]);

    let ahead = reader.read((), Freshness::After(Index(1_000))).await.unwrap_err();
    assert_matches!(ahead, ClientError::Ahead { .. });
    assert_eq!(ahead.retry(), Retry::Never);
    let last = reader.remove_member(NodeId(9)).await;
    assert_eq!(last, Ok(()), "a node that is no member is removed already");
}

#[tokio::test]
async fn the_same_calls_have_the_same_results_on_a_node_and_on_a_group() {
    let cluster = Cluster::initialised(3);
    let (mut nodes, mut roots) = (Vec::new(), Vec::new());
    for id in 1..=3 {
        let mut config = config(&cluster, id);
        config.options.replica.snapshot_after_bytes = 1 << 20;
        let (node, root) = launch(&cluster, config, empty).await.unwrap();
        nodes.push(node);
        roots.push(root.client().with_timeout(Duration::from_secs(60)));
    }
    let id = found(&nodes, 0).await;
    write_and_read(&roots[1], &roots[2]).await;
    write_and_read(&connect(&nodes[1], id), &connect(&nodes[2], id)).await;
    stop_all(&nodes).await;
    for client in [&roots[0], &connect(&nodes[0], id)] {
        let error = client.query(()).await.unwrap_err();
        assert_eq!((error.retry(), error), (Retry::Elsewhere, ClientError::Refused(Refused::Stopped)));
    }
}

#[tokio::test]
async fn any_member_of_a_group_changes_its_members() {
    let cluster = Cluster::initialised(4);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes[..2], 0).await;
    let follower =
        usize::from(nodes[0].group(id).status().await.unwrap().raft.leader.unwrap().id == NodeId(1));
    let client = connect(&nodes[follower], id);
    client.propose(7).await.unwrap();

    let third = nodes[2].join(id, 0).await.unwrap();
    client.add_learner(third).await.unwrap();
    assert_eq!(voters(&nodes[follower], id).await, [1, 2]);
    client.add_member(third).await.unwrap();
    assert_eq!(voters(&nodes[follower], id).await, [1, 2, 3]);

    let (leaver, fourth) = (connect(&nodes[2], id), nodes[3].join(id, 0).await.unwrap());
    let mut feed = leaver.feed(leaver.inspect(()).await.unwrap().1.next());
    let unknown = client.replace_member(NodeId(9), fourth).await.unwrap_err();
    assert_eq!((unknown.retry(), unknown), (Retry::Never, MemberError::NoSuchVoter(NodeId(9)).into()));
    client.replace_member(NodeId(3), fourth).await.unwrap();
    assert_eq!(connect(&nodes[3], id).query(()).await.unwrap(), [7]);
    until("node 3 learns that it has left", async || leaver.query(()).await == Err(ClientError::NotMember))
        .await;
    assert_eq!(leaver.propose(8).await.unwrap_err().retry(), Retry::Elsewhere);
    let mut fed = feed.next().await;
    // The replica may not have applied the first command when the feed began, and a snapshot may have overtaken the feed since.
    if fed.as_ref().is_ok_and(|(_, token)| *token == 7) {
        fed = feed.next().await;
    }
    if let Err(FeedError::Gone { first, .. }) = fed {
        fed = leaver.feed(first).next().await;
    }
    assert_eq!(fed, Err(FeedError::Removed));

    connect(&nodes[3], id).remove_member(NodeId(1)).await.unwrap();
    assert_eq!(voters(&nodes[3], id).await, [2, 4]);
    stop_all(&nodes).await;
}

#[tokio::test]
async fn a_feed_reads_the_shared_log_and_says_where_a_snapshot_has_replaced_it() {
    let cluster = Cluster::initialised(1);
    let mut config = config(&cluster, 1);
    config.options.replica.snapshot_after_bytes = 16 << 10;
    let nodes = [launch(&cluster, config, empty).await.unwrap().0];
    let id = found(&nodes, 0).await;
    let client = connect(&nodes[0], id);
    for token in 0..20 {
        client.propose(token).await.unwrap();
    }
    // The entries have left the memory, because no feed was waiting for them.
    let mut feed = client.feed(Index(1));
    for token in 0..20 {
        assert_eq!(feed.next().await.unwrap().1, token);
    }

    while nodes[0].group(id).status().await.unwrap().raft.log_start.0 < 5 {
        assert!(client.propose(0).await.unwrap() < 10_000, "the log is never cut");
    }
    let gone = client.feed(Index(1)).next().await.unwrap_err();
    assert_matches!(gone, FeedError::Gone { first, .. } if first > Index(4));
    stop_all(&nodes).await;
}

#[tokio::test]
async fn a_backup_of_a_group_restores_and_a_missing_group_is_named() {
    let cluster = Cluster::initialised(1);
    let nodes = start_all(&cluster).await;
    let id = found(&nodes, 0).await;
    let (client, folder) = (connect(&nodes[0], id), tempfile::tempdir().unwrap());
    client.propose(7).await.unwrap();
    let last = client.back_up(folder.path().join("backup"), Consistency::Linearizable).await.unwrap();
    assert_eq!(last.index, client.applied().await.unwrap());
    let unwritable =
        client.back_up(folder.path().join("missing/backup"), Consistency::Stale).await.unwrap_err();
    assert_matches!(unwritable, ClientError::Io { .. });
    let restored = nodes[0].restore(vec![(1, folder.path().join("backup"))]).await.remove(0).unwrap();
    assert_eq!(restored.connect().query(()).await.unwrap(), [7]);

    nodes[0].force_remove(id).await.unwrap();
    assert_eq!(client.propose(8).await, Err(ClientError::NotMember));
    assert_eq!(client.inspect(()).await, Err(ClientError::NotMember));
    assert_eq!(client.feed(Index(1)).next().await, Err(FeedError::Removed));
    stop_all(&nodes).await;
}
