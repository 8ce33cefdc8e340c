//! A node in a process of its own. The test starts its own program for it, and gives it orders as lines.

use std::collections::{BTreeMap, HashMap};
use std::error::Error;
use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::task::{Context, Poll};
use std::time::Duration;
use std::{env, thread};

use raft_core::Severity;
use raft_net::secure::{ClusterSecret, Peer};
use raft_net::transport::{Endpoint, Inbox, Noise, Opening, Transport};
use raft_net::{Client, ClientError, Member, NodeConfig, NodeId, Plain, Span, StartError};
use raft_net_groups::{CallError, Event, Events, EventsError, GroupError, GroupId};
use raft_net_support::form::short_or_full;
use raft_net_support::nodes::Cluster;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;

use crate::site::{Node, Tokens, empty, small};

/// A child has its [`Setup`] in this variable.
const SETUP: &str = "RAFT_TEST_GROUP_NODE";
const ANSWER: &str = "answer: ";

/// Its directory, its number, all addresses and the secret.
type Setup = (PathBuf, NodeId, Vec<SocketAddr>, String);

pub(crate) fn election_timeout() -> Duration {
    Duration::from_millis(short_or_full(300, 1_500))
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    Found,
    Enter(GroupId, Option<NodeId>),
    Remove(GroupId),
    Add(GroupId, u64),
    Read(GroupId),
    List,
    CountLeaders,
    /// Drop what goes to these nodes from now on. The answer counts what the last such order has dropped.
    Cut(Vec<NodeId>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Failure {
    NoEffect(String),
    Unknown,
}

pub(crate) type Answer = Result<Vec<u64>, Failure>;
/// None after the child has ended.
type Waiting = Mutex<Option<HashMap<u64, mpsc::Sender<Answer>>>>;

/// It is killed when this is dropped.
pub(crate) struct Process {
    child: Mutex<Child>,
    waiting: Arc<Waiting>,
    orders: AtomicU64,
}

impl Process {
    /// The child runs the test of the calling thread, which must begin with [`serve_if_child`].
    pub(crate) fn start(cluster: &Cluster, id: NodeId) -> Process {
        let (addresses, secret) =
            (cluster.addresses.values().copied().collect(), cluster.secrets.current.to_text());
        let setup: Setup = (cluster.directory(id), id, addresses, secret.to_string());
        let mut command = Command::new(env::current_exe().unwrap());
        command.env(SETUP, serde_json::to_string(&setup).unwrap());
        let process = Process::spawn(command);
        process.ask(&Order::CountLeaders).expect("the node starts");
        process
    }

    /// Runs the test of the calling thread in a child. The command must end with the path of this program.
    pub(crate) fn spawn(mut command: Command) -> Process {
        command.args([thread::current().name().unwrap(), "--exact", "--include-ignored", "--nocapture"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
        let process = Process {
            child: Mutex::new(child),
            waiting: Arc::new(Mutex::new(Some(HashMap::new()))),
            orders: AtomicU64::new(0),
        };
        let waiting = Arc::clone(&process.waiting);
        thread::spawn(move || {
            for (number, answer) in
                lines.filter_map(|line| serde_json::from_str::<(u64, _)>(line.split_once(ANSWER)?.1).ok())
            {
                let _ = waiting.lock().unwrap().as_mut().unwrap().remove(&number).unwrap().send(answer);
            }
            waiting.lock().unwrap().take();
        });
        process
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.lock().unwrap().id()
    }

    pub(crate) fn ask(&self, order: &impl Serialize) -> Answer {
        let (number, (reply, answer)) = (self.orders.fetch_add(1, SeqCst), mpsc::channel());
        let down = || Failure::NoEffect("the node is down".into());
        self.waiting.lock().unwrap().as_mut().ok_or_else(down)?.insert(number, reply);
        let line = serde_json::to_string(&(number, order)).unwrap() + "\n";
        let _ = self.child.lock().unwrap().stdin.as_mut().ok_or_else(down)?.write_all(line.as_bytes());
        answer.recv_timeout(Duration::from_secs(60)).unwrap_or(Err(Failure::Unknown))
    }

    /// Sends SIGKILL to a process that must still run.
    pub(crate) fn kill(&self) {
        let mut child = self.child.lock().unwrap();
        assert_eq!(child.try_wait().unwrap(), None, "a node has ended by itself");
        child.kill().unwrap();
        child.wait().unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let child = self.child.get_mut().unwrap_or_else(std::sync::PoisonError::into_inner);
        let _ = (child.kill(), child.wait());
    }
}

/// In a child this never returns.
pub(crate) fn serve_if_child() {
    let Ok(setup) = env::var(SETUP) else { return };
    let (directory, id, addresses, secret): Setup = serde_json::from_str(&setup).unwrap();
    let secrets = secret.parse::<ClusterSecret>().unwrap().into();
    let mut root = NodeConfig::new(directory, id, addresses[id.0 as usize - 1], secrets);
    root.addresses = (1..).map(NodeId).zip(addresses).collect();
    let micros = election_timeout().as_micros() as u64;
    (root.replica.raft.election_timeout, root.replica.raft.heartbeat_interval) =
        (Span(micros), Span(micros / 6));

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let cuts = Cuts::default();
    let (node, _) =
        runtime.block_on(Node::start_on(small(root), Plain(Tokens::default()), empty, cuts.clone())).unwrap();
    runtime.spawn(exit_at_harm(node.events()));
    let server = Arc::new(Server { node, cuts, clients: Mutex::default() });
    serve(&runtime, |order| {
        let server = Arc::clone(&server);
        async move {
            server.obey(order).await.map_err(|error| {
                if is_unknown(&*error) { Failure::Unknown } else { Failure::NoEffect(error.to_string()) }
            })
        }
    })
}

/// Answers each order of the parent in a task of its own, and ends the process when the parent is gone.
pub(crate) fn serve<O: DeserializeOwned, F: Future<Output = Answer> + Send + 'static>(
    runtime: &Runtime,
    obey: impl Fn(O) -> F,
) -> ! {
    for line in io::stdin().lines() {
        let (number, order): (u64, O) = serde_json::from_str(&line.unwrap()).unwrap();
        let answer = obey(order);
        runtime.spawn(async move {
            let answer = answer.await;
            println!("{ANSWER}{}", serde_json::to_string(&(number, answer)).unwrap());
        });
    }
    std::process::exit(0);
}

/// Kills, cuts and moves damage nothing, and stop no replica.
async fn exit_at_harm(mut events: Events) {
    loop {
        let next = events.next().await;
        let is_harm = match &next {
            Ok((_, Event::Violation(violation))) => violation.severity() == Severity::SafetyBroken,
            Ok((_, event)) => matches!(event, Event::Stopped(_) | Event::Damaged(_)),
            Err(error) => *error == EventsError::Stopped,
        };
        if is_harm {
            eprintln!("a node ends at {next:?}");
            std::process::exit(1);
        }
    }
}

/// Whether the call that failed with this error may still take effect.
pub(crate) fn is_unknown(error: &(dyn Error + 'static)) -> bool {
    matches!(error.downcast_ref(), Some(CallError::UnknownOutcome | CallError::Expired))
        || error.downcast_ref() == Some(&ClientError::UnknownOutcome)
}

struct Server {
    node: Node,
    cuts: Cuts,
    clients: Mutex<BTreeMap<GroupId, Client<Plain<Tokens>>>>,
}

impl Server {
    async fn obey(&self, order: Order) -> Result<Vec<u64>, Box<dyn Error + Send + Sync>> {
        let node = &self.node;
        let new = |id| node.group(id).with_timeout(4 * election_timeout()).connect();
        let client = |id| self.clients.lock().unwrap().entry(id).or_insert_with(|| new(id)).clone();
        Ok(match order {
            Order::Found => vec![node.found(0).await?.id().0],
            Order::Enter(id, instead_of) => node.enter(id, 0, instead_of).await.map(|_| Vec::new())?,
            Order::Remove(id) => match node.remove(id).await {
                Ok(()) | Err(CallError::Group(GroupError::Unknown(_))) => Vec::new(),
                Err(error) => return Err(error.into()),
            },
            Order::Add(id, token) => vec![client(id).propose(token).await? as u64],
            Order::Read(id) => client(id).query(()).await?,
            Order::List => node.list().await?.iter().map(|seat| seat.group.0).collect(),
            Order::CountLeaders => vec![node.figures().await?.replicas.leaders as u64],
            Order::Cut(nodes) => vec![std::mem::replace(&mut *self.cuts.0.lock().unwrap(), (nodes, 0)).1],
        })
    }
}

/// Noise, but it drops and counts the payloads to some nodes.
#[derive(Clone, Default)]
struct Cuts(Arc<Mutex<(Vec<NodeId>, u64)>>);

struct Cutting(Box<dyn Endpoint>, Cuts);

impl Transport for Cuts {
    fn open(self, opening: Opening) -> Result<Box<dyn Endpoint>, StartError> {
        Ok(Box::new(Cutting(Noise::default().open(opening)?, self)))
    }
}

impl Endpoint for Cutting {
    fn send(&mut self, to: Member, payload: &[u8]) {
        let (nodes, dropped) = &mut *self.1.0.lock().unwrap();
        if nodes.contains(&to.id) { *dropped += 1 } else { self.0.send(to, payload) }
    }

    fn payload_bytes_max(&self) -> usize {
        self.0.payload_bytes_max()
    }

    fn flush(&mut self) {
        self.0.flush();
    }

    fn poll_receive(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) -> Poll<io::Result<()>> {
        self.0.poll_receive(context, inbox)
    }

    fn set_peers(&mut self, peers: &[Peer]) -> io::Result<()> {
        self.0.set_peers(peers)
    }
}

#[cfg(target_os = "linux")]
#[test]
fn threads_and_descriptors_do_not_grow_with_the_groups() {
    serve_if_child();
    let cluster = Cluster::initialised(1);
    let process = Process::start(&cluster, NodeId(1));
    let pid = process.id();
    let count =
        || ["task", "fd"].map(|what| std::fs::read_dir(format!("/proc/{pid}/{what}")).unwrap().count());
    let found_and_fill = || {
        let id = raft_core::ClusterId(process.ask(&Order::Found).unwrap()[0]);
        for token in 0..20 {
            raft_net_support::waiting::eventually("a token is added", || {
                process.ask(&Order::Add(id, token)).ok()
            });
        }
    };
    let before = count();
    thread::scope(|scope| (0..100).for_each(|_| _ = scope.spawn(found_and_fill)));
    raft_net_support::waiting::eventually("each group has a snapshot", || {
        let files = std::fs::read_dir(cluster.directory(NodeId(1)).join("groups")).unwrap().flatten();
        (files.filter(|file| file.file_name().to_string_lossy().contains("snapshot")).count() >= 100)
            .then_some(())
    });
    // On a busy machine, a slow job may still keep a thread that was replaced.
    let after = raft_net_support::waiting::eventually("the threads are as many", || {
        Some(count()).filter(|now| now[0] <= before[0])
    });
    println!("threads and descriptors: {before:?} without a group, {after:?} with 100");
    // The log keeps eight files open, each job one, and sixteen may wait for their removal.
    assert!(after[1] <= before[1] + 32, "{before:?}, then {after:?}");
}
