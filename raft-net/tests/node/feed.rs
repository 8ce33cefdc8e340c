//! The feed of applied commands.

use std::assert_matches;
use std::time::Duration;

use raft_net::{Feed, FeedError, Index, NodeId, ProposeError, SessionRequest};
use raft_net_support::nodes::{Cluster, List};
use raft_net_support::waiting::until;
use tokio::time::timeout;

async fn next(feed: &mut Feed<List>) -> Result<String, FeedError> {
    timeout(Duration::from_secs(60), feed.next()).await.unwrap().map(|(_, command)| command)
}

#[tokio::test]
async fn a_feed_goes_on_at_another_member_from_its_disk() {
    let cluster = Cluster::started_with(3, |config| config.replica.raft.cache_bytes_max = 1).await;
    let [one, other] = [1, 2].map(|id| &cluster.nodes[&NodeId(id)]);
    let commands: Vec<String> = (0..10).map(|number| number.to_string().repeat(100_000)).collect();
    for command in &commands {
        one.client().propose(command.clone()).await.unwrap();
    }
    assert!(one.log(Index(1), 1).await.unwrap().iter().all(|line| line.index.0 > 10), "they are in memory");
    let mut feed = one.feed(Index(0));
    let mut fed = vec![next(&mut feed).await.unwrap()];
    one.shutdown().await;
    while let Ok(command) = next(&mut feed).await {
        fed.push(command);
    }
    assert!(fed.len() <= 3, "it holds one page");
    assert_eq!(next(&mut feed).await, Err(FeedError::Stopped));
    let mut feed = other.feed(feed.position());
    while fed.len() < commands.len() {
        fed.push(next(&mut feed).await.unwrap());
    }
    assert!(fed == commands);
}

#[tokio::test]
async fn a_feed_has_no_repeated_and_no_expired_command_also_after_a_restart() {
    let mut cluster = Cluster::started(1).await;
    let id = cluster.settled().await;
    let node = &cluster.nodes[&id];
    let mut feed = node.feed(Index(1));
    assert!(timeout(Duration::from_millis(20), feed.next()).await.is_err());
    let request = SessionRequest { session: node.open_session().await.unwrap(), sequence: 1, unanswered: 1 };
    for _ in 0..2 {
        assert_eq!(node.propose_in(request, "once".into()).await, Ok(1));
    }
    node.close_session(request.session).await.unwrap();
    let late = node.propose_in(SessionRequest { sequence: 2, ..request }, "never".into()).await;
    assert_eq!((late, node.propose("last".into()).await), (Err(ProposeError::Expired), Ok(2)));
    for _ in 0..2 {
        assert_eq!([next(&mut feed).await.unwrap(), next(&mut feed).await.unwrap()], ["once", "last"]);
        cluster.stop_all().await;
        cluster.start(id).await;
        feed = cluster.nodes[&id].feed(Index(1));
    }
}

#[tokio::test]
async fn a_reader_behind_the_log_is_told_so_and_goes_on_from_the_state() {
    let cluster = Cluster::started_with(1, |config| {
        (config.replica.raft.trailing_entries, config.replica.snapshot_after_bytes) = (5, 1_000);
    })
    .await;
    let node = &cluster.nodes[&NodeId(1)];
    let (mut feed, client) = (node.feed(Index(1)), node.client());
    until("the log is cut", async || {
        client.propose("x".repeat(100)).await.unwrap();
        node.status().raft.log_start > Index(3)
    })
    .await;
    assert_matches!(next(&mut feed).await, Err(FeedError::Gone { first, .. }) if first > Index(3));
    assert_eq!(feed.position(), Index(1));
    let (_, status) = node.inspect(()).await.unwrap();
    client.propose("new".into()).await.unwrap();
    assert_eq!(next(&mut node.feed(status.raft.applied.next())).await.unwrap(), "new");
}

#[tokio::test]
async fn a_feed_at_a_removed_member_ends() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.settled().await;
    let leaving = cluster.followers(leader)[0];
    cluster.nodes[&leaving].client().propose("last".into()).await.unwrap();
    cluster.nodes[&leader].remove_member(leaving).await.unwrap();
    let mut feed = cluster.nodes[&leaving].feed(Index(1));
    assert_eq!([next(&mut feed).await, next(&mut feed).await], [Ok("last".into()), Err(FeedError::Removed)]);
}

#[tokio::test]
async fn a_feed_ends_at_a_member_that_was_down_during_its_removal() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.settled().await;
    let leaving = cluster.followers(leader)[0];
    cluster.nodes.remove(&leaving).unwrap().shutdown().await;
    cluster.nodes[&leader].remove_member(leaving).await.unwrap();
    // By then the leader has stopped sending it the log, so only the answers to its pre-votes tell it.
    until("the leader has dropped it", async || cluster.nodes[&leader].status().progress.len() < 2).await;
    cluster.start(leaving).await;
    let mut feed = cluster.nodes[&leaving].feed(Index(1));
    assert_eq!(next(&mut feed).await, Err(FeedError::Removed));
    until("its status says so", async || cluster.nodes[&leaving].status().is_removed).await;
}

#[tokio::test]
async fn a_long_write_is_read_once() {
    let mut cluster = Cluster::started_with(1, |config| config.replica.raft.cache_bytes_max = 0).await;
    let node = &cluster.nodes[&cluster.settled().await];
    // Admission control lets in only as many bytes at once as it has recently completed.
    node.propose("x".repeat(900_000)).await.unwrap();
    let first = node.fresh_status().await.raft.applied.next();
    // On this one thread, the node gets all of them in one round.
    let propose = || node.propose("x".repeat(200_000));
    let ended = tokio::try_join!(propose(), propose(), propose(), propose());
    assert_eq!(ended.map(|(a, b, c, d)| a + b + c + d), Ok(14));
    let mut feed = node.feed(first);
    next(&mut feed).await.unwrap();
    cluster.stop_all().await;
    for _ in 0..3 {
        assert_eq!(next(&mut feed).await.unwrap().len(), 200_000);
    }
}
