//! The program of one member. It takes an order a line from its input, and answers each with a number.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raft_net::directory::MemberRecord;
use raft_net::raft_redb::{OnDisk, Redb};
use raft_net::{Client, ClientError, Consistency, Node, NodeConfig, NodeId, directory};
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::task::JoinSet;
use xxhash_rust::xxh3::xxh3_64;

use crate::rows::{Put, Query, Rows};

pub(crate) const MEMORY_BYTES_MAX: u64 = 512 << 20;

/// Writes at once, when they go as fast as they can.
const WRITERS: u64 = 64;
/// The background load: so many writers, each with one write in this time.
const LOAD: (u64, Duration) = (10, Duration::from_millis(20));
/// Longer than any restart or installation.
const PATIENCE: Duration = Duration::from_mins(10);

type Machine = OnDisk<Redb<Rows>>;

pub(crate) fn data_directory(root: &Path, id: u64) -> PathBuf {
    root.join(id.to_string())
}

pub(crate) fn store(root: &Path, id: u64) -> PathBuf {
    root.join(format!("{id}.redb"))
}

pub(crate) fn backup(root: &Path) -> PathBuf {
    root.join("backup")
}

/// The row that a write with this stamp goes to: a random one of the first rows.
pub(crate) fn key_of(stamp: u64, rows: u64) -> u64 {
    xxh3_64(&stamp.to_le_bytes()) % rows
}

struct Member {
    root: PathBuf,
    addresses: BTreeMap<NodeId, SocketAddr>,
    node: Node<Machine>,
    client: Client<Machine>,
    load: JoinSet<Result<(), ClientError>>,
    is_loading: Arc<AtomicBool>,
}

/// The arguments are the root directory, the member's number, and the addresses of the members from 1 on. By the way `restore` or
/// `recover`, the member does that before its start.
pub(crate) fn run(way: &str, arguments: &[String]) -> Result<(), Box<dyn Error>> {
    setrlimit(Resource::Data, Rlimit { current: Some(MEMORY_BYTES_MAX), maximum: Some(MEMORY_BYTES_MAX) })?;
    let [root, id, addresses @ ..] = arguments else {
        return Err("a member needs a root and a number".into());
    };
    let addresses: Vec<SocketAddr> =
        addresses.iter().map(|address| address.parse()).collect::<Result<_, _>>()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let addresses = (1..).map(NodeId).zip(addresses).collect();
    let mut member = runtime.block_on(Member::start(way, root.into(), NodeId(id.parse()?), addresses))?;
    for line in io::stdin().lines() {
        let line = line?;
        let mut words = line.split(' ');
        let order = words.next().unwrap_or_default();
        let numbers: Vec<u64> = words.map(str::parse).collect::<Result<_, _>>()?;
        let answer = runtime.block_on(member.obey(order, &numbers));
        println!(
            "{}",
            answer.map_err(|error| format!("{line}: {error} ({:?})", member.node.status().stopped))?
        );
    }
    runtime.block_on(member.node.shutdown());
    Ok(())
}

impl Member {
    async fn start(
        way: &str,
        root: PathBuf,
        id: NodeId,
        addresses: BTreeMap<NodeId, SocketAddr>,
    ) -> Result<Member, Box<dyn Error>> {
        let directory = data_directory(&root, id.0);
        let secret =
            directory::kept_secret(&data_directory(&root, 1))?.ok_or("the directory has no secret")?;
        let mut config = NodeConfig::new(directory, id, addresses[&id], secret.into());
        config.addresses = addresses.clone();
        let state = || Redb::open(store(&root, id.0), Rows).map(OnDisk);
        match way {
            "restore" => _ = directory::restore(&config, state()?, std::fs::File::open(backup(&root))?)?,
            "recover" => directory::plan_forced_bootstrap(&config, state()?)?.perform(Duration::ZERO)?,
            _ => {}
        }
        let node = Node::start(config, state()?).await?;
        let client = node.client().with_timeout(PATIENCE);
        Ok(Member { root, addresses, node, client, load: JoinSet::new(), is_loading: Arc::default() })
    }

    async fn obey(&mut self, order: &str, numbers: &[u64]) -> Result<u64, Box<dyn Error>> {
        match (order, numbers) {
            ("ping", []) => {}
            ("backup", []) => _ = self.node.back_up(backup(&self.root), Consistency::Linearizable).await?,
            ("fill", &[rows]) => self.write(rows, |key| Put::new(key, 0)).await?,
            ("write", &[first, count, rows]) => {
                self.write(count, move |place| Put::new(key_of(first + place, rows), first + place)).await?;
            }
            ("load", &[first, rows]) => self.begin_load(first, rows),
            ("rest", []) => {
                self.is_loading.store(false, Ordering::Relaxed);
                finish(&mut self.load).await?;
            }
            ("stamp", &[key]) => {
                return Ok(self.client.query(Query::Stamp(key)).await?.ok_or("no such row")?);
            }
            ("hash", []) => {
                self.client.query(Query::Stamp(0)).await?;
                return Ok(self.node.query(Query::Hash, Consistency::Stale).await?.ok_or("no rows")?);
            }
            ("prepare", &[id]) => {
                let secret = directory::kept_secret(&data_directory(&self.root, 1))?.ok_or("no secret")?;
                let (members, address) = (self.node.record().await?, self.addresses[&NodeId(id)]);
                directory::prepare(&data_directory(&self.root, id), NodeId(id), address, &members, &secret)?;
            }
            ("add", &[id]) => {
                let record = directory::member(&data_directory(&self.root, id))?;
                let address = Some(self.addresses[&NodeId(id)]);
                self.node.add_member(&MemberRecord { address, ..record }).await?;
            }
            _ => return Err("no such order".into()),
        }
        Ok(0)
    }

    async fn write(
        &self,
        count: u64,
        put: impl Fn(u64) -> Put + Copy + Send + 'static,
    ) -> Result<(), Box<dyn Error>> {
        let mut writers = JoinSet::new();
        for writer in 0..WRITERS {
            let client = self.client.clone();
            writers.spawn(async move {
                for place in (writer..count).step_by(WRITERS as usize) {
                    client.propose(put(place)).await?;
                }
                Ok(())
            });
        }
        finish(&mut writers).await
    }

    /// Writes until the order `rest`, and reports the stamp of each write that is acknowledged.
    fn begin_load(&mut self, first: u64, rows: u64) {
        self.is_loading.store(true, Ordering::Relaxed);
        let (writers, period) = LOAD;
        for writer in 0..writers {
            let (client, is_loading) = (self.client.clone(), Arc::clone(&self.is_loading));
            let stamps = (first + writer..).step_by(writers as usize);
            self.load.spawn(async move {
                let mut ticks = tokio::time::interval(period);
                ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
                for stamp in stamps.take_while(|_| is_loading.load(Ordering::Relaxed)) {
                    ticks.tick().await;
                    client.propose(Put::new(key_of(stamp, rows), stamp)).await?;
                    println!("acknowledged {stamp}");
                }
                Ok(())
            });
        }
    }
}

async fn finish(writers: &mut JoinSet<Result<(), ClientError>>) -> Result<(), Box<dyn Error>> {
    while let Some(result) = writers.join_next().await {
        result??;
    }
    Ok(())
}
