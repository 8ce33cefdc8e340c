//! What a node on TLS refuses, and its bounds. In most tests node 1 of three runs, and the test calls it.

use std::fs;
use std::future::poll_fn;
use std::sync::mpsc;

use raft_core::message::{Envelope, Heartbeat, Message};
use raft_core::replica::StopReason as Reason;
use raft_core::{Boot, ClusterId, Epoch, Incarnation, Index, Member, NodeId, Round, Term};
use raft_net::transport::{Endpoint, Inbox, Opening, Transport, tls};
use raft_net::{Node, StartError, StopReason, directory};
use raft_net_support::certificates::{Authority, Issued, date_time_ymd, name_of};
use raft_net_support::nodes::{Cluster, List, dropped};
use raft_net_support::packets::packet;
use raft_net_support::tls_caller::{Callee, Caller, frame};
use raft_net_support::transports::Over;
use raft_net_support::waiting::until;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const PAYLOAD_BYTES_MAX: usize = 64 << 10;

async fn started() -> (Cluster, Node<List>) {
    let cluster = Cluster::initialised_over(Over::Tls, 3);
    let node = cluster.launch(cluster.config(ONE), List::default()).await.unwrap();
    (cluster, node)
}

fn authority(cluster: &Cluster) -> &Authority {
    cluster.authority.as_ref().unwrap()
}

fn number(cluster: &Cluster) -> ClusterId {
    directory::founding_record(&cluster.directory(ONE)).unwrap().cluster
}

fn callee(cluster: &Cluster) -> Callee<'_> {
    let (address, name) = (cluster.addresses[&ONE], name_of(&cluster.directory(ONE)));
    Callee { address, name, authority: authority(cluster), protocols: &["raft-net/1"] }
}

fn issued_to_two(cluster: &Cluster) -> Issued {
    authority(cluster).issue(&name_of(&cluster.directory(TWO)))
}

async fn call_as_two(cluster: &Cluster, payloads: &[&[u8]]) -> Caller {
    callee(cluster).call(Some(&issued_to_two(cluster)), cluster.member(TWO), payloads).await.unwrap()
}

/// The payload of a message to node 1, on its link from node 2.
fn heartbeat(cluster: &Cluster, from: Member, from_boot: Boot) -> Vec<u8> {
    let envelope = Envelope {
        cluster: number(cluster),
        epoch: Epoch(0),
        from,
        from_boot,
        to: cluster.member(ONE),
        to_boot: Boot(0),
        message: Message::Heartbeat(Heartbeat { term: Term(1), round: Round(1), commit: Index(0) }),
    };
    packet(cluster.member(TWO), envelope.to, &envelope)
}

async fn until_dropped(node: &Node<List>, reason: &str, count: u64) {
    until(reason, async || dropped(node, reason).await >= count).await;
}

async fn until_heard(node: &Node<List>) {
    until("a message", async || node.fresh_status().await.network.messages_in > 0).await;
}

#[tokio::test]
async fn only_a_peer_with_its_own_certificate_from_the_authority_gets_a_message_through() {
    let (cluster, node) = started().await;
    let (ours, two) = (authority(&cluster), cluster.member(TWO));
    let of = |member| Some(ours.issue(&tls::name(number(&cluster), member)));
    let name = name_of(&cluster.directory(TWO));
    let stranger = Member { id: NodeId(9), ..two };
    let earlier = Member { incarnation: Incarnation(two.incarnation.0 ^ 1), ..two };
    let expired = ours.issue_with(&name, |params| params.not_after = date_time_ymd(2001, 1, 1));
    let cases = [
        ("no certificate", None, two, "bad_certificate"),
        ("another authority", Some(Authority::new("another").issue(&name)), two, "bad_certificate"),
        ("one with the same name", Some(Authority::new("ours").issue(&name)), two, "bad_certificate"),
        ("expired", Some(expired), two, "bad_certificate"),
        ("no member", of(stranger), stranger, "unknown_peer"),
        ("a replaced member", of(earlier), earlier, "unknown_peer"),
        ("the node itself", of(cluster.member(ONE)), cluster.member(ONE), "unknown_peer"),
        ("a replaced member as its successor", of(earlier), two, "wrong_identity"),
        ("a member as another", of(cluster.member(NodeId(3))), two, "wrong_identity"),
        ("another cluster", Some(ours.issue(&tls::name(ClusterId(7), two))), two, "wrong_identity"),
    ];
    for (case, issued, claim, reason) in cases {
        let before = dropped(&node, reason).await;
        let called =
            callee(&cluster).call(issued.as_ref(), claim, &[&heartbeat(&cluster, claim, Boot(1))]).await;
        assert!(called.is_err(), "{case}");
        until(case, async || dropped(&node, reason).await > before).await;
    }
    assert_eq!(node.fresh_status().await.network.datagrams_in, 0);

    let _caller = call_as_two(&cluster, &[&heartbeat(&cluster, two, Boot(1))]).await;
    until_heard(&node).await;
}

