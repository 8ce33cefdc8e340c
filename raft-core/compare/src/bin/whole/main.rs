//! `Replica` beside openraft: CPU time for a command, from its proposal to its reply and until all nodes have applied it.
//!
//! # Method
//! openraft is a complete library, so its counterpart is `Replica` with its journal. All nodes run in one thread, and messages are passed as
//! values. A client proposes a window of commands at the leader, without a session, and waits for the replies. Commands without a session
//! have a shortcut in our encoding, so those of a `Client` cost more. Both sides announce each commit, take a snapshot every 4,096 entries,
//! and keep as many entries behind it. A command or a reply that is missing, duplicated or out of order ends the program.
//!
//! `Replica` does more work here. A store for openraft on a real disk would have to add encoding and checksums, as `--encoded` does.
//!
//! | | `Replica` | openraft |
//! |---|---|---|
//! | a command | encoded at the leader, decoded there as a check, and decoded on each node | cloned; its payload is static, so neither copied nor counted |
//! | the log | the real journal: records are encoded, checksummed and padded to sectors | values in a `VecDeque` |
//! | the disk | files in memory: bytes are copied, and their page faults count | none |
//! | a snapshot | encoded, checksummed and written | a copy of two numbers |
//! | scheduling | the loop of the benchmark | tokio's tasks and channels |
//! | timers | a heartbeat every 1,280 rounds | a heartbeat every second of real time |
//!
//! | option | changes |
//! |---|---|
//! | `--encoded` | both sides write each append and its answer in postcard with an XXH3 checksum, and read them back. openraft's store also writes each batch so, into files in memory that it never reads. It goes through serde, where the journal writes the fields of a command's entry by hand |
//! | `--floor` | in the place of `Replica`, only the work on the bytes: a command is encoded once, and each node checksums, copies, decodes and applies it. That is the cost of this design, and no bound for others |
//!
//! openraft's mode is the one with the least CPU time:
//!
//! | choice | reason |
//! |---|---|
//! | tokio's current-thread runtime, feature `single-threaded` | no thread wakes another, and the store needs no locks |
//! | `client_write_many`, a window in each call | cheaper in wide windows than `client_write_ff`, even if that has a responder without a channel |
//! | pipelined `stream_append` | as cheap as sequential appends, or cheaper |
//! | `max_payload_entries` of 4,096 | a window is one append |
//! | `broadcast_submitted_on_append` off, the default | on, it is no cheaper, and more expensive with a window of 1 |
//! | writes are flushed within `append`; the commit index is not saved | the least that a store can do |
//! | tracing's `max_level_off` | events and spans are compiled out |
//!
//! To profile one side, run `perf record target/release/whole raft-core "3 nodes  16 B window 1024"`.

mod floor;
mod peer;

use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use raft_compare::replica::{self, Load};
use raft_compare::table::{Pairs, Samples, Unit, heading, json, line};

const USAGE: &str =
    "usage: whole [--encoded] [--floor] [--quick] [--json] [TEXT]   only the lines whose name contains TEXT
       whole raft-core|openraft [--encoded] [--quick] [TEXT]   one side, for a profiler
With --encoded, both networks and openraft's store encode and checksum.
With --floor, the first column is only the work on the bytes, without any Raft.";

/// Clones of a static payload count no references: the cheapest command for openraft, which clones where `Replica` decodes.
static PAYLOAD: [u8; 256] = [7; 256];

/// The CPU time of one side for a load.
type Run = fn(&Load) -> Duration;

fn main() -> ExitCode {
    let (mut quick, mut as_json, mut filter) = (false, false, String::new());
    let mut only: Option<Run> = None;
    let (mut is_encoded, mut is_floor) = (false, false);
    for argument in std::env::args().skip(1) {
        match argument.as_str() {
            "--quick" => quick = true,
            "--json" => as_json = true,
            "--encoded" => is_encoded = true,
            "--floor" => is_floor = true,
            replica::NAME => only = Some(replica::run),
            peer::NAME => only = Some(peer::run),
            other if other.starts_with('-') => {
                eprintln!("{other}: not known\n{USAGE}");
                return ExitCode::from(2);
            }
            _ => filter = argument,
        }
    }
    if is_floor && (as_json || only.is_some()) {
        eprintln!("--floor goes with neither --json nor one side\n{USAGE}");
        return ExitCode::from(2);
    }
    let (title, first): (_, Run) =
        if is_floor { ("no Raft  ", floor::run) } else { (replica::NAME, replica::run) };
    let repetitions = if quick { 3 } else { 15 };
    if !as_json && only.is_none() {
        let messages = if is_encoded { "encoded" } else { "as values" };
        println!(
            "CPU time, with messages {messages}; medians of {repetitions} pairs, one side right after the other (lowest to highest)"
        );
        println!("{}", heading(peer::NAME).replace(replica::NAME, title));
    }
    for nodes in [3, 5] {
        for bytes in [16, 256] {
            for window in [1, 64, 1_024] {
                let name = format!("ns {nodes} nodes {bytes:>3} B window {window}");
                if !name.contains(&filter) {
                    continue;
                }
                let (warm_up, commands) = if window == 1 { (1_024, 8_192) } else { (8_192, 65_536) };
                let load = Load {
                    nodes,
                    payload: Bytes::from_static(&PAYLOAD[..bytes]),
                    window,
                    warm_up,
                    commands,
                    is_encoded,
                };
                let each = |spent: Duration| spent.as_secs_f64() * 1e9 / commands as f64;
                if let Some(run) = only {
                    let samples = Samples::new((0..repetitions).map(|_| each(run(&load))).collect());
                    println!("{name}: {:.1}", samples.median());
                    continue;
                }
                let pairs = Pairs::measure(repetitions, || each(first(&load)), || each(peer::run(&load)));
                let unit = Unit::Nanoseconds;
                println!(
                    "{}",
                    if as_json { json(&name, peer::NAME, unit, &pairs) } else { line(&name, unit, &pairs) }
                );
            }
        }
    }
    ExitCode::SUCCESS
}
