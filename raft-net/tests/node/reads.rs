//! Reads that need no round trip.

use std::assert_matches;
use std::time::Duration;

use raft_net::{ClientError, Consistency, Freshness, Index, NodeId, Span};
use raft_net_support::nodes::Cluster;

#[tokio::test]
async fn a_member_that_is_cut_off_answers_what_it_can_vouch_for_and_no_more() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.settled().await;
    let (writer, follower) = (&cluster.nodes[&leader], &cluster.nodes[&cluster.followers(leader)[0]]);
    let (reader, hour) = (follower.client(), Freshness::Within(Duration::from_secs(3_600)));
    writer.client().propose("first".into()).await.unwrap();
    let first = Freshness::After(writer.applied());
    for freshness in [first, hour] {
        assert_eq!(reader.read((), freshness).await.unwrap(), ["first"]);
    }
    assert_matches!(reader.read((), Freshness::After(Index(1_000))).await, Err(ClientError::Ahead { .. }));

    for id in (1..=3).map(NodeId) {
        follower.ignore(id).await.unwrap();
    }
    follower.fresh_status().await;
    writer.client().propose("second".into()).await.unwrap();
    let moment = Duration::from_millis(100);
    for freshness in [Freshness::After(writer.applied()), Freshness::Within(moment)] {
        let read = reader.clone().with_timeout(moment).read((), freshness).await;
        assert!(matches!(read, Err(ClientError::Refused(_))), "{freshness:?}: {read:?}");
    }
    assert_eq!(reader.read((), first).await.unwrap(), ["first"]);
    assert_eq!(reader.read((), hour).await.is_ok(), cfg!(target_os = "linux"));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_leader_reads_alone_until_its_lease_ends() {
    let cluster = Cluster::started_with(2, |config| {
        let raft = &mut config.replica.raft;
        (raft.lease_drift_ppm, raft.election_timeout) = (Some(1_000), Span::from_millis(3_000));
    })
    .await;
    let leader = cluster.settled().await;
    let node = &cluster.nodes[&leader];
    node.propose("x".into()).await.unwrap();
    node.query((), Consistency::Linearizable).await.unwrap();
    node.ignore(cluster.followers(leader)[0]).await.unwrap();
    node.fresh_status().await;
    assert_eq!(node.query((), Consistency::Linearizable).await.unwrap(), ["x"]);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(node.client().with_timeout(Duration::from_millis(100)).query(()).await.is_err());
}

#[tokio::test]
async fn a_read_after_a_write_needs_no_majority_once_the_write_is_applied() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.settled().await;
    let id = cluster.followers(leader)[0];
    let (writer, follower) = (&cluster.nodes[&leader], &cluster.nodes[&id]);
    follower.client().query(()).await.unwrap();
    cluster.faults[&id].delay_syncs(Duration::from_millis(500));
    writer.propose("x".into()).await.unwrap();
    let index = writer.applied();
    raft_net_support::waiting::until("it knows of the commit", async || {
        follower.status().raft.commit >= index
    })
    .await;
    follower.ignore(leader).await.unwrap();
    follower.ignore(cluster.followers(leader)[1]).await.unwrap();
    assert_eq!(follower.client().read((), Freshness::After(index)).await.unwrap(), ["x"]);
}
