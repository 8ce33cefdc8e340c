use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;

use raft_net::secure::{ClusterSecret, ClusterSecrets};
use raft_net::{Node, NodeConfig, NodeId, Plain, directory};
use tickets::{Command, Hall};

type Fallible<T> = Result<T, Box<dyn Error>>;

#[tokio::main]
async fn main() -> Fallible<()> {
    let addresses = [17_401, 17_402, 17_403, 17_404].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    run(tempfile::tempdir()?.path(), addresses).await
}

async fn run(root: &Path, addresses: [SocketAddr; 4]) -> Fallible<()> {
    let folder = |id: NodeId| root.join(id.0.to_string());
    let founders: BTreeMap<NodeId, SocketAddr> = (1..=3).map(NodeId).zip(addresses).collect();

    // Once in the life of a cluster: a data directory for each node, and a secret that they share.
    directory::initialise_set(&founders.keys().map(|&id| (id, folder(id))).collect::<Vec<_>>())?;
    let secret = ClusterSecret::generate()?;

    // At each start of a node.
    let start = async |id: NodeId, listen: SocketAddr| {
        let mut config = NodeConfig::new(folder(id), id, listen, ClusterSecrets::from(secret.clone()));
        config.addresses = founders.clone();
        Node::start(config, Plain(Hall::default())).await
    };
    let mut nodes = BTreeMap::new();
    for (&id, &listen) in &founders {
        nodes.insert(id.0, start(id, listen).await?);
    }

    // Any node takes commands and queries. A follower forwards them to the leader.
    let book = |guest: &str, seats| Command::Book { guest: guest.to_owned(), seats };
    println!("Ada books 6 at node 1: {:?}", nodes[&1].client().propose(book("Ada", 6)).await?);
    println!("Bob books 5 at node 2: {:?}", nodes[&2].client().propose(book("Bob", 5)).await?);
    println!("free at node 3: {}", nodes[&3].client().query(()).await?);

    // A fourth node: give it an identity and the list of members, start it, and have it added.
    let (id, address) = (NodeId(4), addresses[3]);
    let newcomer = directory::prepare(&folder(id), id, address, &nodes[&1].record().await?, &secret)?;
    nodes.insert(id.0, start(id, address).await?);
    nodes[&1].add_member(&newcomer).await?;
    println!("free at node 4: {}", nodes[&4].client().query(()).await?);

    // Three of four voters are a majority, so the cluster goes on without its leader.
    let mut leaders = nodes[&4].leaders();
    while let Some(leadership) = leaders.next().await {
        if let Some(leader) = leadership.leader.and_then(|leader| nodes.remove(&leader.id.0)) {
            leader.shutdown().await;
            break;
        }
    }
    let client = nodes.values().next().ok_or("no node is left")?.client();
    println!("Bob books 4 after the leader has stopped: {:?}", client.propose(book("Bob", 4)).await?);
    println!("free: {}", client.query(()).await?);

    for node in nodes.values() {
        node.shutdown().await;
    }
    Ok(())
}
