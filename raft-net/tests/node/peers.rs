//! Whom a node talks to, and where.

use std::net::SocketAddr;

use raft_net::secure::Connection;
use raft_net::{Node, NodeId};
use raft_net_support::nodes::{Cluster, List};
use raft_net_support::transports::Over;
use raft_net_support::waiting::until;

raft_net_support::over_each_transport!(
    a_node_at_the_address_of_another_is_not_taken_for_it_and_a_new_address_is_called,
    an_ignored_member_is_neither_heard_nor_answered,
    members_tell_each_other_their_notes,
);

async fn connection(node: &Node<List>, id: NodeId) -> Connection {
    node.connections().await.into_iter().find(|connection| connection.member.id == id).unwrap()
}

async fn a_node_at_the_address_of_another_is_not_taken_for_it_and_a_new_address_is_called(over: Over) {
    let [one, two, three] = [1, 2, 3].map(NodeId);
    let mut cluster = Cluster::initialised_over(over, 3);
    // Node 2 can't call node 1, and node 1 looks for it where node 3 is.
    let unknown = SocketAddr::from(([0, 0, 0, 0], 0));
    cluster.start(three).await;
    for (id, other, address) in [(two, one, unknown), (one, two, cluster.addresses[&three])] {
        let mut config = cluster.config(id);
        config.addresses.insert(other, address);
        cluster.nodes.insert(id, cluster.launch(config, List::default()).await.unwrap());
    }
    let node = &cluster.nodes[&one];
    until("three calls", async || connection(node, two).await.attempts >= 3).await;
    assert_eq!(connection(node, two).await.traffic.handshakes, 0);

    node.set_address(two, cluster.addresses[&two]).await.unwrap();
    for (at, other) in [(one, two), (two, one)] {
        let is_heard = async || connection(&cluster.nodes[&at], other).await.traffic.opened_bytes > 0;
        until("payloads in both directions", is_heard).await;
    }
}

async fn an_ignored_member_is_neither_heard_nor_answered(over: Over) {
    let cluster = Cluster::started_over(over, 3).await;
    let leader = cluster.settled().await;
    let [ignored, other] = cluster.followers(leader)[..] else { panic!("three nodes") };
    for id in [leader, other] {
        cluster.nodes[&id].ignore(ignored).await.unwrap();
        until("one peer is left", async || cluster.nodes[&id].connections().await.len() == 1).await;
    }
    assert_eq!(cluster.nodes[&leader].client().propose(String::from("without it")).await, Ok(1));
    let node = &cluster.nodes[&ignored];
    until("it calls in vain", async || connection(node, leader).await.attempts >= 3).await;
    assert_eq!(node.inspect(()).await.unwrap().0, Vec::<String>::new());
}

async fn members_tell_each_other_their_notes(over: Over) {
    let mut cluster = Cluster::initialised_over(over, 2);
    for id in [1, 2].map(NodeId) {
        let mut config = cluster.config(id);
        config.note = format!("the note of {id}");
        cluster.nodes.insert(id, cluster.launch(config, List::default()).await.unwrap());
    }
    let (node, other) = (&cluster.nodes[&NodeId(1)], cluster.member(NodeId(2)));
    until("a contact", async || node.contact_of(other).is_some()).await;
    assert_eq!(node.contact_of(other).unwrap().note, "the note of n2");
}
