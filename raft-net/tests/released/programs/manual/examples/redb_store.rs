//! A stock of goods in redb, with deliveries that arrive after a time, on three nodes in one process. All nodes are restarted, and go on
//! from their stores. Then a client retries at another node, a learner joins, and the cluster comes back from one member and from a backup.
//! Run it with `cargo run -p raft-net --features redb --example redb_store`.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::File;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

use raft_net::directory::{FoundingRecord, MemberRecord};
use raft_net::raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use raft_net::raft_redb::{Now, OnDisk, Redb, RedbMachine, StateTable, StoreError, Time};
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use raft_net::{Consistency, Node, NodeConfig, NodeId, SessionRequest, directory};
use serde::{Deserialize, Serialize};

type Fallible<T> = Result<T, Box<dyn Error>>;
type Shop = Node<OnDisk<Redb<Warehouse>>>;

const STOCK: TableDefinition<&str, u64> = TableDefinition::new("stock");
/// Items with their pieces, by the microsecond of their arrival and the index of their order.
const DELIVERIES: TableDefinition<(u64, u64), (&str, u64)> = TableDefinition::new("deliveries");

#[derive(Clone, Serialize, Deserialize)]
enum Command {
    /// Adds pieces of an item, or takes them.
    Change { item: String, pieces: i64 },
    /// Adds pieces of an item after a time.
    Order { item: String, pieces: u64, after: Duration },
}

struct Warehouse;

impl RedbMachine for Warehouse {
    type Command = Command;
    /// Whether the command was possible. That is a response, since an error would stop the node.
    type Response = bool;
    type Query = String;
    type Answer = u64;
    const TABLES: &[&dyn StateTable] = &[&STOCK, &DELIVERIES];
    const KEEPS_TIME: bool = true;

    fn apply(&self, state: &WriteTransaction, now: Now, command: Command) -> Result<bool, StoreError> {
        match command {
            Command::Change { item, pieces } => {
                change(state, &item, |count| count.checked_add_signed(pieces))
            }
            Command::Order { item, pieces, after } => {
                let key = ((now.time + after).as_micros(), now.index.0);
                state.open_table(DELIVERIES)?.insert(key, (&*item, pieces))?;
                Ok(true)
            }
        }
    }

    fn query(&self, state: &ReadTransaction, item: String) -> Result<u64, StoreError> {
        Ok(state.open_table(STOCK)?.get(&*item)?.map_or(0, |count| count.value()))
    }

    fn advance(&self, state: &WriteTransaction, now: Now) -> Result<(), StoreError> {
        let mut deliveries = state.open_table(DELIVERIES)?;
        while deliveries.first()?.is_some_and(|(key, _)| key.value().0 <= now.time.as_micros()) {
            if let Some((_, delivery)) = deliveries.pop_first()? {
                let (item, pieces) = delivery.value();
                change(state, item, |count| Some(count.saturating_add(pieces)))?;
            }
        }
        Ok(())
    }

    fn wake_at(&self, state: &WriteTransaction) -> Result<Option<Time>, StoreError> {
        Ok(state.open_table(DELIVERIES)?.first()?.map(|(key, _)| Time::from_micros(key.value().0)))
    }
}

/// Stores the new count of an item, if there is one.
fn change(
    state: &WriteTransaction,
    item: &str,
    new: impl Fn(u64) -> Option<u64>,
) -> Result<bool, StoreError> {
    let mut stock = state.open_table(STOCK)?;
    let before = stock.get(item)?.map_or(0, |count| count.value());
    let Some(after) = new(before) else { return Ok(false) };
    stock.insert(item, after)?;
    Ok(true)
}

