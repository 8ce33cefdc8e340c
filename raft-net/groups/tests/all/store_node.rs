//! A node in a process of its own, with its groups in redb and a limit of open files. It takes the orders of clients and of an operator.

mod recorder;
mod stores;

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{env, fs};

use raft_core::{RoleName, Severity};
use raft_net::secure::ClusterSecret;
use raft_net::{Client, Consistency, NodeConfig, NodeId, Plain, Span};
use raft_net_groups::{CallError, Event, Events, EventsError, GroupError, GroupId, GroupNode, GroupsConfig};
use raft_net_support::form::short_or_full;
use serde::{Deserialize, Serialize};

use self::recorder::Recorder;
pub(crate) use self::stores::ROW_BYTES;
use self::stores::{Change, FILLS_APPLIED, Question, Store, Stores};
use crate::process::{Answer, Failure, Process, election_timeout, serve};
use crate::site::{Root, Tokens};

pub(crate) const OPEN_FILES_MAX: u64 = 2_048;
/// A replica takes a checkpoint and compacts its log after this many bytes of commands.
const CHECKPOINT_BYTES: usize = 2_048;
/// A child has its [`Setup`] in this variable.
const SETUP: &str = "RAFT_TEST_STORE_NODE";

static SNAPSHOTS_PUT_OFF: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Setup {
    pub(crate) id: NodeId,
    /// It holds the root's directory and the directory `stores`.
    pub(crate) disk: PathBuf,
    /// The addresses of the founding members and of this node.
    pub(crate) addresses: Vec<(NodeId, SocketAddr)>,
    pub(crate) secret: String,
    pub(crate) reserve_bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    Found {
        tag: u64,
    },
    Enter {
        id: GroupId,
        tag: u64,
        instead_of: Option<NodeId>,
    },
    Remove(GroupId),
    ForceRemove(GroupId),
    Restart(GroupId),
    Add(GroupId, u64),
    Read(GroupId),
    /// Writes this many rows of padding, with a command that is long enough to cause a checkpoint.
    Fill(GroupId, u64),
    CountIntactRows(GroupId),
    /// The answer is the term and the index of the last entry, and the start of the log.
    Status(GroupId),
    Members(GroupId),
    /// Only the leader answers.
    MembersAtLeader(GroupId),
    List,
    ListStopped,
    BackUp(GroupId, PathBuf),
    /// The answer has the ids of the new groups.
    Restore(Vec<(u64, PathBuf)>),
    ForceBootstrap(Vec<GroupId>),
    AddAtRoot(u64),
    ReadRoot,
    LeadsRoot,
    /// Writes the record of the root's members to this file.
    WriteRecord(PathBuf),
    /// Adds the member whose record has this text to the root.
    AddMember(String),
    /// The name is without `raft_groups_`.
    Metric(String),
    CountMetrics,
    /// The answer is the memory, the live bytes, the log's bytes, the batches, the syncs, the sent messages and the dropped datagrams.
    Figures,
    CountFillsApplied,
    CountSnapshotsPutOff,
    Shutdown,
}

impl Setup {
    pub(crate) fn config(&self) -> GroupsConfig {
        let addresses = BTreeMap::from_iter(self.addresses.iter().copied());
        let secrets = self.secret().into();
        let mut root = NodeConfig::new(self.disk.join("root"), self.id, addresses[&self.id], secrets);
        let micros = election_timeout().as_micros() as u64;
        root.addresses = addresses;
        root.replica.raft.election_timeout = Span(micros);
        root.replica.raft.heartbeat_interval = Span(micros / 6);
        (root.journal.segment_bytes, root.disk.reserve_bytes) = (1 << 20, self.reserve_bytes);
        let mut config = GroupsConfig::new(root);
        config.disk.reserve_bytes = self.reserve_bytes;
        config.options.segment_bytes = short_or_full(256 << 10, 4 << 20);
        config.options.replica.snapshot_after_bytes = CHECKPOINT_BYTES as u64;
        config
    }

    pub(crate) fn secret(&self) -> ClusterSecret {
        self.secret.parse().unwrap()
    }

    pub(crate) fn stores(&self) -> PathBuf {
        self.disk.join("stores")
    }

    /// The child runs the test of the calling thread, which must begin with [`serve_if_child`].
    pub(crate) fn start(&self) -> Process {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("ulimit -n {OPEN_FILES_MAX} && exec \"$0\" \"$@\"")]);
        command.arg(env::current_exe().unwrap()).env(SETUP, serde_json::to_string(self).unwrap());
        let process = Process::spawn(command);
        process.ask(&Order::List).expect("the node starts");
        process
    }
}

/// In a child this never returns.
pub(crate) fn serve_if_child() {
    let Ok(setup) = env::var(SETUP) else { return };
    let setup: Setup = serde_json::from_str(&setup).unwrap();
    // The event loop has a thread of its own, so only a global recorder gets its metrics.
    let recorder = Recorder::default();
    metrics::set_global_recorder(recorder.clone()).unwrap();
    fs::create_dir_all(setup.stores()).unwrap();

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let start = GroupNode::start(setup.config(), Plain(Tokens::default()), Stores(setup.stores()));
    let (node, root) = runtime.block_on(start).unwrap();
    runtime.spawn(watch(setup.id, node.events()));
    let server = Arc::new(Server { id: setup.id, node, root, recorder, clients: Mutex::default() });
    serve(&runtime, |order| Arc::clone(&server).answer(order))
}

