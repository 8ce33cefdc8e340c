//! States in redb, which run on the threads of the pool.

use std::assert_matches;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use raft_core::journal::OnDamage;
use raft_net::raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use raft_net::raft_redb::{Now, OnDisk, Redb, RedbMachine, StateTable, StoreError};
use raft_net::{ClientError, Consistency, NodeId};
use raft_net_groups::{CallError, Group, GroupError, Seat, StartError, States};
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::{eventually, until};
use tokio::task::JoinHandle;

use crate::site::{at, config, launch};

const SUM: TableDefinition<u64, u64> = TableDefinition::new("sum");

/// What the test shares with the machines of a node.
#[derive(Default)]
struct Switches {
    applied: AtomicU64,
    /// The amounts at which a machine panics, and waits.
    panics_at: AtomicU64,
    waits_at: AtomicU64,
    fails_queries: AtomicBool,
}

struct Sum(Arc<Switches>);

impl RedbMachine for Sum {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;
    const TABLES: &[&dyn StateTable] = &[&SUM];

    fn apply(&self, state: &WriteTransaction, _: Now, amount: u64) -> Result<u64, StoreError> {
        self.0.applied.fetch_add(1, SeqCst);
        assert!(self.0.panics_at.load(SeqCst) != amount, "a poisoned amount");
        eventually("it may go on", || (self.0.waits_at.load(SeqCst) != amount).then_some(()));
        let mut table = state.open_table(SUM)?;
        let sum = table.get(0)?.map_or(0, |sum| sum.value()) + amount;
        table.insert(0, sum)?;
        Ok(sum)
    }

    fn query(&self, state: &ReadTransaction, (): ()) -> Result<u64, StoreError> {
        if self.0.fails_queries.load(SeqCst) {
            return Err(StoreError::new("a bad page"));
        }
        Ok(state.open_table(SUM)?.get(0)?.map_or(0, |sum| sum.value()))
    }
}

#[derive(Clone)]
struct Stores(PathBuf, Arc<Switches>);

impl Stores {
    fn new(cluster: &Cluster) -> Stores {
        Stores(cluster.root.path().into(), Arc::default())
    }

    fn path(&self, seat: &Seat) -> PathBuf {
        self.0.join(format!("{:x}-{:x}.redb", seat.group.0, seat.member.incarnation.0))
    }
}

impl States<OnDisk<Redb<Sum>>> for Stores {
    fn open(&self, seat: &Seat) -> Result<OnDisk<Redb<Sum>>, StoreError> {
        Redb::open_with_cache(self.path(seat), 1 << 20, Sum(Arc::clone(&self.1))).map(OnDisk)
    }

    fn remove(&self, seat: &Seat) -> Result<(), StoreError> {
        if fs::exists(self.path(seat))? {
            fs::remove_file(self.path(seat))?;
        }
        Ok(File::open(&self.0)?.sync_all()?)
    }
}

#[tokio::test]
async fn a_store_moves_to_another_node_and_applies_nothing_again_after_a_shutdown() {
    let cluster = Cluster::initialised(2);
    let stores = Stores::new(&cluster);
    let start = async |id| launch(&cluster, config(&cluster, id), stores.clone()).await.unwrap().0;
    let (old, new) = (start(1).await, start(2).await);
    let id = old.found(0).await.unwrap().id();
    let (client, mut sum) = (at(&old, id).connect(), 0);
    while old.group(id).status().await.unwrap().raft.log_start.0 < 10 {
        sum = client.propose(1).await.unwrap();
        assert!(sum < 10_000, "the log is never cut");
    }
    let file = stores.path(&old.list().await.unwrap()[0]);
    new.enter(id, 0, Some(NodeId(1))).await.unwrap();
    assert!(file.exists());
    old.remove(id).await.unwrap();
    assert!(!file.exists());

    assert_eq!(at(&new, id).connect().propose(2).await, Ok(sum + 2));
    new.shutdown().await;
    stores.1.applied.store(0, SeqCst);
    assert_eq!(at(&start(2).await, id).connect().query(()).await, Ok(sum + 2));
    assert_eq!(stores.1.applied.load(SeqCst), 0);
}

