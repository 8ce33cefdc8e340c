//! One member is added, replaced or removed by a call to any node.

use std::assert_matches;

use raft_net::directory::{self, MemberRecord};
use raft_net::{Faults, MemberError, Node, NodeId, Span};
use raft_net_support::nodes::{Cluster, List, STEADY_ELECTION_TIMEOUT, free_addresses};
use raft_net_support::transports::Over;

raft_net_support::over_each_transport!(
    a_follower_adds_a_member_replaces_one_and_removes_the_leader_and_itself,
    calls_wait_for_each_other_and_go_on_at_the_next_leader,
    #[ignore = "slow; CI runs it"]
    a_follower_tells_why_the_members_stay,
    #[ignore = "slow; CI runs it"]
    a_node_that_was_replaced_does_not_speak_for_its_successor,
);

/// A directory for a newcomer, with what a member knows.
async fn prepared(cluster: &mut Cluster, asked: NodeId, id: NodeId) -> MemberRecord {
    let (address, members) = (free_addresses(1)[0], cluster.nodes[&asked].record().await.unwrap());
    cluster.addresses.insert(id, address);
    cluster.faults.insert(id, Faults::default());
    directory::prepare(&cluster.directory(id), id, address, &members, &cluster.secrets.current).unwrap()
}

async fn voters(node: &Node<List>) -> Vec<u64> {
    let members = node.fresh_status().await.configuration;
    assert!(members.learners.is_empty() && members.outgoing.is_empty(), "{members:?}");
    members.voters.iter().map(|voter| voter.id.0).collect()
}

async fn a_follower_adds_a_member_replaces_one_and_removes_the_leader_and_itself(over: Over) {
    let mut cluster = Cluster::started_over(over, 3).await;
    let leader = cluster.settled().await;
    let [home, other] = cluster.followers(leader)[..] else { unreachable!() };
    let node = cluster.nodes[&home].clone();
    node.client().propose(String::from("first")).await.unwrap();

    let fourth = prepared(&mut cluster, home, NodeId(4)).await;
    cluster.start(NodeId(4)).await;
    for _ in 0..2 {
        assert_eq!(node.add_member(&fourth).await, Ok(()));
        assert_eq!(voters(&node).await, [1, 2, 3, 4]);
    }

    // A disk is lost, and the server comes back with its number at another address.
    cluster.nodes.remove(&other).unwrap().shutdown().await;
    std::fs::remove_dir_all(cluster.directory(other)).unwrap();
    let wiped = prepared(&mut cluster, home, other).await;
    cluster.start(other).await;
    assert_matches!(node.add_member(&wiped).await, Err(MemberError::Taken(old)) if old.id == other);
    assert_eq!(node.replace_member(NodeId(9), &fourth).await, Ok(()), "as a repeat of a replacement");
    assert_eq!(node.replace_member(other, &wiped).await, Ok(()));
    assert!(node.status().configuration.voters.contains(wiped.member));
    assert_eq!(cluster.nodes[&other].client().query(()).await.unwrap(), ["first"]);

    assert_eq!(node.remove_member(leader).await, Ok(()));
    assert!(!voters(&node).await.contains(&leader.0));
    assert_eq!(node.remove_member(home).await, Ok(()));
    let last = &cluster.nodes[&NodeId(4)];
    assert_eq!(last.client().propose(String::from("second")).await, Ok(2));
    assert_eq!(voters(last).await, [other.0, 4]);

    assert_eq!(last.remove_member(other).await, Ok(()));
    assert_eq!(last.remove_member(NodeId(4)).await, Err(MemberError::LastVoter));
    let (path, members) = (cluster.directory(NodeId(5)), last.record().await.unwrap());
    let alone = directory::prepare(
        &path,
        NodeId(4),
        cluster.addresses[&NodeId(4)],
        &members,
        &cluster.secrets.current,
    );
    assert!(alone.unwrap_err().to_string().ends_with("give it another number") && !path.exists());
    cluster.stop_all().await;
}

