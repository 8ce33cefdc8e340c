//! A first program with a group and a feed. `.ci/install` builds it in an empty crate, so it may use only the dependencies
//! that the README lists. Its argument is a folder for the data of its three nodes.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::path::PathBuf;

use raft_net::secure::ClusterSecret;
use raft_net::{Index, NodeConfig, NodeId, Plain, PlainMachine, directory};
use raft_net_groups::{GroupNode, GroupsConfig, Seat};
use serde::{Deserialize, Serialize};

/// The state machine of both the root cluster and the group.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Sum(u64);

impl PlainMachine for Sum {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, amount: u64) -> u64 {
        self.0 += amount;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let data = PathBuf::from(std::env::args().nth(1).ok_or("name a folder for the data")?);
    let folder = |id: NodeId| data.join(id.0.to_string());
    let ids = [1, 2, 3].map(NodeId);
    let sockets: Vec<_> = ids.iter().map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addresses: Vec<_> = sockets.into_iter().map(|it| it.local_addr()).collect::<Result<_, _>>()?;
    let addresses: BTreeMap<_, _> = ids.into_iter().zip(addresses).collect();

    let secret = ClusterSecret::generate()?;
    directory::initialise_set(&ids.map(|id| (id, folder(id))))?;
    let start = |id: NodeId| {
        let mut root = NodeConfig::new(folder(id), id, addresses[&id], secret.clone().into());
        root.addresses = addresses.clone();
        GroupNode::start(GroupsConfig::new(root), Plain(Sum::default()), |_: &Seat| Plain(Sum::default()))
    };
    let ((first, first_root), (second, second_root), (third, _)) =
        tokio::try_join!(start(ids[0]), start(ids[1]), start(ids[2]))?;

    let group = first.found(0).await?.id();
    second.enter(group, 0, None).await?;
    third.enter(group, 0, None).await?;
    second.group(group).connect().propose(42).await?;
    assert_eq!(third.group(group).connect().query(()).await?, 42);
    println!("group: node 3 has read what was written at node 2");

    let mut feed = second_root.feed(Index(1));
    for amount in [3, 4] {
        first_root.client().propose(amount).await?;
        assert_eq!(feed.next().await?.1, amount);
    }
    println!("feed: node 2 has seen both commands of node 1, in order");

    for node in [first, second, third] {
        node.shutdown().await;
    }
    Ok(())
}