#[tokio::test]
async fn stores_come_back_from_a_survivor_and_from_a_backup() {
    let cluster = Cluster::initialised(3);
    let stores = Stores::new(&cluster);
    let start = async |id| launch(&cluster, config(&cluster, id), stores.clone()).await.unwrap().0;
    let (survivor, lost, spare) = (start(1).await, start(2).await, start(3).await);
    let (id, backup) = (survivor.found(0).await.unwrap().id(), cluster.root.path().join("backup"));
    lost.enter(id, 0, None).await.unwrap();
    at(&survivor, id).connect().propose(5).await.unwrap();
    at(&survivor, id).connect().back_up(&backup, Consistency::Linearizable).await.unwrap();
    at(&survivor, id).connect().propose(2).await.unwrap();
    lost.shutdown().await;

    let forced = survivor.force_bootstrap([id], Duration::ZERO).await.remove(0).unwrap().id();
    let restored = survivor.restore([(1, &backup)]).await.remove(0).unwrap().id();
    for (id, tag, sum) in [(forced, 0, 7), (restored, 1, 5)] {
        spare.enter(id, tag, None).await.unwrap();
        assert_eq!(at(&spare, id).connect().propose(1).await, Ok(sum + 1));
    }
}

/// The store is durable through the damaged entry but not through the end of the log, and no checkpoint has recorded that.
#[tokio::test]
async fn a_forced_bootstrap_keeps_the_entries_beyond_a_gap_that_the_store_covers() {
    // Its varint begins with six equal bytes.
    const DAMAGED: u64 = 0x55 * 0x0408_1020_4081;
    for has_other_voter in [false, true] {
        let cluster = Cluster::initialised(2);
        let stores = Stores::new(&cluster);
        let settings = |id| {
            let mut settings = config(&cluster, id);
            settings.options.replica.snapshot_after_bytes = 1 << 20;
            settings
        };
        let start = async |id| launch(&cluster, settings(id), stores.clone()).await.unwrap().0;
        let (survivor, lost) = (start(1).await, start(2).await);
        let id = survivor.found(0).await.unwrap().id();
        if has_other_voter {
            lost.enter(id, 0, None).await.unwrap();
        }
        let store = stores.path(&survivor.list().await.unwrap()[0]);
        at(&survivor, id).connect().propose(DAMAGED).await.unwrap();
        survivor.shutdown().await;
        // A start with this store would record a checkpoint, so the next one rebuilds the store from the log.
        let synced = store.with_extension("synced");
        fs::rename(&store, &synced).unwrap();
        let survivor = start(1).await;
        assert_eq!(at(&survivor, id).connect().propose(7).await, Ok(DAMAGED + 7));
        tokio::join!(survivor.shutdown(), lost.shutdown());

        fs::rename(synced, store).unwrap();
        let mut settings = settings(1);
        damage_log(&settings.directory, &[0xD5; 6]);
        settings.root.on_damage = OnDamage::Refuse;
        let refused = launch(&cluster, settings, stores.clone()).await.map(drop);
        assert_matches!(refused, Err(StartError::Damaged { replicas, .. }) if replicas[0].0 == id);
        // The first start shortens the log, and the second one must find the rest again.
        start(1).await.shutdown().await;
        let survivor = start(1).await;
        survivor.force_bootstrap([id], Duration::ZERO).await.remove(0).unwrap();
        assert_eq!(at(&survivor, id).connect().query(()).await, Ok(DAMAGED + 7));
    }
}

