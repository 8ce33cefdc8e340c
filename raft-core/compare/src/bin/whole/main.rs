//! `Replica` beside openraft: CPU time for a command, from its proposal to its reply and until all nodes have applied it.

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
