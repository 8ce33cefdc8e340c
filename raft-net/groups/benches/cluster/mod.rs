//! Three `GroupNode`s in one process, on UDP sockets with encryption, and on real files.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::path::Path;

use raft_net_groups::raft_net::secure::ClusterSecret;
use raft_net_groups::raft_net::{NodeConfig, NodeId, Plain, PlainMachine, Span, directory};
use raft_net_groups::{Group, GroupNode, GroupsConfig, Seat};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

pub(crate) type Fallible<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A small key-value store that counts its writes.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shard {
    values: BTreeMap<u64, String>,
    writes: u64,
}

impl PlainMachine for Shard {
    type Command = (u64, String);
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, (key, value): (u64, String)) {
        self.values.insert(key, value);
        self.writes += 1;
    }

    fn query(&self, (): ()) -> u64 {
        self.writes
    }
}

pub(crate) async fn start(folder: &Path, heartbeat: Span) -> Fallible<Vec<GroupNode<Plain<Shard>>>> {
    let folders = [1, 2, 3].map(|id| (NodeId(id), folder.join(id.to_string())));
    directory::initialise_set(&folders)?;
    let sockets: Vec<_> = (0..3).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addresses: Vec<_> = sockets.into_iter().map(|it| it.local_addr()).collect::<Result<_, _>>()?;
    let addresses: BTreeMap<_, _> = (1..).map(NodeId).zip(addresses).collect();
    let (secret, mut nodes) = (ClusterSecret::generate()?, Vec::new());
    for (id, folder) in folders {
        let mut root = NodeConfig::new(folder, id, addresses[&id], secret.clone().into());
        root.addresses = addresses.clone();
        root.replica.raft.heartbeat_interval = heartbeat;
        root.replica.raft.election_timeout = Span(10 * heartbeat.0);
        let mut config = GroupsConfig::new(root);
        // Each client stays at the leader of its group.
        config.options.balances_leaders = false;
        let empty = |_: &Seat| Plain(Shard::default());
        nodes.push(GroupNode::start(config, Plain(Shard::default()), empty).await?.0);
    }
    Ok(nodes)
}

/// Returns the handle of the group at its leader.
pub(crate) async fn create_group(
    nodes: Vec<GroupNode<Plain<Shard>>>,
    tag: u64,
) -> Fallible<Group<Plain<Shard>>> {
    let node = |offset: usize| &nodes[(tag as usize + offset) % nodes.len()];
    let group = node(0).found(tag).await?;
    node(1).enter(group.id(), tag, None).await?;
    node(2).enter(group.id(), tag, None).await?;
    Ok(group)
}

pub(crate) async fn all<T: 'static>(tasks: JoinSet<Fallible<T>>) -> Fallible<Vec<T>> {
    tasks.join_all().await.into_iter().collect()
}

/// A folder beside the program. The directory for temporary files is often in memory, where a sync does nothing.
pub(crate) fn folder_on_disk() -> Fallible<tempfile::TempDir> {
    Ok(tempfile::tempdir_in(std::env::current_exe()?.with_file_name(""))?)
}
