use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::path::Path;

use raft_net::secure::ClusterSecret;
use raft_net::{Client, Consistency, NodeConfig, NodeId, Plain, PlainMachine, directory};
use raft_net_groups::{GroupId, GroupNode, GroupsConfig, Seat};
use serde::{Deserialize, Serialize};
use tickets::{Command, Hall};
use tokio::task::JoinSet;

type Fallible<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The state of the root group: which group holds each concert.
#[derive(Clone, Default, Serialize, Deserialize)]
struct ShardMap(BTreeMap<u64, GroupId>);

impl PlainMachine for ShardMap {
    type Command = (u64, GroupId);
    type Response = ();
    type Query = u64;
    type Answer = Option<GroupId>;

    fn apply(&mut self, (concert, group): (u64, GroupId)) {
        self.0.insert(concert, group);
    }

    fn query(&self, concert: u64) -> Option<GroupId> {
        self.0.get(&concert).copied()
    }
}

#[derive(Clone)]
struct Cluster {
    nodes: Vec<GroupNode<Plain<Hall>>>,
    map: Client<Plain<ShardMap>>,
}

async fn start(data: &Path) -> Fallible<Cluster> {
    let folders = [1, 2, 3].map(|id| (NodeId(id), data.join(id.to_string())));
    directory::initialise_set(&folders)?;
    let secret = ClusterSecret::generate()?;
    // Let the operating system choose three free ports.
    let mut addresses = BTreeMap::new();
    for (id, socket) in [1, 2, 3].map(|id| (NodeId(id), UdpSocket::bind("127.0.0.1:0"))) {
        addresses.insert(id, socket?.local_addr()?);
    }

    let (mut nodes, mut roots) = (Vec::new(), Vec::new());
    for (id, folder) in folders {
        let mut config = NodeConfig::new(folder, id, addresses[&id], secret.clone().into());
        config.addresses = addresses.clone();
        let empty_hall = |_: &Seat| Plain(Hall::default());
        let (node, root) =
            GroupNode::start(GroupsConfig::new(config), Plain(ShardMap::default()), empty_hall).await?;
        nodes.push(node);
        roots.push(root);
    }
    Ok(Cluster { nodes, map: roots[0].client() })
}

async fn create(cluster: Cluster, concert: u64) -> Fallible<()> {
    let group = cluster.nodes[0].found(concert).await?.id();
    publish(&cluster, concert, group).await
}

/// Makes the other two nodes voters of a new group, and records the group in the map.
async fn publish(cluster: &Cluster, concert: u64, group: GroupId) -> Fallible<()> {
    for node in &cluster.nodes[1..] {
        node.enter(group, concert, None).await?;
    }
    Ok(cluster.map.propose((concert, group)).await?)
}

async fn connect(cluster: &Cluster, concert: u64) -> Fallible<Client<Plain<Hall>>> {
    let group = cluster.map.query(concert).await?.ok_or("no such concert")?;
    Ok(cluster.nodes[concert as usize % 3].group(group).connect())
}

async fn restore(cluster: &Cluster, concert: u64, backup: &Path) -> Fallible<()> {
    let old = cluster.map.query(concert).await?.ok_or("no such concert")?;
    let new = cluster.nodes[0].restore([(concert, backup)]).await.remove(0)?;
    publish(cluster, concert, new.id()).await?;
    for node in &cluster.nodes {
        node.force_remove(old).await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Fallible<()> {
    let data = tempfile::tempdir()?;
    let cluster = start(data.path()).await?;
    let tasks: JoinSet<_> = (0..16).map(|concert| create(cluster.clone(), concert)).collect();
    tasks.join_all().await.into_iter().collect::<Fallible<()>>()?;
    println!("replicas on node 3: {}", cluster.nodes[2].list().await?.len());

    let (seventh, eighth) = (connect(&cluster, 7).await?, connect(&cluster, 8).await?);
    seventh.propose(Command::Book { guest: "Ada".into(), seats: 6 }).await?;
    println!("free at concerts 7 and 8: {} and {}", seventh.query(()).await?, eighth.query(()).await?);

    let backup = data.path().join("concert-7.backup");
    seventh.back_up(&backup, Consistency::Linearizable).await?;
    println!("a mistake: {:?}", seventh.propose(Command::Cancel { guest: "Ada".into() }).await?);

    restore(&cluster, 7, &backup).await?;
    println!("free at concert 7 after the restore: {}", connect(&cluster, 7).await?.query(()).await?);
    println!("the old client fails: {}", seventh.query(()).await.is_err());

    for node in &cluster.nodes {
        node.shutdown().await;
    }
    Ok(())
}
