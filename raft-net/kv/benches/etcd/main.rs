//! raft-kv beside etcd: three nodes each, on loopback, on the same disk, by turns. It needs Linux.
//!
//! ```sh
//! apt-get install etcd-server   # on Debian and Ubuntu
//! cargo bench -p raft-net --features bench-etcd --bench etcd   # -- --help
//! ```
//!
//! etcd is asked in two ways: with the same client of HTTP/1.1 as raft-kv, and through gRPC.
//!
//! Values have 100 bytes. A put counts when it is answered, and is then synced on a majority and applied. At a fixed rate, the latency of a
//! request counts from when it was due. `--beside` adds another build of raft-kv, and `.ci/syscalls` limits the system calls of a write.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_types,
    clippy::float_arithmetic,
    reason = "a measurement in real time"
)]

mod clients;
mod clusters;
mod floor;
mod grpc;
mod http1;
mod load;
mod table;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use clap::Parser;

use clients::Operation::{self, Put, Read};
use clients::Protocol;
use clusters::Cluster;
use table::{Table, median, percentile};

/// Measures raft-kv beside etcd.
#[derive(Parser)]
struct Arguments {
    /// Each round has new clusters.
    #[arg(default_value_t = 5)]
    rounds: usize,
    /// Another build of raft-kv, to measure in the same rounds.
    #[arg(long, value_name = "PROGRAM")]
    beside: Option<PathBuf>,
    /// Only the loads with this text in their names. Reads need the puts before them.
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// Leaves etcd out, to compare two builds quickly.
    #[arg(long)]
    without_etcd: bool,
    /// `cargo bench` passes this.
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    /// One client, at the leader.
    Leader,
    /// One client, at a follower.
    Follower,
    /// So many clients, spread over the nodes.
    Clients(usize),
    /// `UNDER_WAY` requests at the leader: pipelined for raft-kv, as streams for gRPC.
    Pipelined,
    /// So many requests a second, from `UNDER_WAY` clients that are spread over the nodes.
    Rate(u32),
}

const UNDER_WAY: usize = 64;
/// The requests that a pipelining client sends at once.
const DEPTH: usize = 16;

const CASES: [(&str, Operation, Load); 10] = [
    ("puts, 1 client at the leader", Put, Load::Leader),
    ("puts, 1 client at a follower", Put, Load::Follower),
    ("puts, 16 clients", Put, Load::Clients(16)),
    ("puts, 64 clients", Put, Load::Clients(64)),
    ("puts, 64 pipelined", Put, Load::Pipelined),
    ("puts, 1,000 due a second", Put, Load::Rate(1_000)),
    ("puts, 4,000 due a second", Put, Load::Rate(4_000)),
    ("reads, 1 client at the leader", Read, Load::Leader),
    ("reads, 64 clients", Read, Load::Clients(64)),
    ("reads, 64 pipelined", Read, Load::Pipelined),
];

#[derive(Default)]
struct Tables {
    stores: Table,
    floor: Table,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments = Arguments::parse();
    if !arguments.without_etcd && Command::new("etcd").arg("--version").output().is_err() {
        return println!("etcd is not installed: apt-get install etcd-server");
    }
    let mut tables = Tables::default();
    for round in 0..arguments.rounds {
        run_round(&arguments, round % 2 == 1, &mut tables).await;
        eprintln!("round {} of {} is done", round + 1, arguments.rounds);
    }
    println!("Medians of {} rounds, with the least and the most.", arguments.rounds);
    tables.stores.print();
    tables.stores.print_ratios();
    tables.floor.print();
}