#[tokio::test]
async fn a_wildcard_stands_for_the_incarnations_of_one_node() {
    let (cluster, _node) = started().await;
    let name = name_of(&cluster.directory(TWO));
    let issued = authority(&cluster).issue(&format!("*.{}", name.split_once('.').unwrap().1));
    assert!(callee(&cluster).call(Some(&issued), cluster.member(TWO), &[]).await.is_ok());
    assert!(callee(&cluster).call(Some(&issued), cluster.member(NodeId(3)), &[]).await.is_err());
}

#[tokio::test]
async fn a_message_that_names_another_member_or_boot_than_its_connection_is_dropped() {
    let (cluster, node) = started().await;
    let of_three = heartbeat(&cluster, cluster.member(NodeId(3)), Boot(1));
    let _caller =
        call_as_two(&cluster, &[&of_three, &heartbeat(&cluster, cluster.member(TWO), Boot(2))]).await;
    until_dropped(&node, "wrong_sender", 2).await;
    assert_eq!(node.fresh_status().await.network.messages_in, 0);
}

#[tokio::test]
async fn a_caller_with_another_protocol_is_refused() {
    let (cluster, node) = started().await;
    for protocols in [&[][..], &["raft-net/2"]] {
        let callee = Callee { protocols, ..callee(&cluster) };
        assert!(callee.call(Some(&issued_to_two(&cluster)), cluster.member(TWO), &[]).await.is_err());
    }
    let mut plain = TcpStream::connect(cluster.addresses[&ONE]).await.unwrap();
    plain.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    until_dropped(&node, "bad_handshake", 3).await;
}

#[tokio::test]
async fn a_frame_may_come_byte_by_byte_and_one_past_the_limit_is_refused_by_its_length() {
    let (cluster, node) = started().await;
    let mut caller = call_as_two(&cluster, &[&vec![0; PAYLOAD_BYTES_MAX]]).await;
    for byte in frame(&heartbeat(&cluster, cluster.member(TWO), Boot(1))) {
        caller.write(&[byte]).await.unwrap();
    }
    until_heard(&node).await;
    assert_eq!(dropped(&node, "wire").await, 1, "the longest payload came as far as the decoder");

    caller.write(&(PAYLOAD_BYTES_MAX as u32 + 1).to_le_bytes()).await.unwrap();
    caller.closed().await;
    assert_eq!((dropped(&node, "too_large").await, dropped(&node, "silent").await), (1, 0));
}

#[tokio::test]
async fn idle_sockets_give_way_to_a_member() {
    let (cluster, node) = started().await;
    let mut idle = Vec::new();
    for _ in 0..80 {
        idle.push(TcpStream::connect(cluster.addresses[&ONE]).await.unwrap());
    }
    until_dropped(&node, "rate_limited", 80 - 64).await;
    let _caller = call_as_two(&cluster, &[&heartbeat(&cluster, cluster.member(TWO), Boot(1))]).await;
    until_heard(&node).await;
}

