//! What a slow state machine costs its cluster, and how many commands a fast one takes: three nodes with the default settings, real
//! files, UDP on loopback. Each node has a thread and a runtime of its own, as if it were a process. The clients are at the leader.
//!
//! `cargo bench -p raft-net --bench applying` runs all loads; names after `--` choose some. `TMPDIR` chooses the disk.
//!
//! `-- --beside=PROGRAM` compares the fast loads with another build of this file. Disks and schedulers drift within a second, so both
//! clusters stay up, and take turns in short slices. In a build with `IS_QUICK=1` in its environment, the state machine makes that promise.
//!
//! A state machine on its own thread wakes two more threads for each batch than one in the event loop. For a counter, that cost 3 to 12 % of
//! the throughput in release 0.1.2 on two cores. A state machine that is always fast avoids the cost with `IS_QUICK`.
#![allow(clippy::unwrap_used, reason = "without its cluster there is nothing to measure")]

use std::io::{BufRead, BufReader, Lines, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, io, thread};

use raft_net::{Node, NodeConfig, NodeId, Plain, PlainMachine};
use raft_net_support::nodes::Cluster;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// Each client sends its next command when the last one has ended.
struct Load {
    name: &'static str,
    clients: u64,
    commands_each: u64,
    apply_ms: u64,
}

const LOADS: [Load; 5] = [
    Load { name: "slow", clients: 256, commands_each: 5, apply_ms: 5 },
    Load { name: "stall", clients: 1, commands_each: 1, apply_ms: 10_000 },
    Load { name: "fast-1", clients: 1, commands_each: 2_000, apply_ms: 0 },
    Load { name: "fast-64", clients: 64, commands_each: 600, apply_ms: 0 },
    Load { name: "fast-256", clients: 256, commands_each: 300, apply_ms: 0 },
];

/// A comparison has so many pairs of slices. A slice is this share of a load.
const PAIRS: usize = 101;
const SLICES_A_LOAD: u64 = 10;

/// Counts its commands. A command is the milliseconds that it takes.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Sleeper(u64);

impl PlainMachine for Sleeper {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;
    const IS_QUICK: bool = option_env!("IS_QUICK").is_some();

    fn apply(&mut self, ms: u64) -> u64 {
        if ms > 0 {
            thread::sleep(Duration::from_millis(ms));
        }
        self.0 += 1;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

type Member = Node<Plain<Sleeper>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let (flags, names): (Vec<String>, Vec<String>) = env::args().skip(1).partition(|it| it.starts_with("--"));
    let known = LOADS.map(|load| load.name);
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        eprintln!("there is no load `{name}`; there are {}", known.join(", "));
        return ExitCode::FAILURE;
    }
    let loads = LOADS.iter().filter(|load| names.is_empty() || names.iter().any(|name| name == load.name));
    if let Some(other) = flags.iter().find_map(|flag| flag.strip_prefix("--beside=")) {
        println!("load      commands/s  the other  per mille of it (quartiles)");
        loads.filter(|load| load.apply_ms == 0).for_each(|load| compare(load, Path::new(other)));
    } else if flags.iter().any(|flag| flag == "--slices") {
        for load in loads {
            serve_slices(load).await;
        }
    } else {
        println!(
            "load       answered  failed  new terms       ms  commands/s  CPU ns/command  commands/batch"
        );
        for load in loads {
            measure(load).await;
        }
    }
    ExitCode::SUCCESS
}

/// Starts a cluster. Returns its nodes and its leader.
async fn found(cluster: &Cluster) -> (Vec<Member>, Member) {
    let mut nodes = Vec::new();
    for id in (1..=3).map(NodeId) {
        nodes.push(start(cluster.config(id)).await);
    }
    for node in &nodes {
        node.client().propose(0).await.unwrap();
    }
    let leader = nodes[0].fresh_status().await.raft.leader;
    let leader = nodes.iter().find(|node| Some(node.status().raft.member) == leader).unwrap().clone();
    (nodes, leader)
}

/// Returns how many commands were answered, and how long that took.
async fn run(leader: &Member, load: &Load) -> (u64, Duration) {
    let (began, mut tasks) = (Instant::now(), JoinSet::new());
    for _ in 0..load.clients {
        tasks.spawn(client(leader.clone(), load.commands_each, load.apply_ms));
    }
    (tasks.join_all().await.into_iter().sum(), began.elapsed())
}