/// Changes these bytes in the first segment.
fn damage_log(directory: &Path, wanted: &[u8]) {
    let path = directory.join("log-00000000000000000001");
    let mut bytes = fs::read(&path).unwrap();
    let at = bytes.windows(wanted.len()).position(|window| window == wanted).unwrap();
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[tokio::test]
async fn a_machine_that_hangs_or_panics_leaves_the_other_groups_and_the_pool_at_work() {
    let cluster = Cluster::initialised(1);
    let (stores, mut config) = (Stores::new(&cluster), config(&cluster, 1));
    (config.apply_threads, config.spare_threads) = (1, 1);
    let (node, _) = launch(&cluster, config, stores.clone()).await.unwrap();
    let found = async || at(&node, node.found(0).await.unwrap().id());
    let (stuck, ill, well) = tokio::join!(found(), found(), found());
    stores.1.panics_at.store(20, SeqCst);

    let waiting = hang(&stuck, &stores).await;
    let hurried = stuck.with_timeout(Duration::from_millis(100)).connect();
    assert_matches!(hurried.query(()).await, Err(ClientError::Refused(_)));
    assert_eq!(ill.connect().propose(20).await, Err(ClientError::UnknownOutcome));
    assert_matches!(ill.status().await, Err(CallError::Group(GroupError::Stopped(..))));
    assert_eq!(well.connect().propose(1).await, Ok(1));

    stores.1.panics_at.store(0, SeqCst);
    ill.restart().await.unwrap();
    assert_eq!(ill.connect().query(()).await, Ok(20));
    assert!(!waiting.is_finished());
    stores.1.waits_at.store(0, SeqCst);
    assert_eq!(waiting.await.unwrap(), Ok(10));

    // The spare thread can be had again.
    hang(&ill, &stores).await;
    assert_eq!(well.connect().propose(1).await, Ok(2));
    stores.1.waits_at.store(0, SeqCst);

    // A store that fails outside the log's work stops its replica too.
    stores.1.fails_queries.store(true, SeqCst);
    assert!(well.query((), Consistency::Stale).await.is_err());
    until("it has stopped", async || well.status().await.is_err()).await;
}

#[tokio::test]
async fn a_node_without_a_free_thread_hands_its_groups_over_until_one_returns() {
    let cluster = Cluster::initialised(2);
    let (stores, mut scarce) = (Stores::new(&cluster), config(&cluster, 1));
    (scarce.apply_threads, scarce.spare_threads, scarce.options.balances_leaders) = (1, 0, false);
    let (node, _) = launch(&cluster, scarce, stores.clone()).await.unwrap();
    let (other, _) = launch(&cluster, config(&cluster, 2), stores.clone()).await.unwrap();
    let (stuck, well) = (node.found(0).await.unwrap(), node.found(1).await.unwrap());
    other.enter(well.id(), 1, None).await.unwrap();
    hang(&stuck, &stores).await;
    assert!(
        well.clone().with_timeout(Duration::from_millis(20)).query((), Consistency::Stale).await.is_err()
    );
    until("node 2 leads", async || other.figures().await.unwrap().replicas.leaders == 1).await;
    assert_eq!(at(&other, well.id()).connect().propose(1).await, Ok(1));
    stores.1.waits_at.store(0, SeqCst);
    until("node 1 takes leaders again", async || other.drain().await.is_ok()).await;
}

/// Returns when the group's machine waits.
async fn hang(group: &Group<OnDisk<Redb<Sum>>>, stores: &Stores) -> JoinHandle<Result<u64, ClientError>> {
    let (client, before) = (group.connect(), stores.1.applied.load(SeqCst));
    stores.1.waits_at.store(10, SeqCst);
    let waiting = tokio::spawn(async move { client.propose(10).await });
    until("it hangs", async || stores.1.applied.load(SeqCst) > before).await;
    waiting
}

#[tokio::test]
async fn scrubbing_stops_only_the_replica_whose_store_is_damaged() {
    let cluster = Cluster::initialised(1);
    let (stores, mut config) = (Stores::new(&cluster), config(&cluster, 1));
    (config.options.scrub_pause, config.options.scrub_bytes_per_second) =
        (raft_net::Span::from_millis(50), 64 << 20);
    let node = launch(&cluster, config, stores.clone()).await.unwrap().0;
    let (intact, damaged) = (node.found(0).await.unwrap(), node.found(1).await.unwrap());
    assert_eq!(damaged.connect().propose(1).await, Ok(1));
    let seat = node.list().await.unwrap().into_iter().find(|seat| seat.tag == 1).unwrap();
    let file = File::options().write(true).open(stores.path(&seat)).unwrap();
    // The store is in use, so the damage goes to the header, which stays at its place.
    let is_stopped = async || {
        std::os::unix::fs::FileExt::write_all_at(&file, b"rot", 100).unwrap();
        damaged.status().await.is_err_and(|error| error.to_string().contains("the file is damaged"))
    };
    until("scrubbing finds it", is_stopped).await;
    assert_eq!(intact.connect().propose(2).await, Ok(2));
}
