//! A key-value store with 32 shards on three nodes in one process. Under load, a fourth node takes over a quarter of the replicas and of the
//! leaders. Then each replica is checked. Run it with `cargo shards`.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use raft_net_groups::raft_net::secure::ClusterSecret;
use raft_net_groups::raft_net::{
    Consistency, Node, NodeConfig, NodeId, Plain, PlainMachine, SessionRequest, directory,
};
use raft_net_groups::{CallError, Group, GroupId, GroupNode, GroupsConfig, Seat};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::sleep;

const SHARDS: u64 = 32;
const WRITERS: u64 = 4;
const KEYS: u64 = 256;
const TRIES: u64 = 1_000;
const PAUSE: Duration = Duration::from_millis(10);

type Fallible<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;
type Counts = BTreeMap<String, u64>;

/// The state of one group: the keys of a shard. A write adds to a value, so a lost or a doubled one shows.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Shard(Counts);

impl PlainMachine for Shard {
    type Command = (String, u64);
    type Response = u64;
    type Query = String;
    type Answer = Option<u64>;
    const IS_QUICK: bool = true;

    fn apply(&mut self, (key, amount): (String, u64)) -> u64 {
        *self.0.entry(key).and_modify(|value| *value = value.saturating_add(amount)).or_insert(amount)
    }

    fn query(&self, key: String) -> Option<u64> {
        self.0.get(&key).copied()
    }
}

/// The state of the root cluster: the group of each shard, and its nodes.
#[derive(Clone, Default, Serialize, Deserialize)]
struct ShardMap(BTreeMap<u64, Place>);

type Place = (GroupId, [NodeId; 3]);

impl PlainMachine for ShardMap {
    type Command = (u64, Place);
    type Response = ();
    type Query = u64;
    type Answer = Option<Place>;

    fn apply(&mut self, (shard, place): (u64, Place)) {
        self.0.insert(shard, place);
    }

    fn query(&self, shard: u64) -> Option<Place> {
        self.0.get(&shard).copied()
    }
}

/// It must be the same function in each version of a program.
fn shard_of(key: &str) -> u64 {
    key.bytes().fold(0_u64, |hash, byte| hash.wrapping_mul(43).wrapping_add(byte.into())) % SHARDS
}

#[tokio::main]
async fn main() -> Fallible<()> {
    let temporary = tempfile::tempdir()?;
    let folder = |id: NodeId| temporary.path().join(id.0.to_string());
    let sockets: Vec<_> = (0..4).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addresses: Vec<_> = sockets.into_iter().map(|it| it.local_addr()).collect::<Result<_, _>>()?;
    let addresses: BTreeMap<_, _> = (1..).map(NodeId).zip(addresses).collect();

    // Once in the life of a cluster: directories with identities and keys, and a secret that all members share.
    let (founders, fourth, secret) = ([1, 2, 3].map(NodeId), NodeId(4), ClusterSecret::generate()?);
    directory::initialise_set(&founders.map(|id| (id, folder(id))))?;
    let start = |id: NodeId| {
        let mut root = NodeConfig::new(folder(id), id, addresses[&id], secret.clone().into());
        root.addresses = addresses.clone();
        GroupNode::start(GroupsConfig::new(root), Plain(ShardMap::default()), |_: &Seat| {
            Plain(Shard::default())
        })
    };
    let ((first, root), (second, _), (third, _)) =
        tokio::try_join!(start(founders[0]), start(founders[1]), start(founders[2]))?;
    let nodes = [first.into(), second.into(), third.into(), OnceLock::new()];
    let store = Arc::new(Store { root, nodes, writes: AtomicU64::new(0), is_over: AtomicBool::new(false) });

    all((0..SHARDS).map(|shard| Arc::clone(&store).found(shard, founders)).collect()).await?;
    println!("{SHARDS} shards run on three nodes. {WRITERS} clients begin to write.");
    let writers = (0..WRITERS).map(|writer| Arc::clone(&store).write(writer)).collect();
    store.show_when_even().await?;

    let newcomer = directory::prepare(
        &folder(fourth),
        fourth,
        addresses[&fourth],
        &store.root.record().await?,
        &secret,
    )?;
    store.nodes[3].set(start(fourth).await?.0).map_err(|_| "node 4 runs already")?;
    store.root.add_learner(&newcomer).await?;
    println!("Node 4 has joined, and takes a quarter of the replicas of each other node.");
    let before = store.writes.load(Ordering::Relaxed);
    for (quarter, from) in (0..).zip(founders) {
        all((quarter..SHARDS)
            .step_by(4)
            .map(|shard| Arc::clone(&store).move_replica(shard, from, fourth))
            .collect())
        .await?;
    }
    println!("{} writes were acknowledged during the moves.", store.writes.load(Ordering::Relaxed) - before);
    store.show_when_even().await?;

    store.is_over.store(true, Ordering::Relaxed);
    let expected: Counts = all(writers).await?.into_iter().flatten().collect();
    all(expected.iter().map(|(key, count)| Arc::clone(&store).check(key.clone(), *count)).collect()).await?;
    let writes: u64 = expected.values().sum();
    println!(
        "OK: each of {writes} writes to {} keys is applied exactly once, on all three replicas.",
        expected.len()
    );
    for node in store.nodes.iter().filter_map(OnceLock::get) {
        node.shutdown().await;
    }
    Ok(())
}

