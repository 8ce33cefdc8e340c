//! Commands of a sequence take effect in their order, or not at all.

use std::assert_matches;

use raft_net::{Consistency, ProposeError, Refused, Sequence};
use raft_net_support::nodes::Cluster;

#[tokio::test]
async fn no_command_enters_the_log_after_one_that_was_refused() {
    let cluster = Cluster::started(1).await;
    let (node, sequence) = (&cluster.nodes[&cluster.settled().await], Sequence::default());
    let commands = ["a".into(), "b".into(), "x".repeat(16 << 20), "c".into()];
    let [a, b, large, c] = commands.map(|command| node.propose_next(&sequence, None, command));
    assert_matches!(c.await, Err(ProposeError::Refused(_)));
    assert_matches!(large.await, Err(ProposeError::Refused(Refused::TooLarge { .. })));
    assert_eq!((b.await, a.await), (Ok(2), Ok(1)));
    assert_eq!(node.query((), Consistency::Linearizable).await.unwrap(), ["a", "b"]);
}

#[tokio::test]
async fn a_sequence_goes_on_behind_a_burst() {
    let cluster = Cluster::started(3).await;
    let (node, sequence) = (&cluster.nodes[&cluster.settled().await], Sequence::default());
    assert_eq!(node.client().propose("first".into()).await, Ok(1));
    assert!(node.links().await.iter().any(|(_, link)| link.is_up));
    let commands = ["x".repeat(500_000), "a".into(), "b".into()];
    let [long, a, b] = commands.map(|command| node.propose_next(&sequence, None, command));
    assert_eq!((long.await, a.await, b.await), (Ok(2), Ok(3), Ok(4)));
}

#[tokio::test]
async fn a_follower_forwards_no_command_of_a_sequence() {
    let cluster = Cluster::started(3).await;
    let follower = &cluster.nodes[&cluster.followers(cluster.settled().await)[0]];
    let outcome = follower.propose_next(&Sequence::default(), None, "a".into()).await;
    assert_eq!(outcome, Err(ProposeError::Refused(Refused::LeaderChanged)));
}
