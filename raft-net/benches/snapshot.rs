//! What a large snapshot costs the nodes that write, send and receive it: their own code, real files, UDP on loopback.
//!
//! `cargo bench -p raft-net --bench snapshot -- 1024` for one of 1,024 MiB; 256 unless told otherwise. The directory for
//! temporary files (`TMPDIR`) needs twice that. The state is made as it is written, and checked as it is read: what the
//! process has in memory is the nodes'.
//!
//! 1. One of two nodes writes a snapshot, then another one that takes its place, while a client gives it commands.
//! 2. The other one stops, and a third starts that has nothing. From here on the leader leads as long as this follower answers:
//!    each linearizable read at the leader shows for how long it was silent.
//! 3. When half of the snapshot is there, the leader's disk is held up again and again, so that it gives way. It leads again
//!    once the follower's vote is durable.
#![allow(clippy::unwrap_used, reason = "without its cluster there is nothing to measure")]

use std::fmt::Display;
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError};
use raft_core::{Index, NodeId, RoleName};
use raft_net::{Consistency, Faults, Node, NodeStatus};
use raft_net_support::nodes::Cluster;
use tokio::task::JoinHandle;
use tokio::time::sleep;

const MIB: u64 = 1 << 20;
/// What the state is made of, again and again.
static PIECE: [u8; 64 << 10] = [0xA5; 64 << 10];
/// The log has grown enough for a snapshot after so many commands of [`COMMAND`] bytes. Those of the client, which are empty,
/// take minutes for that.
const SNAPSHOT_AFTER: u64 = 128;
const COMMAND: usize = 64 << 10;
/// So often the leader gives way.
const ELECTIONS_MAX: u32 = 10;
/// It does for its disk within this time.
const HELD_UP: Duration = Duration::from_millis(1_300);

/// So many bytes, none of which is in memory. Commands change nothing.
#[derive(Clone, Debug)]
struct Bulk(u64);

impl StateMachine for Bulk {
    type Command = String;
    type Response = ();
    type Query = ();
    type Answer = u64;
    type Image = u64;

    fn apply(&mut self, _: Index, _: String) {}

    fn query(&self, (): ()) -> u64 {
        self.0
    }

    fn freeze(&self) -> u64 {
        self.0
    }

    fn write(bytes: &u64, out: &mut dyn Sink) {
        let mut rest = *bytes;
        while rest > 0 {
            let count = rest.min(PIECE.len() as u64);
            out.write(&PIECE[..count as usize]);
            rest -= count;
        }
    }