/// Runs a slice for each line of the input, and prints its commands a second.
async fn serve_slices(load: &Load) {
    let cluster = Cluster { election_timeout: None, ..Cluster::initialised(3) };
    let (nodes, leader) = found(&cluster).await;
    for _ in io::stdin().lines() {
        let (answered, took) =
            run(&leader, &Load { commands_each: load.commands_each / SLICES_A_LOAD, ..*load }).await;
        println!("{}", u128::from(answered) * 1_000_000 / took.as_micros());
    }
    for node in &nodes {
        node.shutdown().await;
    }
}

/// A build of this file that serves slices.
struct Side(Child, Lines<BufReader<ChildStdout>>);

impl Side {
    fn start(program: &Path, load: &Load) -> Side {
        let mut command = Command::new(program);
        command.args(["--slices", load.name]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{}: {error}", program.display()));
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Side(child, lines)
    }

    fn slice(&mut self) -> u64 {
        writeln!(self.0.stdin.as_mut().unwrap()).unwrap();
        self.1.next().unwrap().unwrap().parse().unwrap()
    }
}

fn compare(load: &Load, other: &Path) {
    let mut sides = [&env::current_exe().unwrap(), other].map(|program| Side::start(program, load));
    let mut pairs = vec![[0; 2]; PAIRS];
    for (number, pair) in pairs.iter_mut().enumerate() {
        for side in [number % 2, 1 - number % 2] {
            pair[side] = sides[side].slice();
        }
    }
    let quartiles = |figure: fn(&[u64; 2]) -> u64| {
        let mut all: Vec<u64> = pairs.iter().map(figure).collect();
        all.sort_unstable();
        [1, 2, 3].map(|quarter| all[PAIRS * quarter / 4])
    };
    let (ours, theirs) = (quartiles(|pair| pair[0])[1], quartiles(|pair| pair[1])[1]);
    let [low, median, high] = quartiles(|pair| pair[0] * 1_000 / pair[1]);
    println!("{:<9} {ours:>10} {theirs:>10}  {median:>5} ({low} to {high})", load.name);
    for Side(mut child, _) in sides {
        child.wait().unwrap();
    }
}

async fn measure(load: &Load) {
    let &Load { name, clients, commands_each, apply_ms } = load;
    let cluster = Cluster { election_timeout: None, ..Cluster::initialised(3) };
    let (nodes, leader) = found(&cluster).await;
    let (status, cpu_before) = (leader.fresh_status().await, cpu_ns());
    let ((answered, took), commands) = (run(&leader, load).await, clients * commands_each);
    let cpu = cpu_ns().zip(cpu_before).map(|(after, before)| (after - before) / commands);
    let batches = leader.fresh_status().await.disk.batches - status.disk.batches;

    if apply_ms > 0 {
        // An election may begin only when the state machines return.
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    let terms = nodes.iter().map(|node| node.status().raft.term.0).max().unwrap() - status.raft.term.0;
    println!(
        "{name:<9} {answered:>9} {:>7} {terms:>10} {:>8} {:>11} {:>15} {:>15}",
        commands - answered,
        took.as_millis(),
        u128::from(answered) * 1_000_000 / took.as_micros(),
        cpu.map_or(String::from("-"), |cpu| cpu.to_string()),
        commands / batches.max(1),
    );
    for node in &nodes {
        node.shutdown().await;
    }
}

/// Returns how many commands were answered. None is tried again.
async fn client(node: Member, commands: u64, apply_ms: u64) -> u64 {
    let mut answered = 0;
    for _ in 0..commands {
        answered += u64::from(node.propose(apply_ms).await.is_ok());
    }
    answered
}

async fn start(config: NodeConfig) -> Member {
    let (started, node) = oneshot::channel();
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let node = Node::start(config, Plain(Sleeper::default())).await.unwrap();
            let _ = started.send(node.clone());
            node.stopped().await;
        });
    });
    node.await.unwrap()
}

/// The processor time of all nodes and clients so far, in steps of 10 ms. Only Linux tells it.
fn cpu_ns() -> Option<u64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let user_and_system = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    user_and_system.map(|ticks| Some(ticks.parse::<u64>().ok()? * 10_000_000)).sum()
}
