//! What a slow state machine costs its cluster, and how many commands a fast one takes: three nodes with the default settings, real
//! files, UDP on loopback. Each node has a thread and a runtime of its own, as if it were a process. The clients are at the leader.
//!
//! `cargo bench -p raft-net --bench applying` runs all loads; names after `--` choose some. `TMPDIR` chooses the disk.
#![allow(clippy::unwrap_used, reason = "without its cluster there is nothing to measure")]

use std::process::ExitCode;
use std::time::{Duration, Instant};
use std::{fs, thread};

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

/// Counts its commands. A command is the milliseconds that it takes.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Sleeper(u64);

impl PlainMachine for Sleeper {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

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
    let names: Vec<String> = std::env::args().skip(1).filter(|name| !name.starts_with("--")).collect();
    let known = LOADS.map(|load| load.name);
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        eprintln!("there is no load `{name}`; there are {}", known.join(", "));
        return ExitCode::FAILURE;
    }
    println!("load       answered  failed  new terms       ms  commands/s  CPU ns/command");
    for load in LOADS.iter().filter(|load| names.is_empty() || names.iter().any(|name| name == load.name)) {
        measure(load).await;
    }
    ExitCode::SUCCESS
}

async fn measure(&Load { name, clients, commands_each, apply_ms }: &Load) {
    let cluster = Cluster { election_timeout: None, ..Cluster::initialised(3) };
    let mut nodes = Vec::new();
    for id in (1..=3).map(NodeId) {
        nodes.push(start(cluster.config(id)).await);
    }
    for node in &nodes {
        node.client().propose(0).await.unwrap();
    }
    let status = nodes[0].fresh_status().await.raft;
    let leader = nodes.iter().find(|node| Some(node.status().raft.member) == status.leader).unwrap();

    let (began, cpu_before) = (Instant::now(), cpu_ns());
    let mut tasks = JoinSet::new();
    for _ in 0..clients {
        tasks.spawn(client(leader.clone(), commands_each, apply_ms));
    }
    let answered: u64 = tasks.join_all().await.into_iter().sum();
    let (took, commands) = (began.elapsed(), clients * commands_each);
    let cpu = cpu_ns().zip(cpu_before).map(|(after, before)| (after - before) / commands);

    if apply_ms > 0 {
        // An election may begin only when the state machines return.
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    let terms = nodes.iter().map(|node| node.status().raft.term.0).max().unwrap() - status.term.0;
    println!(
        "{name:<9} {answered:>9} {:>7} {terms:>10} {:>8} {:>11} {:>15}",
        commands - answered,
        took.as_millis(),
        u128::from(answered) * 1_000_000 / took.as_micros(),
        cpu.map_or(String::from("-"), |cpu| cpu.to_string()),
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
