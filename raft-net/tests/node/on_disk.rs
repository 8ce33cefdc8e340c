//! Nodes whose state is in redb: restarts, copies for followers, and stores that do not fit their logs.

use std::assert_matches;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use raft_net::raft_redb::redb::{
    ReadTransaction, ReadableTable, ReadableTableMetadata, TableDefinition, WriteTransaction,
};
use raft_net::raft_redb::{OnDisk, Redb, RedbMachine, StateTable, StoreError};
use raft_net::secure::ClusterSecret;
use raft_net::snapshot::{Source, read_value};
use raft_net::store::Misfit;
use raft_net::{
    Consistency, Index, Node, NodeConfig, NodeId, Now, SessionRequest, StartError, StateMachine, Time,
    directory,
};
use raft_net_support::nodes::{Cluster, List, free_addresses};
use raft_net_support::waiting::TRIES;
use tokio::time::timeout;

const ONE: NodeId = NodeId(1);
const PATIENCE: Duration = Duration::from_secs(60);
const LINE_BYTES: usize = 4 << 10;
/// So many lines make several checkpoints.
const LINES: usize = 24;
/// A checkpoint is shorter, and a copy of so many lines is longer.
const CHECKPOINT_BYTES_MAX: u64 = 32 << 10;

const TEXTS: TableDefinition<u64, &str> = TableDefinition::new("texts");
const ALARMS: TableDefinition<u64, ()> = TableDefinition::new("alarms");

/// As [`List`]. The line `alarm` adds another one half a second later.
#[derive(Clone, Default)]
struct DiskList {
    applied: Arc<AtomicU64>,
    is_failing: Arc<AtomicBool>,
    /// While it is set, a query waits; then it fails.
    is_query_held: Arc<AtomicBool>,
    is_in_query: Arc<AtomicBool>,
}

fn push(state: &WriteTransaction, text: &str) -> Result<u64, StoreError> {
    let mut texts = state.open_table(TEXTS)?;
    let count = texts.len()? + 1;
    texts.insert(count, text)?;
    Ok(count)
}

impl RedbMachine for DiskList {
    type Command = String;
    type Response = u64;
    type Query = ();
    type Answer = Vec<String>;
    const TABLES: &[&dyn StateTable] = &[&TEXTS, &ALARMS];
    const KEEPS_TIME: bool = true;

    fn apply(&self, state: &WriteTransaction, now: Now, text: String) -> Result<u64, StoreError> {
        self.applied.fetch_add(1, Ordering::Relaxed);
        let count = match text.as_str() {
            "alarm" => {
                state.open_table(ALARMS)?.insert((now.time + Duration::from_millis(500)).as_micros(), ())?;
                push(state, &text)?
            }
            "time" => now.time.as_micros(),
            _ => push(state, &text)?,
        };
        if self.is_failing.load(Ordering::Relaxed) { Err(StoreError::new("a bad sector")) } else { Ok(count) }
    }

    fn query(&self, state: &ReadTransaction, (): ()) -> Result<Vec<String>, StoreError> {
        if self.is_query_held.load(Ordering::Relaxed) {
            self.is_in_query.store(true, Ordering::Relaxed);
            let began = Instant::now();
            while self.is_query_held.load(Ordering::Relaxed) && began.elapsed() < PATIENCE {
                thread::sleep(Duration::from_millis(1));
            }
            return Err(StoreError::new("a bad page"));
        }
        state.open_table(TEXTS)?.iter()?.map(|row| Ok(row?.1.value().to_owned())).collect()
    }

    fn advance(&self, state: &WriteTransaction, now: Now) -> Result<(), StoreError> {
        while self.wake_at(state)?.is_some_and(|at| at <= now.time) {
            state.open_table(ALARMS)?.pop_first()?;
            push(state, "rung")?;
        }
        Ok(())
    }

    fn wake_at(&self, state: &WriteTransaction) -> Result<Option<Time>, StoreError> {
        Ok(state.open_table(ALARMS)?.first()?.map(|(at, _)| Time::from_micros(at.value())))
    }

    fn digest(&self, state: &WriteTransaction) -> Result<Option<u64>, StoreError> {
        Ok(Some(state.open_table(TEXTS)?.len()?))
    }

    fn import(&self, state: &WriteTransaction, snapshot: &mut dyn Source) -> Result<Time, StoreError> {
        for text in read_value::<Vec<String>>(snapshot)? {
            push(state, &text)?;
        }
        Ok(Time::default())
    }
}

type DiskNode = Node<OnDisk<Redb<DiskList>>>;

