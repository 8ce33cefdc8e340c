//! A diary in memory or in redb, and the machines that it runs on.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_net::raft_redb::redb::{
    ReadTransaction, ReadableTable, ReadableTableMetadata, TableDefinition, WriteTransaction,
};
use raft_net::raft_redb::{OnDisk, Redb, RedbMachine, StateTable, StoreError};
use raft_net::secure::ClusterSecret;
use raft_net::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_net::{Faults, Index, Node, NodeConfig, NodeId, Now, StartError, StateMachine, Time, directory};
use raft_net_support::nodes::{Cluster, free_addresses};
use raft_net_support::waiting::TRIES;

pub(super) const ONE: NodeId = NodeId(1);
const PATIENCE: Duration = Duration::from_secs(60);
const LINES: TableDefinition<u64, &str> = TableDefinition::new("lines");

/// Takes lines, and answers each with its index and its time.
pub(super) trait Diary:
    StateMachine<Command = String, Response = Now, Query = (), Answer = Vec<String>> + Send + Sized + 'static
{
    const HAS_STORE: bool;
    fn open(store: &Path) -> Self;
}

#[derive(Clone, Default)]
pub(super) struct InMemory(pub(super) Vec<String>, pub(super) Time);

impl StateMachine for InMemory {
    type Command = String;
    type Response = Now;
    type Query = ();
    type Answer = Vec<String>;
    type Image = (Vec<String>, Time);

    fn apply(&mut self, index: Index, line: String) -> Now {
        self.0.push(line);
        Now::new(index, self.1)
    }

    fn query(&self, (): ()) -> Vec<String> {
        self.0.clone()
    }

    fn freeze(&self) -> Self::Image {
        (self.0.clone(), self.1)
    }

    fn write(image: &Self::Image, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<InMemory, SourceError> {
        read_value(input).map(|(lines, time)| InMemory(lines, time))
    }

    fn time(&self) -> Option<Time> {
        Some(self.1)
    }

    fn advance(&mut self, now: Now) {
        self.1 = now.time;
    }
}

impl Diary for InMemory {
    const HAS_STORE: bool = false;

    fn open(_: &Path) -> InMemory {
        InMemory::default()
    }
}

pub(super) struct Table;

impl RedbMachine for Table {
    type Command = String;
    type Response = Now;
    type Query = ();
    type Answer = Vec<String>;
    const TABLES: &[&dyn StateTable] = &[&LINES];
    const KEEPS_TIME: bool = true;

    fn apply(&self, state: &WriteTransaction, now: Now, line: String) -> Result<Now, StoreError> {
        let mut lines = state.open_table(LINES)?;
        lines.insert(lines.len()?, line.as_str())?;
        Ok(now)
    }

    fn query(&self, state: &ReadTransaction, (): ()) -> Result<Vec<String>, StoreError> {
        state.open_table(LINES)?.iter()?.map(|row| Ok(row?.1.value().to_owned())).collect()
    }
}

pub(super) type InRedb = OnDisk<Redb<Table>>;

impl Diary for InRedb {
    const HAS_STORE: bool = true;

    fn open(store: &Path) -> InRedb {
        OnDisk(Redb::open(store, Table).unwrap())
    }
}

pub(super) struct Site<S: Diary> {
    cluster: Cluster,
    secret: ClusterSecret,
    pub(super) nodes: BTreeMap<NodeId, Node<S>>,
    /// The lines that were acknowledged.
    pub(super) lines: Vec<String>,
}

impl<S: Diary> Site<S> {
    pub(super) async fn started(voters: u64) -> Site<S> {
        let secret = ClusterSecret::generate().unwrap();
        let cluster = Cluster { secrets: secret.clone().into(), ..Cluster::initialised(voters) };
        let mut site = Site { cluster, secret, nodes: BTreeMap::new(), lines: Vec::new() };
        for id in (1..=voters).map(NodeId) {
            site.start(id).await;
        }
        site
    }

    /// Node 1 has a snapshot or a checkpoint, its log is cut, and the lines `tail-0` to `tail-2` follow.
    pub(super) async fn lived_in(voters: u64) -> Site<S> {
        let mut site = Site::started(voters).await;
        for number in 0..TRIES {
            if site.nodes[&ONE].fresh_status().await.raft.log_start > Index(4) {
                break;
            }
            site.write(&format!("early-{number}-{}", "x".repeat(8 << 10))).await;
        }
        for number in 0..3 {
            site.write(&format!("tail-{number}")).await;
        }
        site
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.cluster.root.path().join(name)
    }