#[tokio::main]
async fn main() -> Fallible<()> {
    let root = tempfile::tempdir()?;
    let folder = |id: NodeId| root.path().join(id.0.to_string());
    let sockets: Vec<_> = (0..4).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addresses: Vec<_> = sockets.iter().map(UdpSocket::local_addr).collect::<Result<_, _>>()?;
    drop(sockets);
    let founders: BTreeMap<NodeId, SocketAddr> = (1..=3).map(NodeId).zip(addresses.clone()).collect();

    // Once in the life of a cluster: directories with identities and keys, and a secret that all members share.
    directory::initialise_set(&founders.keys().map(|&id| (id, folder(id))).collect::<Vec<_>>())?;
    // A service keeps this text in a file that nobody else can read.
    let text = ClusterSecret::generate()?.to_text();
    let secret: ClusterSecret = text.parse()?;

    let config = |id: NodeId, listen: SocketAddr| {
        let mut config = NodeConfig::new(folder(id), id, listen, ClusterSecrets::from(secret.clone()));
        config.addresses = founders.clone();
        config
    };
    let start = async |id: NodeId, listen: SocketAddr| -> Fallible<Shop> {
        // The store lies beside the data directory.
        let store = Redb::open(folder(id).with_extension("redb"), Warehouse)?;
        Ok(Node::start(config(id, listen), OnDisk(store)).await?)
    };

    let (began, mut nodes) = (Instant::now(), Vec::new());
    for pieces in [10, -4, -7] {
        shut_down(&mut nodes).await;
        for (&id, &listen) in &founders {
            nodes.push(start(id, listen).await?);
        }
        let is_done = nodes[0].client().propose(Command::Change { item: "tea".into(), pieces }).await?;
        let count = nodes[2].client().query("tea".into()).await?;
        println!("{pieces:+} tea: {}, {count} in stock", if is_done { "done" } else { "refused" });
    }

    order_once(&nodes).await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    println!("5 tea ordered: {} in stock", nodes[2].client().query("tea".into()).await?);

    // The two records go from one process to another as text.
    let (id, address) = (NodeId(4), addresses[3]);
    let members: FoundingRecord = nodes[0].record().await?.to_string().parse()?;
    let newcomer = directory::prepare(&folder(id), id, address, &members, &secret)?;
    let newcomer: MemberRecord = newcomer.to_string().parse()?;
    nodes.push(start(id, address).await?);
    nodes[0].add_learner(&newcomer).await?;

    let file = folder(NodeId(1)).with_extension("backup");
    let last = nodes[1].back_up(&file, Consistency::Linearizable).await?;
    println!("the backup has all entries through {last}");
    shut_down(&mut nodes).await;

    // All members but one are lost.
    let (id, address) = (NodeId(1), addresses[0]);
    recover(&config(id, address), &folder(id).with_extension("redb"), began.elapsed())?;
    let alone = start(id, address).await?;
    println!("recovered: {} in stock", alone.client().query("tea".into()).await?);
    alone.shutdown().await;

    // All are lost.
    let id = NodeId(5);
    restore(&config(id, address), &folder(id).with_extension("redb"), &file)?;
    let alone = start(id, address).await?;
    println!("restored: {} in stock", alone.client().query("tea".into()).await?);
    alone.shutdown().await;
    Ok(())
}

async fn shut_down(nodes: &mut Vec<Shop>) {
    for node in nodes.drain(..) {
        node.shutdown().await;
    }
}

/// What the servers do for a client in another process, which repeats its request at a second node.
async fn order_once(nodes: &[Shop]) -> Fallible<()> {
    let order = Command::Order { item: "tea".into(), pieces: 5, after: Duration::from_millis(200) };
    let session = nodes[0].open_session().await?;
    let request = SessionRequest { session, sequence: 1, unanswered: 1 };
    nodes[0].propose_in(request, order.clone()).await?;
    // The answer was lost. The retry gets the same response, and is not applied again.
    nodes[1].propose_in(request, order).await?;
    nodes[1].close_session(session).await?;
    Ok(())
}

/// Makes the member of a directory the only one of a new epoch.
fn recover(config: &NodeConfig, store: &Path, lost_time: Duration) -> Fallible<()> {
    let bootstrap = directory::plan_forced_bootstrap(config, OnDisk(Redb::open(store, Warehouse)?))?;
    println!("{}", bootstrap.report());
    bootstrap.perform(lost_time)?;
    Ok(())
}

/// Makes a new directory and a new store of a backup.
fn restore(config: &NodeConfig, store: &Path, backup: &Path) -> Fallible<()> {
    directory::restore(config, OnDisk(Redb::open(store, Warehouse)?), File::open(backup)?)?;
    Ok(())
}