struct Stores {
    cluster: Cluster,
    /// All nodes share its counter and its switch.
    machine: DiskList,
    nodes: BTreeMap<NodeId, DiskNode>,
    /// The lines that were added.
    expected: Vec<String>,
}

impl Stores {
    fn initialised(count: u64) -> Stores {
        let cluster = Cluster::initialised(count);
        Stores { cluster, machine: DiskList::default(), nodes: BTreeMap::new(), expected: Vec::new() }
    }

    async fn started(count: u64) -> Stores {
        let mut stores = Stores::initialised(count);
        for id in (1..=count).map(NodeId) {
            stores.start(id).await;
        }
        stores
    }

    fn store(&self, id: NodeId) -> PathBuf {
        self.cluster.directory(id).with_extension("redb")
    }

    fn config(&self, id: NodeId) -> NodeConfig {
        let mut config = self.cluster.config(id);
        config.replica.snapshot_after_bytes = 4 * LINE_BYTES as u64;
        config.replica.raft.trailing_entries = 1;
        config.replica.digest_every = 5;
        config
    }

    async fn try_start(&self, id: NodeId) -> Result<DiskNode, StartError> {
        Node::start(self.config(id), OnDisk(Redb::open(self.store(id), self.machine.clone()).unwrap())).await
    }

    async fn start(&mut self, id: NodeId) {
        self.nodes.insert(id, self.try_start(id).await.unwrap());
    }

    async fn join(&mut self, new: NodeId, secret: &ClusterSecret) {
        let (address, members) = (free_addresses(1)[0], self.nodes[&ONE].record().await.unwrap());
        let record =
            directory::prepare(&self.cluster.directory(new), new, address, &members, secret).unwrap();
        self.cluster.addresses.insert(new, address);
        self.cluster.faults.insert(new, Default::default());
        self.start(new).await;
        self.nodes[&ONE].add_member(&record).await.unwrap();
    }

    async fn stop(&mut self, id: NodeId) {
        self.nodes.remove(&id).unwrap().shutdown().await;
    }

    async fn misfit(&self, id: NodeId) -> Misfit {
        let error = self.try_start(id).await.expect_err("the store is refused");
        let misfit = error.misfit().unwrap_or_else(|| panic!("{error}")).clone();
        assert!(error.to_string().contains(&misfit.to_string()), "{error}");
        misfit
    }

    async fn add(&mut self, count: usize) {
        let client = self.nodes.values().next().unwrap().client();
        for _ in 0..count {
            self.expected.push(line(self.expected.len()));
            let added = client.propose(self.expected.last().unwrap().clone()).await.unwrap();
            assert_eq!(added, self.expected.len() as u64);
        }
    }

    /// Adds lines until no running node has the entries that follow its present last one.
    async fn add_and_cut(&mut self) {
        let last = self.nodes.values().map(|node| node.status().raft.last.index).max().unwrap();
        self.add(LINES).await;
        for _ in 0..TRIES {
            if self.nodes.values().all(|node| node.status().raft.log_start > Index(last.0 + 2)) {
                return;
            }
            self.add(1).await;
        }
        panic!("the logs are never cut");
    }

    async fn check_state(&self, id: NodeId) {
        let lines = self.nodes[&id].client().with_timeout(PATIENCE).query(()).await;
        let lines = lines.unwrap_or_else(|error| panic!("{error}: {:?}", self.nodes[&id].status()));
        assert!(lines == self.expected, "{id} has {} lines of {}", lines.len(), self.expected.len());
    }

    fn has_copy(&self, id: NodeId) -> bool {
        let files = fs::read_dir(self.cluster.directory(id)).unwrap().map(Result::unwrap);
        files
            .filter(|file| file.file_name().to_string_lossy().starts_with("snapshot-"))
            .any(|file| file.metadata().is_ok_and(|metadata| metadata.len() > CHECKPOINT_BYTES_MAX))
    }

    async fn wait_until_copies_are_removed(&self) {
        until("the copies are removed", async || self.nodes.keys().all(|id| !self.has_copy(*id))).await;
    }

    /// Lets the node apply more, and puts its data directory back as it was before. Leaves the node stopped.
    async fn roll_log_back(&mut self, id: NodeId) {
        let (directory, backup) = (self.cluster.directory(id), self.cluster.root.path().join("backup"));
        self.stop(id).await;
        copy_directory(&directory, &backup);
        self.start(id).await;
        self.add(2).await;
        self.check_state(id).await;
        self.stop(id).await;
        fs::remove_dir_all(&directory).unwrap();
        fs::rename(backup, directory).unwrap();
    }
}