async fn run_round(arguments: &Arguments, is_reversed: bool, tables: &mut Tables) {
    let mut clusters = vec![Cluster::of_raft_kv(Path::new(env!("CARGO_BIN_EXE_raft-kv")))];
    // The columns of the tables: a name, a place in `clusters`, and how that cluster is asked.
    let mut sides = vec![("raft-kv", 0, Protocol::RaftKv)];
    if let Some(program) = &arguments.beside {
        sides.push(("other raft-kv", clusters.len(), Protocol::RaftKv));
        clusters.push(Cluster::of_raft_kv(program));
    }
    if !arguments.without_etcd {
        sides.push(("etcd, JSON", clusters.len(), Protocol::EtcdJson));
        sides.push(("etcd, gRPC", clusters.len(), Protocol::EtcdGrpc));
        clusters.push(Cluster::of_etcd());
    }
    if is_reversed {
        sides.reverse();
    }
    let is_wanted = |name: &str| arguments.only.as_ref().is_none_or(|only| name.contains(only));
    for (name, operation, load) in CASES.into_iter().filter(|case| is_wanted(case.0)) {
        let floor_us = ((operation, load) == (Put, Load::Leader)).then(|| measure_floor(&mut tables.floor));
        for &(side, cluster, protocol) in &sides {
            let figures = measure(&clusters[cluster], protocol, operation, load).await;
            for (what, figure) in figures {
                tables.stores.note(format!("{name}: {what}"), side, figure);
                if let (P50, Some(floor_us)) = (what, floor_us) {
                    tables.floor.note(format!("{side}: p50 of a put / floor"), FLOOR, figure / floor_us);
                }
            }
        }
    }
    if arguments.only.is_some() {
        return;
    }
    for &(side, cluster, protocol) in sides.iter().filter(|side| side.2 != Protocol::EtcdGrpc) {
        tables.stores.note("memory of a node, MiB".into(), side, clusters[cluster].memory_mib());
        let downtime_ms = load::downtime(&mut clusters[cluster], protocol).as_secs_f64() * 1e3;
        tables.stores.note("leader killed: ms to the next put".into(), side, downtime_ms);
    }
}

const P50: &str = "p50, µs";
const FLOOR: &str = "one client at the leader";

fn measure_floor(table: &mut Table) -> f64 {
    let parts = [
        ("sync", floor::sync_us(1)),
        ("UDP round trip", floor::udp_us()),
        ("TCP round trip", floor::tcp_us()),
    ];
    let floor_us = parts.iter().map(|(_, us)| us).sum();
    // The nodes share a disk here, which the floor does not allow for.
    let shared = ("three syncs at once", floor::sync_us(3));
    for (name, us) in parts.into_iter().chain([("floor: their sum", floor_us), shared]) {
        table.note(format!("{name}, µs"), FLOOR, us);
    }
    floor_us
}

/// The figures of a load, with their names.
async fn measure(
    cluster: &Cluster,
    protocol: Protocol,
    operation: Operation,
    load: Load,
) -> Vec<(&'static str, f64)> {
    let (all, leader) = (&cluster.ports[..], cluster.leader());
    let (ports, count, depth) = match (load, protocol) {
        (Load::Leader, _) => (&all[leader..=leader], 1, 1),
        (Load::Follower, _) => (&all[(leader + 1) % 3..][..1], 1, 1),
        (Load::Clients(count), _) => (all, count, 1),
        (Load::Pipelined, Protocol::RaftKv) => (&all[leader..=leader], UNDER_WAY / DEPTH, DEPTH),
        (Load::Pipelined, Protocol::EtcdGrpc) => (&all[leader..=leader], UNDER_WAY, 1),
        (Load::Pipelined, Protocol::EtcdJson) => return Vec::new(),
        (Load::Rate(_), _) => (all, UNDER_WAY, 1),
    };
    let mut clients = protocol.clients(operation, ports, count, depth).await;
    // The first call of a connection also pays for accepting it.
    for client in &mut clients {
        client.call().await.unwrap();
    }
    let (began, cpu_us) = (Instant::now(), cluster.cpu_us());
    let rate = if let Load::Rate(rate) = load { Some(rate) } else { None };
    let times = match rate {
        Some(rate) => load::open(clients, rate).await,
        None => load::closed(clients).await,
    };
    let (seconds, cpu_us) = (began.elapsed().as_secs_f64(), cluster.cpu_us() - cpu_us);
    let requests = (times.len() * depth) as f64;
    let times: Vec<f64> = times.iter().map(|time| time.as_secs_f64() * 1e6).collect();
    vec![
        ("a second", requests / seconds),
        (P50, median(&times)),
        ("p99, µs", percentile(&times, 99)),
        ("CPU of all nodes for each, µs", cpu_us / requests),
    ]
}