async fn calls_wait_for_each_other_and_go_on_at_the_next_leader(over: Over) {
    let mut cluster = Cluster::started_over(over, 3).await;
    let leader = cluster.settled().await;
    let followers = cluster.followers(leader);
    let mut calls = Vec::new();
    for (asked, id) in followers.iter().zip([4, 5].map(NodeId)) {
        let (node, newcomer) = (cluster.nodes[asked].clone(), prepared(&mut cluster, *asked, id).await);
        calls.push(tokio::spawn(async move { node.add_member(&newcomer).await }));
    }
    // The newcomers do not run yet, so the first change stays under way.
    let mut status = cluster.nodes[&followers[0]].watch_status();
    status.wait_for(|status| !status.configuration.learners.is_empty()).await.unwrap();
    cluster.nodes.remove(&leader).unwrap().shutdown().await;
    cluster.start(NodeId(4)).await;
    cluster.start(NodeId(5)).await;
    for call in calls {
        assert_eq!(call.await.unwrap(), Ok(()));
    }
    let node = &cluster.nodes[&followers[0]];
    node.client().propose(String::new()).await.unwrap();
    assert_eq!(voters(node).await, [1, 2, 3, 4, 5]);
    cluster.stop_all().await;
}

async fn a_follower_tells_why_the_members_stay(over: Over) {
    let mut cluster = Cluster::initialised_over(over, 3);
    for id in (1..=3).map(NodeId) {
        let mut config = cluster.config(id);
        config.replica.raft.catch_up_timeout = Span::from_millis(2_000);
        cluster.nodes.insert(id, cluster.launch(config, List::default()).await.unwrap());
    }
    let leader = cluster.settled().await;
    let [home, other] = cluster.followers(leader)[..] else { unreachable!() };
    let node = cluster.nodes[&home].clone();

    let absent = prepared(&mut cluster, home, NodeId(4)).await;
    assert_eq!(node.replace_member(NodeId(9), &absent).await, Err(MemberError::NoSuchVoter(NodeId(9))));
    let nowhere = MemberRecord { address: None, ..absent.clone() };
    assert!(node.add_member(&nowhere).await.unwrap_err().to_string().contains("needs the address"));
    let copy = MemberRecord { public: directory::member(&cluster.directory(home)).unwrap().public, ..absent };
    assert!(node.add_member(&copy).await.unwrap_err().to_string().contains("the same public key"));
    assert_eq!(node.add_member(&absent).await, Err(MemberError::NotCaughtUp));

    cluster.nodes.remove(&other).unwrap().shutdown().await;
    // Until then, it counts as heard lately.
    tokio::time::sleep(std::time::Duration::from_micros(3 * STEADY_ELECTION_TIMEOUT.0)).await;
    assert_eq!(node.remove_member(home).await, Err(MemberError::NoQuorum));
    assert_eq!(voters(&node).await, [1, 2, 3]);

    // Without a majority, no leader is left.
    cluster.nodes.remove(&leader).unwrap().shutdown().await;
    assert_eq!(node.remove_member(other).await, Err(MemberError::TimedOut));
    cluster.stop_all().await;
    assert_eq!(node.remove_member(other).await, Err(MemberError::Stopped));
}

async fn a_node_that_was_replaced_does_not_speak_for_its_successor(over: Over) {
    let mut cluster = Cluster::started_over(over, 3).await;
    let leader = cluster.settled().await;
    let id = cluster.followers(leader)[0];
    let (old, path, address) =
        (cluster.nodes[&id].clone(), cluster.directory(NodeId(9)), free_addresses(1)[0]);
    let members = old.record().await.unwrap();
    let newcomer = directory::prepare(&path, id, address, &members, &cluster.secrets.current).unwrap();
    let mut config = cluster.config(id);
    (config.directory, config.listen) = (path, address);
    config.addresses.clear();
    cluster.nodes.insert(NodeId(9), cluster.launch(config, List::default()).await.unwrap());
    assert_eq!(old.replace_member(id, &newcomer).await, Ok(()));
    assert_eq!(old.remove_member(id).await, Err(MemberError::TimedOut));
    assert!(cluster.nodes[&leader].status().configuration.voters.contains(newcomer.member));
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_fits_no_datagram_says_so() {
    let mut cluster = Cluster::initialised(2);
    for id in (1..=2).map(NodeId) {
        let mut config = cluster.config(id);
        config.wire.datagram_bytes_max = raft_net::secure::DATAGRAM_BYTES_MIN;
        cluster.nodes.insert(id, Node::start(config, List::default()).await.unwrap());
    }
    let home = cluster.followers(cluster.settled().await)[0];
    let address = "[::ffff:127.100.100.100]:10000".parse().ok();
    let newcomer = MemberRecord { address, ..prepared(&mut cluster, home, NodeId(u64::MAX)).await };
    let error = cluster.nodes[&home].add_member(&newcomer).await.unwrap_err().to_string();
    assert!(error.ends_with("raise datagram_bytes_max"), "{error}");
    cluster.stop_all().await;
}