fn line(number: usize) -> String {
    format!("{number:08}").repeat(LINE_BYTES / 8)
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    fs::set_permissions(to, fs::metadata(from).unwrap().permissions()).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

async fn stop_reason<S>(node: &Node<S>) -> String
where
    S: StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static,
{
    timeout(PATIENCE, node.stopped()).await.expect("the node stops").to_string()
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    for _ in 0..TRIES {
        if holds().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("never: {what}");
}

#[tokio::test]
async fn a_restart_goes_on_from_the_store_and_answers_a_retry_from_its_session() {
    let mut stores = Stores::started(1).await;
    stores.add_and_cut().await;
    let session = stores.nodes[&ONE].open_session().await.unwrap();
    let request = SessionRequest { session, sequence: 1, unanswered: 1 };
    let response = stores.nodes[&ONE].propose_in(request, "once".into()).await.unwrap();
    stores.expected.push("once".into());
    stores.add_and_cut().await;
    stores.stop(ONE).await;
    assert!(!stores.has_copy(ONE));

    stores.machine.applied.store(0, Ordering::Relaxed);
    stores.start(ONE).await;
    stores.check_state(ONE).await;
    assert_eq!(stores.nodes[&ONE].propose_in(request, "once".into()).await.unwrap(), response);
    assert_eq!(stores.machine.applied.load(Ordering::Relaxed), 0);
    assert!(!stores.has_copy(ONE));
}

#[tokio::test]
async fn after_a_restart_a_feed_guesses_no_repeat_of_a_session() {
    let mut stores = Stores::started(1).await;
    stores.nodes[&ONE].client().propose("of a session".into()).await.unwrap();
    let after = stores.nodes[&ONE].applied().next();
    stores.nodes[&ONE].propose("of none".into()).await.unwrap();
    stores.stop(ONE).await;
    stores.start(ONE).await;
    let fed = async |from| timeout(PATIENCE, stores.nodes[&ONE].feed(from).next()).await.unwrap();
    assert_matches!(fed(Index(1)).await, Err(raft_net::FeedError::Gone { first, .. }) if first > after);
    assert_eq!(fed(after).await.unwrap().1, "of none");
}

#[tokio::test]
async fn a_lagging_follower_and_a_new_member_get_a_copy_which_is_removed_again() {
    let (mut stores, lagging, new) = (Stores::initialised(3), NodeId(3), NodeId(4));
    let secret = ClusterSecret::generate().unwrap();
    stores.cluster.secrets = secret.clone().into();
    for id in [ONE, NodeId(2), lagging] {
        stores.start(id).await;
    }
    stores.add(1).await;
    stores.check_state(lagging).await;
    stores.stop(lagging).await;
    stores.add_and_cut().await;
    stores.start(lagging).await;
    stores.check_state(lagging).await;
    stores.wait_until_copies_are_removed().await;

    stores.join(new, &secret).await;
    stores.add(1).await;
    stores.check_state(new).await;
    stores.wait_until_copies_are_removed().await;
}

#[tokio::test]
async fn peers_repair_a_lost_store_and_a_store_that_is_ahead_of_its_log() {
    let (mut stores, victim) = (Stores::started(3).await, NodeId(3));
    stores.add_and_cut().await;
    stores.stop(victim).await;
    fs::remove_file(stores.store(victim)).unwrap();
    stores.start(victim).await;
    stores.check_state(victim).await;
    stores.wait_until_copies_are_removed().await;

    stores.roll_log_back(victim).await;
    stores.start(victim).await;
    let reason = stop_reason(&stores.nodes[&victim]).await;
    assert!(reason.contains("restart the node to have it repaired"), "{reason}");
    stores.stop(victim).await;
    stores.start(victim).await;
    stores.add(1).await;
    stores.check_state(victim).await;
}

#[tokio::test]
async fn a_stale_query_waits_until_a_lost_store_is_repaired() {
    let (mut stores, victim) = (Stores::started(3).await, NodeId(3));
    stores.add_and_cut().await;
    stores.check_state(victim).await;
    for id in (1..=3).map(NodeId) {
        stores.stop(id).await;
    }
    fs::remove_file(stores.store(victim)).unwrap();
    stores.start(victim).await;
    let node = stores.nodes[&victim].clone();
    let mut query = tokio::spawn(async move { node.query((), Consistency::Stale).await });
    assert!(timeout(Duration::from_millis(200), &mut query).await.is_err(), "the empty store answers");
    stores.start(ONE).await;
    stores.start(NodeId(2)).await;
    let lines = timeout(PATIENCE, query).await.unwrap().unwrap().unwrap();
    assert!(!lines.is_empty() && stores.expected.starts_with(&lines));
}

#[tokio::test]
async fn a_founder_that_has_lost_the_keys_of_all_its_peers_is_refused() {
    let (mut stores, secret) = (Stores::initialised(1), ClusterSecret::generate().unwrap());
    stores.cluster.secrets = secret.clone().into();
    stores.start(ONE).await;
    for new in [NodeId(2), NodeId(3)] {
        stores.join(new, &secret).await;
    }
    stores.add_and_cut().await;
    stores.wait_until_copies_are_removed().await;
    stores.stop(ONE).await;
    for file in fs::read_dir(stores.cluster.directory(ONE)).unwrap().map(Result::unwrap) {
        let name = file.file_name().into_string().unwrap();
        if name.starts_with("snapshot-") {
            fs::remove_file(file.path()).unwrap();
        } else if name.starts_with("segment-") {
            lose_beginnings(&file.path());
        }
    }
    assert_matches!(stores.misfit(ONE).await, Misfit::Ahead { .. });
}

/// Damages the first batch of a segment, and each one that names a checkpoint. The log could begin again at any of them.
fn lose_beginnings(segment: &Path) {
    use raft_core::journal::read::{Record, SegmentReader};
    let mut bytes = fs::read(segment).unwrap();
    let (whole, mut reader) = (bytes.clone(), SegmentReader::open(&bytes).unwrap());
    // Only the first sector of a batch has this bit.
    for (place, sector) in bytes.chunks_mut(512).filter(|sector| sector[3] >= 0x80).enumerate() {
        let records = reader.next(&whole).unwrap();
        if place == 0 || records.iter().any(|record| matches!(record, Record::Discard { .. })) {
            sector.fill(0xFF);
        }
    }
    fs::write(segment, bytes).unwrap();
}

#[tokio::test]
async fn a_sole_voter_refuses_a_store_that_is_ahead_or_lost_or_foreign() {
    let (mut stores, mut other) = (Stores::started(1).await, Stores::started(1).await);
    stores.add_and_cut().await;
    stores.roll_log_back(ONE).await;
    assert_matches!(stores.misfit(ONE).await, Misfit::Ahead { .. });

    fs::remove_file(stores.store(ONE)).unwrap();
    assert_matches!(stores.misfit(ONE).await, Misfit::Behind { state: Index(0), .. });

    other.add(1).await;
    let foreign = other.nodes[&ONE].status().cluster;
    other.stop(ONE).await;
    fs::copy(other.store(ONE), stores.store(ONE)).unwrap();
    assert_matches!(stores.misfit(ONE).await, Misfit::Foreign { cluster, .. } if cluster == foreign);
}

#[tokio::test]
async fn a_failing_store_stops_its_node_and_keeps_no_part_of_the_batch() {
    let mut stores = Stores::started(1).await;
    stores.add(2).await;
    stores.check_state(ONE).await;
    stores.machine.is_failing.store(true, Ordering::Relaxed);
    stores.nodes[&ONE].propose("committed".into()).await.unwrap_err();
    let reason = stop_reason(&stores.nodes[&ONE]).await;
    assert!(reason.contains("the store has failed: a bad sector"), "{reason}");

    stores.machine.is_failing.store(false, Ordering::Relaxed);
    stores.stop(ONE).await;
    stores.start(ONE).await;
    stores.expected.push("committed".into());
    stores.check_state(ONE).await;
}

#[tokio::test]
async fn a_store_is_not_called_after_a_query_has_failed() {
    let mut stores = Stores::started(1).await;
    stores.add(1).await;
    let (node, machine) = (&stores.nodes[&ONE], &stores.machine);
    machine.is_query_held.store(true, Ordering::Relaxed);
    let command = async {
        until("the query has begun", async || machine.is_in_query.load(Ordering::Relaxed)).await;
        let before = node.fresh_status().await.raft.applying;
        let release = async {
            until("it is handed out", async || node.fresh_status().await.raft.applying > before).await;
            machine.is_query_held.store(false, Ordering::Relaxed);
        };
        tokio::join!(node.propose("waits".into()), release).0
    };
    let (answer, response) = tokio::join!(node.query((), Consistency::Stale), command);
    assert!(answer.is_err() && response.is_err() && stop_reason(node).await.contains("a bad page"));
    assert_eq!(machine.applied.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn the_directory_of_a_state_in_memory_is_taken_over() {
    let mut stores = Stores::initialised(1);
    let in_memory = Node::start(stores.config(ONE), List::default()).await.unwrap();
    let client = in_memory.client();
    stores.expected = (0..2 * LINES).map(line).collect();
    for line in &stores.expected {
        client.propose(line.clone()).await.unwrap();
    }
    until("the log is cut", async || in_memory.status().raft.log_start > Index(LINES as u64)).await;
    in_memory.shutdown().await;
    assert!(stores.has_copy(ONE));

    stores.start(ONE).await;
    stores.check_state(ONE).await;
    stores.wait_until_copies_are_removed().await;
    stores.stop(ONE).await;
    stores.start(ONE).await;
    stores.check_state(ONE).await;
    stores.stop(ONE).await;

    let refusal = match Node::start(stores.config(ONE), List::default()).await {
        Ok(node) => stop_reason(&node).await,
        Err(error) => error.to_string(),
    };
    assert!(refusal.contains("it is a checkpoint"), "{refusal}");
}

#[tokio::test]
async fn the_time_and_a_wake_up_survive_a_restart() {
    let mut stores = Stores::started(1).await;
    let has_rung = async |stores: &Stores, times: usize| {
        let lines = stores.nodes[&ONE].query((), Consistency::Stale).await.unwrap();
        lines.iter().filter(|line| *line == "rung").count() == times
    };
    let client = stores.nodes[&ONE].client();
    client.propose("alarm".into()).await.unwrap();
    until("the first alarm rings", async || has_rung(&stores, 1).await).await;
    let before = client.propose("time".into()).await.unwrap();
    client.propose("alarm".into()).await.unwrap();
    stores.stop(ONE).await;

    stores.start(ONE).await;
    until("the second alarm rings", async || has_rung(&stores, 2).await).await;
    let after = stores.nodes[&ONE].client().propose("time".into()).await.unwrap();
    assert!(before >= 500_000 && after >= before + 500_000, "replicated microseconds: {before}, {after}");
}

#[tokio::test]
async fn a_cluster_that_is_founded_with_a_store_goes_on_from_its_time() {
    let (mut stores, secret) = (Stores::initialised(1), ClusterSecret::generate().unwrap());
    stores.cluster.secrets = secret.clone().into();
    stores.start(ONE).await;
    let client = stores.nodes[&ONE].client();
    until("a second has passed", async || client.propose("time".into()).await.unwrap() > 1_000_000).await;
    let before = client.propose("time".into()).await.unwrap();
    let last = stores.nodes[&ONE].fresh_status().await.raft.last;
    stores.stop(ONE).await;

    let (folder, backup) = (stores.cluster.directory(ONE), stores.cluster.root.path().join("backup"));
    fs::rename(stores.store(ONE), &backup).unwrap();
    fs::remove_dir_all(&folder).unwrap();
    let state = OnDisk(Redb::open(backup, DiskList::default()).unwrap());
    directory::found_with(
        &folder,
        (ONE, Some(stores.cluster.addresses[&ONE])),
        &secret,
        (&state, last.index),
        last,
    )
    .unwrap();
    stores.start(ONE).await;
    let after = stores.nodes[&ONE].client().propose("time".into()).await.unwrap();
    assert!(after >= before, "replicated microseconds: {before}, {after}");
}

#[tokio::test]
async fn scrubbing_finds_damage_in_the_store_of_a_running_node() {
    let cluster = Cluster::initialised(1);
    let path = cluster.root.path().join("state.redb");
    let start = async || {
        let state = OnDisk(Redb::open(&path, DiskList::default()).unwrap());
        Node::start(cluster.config(ONE), state).await.unwrap()
    };
    let node = start().await;
    node.client().propose("balance=1000".into()).await.unwrap();
    node.shutdown().await;
    let node = start().await;
    node.scrub(u64::MAX, Duration::from_millis(10)).await.unwrap();
    raft_net_support::waiting::until("two passes", async || node.scrubbed().await.unwrap().rounds > 1).await;

    let at = fs::read(&path).unwrap().windows(12).position(|bytes| bytes == b"balance=1000").unwrap();
    let file = fs::File::options().write(true).open(&path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"9", at as u64 + 8).unwrap();
    let reason = timeout(PATIENCE, node.stopped()).await.unwrap().to_string();
    assert!(reason.contains("the file is damaged"), "{reason}");
    assert!(Redb::open(&path, DiskList::default()).is_err());
}