#[tokio::test]
async fn a_half_open_connection_gives_way_to_a_new_call_or_is_replaced_after_its_silence() {
    let (cluster, node) = started().await;
    let first = call_as_two(&cluster, &[]).await;
    let second = call_as_two(&cluster, &[]).await;
    first.closed().await;
    assert_eq!(dropped(&node, "silent").await, 0);

    let listener = TcpListener::bind(cluster.addresses[&TWO]).await.unwrap();
    second.closed().await;
    assert_eq!(dropped(&node, "silent").await, 1);
    let is_called = async || poll_fn(|context| listener.poll_accept(context).is_ready().into()).await;
    until("the node calls", is_called).await;
}

/// Noise would give it no session.
#[tokio::test(flavor = "multi_thread")]
async fn the_core_stops_a_node_whose_boot_went_back_and_its_peers_repair_it() {
    let mut cluster = Cluster::started_over(Over::Tls, 3).await;
    let id = cluster.followers(cluster.settled().await)[0];
    let (path, copy) = (cluster.directory(id), cluster.root.path().join("copy"));
    cluster.nodes.remove(&id).unwrap().shutdown().await;
    fs::create_dir(&copy).unwrap();
    for file in fs::read_dir(&path).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    for command in ["one", "two"] {
        cluster.start(id).await;
        cluster.nodes[&id].client().propose(String::from(command)).await.unwrap();
        cluster.nodes.remove(&id).unwrap().shutdown().await;
    }
    fs::remove_dir_all(&path).unwrap();
    fs::rename(&copy, &path).unwrap();

    cluster.start(id).await;
    until("a stop", async || cluster.nodes[&id].status().stopped.is_some()).await;
    let reason = cluster.nodes[&id].stopped().await;
    assert!(matches!(reason, StopReason::Replica(Reason::SetBack { .. })), "{reason}");
    until("a free directory", async || !directory::is_served(&path).unwrap()).await;
    cluster.start(id).await;
    assert_eq!(cluster.nodes[&id].client().query(()).await.unwrap(), ["one", "two"]);
}

/// Hands the opening to the test, which then drives an endpoint itself.
struct Capture(mpsc::Sender<Opening>);

impl Transport for Capture {
    fn open(self, opening: Opening) -> Result<Box<dyn Endpoint>, StartError> {
        self.0.send(opening).unwrap();
        Err(StartError::System(String::from("captured")))
    }
}

async fn endpoint(cluster: &Cluster, id: NodeId) -> Box<dyn Endpoint> {
    let (capture, captured) = mpsc::channel();
    Node::start_on(cluster.config(id), List::default(), Capture(capture)).await.unwrap_err();
    authority(cluster).tls(&name_of(&cluster.directory(id))).open(captured.recv().unwrap()).unwrap()
}

/// One round of an event loop that does not wait.
async fn turn(endpoint: &mut dyn Endpoint, inbox: &mut Inbox) {
    endpoint.flush();
    poll_fn(|context| endpoint.poll_receive(context, inbox).map(Result::unwrap).is_ready().into()).await;
}

#[tokio::test]
async fn payloads_beyond_the_queues_are_dropped_whole_and_the_others_arrive() {
    let cluster = Cluster::initialised_over(Over::Tls, 2);
    let (mut one, mut two) = (endpoint(&cluster, ONE).await, endpoint(&cluster, TWO).await);
    let mut arrived = Vec::new();
    // Without a connection the newest 32 wait. With one, 4 MiB do: 63 of the longest frames.
    for (bytes, expected) in [(1, 68..100), (PAYLOAD_BYTES_MAX, 0..63)] {
        let before = one.figures().datagrams_unsent;
        (0..100).for_each(|fill| one.send(cluster.member(TWO), &vec![fill; bytes]));
        assert_eq!(one.figures().datagrams_unsent - before, 100 - expected.len() as u64);
        let have_arrived = async || {
            let mut inbox = Inbox::default();
            turn(&mut *one, &mut Inbox::default()).await;
            turn(&mut *two, &mut inbox).await;
            arrived.extend(inbox.iter().map(|(from, payload)| (from, payload.to_vec())));
            arrived.len() == expected.len()
        };
        until("all that was queued", have_arrived).await;
        assert!(arrived.drain(..).eq(expected.map(|fill| (cluster.member(ONE), vec![fill; bytes]))));
    }
}