    fn restore(input: &mut dyn Source) -> Result<Bulk, SourceError> {
        let (mut bytes, mut piece) = (0, PIECE);
        loop {
            let count = input.read(&mut piece)?;
            bytes += count as u64;
            if count < piece.len() {
                return Ok(Bulk(bytes));
            }
        }
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    let size = match arguments.as_slice() {
        [] => Ok(256),
        [size] => size.parse(),
        [..] => "".parse(),
    };
    let Ok(size) = size else {
        eprintln!("usage: cargo bench -p raft-net --bench snapshot -- [MIB]");
        return ExitCode::from(2);
    };
    measure(size * MIB).await;
    ExitCode::SUCCESS
}

async fn measure(bytes: u64) {
    let cluster = Cluster { election_timeout: None, ..Cluster::initialised(3) };
    let [large, small, away] = [1, 2, 3].map(NodeId);
    let leader = start(&cluster, large, bytes).await;
    let helper = start(&cluster, small, 0).await;
    // A leader answers reads once an entry of its term is committed, and the follower to come can commit none for long.
    while until(&leader, |status| status.raft.leader.is_some()).await.raft.role != RoleName::Leader {
        give_way(&cluster.faults[&small], &helper).await;
    }
    write_two(&leader, &cluster.directory(large), bytes).await;
    helper.shutdown().await;

    let follower = start(&cluster, away, 0).await;
    let began = receive_half(&leader, &cluster.directory(away), bytes).await;
    elect_meanwhile(&leader, &cluster.faults[&large], &follower).await;
    say("all of it is received, with these elections, in", seconds(began));
    let began = Instant::now();
    let last = leader.status().raft.snapshot;
    until(&follower, |status| status.raft.applied >= last.index).await;
    assert_eq!(follower.query((), Consistency::Stale).await, Ok(bytes));
    say("it is read into the state machine in", seconds(began));
    say("memory of the process, at most", memory_max().map_or_else(String::new, |mib| format!("{mib} MiB")));
    leader.shutdown().await;
    follower.shutdown().await;
}

/// A leader writes two snapshots, the second in the place of the first.
async fn write_two(leader: &Node<Bulk>, directory: &Path, bytes: u64) {
    let is_taken = |node: Node<Bulk>| async move { node.propose(String::new()).await.is_ok() };
    let asking = Asking::begin(leader, is_taken);
    sleep(Duration::from_secs(1)).await;
    say("a command is answered in", asking.end().await);
    for count in 1..=2 {
        for _ in 1..SNAPSHOT_AFTER {
            leader.propose("x".repeat(COMMAND)).await.unwrap();
        }
        let began = Instant::now();
        let asking = Asking::begin(leader, is_taken);
        leader.propose("x".repeat(COMMAND)).await.unwrap();
        until(leader, |status| status.disk.snapshots == count).await;
        say(&format!("snapshot {count} of {} MiB is written in", bytes / MIB), seconds(began));
        while snapshot_bytes(directory) > bytes + bytes / 2 {
            sleep(Duration::from_millis(1)).await;
        }
        say("  a command meanwhile", asking.end().await);
    }
}

/// A follower receives the first half of a snapshot. Says since when.
async fn receive_half(leader: &Node<Bulk>, directory: &Path, bytes: u64) -> Instant {
    while snapshot_bytes(directory) == 0 {
        sleep(Duration::from_millis(1)).await;
    }
    let began = Instant::now();
    let is_read = |node: Node<Bulk>| async move { node.query((), Consistency::Linearizable).await.is_ok() };
    let asking = Asking::begin(leader, is_read);
    while snapshot_bytes(directory) < bytes / 2 {
        sleep(Duration::from_millis(5)).await;
    }
    let rate = u128::from(bytes / 2) / began.elapsed().as_micros();
    say("half of it is received in", format!("{}, {rate} MB/s", seconds(began)));
    say("  the follower answers the leader in", asking.end().await);
    began
}

/// Elections while the rest comes, as far as it lasts.
async fn elect_meanwhile(leader: &Node<Bulk>, faults: &Faults, follower: &Node<Bulk>) {
    let last = leader.status().raft.snapshot;
    let mut count = 0;
    while count < ELECTIONS_MAX && follower.status().raft.snapshot < last {
        give_way(faults, leader).await;
        until(leader, |status| status.raft.leader.is_some()).await;
        count += 1;
        sleep(Duration::from_millis(500)).await;
    }
    let disk = until(follower, |status| status.raft.snapshot >= last).await.disk;
    say("elections meanwhile", count);
    let batches = format!("{} us, of {}", disk.batch_us_max, disk.batches);
    say("  the follower's journal, its longest batch", batches);
}

async fn start(cluster: &Cluster, id: NodeId, bytes: u64) -> Node<Bulk> {
    let mut config = cluster.config(id);
    config.replica.snapshot_after_bytes = SNAPSHOT_AFTER * COMMAND as u64;
    config.replica.raft.trailing_entries = 0;
    Node::start(config, Bulk(bytes)).await.unwrap()
}

async fn until(node: &Node<Bulk>, is_so: impl FnMut(&NodeStatus) -> bool) -> NodeStatus {
    node.watch_status().wait_for(is_so).await.expect("the node runs").clone()
}

/// Holds up a node's disk until it does not lead any more.
async fn give_way(faults: &Faults, node: &Node<Bulk>) {
    faults.delay_syncs(HELD_UP);
    let waiting = tokio::spawn({
        let node = node.clone();
        async move { node.propose(String::new()).await }
    });
    until(node, |status| status.raft.role != RoleName::Leader).await;
    faults.delay_syncs(Duration::ZERO);
    waiting.abort();
}

/// Bytes of the snapshots in a data directory.
fn snapshot_bytes(directory: &Path) -> u64 {
    let files = fs::read_dir(directory).unwrap().map(Result::unwrap);
    let snapshots = files.filter(|file| file.file_name().to_string_lossy().starts_with("snapshot-"));
    snapshots.map(|file| file.metadata().map_or(0, |metadata| metadata.len())).sum()
}

fn say(what: &str, value: impl Display) {
    println!("{what:<50} {value}");
}

fn seconds(since: Instant) -> String {
    format!("{:.1} s", since.elapsed().as_secs_f64())
}

/// The most memory that this process ever had, where the system tells.
fn memory_max() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find(|line| line.starts_with("VmHWM"))?;
    Some(line.split_whitespace().nth(1)?.parse::<u64>().ok()? / 1_024)
}

/// A client that asks one thing after the other.
struct Asking {
    node: Node<Bulk>,
    elections: u64,
    task: JoinHandle<Vec<u128>>,
    stop: tokio::sync::watch::Sender<bool>,
}

impl Asking {
    fn begin<F>(node: &Node<Bulk>, ask: impl Fn(Node<Bulk>) -> F + Send + 'static) -> Asking
    where
        F: Future<Output = bool> + Send,
    {
        let (stop, stopped) = tokio::sync::watch::channel(false);
        let (asked, elections) = (node.clone(), node.status().elections);
        let task = tokio::spawn(async move {
            let mut took = Vec::new();
            while !*stopped.borrow() {
                let began = Instant::now();
                // What is refused is asked again: until there is an answer, there is none.
                while !ask(asked.clone()).await && !*stopped.borrow() {
                    sleep(Duration::from_millis(1)).await;
                }
                took.push(began.elapsed().as_micros());
                sleep(Duration::from_millis(1)).await;
            }
            took
        });
        Asking { node: node.clone(), elections, task, stop }
    }

    /// How long the answers took.
    async fn end(self) -> String {
        self.stop.send(true).unwrap();
        let mut took = self.task.await.unwrap();
        took.sort_unstable();
        let part = |percent: usize| took[(took.len() - 1) * percent / 100];
        let (median, most, longest) = (part(50), part(99), part(100));
        let elections = self.node.status().elections - self.elections;
        format!("median {median} us, 99 % {most} us, longest {longest} us; {elections} elections")
    }
}