/// A full disk may stop a replica, but nothing here damages one.
async fn watch(node: NodeId, mut events: Events) {
    loop {
        let next = events.next().await;
        let is_harm = match &next {
            Ok((_, Event::Violation(violation))) => violation.severity() == Severity::SafetyBroken,
            Ok((group, Event::Stopped(why))) => {
                eprintln!("The replica of {group} at {node} has stopped: {why}");
                false
            }
            Ok((_, event)) => {
                SNAPSHOTS_PUT_OFF.fetch_add(matches!(event, Event::SnapshotPutOff).into(), SeqCst);
                matches!(event, Event::Damaged(_) | Event::Decayed(_))
            }
            Err(EventsError::Stopped) => return,
            Err(_) => false,
        };
        if is_harm {
            eprintln!("The process of {node} ends because of {next:?}.");
            std::process::exit(1);
        }
    }
}

struct Server {
    id: NodeId,
    node: GroupNode<Store>,
    root: Root,
    recorder: Recorder,
    clients: Mutex<BTreeMap<GroupId, Client<Store>>>,
}

impl Server {
    async fn answer(self: Arc<Server>, order: Order) -> Answer {
        self.obey(order).await.map_err(|error| {
            if crate::process::is_unknown(&*error) {
                Failure::Unknown
            } else {
                Failure::NoEffect(format!("{error:?}"))
            }
        })
    }

    async fn obey(&self, order: Order) -> Result<Vec<u64>, Box<dyn Error + Send + Sync>> {
        let (node, root) = (&self.node, &self.root);
        let new = |id| node.group(id).with_timeout(4 * election_timeout()).connect();
        let client = |id| self.clients.lock().unwrap().entry(id).or_insert_with(|| new(id)).clone();
        let removed = |id, result| {
            self.clients.lock().unwrap().remove(&id);
            match result {
                Ok(()) | Err(CallError::Group(GroupError::Unknown(_))) => Ok(Vec::new()),
                Err(error) => Err(error),
            }
        };
        let ids = |groups: Vec<Result<raft_net_groups::Group<Store>, CallError>>| {
            groups.into_iter().map(|group| Ok(group?.id().0)).collect::<Result<Vec<u64>, CallError>>()
        };
        Ok(match order {
            Order::Found { tag } => vec![node.found(tag).await?.id().0],
            Order::Enter { id, tag, instead_of } => {
                node.enter(id, tag, instead_of).await.map(|_| Vec::new())?
            }
            Order::Remove(id) => removed(id, node.remove(id).await)?,
            Order::ForceRemove(id) => removed(id, node.force_remove(id).await)?,
            Order::Restart(id) => node.group(id).restart().await.map(|()| Vec::new())?,
            Order::Add(id, token) => vec![client(id).propose(Change::Add(token)).await?],
            Order::Read(id) => client(id).query(Question::Tokens).await?,
            Order::Fill(id, rows) => {
                vec![client(id).propose(Change::Fill(rows, "x".repeat(CHECKPOINT_BYTES))).await?]
            }
            Order::CountIntactRows(id) => client(id).query(Question::IntactRows).await?,
            Order::Status(id) => {
                let status = node.group(id).status().await?;
                vec![status.raft.last.term.0, status.raft.last.index.0, status.raft.log_start.0]
            }
            Order::Members(id) | Order::MembersAtLeader(id) => {
                let status = node.group(id).status().await?;
                if matches!(order, Order::MembersAtLeader(_)) && status.raft.role != RoleName::Leader {
                    return Err("this node does not lead".into());
                }
                status.configuration.members().map(|member| member.id.0).collect()
            }
            Order::List => node.list().await?.iter().map(|seat| seat.group.0).collect(),
            Order::ListStopped => self.list_stopped().await?,
            Order::BackUp(id, file) => {
                vec![node.group(id).connect().back_up(file, Consistency::Linearizable).await?.index.0]
            }
            Order::Restore(backups) => ids(node.restore(backups).await)?,
            Order::ForceBootstrap(groups) => {
                ids(node.force_bootstrap(groups, Duration::from_secs(3_600)).await)?
            }
            Order::AddAtRoot(token) => vec![root.propose(token).await? as u64],
            Order::ReadRoot => root.client().query(()).await?,
            Order::LeadsRoot => vec![(root.status().raft.role == RoleName::Leader).into()],
            Order::WriteRecord(file) => {
                fs::write(file, root.record().await?.to_string()).map(|()| Vec::new())?
            }
            Order::AddMember(record) => {
                root.add_member(&record.parse().unwrap()).await.map(|()| Vec::new())?
            }
            Order::Metric(name) => vec![self.recorder.value(&name, self.id).ok_or("it is not reported")?],
            Order::CountMetrics => vec![self.recorder.count()],
            Order::Figures => {
                let all = node.figures().await?;
                let it = all.replicas;
                let bytes = [it.memory_bytes, it.live_bytes, it.log_bytes];
                [&bytes[..], &[all.batches, all.syncs, it.messages_sent, all.datagrams_dropped]].concat()
            }
            Order::CountFillsApplied => vec![FILLS_APPLIED.load(SeqCst)],
            Order::CountSnapshotsPutOff => vec![SNAPSHOTS_PUT_OFF.load(SeqCst)],
            Order::Shutdown => {
                node.shutdown().await;
                Vec::new()
            }
        })
    }

    async fn list_stopped(&self) -> Result<Vec<u64>, CallError> {
        let (figures, mut stopped) = (self.node.figures().await?.replicas, Vec::new());
        if figures.running < figures.groups {
            for seat in self.node.list().await? {
                let status = self.node.group(seat.group).status().await;
                if matches!(status, Err(CallError::Group(GroupError::Stopped(..)))) {
                    stopped.push(seat.group.0);
                }
            }
        }
        Ok(stopped)
    }
}
