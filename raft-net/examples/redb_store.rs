//! A stock of goods in redb, on three nodes in one process. All nodes are restarted, and go on from their stores.
//! Run it with `cargo run -p raft-net --features redb --example redb_store`.

use std::error::Error;
use std::net::UdpSocket;

use raft_net::raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use raft_net::raft_redb::{Now, OnDisk, Redb, RedbMachine, StateTable, StoreError};
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use raft_net::{Node, NodeConfig, NodeId, directory};
use serde::{Deserialize, Serialize};

const STOCK: TableDefinition<&str, u64> = TableDefinition::new("stock");

/// Adds pieces of an item, or takes them.
#[derive(Clone, Serialize, Deserialize)]
struct Change {
    item: String,
    pieces: i64,
}

struct Warehouse;

impl RedbMachine for Warehouse {
    type Command = Change;
    /// The new count; none if the change is impossible. That is a response, since an error would stop the node.
    type Response = Option<u64>;
    type Query = String;
    type Answer = u64;
    const TABLES: &[&dyn StateTable] = &[&STOCK];

    fn apply(&self, state: &WriteTransaction, _: Now, change: Change) -> Result<Option<u64>, StoreError> {
        let mut stock = state.open_table(STOCK)?;
        let before = stock.get(&*change.item)?.map_or(0, |count| count.value());
        let after = before.checked_add_signed(change.pieces);
        if let Some(count) = after {
            stock.insert(&*change.item, count)?;
        }
        Ok(after)
    }

    fn query(&self, state: &ReadTransaction, item: String) -> Result<u64, StoreError> {
        Ok(state.open_table(STOCK)?.get(&*item)?.map_or(0, |count| count.value()))
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // Once in the life of a cluster: directories with identities and keys, and a secret that all members share.
    let root = tempfile::tempdir()?;
    let directories: Vec<_> = (1..=3).map(|id| (NodeId(id), root.path().join(id.to_string()))).collect();
    directory::initialise_set(&directories)?;
    let secrets = ClusterSecrets::from(ClusterSecret::generate()?);
    let sockets: Vec<_> = (0..3).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addresses: Vec<_> = sockets.iter().map(UdpSocket::local_addr).collect::<Result<_, _>>()?;
    drop(sockets);

    for pieces in [10, -4, -7] {
        let mut nodes = Vec::new();
        for ((id, directory), address) in directories.iter().zip(&addresses) {
            let mut config = NodeConfig::new(directory.clone(), *id, *address, secrets.clone());
            config.addresses = (1..).map(NodeId).zip(addresses.iter().copied()).collect();
            // The store lies beside the data directory.
            let store = Redb::open(directory.with_extension("redb"), Warehouse)?;
            nodes.push(Node::start(config, OnDisk(store)).await?);
        }
        let changed = nodes[0].client().propose(Change { item: "tea".into(), pieces }).await?;
        let count = nodes[2].client().query("tea".into()).await?;
        println!("{pieces:+} tea: {}, {count} in stock", if changed.is_some() { "done" } else { "refused" });
        for node in nodes {
            node.shutdown().await;
        }
    }
    Ok(())
}
