//! The clusters, stores and backups in `ef7c1de1/stock-ef7c1de1.tar.gz`: see `raft-net/tests/released/README.md`.
//!
//! `groups-memory` and `groups-redb` each have four multi-Raft nodes, after snapshots and replica moves. Node 2 was
//! killed, and lacks the last writes. `single-redb` has one member with its store.

mod stock;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_net::raft_redb::{OnDisk, Redb, StoreError};
use raft_net::secure::ClusterSecret;
use raft_net::{Client, Node, NodeConfig, NodeId, Plain, SessionRequest, directory};
use raft_net_groups::{Event, GroupNode, GroupsConfig, Machine, Seat, States};
use raft_net_support::archives::unpack;
use raft_net_support::nodes::{STEADY_ELECTION_TIMEOUT, free_addresses};
use raft_net_support::waiting::until;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tempfile::TempDir;

use self::stock::{Answer, Command, Place, Query, Reply, ShardMap, Shelf, ShelfOnDisk};
use crate::site::at;

const TIMEOUT: Duration = Duration::from_secs(60);

type Store = OnDisk<Redb<ShelfOnDisk>>;

trait Stock: Machine<Command = Command, Response = Reply, Query = Query, Answer = Answer> {}
impl<S: Machine<Command = Command, Response = Reply, Query = Query, Answer = Answer>> Stock for S {}

/// What one group must have.
#[derive(Deserialize)]
struct Expected {
    place: Option<Place>,
    shelf: Shelf,
    /// Its last command, whose retry must get the stored reply.
    retry: (SessionRequest, Command, Reply),
}

/// A folder with a redb file for each replica.
struct Stores(PathBuf);

impl Stores {
    fn path(&self, seat: &Seat) -> PathBuf {
        self.0.join(format!("{}-{:x}-{:x}.redb", seat.tag, seat.group.0, seat.member.incarnation.0))
    }
}

impl States<Store> for Stores {
    fn open(&self, seat: &Seat) -> Result<Store, StoreError> {
        Redb::open_with_cache(self.path(seat), 1 << 20, ShelfOnDisk).map(OnDisk)
    }

