//! Nodes in this process, and their state machine.

use std::sync::{Barrier, Mutex};
use std::time::Duration;

use raft_net::{NodeConfig, NodeId, Plain, PlainMachine, Span};
use raft_net_groups::{Group, GroupId, GroupNode, GroupsConfig, Machine, Seat, StartError, States};
use raft_net_support::certificates::name_of;
use raft_net_support::nodes::Cluster;
use serde::{Deserialize, Serialize};

pub(crate) type Node = GroupNode<Plain<Tokens>>;
pub(crate) type Root = raft_net::Node<Plain<Tokens>>;

/// To apply this token panics.
pub(crate) const POISON: u64 = u64::MAX;
/// To apply this token waits for the [`GATE`].
pub(crate) const GATED: u64 = u64::MAX - 1;
pub(crate) static GATE: Barrier = Barrier::new(2);

/// A query first runs, and removes, the first of these hooks whose token is the first one of its state.
pub(crate) static QUERY_HOOKS: Mutex<Vec<(u64, Hook)>> = Mutex::new(Vec::new());
pub(crate) type Hook = Box<dyn FnOnce() + Send>;

/// All that was ever added, in order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tokens(Vec<u64>);

impl PlainMachine for Tokens {
    type Command = u64;
    /// Its position.
    type Response = usize;
    type Query = ();
    type Answer = Vec<u64>;
    const IS_QUICK: bool = true;

    fn apply(&mut self, token: u64) -> usize {
        assert!(token != POISON, "a poisoned token");
        if token == GATED {
            GATE.wait();
        }
        self.0.push(token);
        self.0.len() - 1
    }

    fn query(&self, (): ()) -> Vec<u64> {
        let mut hooks = QUERY_HOOKS.lock().unwrap();
        if let Some(at) = hooks.iter().position(|(token, _)| self.0.first() == Some(token)) {
            let (_, hook) = hooks.remove(at);
            drop(hooks);
            hook();
        }
        self.0.clone()
    }
}

pub(crate) fn empty(_: &Seat) -> Plain<Tokens> {
    Plain::default()
}

/// Settings with which a few commands cause snapshots, and newcomers need a copy.
pub(crate) fn small(root: NodeConfig) -> GroupsConfig {
    let mut config = GroupsConfig::new(root);
    config.root.journal.segment_bytes = 1 << 20;
    config.options.segment_bytes = 256 << 10;
    config.options.replica.snapshot_after_bytes = 512;
    config.options.replica.raft.trailing_entries = 2;
    config
}

pub(crate) fn config(cluster: &Cluster, id: u64) -> GroupsConfig {
    let mut root = cluster.config(NodeId(id));
    // A node that is alone loses no election on a busy machine.
    root.replica.raft.election_timeout =
        Span::from_millis(if cluster.addresses.len() == 1 { 150 } else { 400 });
    small(root)
}

pub(crate) async fn launch<S: Machine>(
    cluster: &Cluster,
    config: GroupsConfig,
    states: impl States<S>,
) -> Result<(GroupNode<S>, Root), StartError> {
    match cluster.authority.as_ref().map(|authority| authority.tls(&name_of(&config.root.directory))) {
        Some(tls) => GroupNode::start_on(config, Plain::default(), states, tls).await,
        None => GroupNode::start(config, Plain::default(), states).await,
    }
}

pub(crate) async fn start_all(cluster: &Cluster) -> Vec<Node> {
    let mut nodes = Vec::new();
    for id in cluster.addresses.keys() {
        nodes.push(launch(cluster, config(cluster, id.0), empty).await.unwrap().0);
    }
    nodes
}

pub(crate) async fn stop_all(nodes: &[Node]) {
    for node in nodes {
        node.shutdown().await;
    }
}

/// A group with a voter on each of these nodes.
pub(crate) async fn found(nodes: &[Node], tag: u64) -> GroupId {
    let id = nodes[0].found(tag).await.unwrap().id();
    for node in &nodes[1..] {
        node.enter(id, tag, None).await.unwrap();
    }
    id
}

/// A handle with enough time for a busy machine.
pub(crate) fn at<S: Machine>(node: &GroupNode<S>, id: GroupId) -> Group<S> {
    node.group(id).with_timeout(Duration::from_secs(60))
}

pub(crate) async fn tokens(node: &Node, id: GroupId) -> Vec<u64> {
    at(node, id).connect().query(()).await.unwrap()
}
