//! The changes of the leader, as a program sees them.

use std::time::Duration;

use raft_net::{Leaders, Leadership, LeaveReason};
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;

async fn next(leaders: &mut Leaders) -> Option<Leadership> {
    tokio::time::timeout(Duration::from_secs(30), leaders.next()).await.expect("a change within 30 s")
}

#[tokio::test(flavor = "multi_thread")]
async fn each_change_is_told_once_and_a_stop_ends_the_office() {
    let mut cluster = Cluster::started(3).await;
    let first = cluster.settled().await;
    let second = cluster.followers(first)[0];
    let mut leaders = cluster.nodes[&second].leaders();
    let before = next(&mut leaders).await.unwrap();
    assert_eq!((before.leader.map(|leader| leader.id), before.is_here), (Some(first), false));

    // The status changes with each command, and the leader does not.
    cluster.nodes[&second].client().propose(String::new()).await.unwrap();
    if let Ok(news) = tokio::time::timeout(Duration::from_millis(100), leaders.next()).await {
        assert_ne!(news, Some(before));
    }

    let (mut now, began) = (before, std::time::Instant::now());
    while !now.is_here {
        assert!(began.elapsed().as_secs() < 60, "no handover");
        let _ = cluster.nodes[&cluster.settled().await].transfer_leadership(Some(second)).await;
        now = tokio::time::timeout(Duration::from_secs(3), leaders.next()).await.map_or(now, Option::unwrap);
    }
    assert_eq!(now.leader.map(|leader| leader.id), Some(second));
    assert!(now.term > before.term);

    cluster.stop_all().await;
    assert_eq!(next(&mut leaders).await.map(|last| (last.leader, last.is_here)), Some((None, false)));
    assert_eq!(next(&mut leaders).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_leader_says_why_it_has_handed_over() {
    let cluster = Cluster::started(3).await;
    // On a busy machine, the leadership may also move for other reasons.
    until("a transfer is reported", async || {
        let leader = cluster.settled().await;
        let (node, successor) = (&cluster.nodes[&leader], cluster.followers(leader)[0]);
        let _ = node.transfer_leadership(Some(successor)).await;
        let end = node.last_leadership_end().await.unwrap();
        end.map(|end| (end.reason, end.successor))
            == Some((LeaveReason::Requested, Some(cluster.member(successor))))
    })
    .await;
}

/// A survey of the links takes 2.4 seconds.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_does_not_hand_over_to_reach_a_member_that_it_ignores() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.settled().await;
    let node = &cluster.nodes[&leader];
    node.ignore(cluster.followers(leader)[0]).await.unwrap();
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_ne!(node.last_leadership_end().await.unwrap().map(|end| end.reason), Some(LeaveReason::CutLink));
}