async fn all<T: 'static>(tasks: JoinSet<Fallible<T>>) -> Fallible<Vec<T>> {
    tasks.join_all().await.into_iter().collect()
}

/// In a service each node is a process, and the calls of `node` are requests of the service's own protocol.
struct Store {
    root: Node<Plain<ShardMap>>,
    nodes: [OnceLock<GroupNode<Plain<Shard>>>; 4],
    writes: AtomicU64,
    is_over: AtomicBool,
}

impl Store {
    fn node(&self, id: NodeId) -> Fallible<&GroupNode<Plain<Shard>>> {
        Ok(self.nodes[id.0 as usize - 1].get().ok_or("the map names a node that has not started")?)
    }

    /// An old map does no harm: a node without the group refuses.
    async fn place(&self, shard: u64) -> Fallible<Place> {
        Ok(self.root.query(shard, Consistency::Stale).await?.ok_or("the map lacks a shard")?)
    }

    async fn found(self: Arc<Store>, shard: u64, nodes: [NodeId; 3]) -> Fallible<()> {
        let group = self.node(nodes[0])?.found(shard).await?.id();
        for id in &nodes[1..] {
            self.node(*id)?.enter(group, shard, None).await?;
        }
        Ok(self.root.client().propose((shard, (group, nodes))).await?)
    }

    async fn move_replica(self: Arc<Store>, shard: u64, from: NodeId, to: NodeId) -> Fallible<()> {
        let (group, nodes) = self.place(shard).await?;
        self.node(to)?.enter(group, shard, Some(from)).await?;
        self.root
            .client()
            .propose((shard, (group, nodes.map(|id| if id == from { to } else { id }))))
            .await?;
        Ok(self.node(from)?.remove(group).await?)
    }

    /// Writes to keys of its own, in a session for each shard. Returns what was acknowledged.
    async fn write(self: Arc<Store>, writer: u64) -> Fallible<Counts> {
        let (mut counts, mut sessions) = (Counts::new(), BTreeMap::new());
        for turn in (0..).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            let key = format!("key-{}", (turn * WRITERS + writer) % KEYS);
            let shard = shard_of(&key);
            let (session, sequence) = match sessions.get(&shard) {
                Some(next) => *next,
                None => (self.route(shard, |group| async move { group.open_session().await }).await?, 1),
            };
            sessions.insert(shard, (session, sequence + 1));
            // Each try has the same number, so the write is applied once, at whichever nodes it is tried.
            let (request, command) =
                (SessionRequest { session, sequence, unanswered: sequence }, &(key.clone(), 1));
            self.route(shard, |group| async move { group.propose_in(request, command.clone()).await })
                .await?;
            *counts.entry(key).or_default() += 1;
            self.writes.fetch_add(1, Ordering::Relaxed);
        }
        Ok(counts)
    }

    /// Tries a call at the nodes of a shard in turn.
    async fn route<T, F>(&self, shard: u64, call: impl Fn(Group<Plain<Shard>>) -> F) -> Fallible<T>
    where
        F: Future<Output = Result<T, CallError>>,
    {
        let mut tries = 0;
        loop {
            let (group, nodes) = self.place(shard).await?;
            let node = self.node(nodes[(shard + tries) as usize % nodes.len()])?;
            match call(node.group(group).with_timeout(Duration::from_secs(1))).await {
                Err(error) if error != CallError::Expired && tries < TRIES => tries += 1,
                result => return Ok(result?),
            }
            sleep(PAUSE).await;
        }
    }

    async fn check(self: Arc<Store>, key: String, count: u64) -> Fallible<()> {
        let (group, nodes) = self.place(shard_of(&key)).await?;
        for id in nodes {
            let value = self.node(id)?.group(group).query(key.clone(), Consistency::Linearizable).await?;
            if value != Some(count) {
                return Err(format!("{key} is {value:?} on node {} after {count} writes", id.0).into());
            }
        }
        Ok(())
    }

    /// The nodes spread the leaders by themselves.
    async fn show_when_even(&self) -> Fallible<()> {
        for _ in 0..TRIES {
            let mut all = Vec::new();
            for node in self.nodes.iter().filter_map(OnceLock::get) {
                all.push(node.figures().await?.replicas);
            }
            let is_even =
                all.iter().all(|it| it.groups == all[0].groups && it.leaders >= SHARDS as usize / all.len());
            if is_even && all.iter().map(|it| it.leaders as u64).sum::<u64>() == SHARDS {
                for (id, figures) in (1..).zip(all) {
                    println!("  node {id} has {} replicas, and leads {}", figures.groups, figures.leaders);
                }
                return Ok(());
            }
            sleep(5 * PAUSE).await;
        }
        Err("the replicas or the leaders are not spread evenly".into())
    }
}