    pub(super) fn directory(&self, id: NodeId) -> PathBuf {
        self.cluster.directory(id)
    }

    pub(super) fn store(&self, id: NodeId) -> PathBuf {
        self.directory(id).with_extension("redb")
    }

    pub(super) fn state(&self, id: NodeId) -> S {
        S::open(&self.store(id))
    }

    pub(super) fn config(&self, id: NodeId) -> NodeConfig {
        let mut config = self.cluster.config(id);
        config.journal.segment_bytes = 256 << 10;
        config.replica.snapshot_after_bytes = 80 << 10;
        config.replica.raft.trailing_entries = 1;
        config.disk.faults = Faults::default();
        config
    }

    pub(super) async fn try_start(&self, id: NodeId) -> Result<Node<S>, StartError> {
        Node::start(self.config(id), self.state(id)).await
    }

    pub(super) async fn start(&mut self, id: NodeId) {
        self.nodes.insert(id, self.try_start(id).await.unwrap_or_else(|error| panic!("{error}")));
    }

    /// What the start of node 1 is refused with.
    pub(super) async fn refusal(&self) -> String {
        self.try_start(ONE).await.err().expect("it is refused").to_string()
    }

    pub(super) async fn stop(&mut self, id: NodeId) {
        self.nodes.remove(&id).unwrap().shutdown().await;
    }

    pub(super) async fn stop_all(&mut self) {
        while let Some((_, node)) = self.nodes.pop_first() {
            node.shutdown().await;
        }
    }

    pub(super) async fn write(&mut self, line: &str) -> Now {
        self.lines.push(line.to_owned());
        self.nodes[&ONE].client().with_timeout(PATIENCE).propose(line.to_owned()).await.unwrap()
    }

    pub(super) async fn check_lines(&self, id: NodeId) {
        let heads = |lines: &[String]| lines.iter().map(|line| format!("{line:.10}")).collect::<Vec<_>>();
        let lines = self.nodes[&id].client().with_timeout(PATIENCE).query(()).await.unwrap();
        assert!(lines == self.lines, "{id} has {:?}, not {:?}", heads(&lines), heads(&self.lines));
    }

    /// A new member gets the state.
    pub(super) async fn check_growth(&mut self) {
        let (new, address) = (NodeId(9), free_addresses(1)[0]);
        let members = self.nodes[&ONE].record().await.unwrap();
        let record = directory::prepare(&self.directory(new), new, address, &members, &self.secret).unwrap();
        self.cluster.addresses.insert(new, address);
        self.cluster.faults.insert(new, Faults::default());
        self.start(new).await;
        self.nodes[&ONE].add_member(&record).await.unwrap();
        self.check_lines(new).await;
    }

    /// The directory and the store of node 1 are gone.
    pub(super) fn wipe(&self) {
        fs::remove_dir_all(self.directory(ONE)).unwrap();
        let _ = fs::remove_file(self.store(ONE));
    }

    /// Stops node 1, copies its directory and its store, and starts it again.
    pub(super) async fn take_copy(&mut self) {
        self.stop(ONE).await;
        fs::create_dir(self.path("copy")).unwrap();
        for file in fs::read_dir(self.directory(ONE)).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), self.path("copy").join(file.file_name())).unwrap();
        }
        if S::HAS_STORE {
            fs::copy(self.store(ONE), self.path("copy.redb")).unwrap();
        }
        self.start(ONE).await;
    }

    pub(super) fn put_directory_back(&self) {
        fs::remove_dir_all(self.directory(ONE)).unwrap();
        fs::rename(self.path("copy"), self.directory(ONE)).unwrap();
    }

    pub(super) fn put_store_back(&self) {
        if S::HAS_STORE {
            fs::rename(self.path("copy.redb"), self.store(ONE)).unwrap();
        }
    }

    /// Flips a bit of a line in the log of node 1.
    pub(super) fn damage(&self, line: &str) {
        let files = fs::read_dir(self.directory(ONE)).unwrap().map(|file| file.unwrap().path());
        for path in files.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("segment-")) {
            let mut bytes = fs::read(&path).unwrap();
            if let Some(at) = bytes.windows(line.len()).position(|window| window == line.as_bytes()) {
                bytes[at] ^= 1;
                return fs::write(path, bytes).unwrap();
            }
        }
        panic!("no segment has {line}");
    }

    pub(super) fn recover(&self) {
        let plan = directory::plan_forced_bootstrap(&self.config(ONE), self.state(ONE))
            .unwrap_or_else(|error| panic!("{error}"));
        plan.perform(Duration::ZERO).unwrap_or_else(|error| panic!("{error}"));
    }
}