    fn remove(&self, seat: &Seat) -> Result<(), StoreError> {
        if fs::exists(self.path(seat))? {
            fs::remove_file(self.path(seat))?;
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_in_memory_of_ef7c1de1_start_with_all_data_and_sessions() {
    check_groups("groups-memory", |_| |_: &Seat| Plain(Shelf::default())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_in_redb_of_ef7c1de1_start_with_all_data_and_sessions() {
    check_groups("groups-redb", |directory| Stores(directory.with_extension("stores"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_in_redb_of_ef7c1de1_starts_with_all_data_and_sessions() {
    let (_unpacked, root, secret, expected) = sample::<Expected>("single-redb");
    let config = NodeConfig::new(root.join("1"), NodeId(1), free_addresses(1)[0], secret.into());
    let store = Redb::open(root.join("1.redb"), ShelfOnDisk).unwrap();
    let node = Node::start(config, OnDisk(store)).await.unwrap();
    assert_has(node.client(), &expected.shelf).await;
    let (request, command, reply) = expected.retry;
    assert_eq!(node.propose_in(request, command).await.unwrap(), reply);
    assert_has(node.client(), &expected.shelf).await;
    assert_takes_writes(node.client(), &expected.shelf).await;
    node.shutdown().await;
    check_backup(&root.join("backup"), &expected.shelf).await;
}

/// Unpacks the archive, and returns one of its folders with the secret and the expected values in it.
fn sample<T: DeserializeOwned>(name: &str) -> (TempDir, PathBuf, ClusterSecret, T) {
    let unpacked = TempDir::new().unwrap();
    unpack("ef7c1de1/stock-ef7c1de1.tar.gz", unpacked.path());
    let root = unpacked.path().join(name);
    let secret = fs::read_to_string(root.join("secret")).unwrap().parse().unwrap();
    let expected = serde_json::from_slice(&fs::read(root.join("expected.json")).unwrap()).unwrap();
    (unpacked, root, secret, expected)
}

async fn check_groups<S: Stock, T: States<S>>(name: &str, states: impl Fn(&Path) -> T) {
    let (_unpacked, root, secret, shards) = sample::<BTreeMap<u64, Expected>>(name);
    let addresses: BTreeMap<_, _> = (1..).map(NodeId).zip(free_addresses(4)).collect();
    let (mut nodes, mut maps, mut watchers) = (BTreeMap::new(), Vec::new(), Vec::new());
    for (&id, &address) in &addresses {
        let directory = root.join(id.0.to_string());
        let mut config = NodeConfig::new(directory.clone(), id, address, secret.clone().into());
        config.addresses = addresses.clone();
        config.journal.segment_bytes = 256 << 10;
        config.replica.raft.election_timeout = STEADY_ELECTION_TIMEOUT;
        let mut config = GroupsConfig::new(config);
        (config.options.segment_bytes, config.options.batch_bytes_max) = (128 << 10, 64 << 10);
        let (node, map) =
            GroupNode::start(config, Plain(ShardMap::default()), states(&directory)).await.unwrap();
        // The others would repair a node that takes its old files for damaged, and so hide that.
        let mut events = node.events();
        watchers.push(tokio::spawn(async move {
            while let Ok((group, event)) = events.next().await {
                assert!(
                    !matches!(event, Event::Damaged(_) | Event::Stopped(_)),
                    "{group} at {id}: {event:?}"
                );
            }
        }));
        nodes.insert(id, node);
        maps.push(map.client().with_timeout(TIMEOUT));
    }

    let mut seats = BTreeSet::new();
    for (&shard, expected) in &shards {
        assert_eq!(maps[shard as usize % maps.len()].query(shard).await.unwrap(), expected.place);
        let (group, members) = expected.place.unwrap();
        seats.extend(members.map(|id| (id, shard, group)));
        let replicas = members.map(|id| at(&nodes[&id], group));
        let (request, command, reply) = &expected.retry;
        let retry = async || replicas[0].propose_in(*request, command.clone()).await;
        until("the retry gets its stored reply", async || retry().await.is_ok_and(|got| got == *reply)).await;
        for replica in &replicas {
            assert_has(replica.connect(), &expected.shelf).await;
        }
        assert_takes_writes(replicas[1].connect(), &expected.shelf).await;
        let voters = replicas[0].status().await.unwrap().configuration.voters;
        assert_eq!(BTreeSet::from_iter(voters.iter().map(|member| member.id)), members.into());
    }

    let mut listed = BTreeSet::new();
    for (&id, node) in &nodes {
        listed.extend(node.list().await.unwrap().iter().map(|seat| (id, seat.tag, seat.group)));
    }
    assert_eq!(listed, seats, "no replica is lost, and none has returned");
    for watcher in watchers {
        watcher.abort();
        assert!(!watcher.await.is_err_and(|error| error.is_panic()), "a replica is damaged or has stopped");
    }
    for node in nodes.values() {
        node.shutdown().await;
    }
    for shard in [0, 1] {
        check_backup(&root.join(format!("shard-{shard}.backup")), &shards[&shard].shelf).await;
    }
}

/// Restores a backup into a store, whether it was taken from a store or from a state in memory.
async fn check_backup(backup: &Path, expected: &Shelf) {
    let root = TempDir::new().unwrap();
    let secrets = ClusterSecret::generate().unwrap().into();
    let config = NodeConfig::new(root.path().join("1"), NodeId(1), free_addresses(1)[0], secrets);
    let store = || OnDisk(Redb::open(root.path().join("1.redb"), ShelfOnDisk).unwrap());
    directory::restore(&config, store(), File::open(backup).unwrap()).unwrap();
    let node = Node::start(config, store()).await.unwrap();
    assert_takes_writes(node.client(), expected).await;
    assert_has(node.client(), expected).await;
    node.shutdown().await;
}

/// Only the time and the token may have grown.
async fn assert_has<S: Stock>(client: Client<S>, expected: &Shelf) {
    let answer = client.with_timeout(TIMEOUT).query(Query::All).await.unwrap();
    let Answer::All(shelf) = answer else { panic!("{answer:?} answers another query") };
    assert_eq!(
        (&shelf.items, &shelf.holds, shelf.offset),
        (&expected.items, &expected.holds, expected.offset)
    );
    assert!(shelf.time >= expected.time && shelf.token >= expected.token, "{shelf:?} is before {expected:?}");
}

/// Reserves an item and releases it. No earlier token may be issued again.
async fn assert_takes_writes<S: Stock>(client: Client<S>, before: &Shelf) {
    let client = client.with_timeout(TIMEOUT);
    let reserve = Command::Reserve { item: "item-0".into(), pieces: 1, ttl: 100 * TIMEOUT };
    let reply = client.propose(reserve).await.unwrap();
    let Reply::Reserved { token } = reply else { panic!("{reply:?} is no reservation") };
    assert!(token > before.token, "the token {token} is issued again");
    assert_eq!(client.propose(Command::Release { token }).await.unwrap(), Reply::Done);
}
