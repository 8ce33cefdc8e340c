//! Clusters in one process: real sockets on loopback, real files in a temporary directory.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use raft_core::journal::JournalConfig;
use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_core::{Index, Member, NodeId, RoleName, Span};
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use raft_net::{Faults, Node, NodeConfig, StartError, directory};
use tempfile::TempDir;

use crate::certificates::{Authority, name_of};
use crate::transports::Over;

/// The election timeout of a cluster whose test is not about time. With the default, a busy machine causes
/// elections, and with them answers that the test does not expect.
pub const STEADY_ELECTION_TIMEOUT: Span = Span::from_millis(1_000);

/// All that was ever added, in order.
#[derive(Clone, Debug, Default)]
pub struct List(pub Vec<String>);

impl StateMachine for List {
    type Command = String;
    /// How many there are now.
    type Response = u64;
    type Query = ();
    type Answer = Vec<String>;
    type Image = Vec<String>;

    fn apply(&mut self, _: Index, command: String) -> u64 {
        self.0.push(command);
        self.0.len() as u64
    }

    fn query(&self, (): ()) -> Vec<String> {
        self.0.clone()
    }

    fn freeze(&self) -> Vec<String> {
        self.0.clone()
    }

    fn write(image: &Vec<String>, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<List, SourceError> {
        read_value(input).map(List)
    }

    fn digest(&self) -> Option<u64> {
        Some(self.0.len() as u64)
    }
}

/// A cluster whose nodes may be up or down.
pub struct Cluster {
    pub root: TempDir,
    pub secrets: ClusterSecrets,
    pub addresses: BTreeMap<NodeId, SocketAddr>,
    pub faults: BTreeMap<NodeId, Faults>,
    /// In place of the default, for the nodes that start from now on.
    pub election_timeout: Option<Span>,
    /// With an authority, the nodes run on TLS.
    pub authority: Option<Authority>,
    pub nodes: BTreeMap<NodeId, Node<List>>,
}

impl Cluster {
    /// Initialised directories, and no node started.
    pub fn initialised(count: u64) -> Cluster {
        let root = TempDir::new().unwrap();
        let ids: Vec<_> = (1..=count).map(NodeId).collect();
        let directories: Vec<_> = ids.iter().map(|id| (*id, root.path().join(id.0.to_string()))).collect();
        directory::initialise_set(&directories).unwrap();
        let addresses = ids.iter().copied().zip(free_addresses(ids.len())).collect();
        let faults = ids.iter().map(|id| (*id, Faults::default())).collect();
        let secrets = ClusterSecrets::from(ClusterSecret::generate().unwrap());
        // A node that is the only one loses no election.
        let election_timeout = (count > 1).then_some(STEADY_ELECTION_TIMEOUT);
        Cluster {
            root,
            secrets,
            addresses,
            faults,
            election_timeout,
            authority: None,
            nodes: BTreeMap::new(),
        }
    }

    pub fn initialised_over(over: Over, count: u64) -> Cluster {
        let authority = (over == Over::Tls).then(|| Authority::new("ours"));
        Cluster { authority, ..Cluster::initialised(count) }
    }

    pub async fn started(count: u64) -> Cluster {
        Cluster::started_over(Over::Udp, count).await
    }

    pub async fn started_over(over: Over, count: u64) -> Cluster {
        let mut cluster = Cluster::initialised_over(over, count);
        cluster.start_all().await;
        cluster
    }

    pub async fn started_with(count: u64, set: impl Fn(&mut NodeConfig)) -> Cluster {
        let mut cluster = Cluster::initialised(count);
        for id in (1..=count).map(NodeId) {
            let mut config = cluster.config(id);
            set(&mut config);
            cluster.nodes.insert(id, Node::start(config, List::default()).await.unwrap());
        }
        cluster
    }

    pub fn directory(&self, id: NodeId) -> PathBuf {
        self.root.path().join(id.0.to_string())
    }

    pub fn member(&self, id: NodeId) -> Member {
        directory::member(&self.directory(id)).unwrap().member
    }

    pub fn config(&self, id: NodeId) -> NodeConfig {
        let mut config = NodeConfig::new(self.directory(id), id, self.addresses[&id], self.secrets.clone());
        config.addresses = self.addresses.clone();
        config.journal = JournalConfig { segment_bytes: 1 << 20, ..JournalConfig::default() };
        config.disk.faults = self.faults[&id].clone();
        if let Some(timeout) = self.election_timeout {
            config.replica.raft.election_timeout = timeout;
        }
        config
    }

    /// Starts a node on the cluster's transport, and leaves it to the caller.
    pub async fn launch<S>(&self, config: NodeConfig, state: S) -> Result<Node<S>, StartError>
    where
        S: StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static,
    {
        match &self.authority {
            Some(authority) => {
                let tls = authority.tls(&name_of(&config.directory));
                Node::start_on(config, state, tls).await
            }
            None => Node::start(config, state).await,
        }
    }

    pub async fn start(&mut self, id: NodeId) {
        let node = self.launch(self.config(id), List::default()).await.unwrap();
        self.nodes.insert(id, node);
    }

    pub async fn start_all(&mut self) {
        for id in self.addresses.keys().copied().collect::<Vec<_>>() {
            self.start(id).await;
        }
    }

    pub async fn stop_all(&mut self) {
        while let Some((_, node)) = self.nodes.pop_first() {
            node.shutdown().await;
        }
    }

    /// Waits until one leads and all others follow it.
    pub async fn settled(&self) -> NodeId {
        let wait = async {
            loop {
                if let Some(id) = self.leader() {
                    return id;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), wait).await.expect("a leader within 30 s")
    }

    fn leader(&self) -> Option<NodeId> {
        let status: Vec<_> = self.nodes.values().map(Node::status).collect();
        let leader = status.iter().find(|status| status.raft.role == RoleName::Leader)?.raft.member;
        let agreed = status.iter().filter(|status| status.stopped.is_none());
        agreed.into_iter().all(|status| status.raft.leader == Some(leader)).then_some(leader.id)
    }

    pub fn followers(&self, leader: NodeId) -> Vec<NodeId> {
        self.nodes.keys().copied().filter(|id| *id != leader).collect()
    }
}

/// How often a node has dropped something for this reason.
pub async fn dropped(node: &Node<List>, reason: &str) -> u64 {
    node.dropped().await.into_iter().filter(|(name, _)| *name == reason).map(|(_, count)| count).sum()
}

/// Addresses that no other test gets.
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    let ports = crate::ports::free_ports(count as u16);
    ports.into_iter().map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect()
}
