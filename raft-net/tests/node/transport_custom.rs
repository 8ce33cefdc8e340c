//! A transport of the user's own, with only the required methods: channels between the nodes of this process.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use raft_core::Incarnation;
use raft_net::transport::{Endpoint, Inbox, Opening, Transport};
use raft_net::{Member, Node, NodeId, StartError, StopReason};
use raft_net_support::nodes::{Cluster, List, dropped};
use raft_net_support::waiting::until;
use tokio::sync::mpsc::{self, Receiver, Sender};

/// The channel of each member.
type Hub = Arc<Mutex<BTreeMap<Member, Sender<(Member, Vec<u8>)>>>>;

struct Channels {
    hub: Hub,
    payload_bytes_max: usize,
    /// The sender that the receivers are told of.
    sender: Member,
}

struct Open(Channels, Receiver<(Member, Vec<u8>)>);

impl Transport for Channels {
    fn open(self, opening: Opening) -> Result<Box<dyn Endpoint>, StartError> {
        let (channel, arrivals) = mpsc::channel(1_024);
        self.hub.lock().unwrap().insert(opening.member, channel);
        Ok(Box::new(Open(self, arrivals)))
    }
}

impl Endpoint for Open {
    fn payload_bytes_max(&self) -> usize {
        self.0.payload_bytes_max
    }

    fn send(&mut self, to: Member, payload: &[u8]) {
        assert!((1..=self.payload_bytes_max()).contains(&payload.len()));
        if let Some(channel) = self.0.hub.lock().unwrap().get(&to) {
            let _ = channel.try_send((self.0.sender, payload.to_vec()));
        }
    }

    fn poll_receive(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) -> Poll<io::Result<()>> {
        let (from, payload) = ready!(self.1.poll_recv(context)).ok_or(io::ErrorKind::BrokenPipe)?;
        inbox.push(from, &payload);
        Poll::Ready(Ok(()))
    }
}

async fn start(cluster: &Cluster, hub: &Hub, id: NodeId, sender: Member) -> Node<List> {
    let mut config = cluster.config(id);
    // That of node 3 fits no payload.
    config.note = if id == NodeId(3) { "long".repeat(300) } else { String::from("short") };
    let channels = Channels { hub: Arc::clone(hub), payload_bytes_max: 1_024, sender };
    Node::start_on(config, List::default(), channels).await.unwrap()
}

#[tokio::test]
async fn a_cluster_runs_on_channels() {
    let (mut cluster, hub) = (Cluster::initialised(3), Hub::default());
    for id in [1, 2, 3].map(NodeId) {
        cluster.nodes.insert(id, start(&cluster, &hub, id, cluster.member(id)).await);
    }
    let (node, long) = (&cluster.nodes[&NodeId(1)], "x".repeat(20_000));
    assert_eq!(node.client().propose(long.clone()).await, Ok(1));
    for node in cluster.nodes.values() {
        assert_eq!(node.client().query(()).await.unwrap(), [long.as_str()]);
    }
    until("the note of node 2", async || node.contact_of(cluster.member(NodeId(2))).is_some()).await;
    cluster.stop_all().await;
    assert!(hub.lock().unwrap().values().all(Sender::is_closed), "each endpoint was dropped");
}

#[tokio::test]
async fn only_a_message_that_names_the_peer_that_the_transport_names_is_taken() {
    let (cluster, hub) = (Cluster::initialised(3), Hub::default());
    let node = start(&cluster, &hub, NodeId(1), cluster.member(NodeId(1))).await;
    let stranger = Member { id: NodeId(2), incarnation: Incarnation(0) };
    // The id of a link depends on both of its members, so a packet with another sender is refused as a whole.
    for (sender, reason) in [(cluster.member(NodeId(3)), "wire"), (stranger, "not_a_peer")] {
        let other = start(&cluster, &hub, NodeId(2), sender).await;
        until(reason, async || dropped(&node, reason).await > 0).await;
        other.shutdown().await;
    }
    assert_eq!(node.fresh_status().await.network.messages_in, 0);
}

#[tokio::test]
async fn a_transport_that_fails_for_good_stops_the_node() {
    let (cluster, hub) = (Cluster::initialised(1), Hub::default());
    let node = start(&cluster, &hub, NodeId(1), cluster.member(NodeId(1))).await;
    hub.lock().unwrap().clear();
    until("a stop", async || node.status().stopped.is_some()).await;
    assert_eq!(node.stopped().await, StopReason::Broken);
}

#[tokio::test]
async fn a_transport_with_too_short_payloads_is_refused() {
    let cluster = Cluster::initialised(1);
    let channels =
        Channels { hub: Hub::default(), payload_bytes_max: 127, sender: cluster.member(NodeId(1)) };
    let error = Node::start_on(cluster.config(NodeId(1)), List::default(), channels).await.unwrap_err();
    assert!(error.to_string().ends_with("raise its payload_bytes_max to 128 or more"), "{error}");
}
