//! Whether the time and the memory of a run grow faster than its work. Each row makes one thing larger, and compares the two runs in
//! alternating pairs, each in a process of its own. A run includes the cores, the journals, all rules and the checker.
//!
//! `cargo bench -p raft-sim --bench growth`. Nothing is asserted. Memory is known on Linux only.

#![allow(clippy::disallowed_types, clippy::disallowed_methods)] // A benchmark needs a clock and arguments.

#[allow(dead_code, reason = "the other benchmarks need the rest")]
mod common;

use std::process::Command;
use std::time::Instant;

use raft_sim::counts;
use raft_sim::swarm::Setup;

const PAIRS: usize = 5;

/// What grows, its usual size and a large one, and how it is set.
type Row = (&'static str, [u64; 2], fn(&mut Setup, u64));

const ROWS: [Row; 6] = [
    // The simulator has no more than 15.
    ("nodes", [3, 15], |setup, nodes| {
        (setup.voters, setup.clock_ppm) = (nodes as u8, vec![0; nodes as usize])
    }),
    ("clients", [32, 320], |setup, clients| setup.load.clients = clients as u32),
    ("keys", [256, 2_560], |setup, keys| setup.load.keys = keys as u32),
    ("bytes of a value, at most", [256, 2_560], |setup, bytes| setup.load.padding = bytes),
    ("log without a snapshot, in events", [100_000, 1_000_000], |setup, events| {
        (setup.events, setup.settings.snapshot_after_bytes) = (events, u64::MAX);
    }),
    ("history on 16 keys, in events", [100_000, 1_000_000], |setup, events| {
        (setup.events, setup.load.keys) = (events, 16);
    }),
];

#[derive(Clone, Copy)]
struct Cost {
    micros: u64,
    events: u64,
    operations: u64,
    kib: u64,
}

fn main() {
    let numbers: Vec<u64> = std::env::args().filter_map(|word| word.parse().ok()).collect();
    if let [row, size] = numbers[..] {
        return run(&ROWS[row as usize], size);
    }
    println!("Times as much in the large run; medians of {PAIRS} pairs (lowest to highest)\n");
    println!("| | usual | large | events | operations | time | memory |\n|---|---|---|---|---|---|---|");
    for (row, (name, sizes, _)) in ROWS.iter().enumerate() {
        let pairs: Vec<[Cost; 2]> = (0..PAIRS).map(|_| sizes.map(|size| in_own_process(row, size))).collect();
        let times = |part: fn(Cost) -> u64| {
            let mut tenths: Vec<u64> = pairs
                .iter()
                .map(|[usual, large]| (20 * part(*large) / part(*usual).max(1)).div_ceil(2))
                .collect();
            tenths.sort_unstable();
            [PAIRS / 2, 0, PAIRS - 1].map(|at| format!("{}.{}", tenths[at] / 10, tenths[at] % 10))
        };
        let ([events, ..], [operations, ..]) = (times(|cost| cost.events), times(|cost| cost.operations));
        let ([time, lowest, highest], [memory, ..]) = (times(|cost| cost.micros), times(|cost| cost.kib));
        let [usual, large] = sizes;
        println!(
            "| {name} | {usual} | {large} | {events} | {operations} | {time} ({lowest} to {highest}) | {memory} |"
        );
    }
}

fn in_own_process(row: usize, size: u64) -> Cost {
    let mut command = Command::new(std::env::current_exe().expect("this program has a path"));
    let output = command.args([row.to_string(), size.to_string()]).output().expect("it can run again");
    let text = String::from_utf8_lossy(&output.stdout);
    let numbers: Vec<u64> = text.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    let [micros, events, operations, kib] = numbers[..] else {
        panic!("{}", String::from_utf8_lossy(&output.stderr))
    };
    Cost { micros, events, operations, kib }
}

/// Prints the cost of one run.
fn run((_, _, set): &Row, size: u64) {
    let mut setup = Setup { events: 100_000, spares: 0, priorities: Vec::new(), ..common::setup(3, 1 << 36) };
    (setup.load.clients, setup.load.keys, setup.load.weights) = (32, 256, [2, 0, 0, 0, 1]);
    setup.settings.snapshot_after_bytes = 256 << 10;
    set(&mut setup, size);
    let began = Instant::now();
    let report = common::run(0, &setup);
    assert!(report.failure_line().is_none(), "a run that fails measures nothing");
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("0");
    println!(
        "{} {} {} {peak}",
        began.elapsed().as_micros(),
        report.events,
        report.counts.get(counts::OPERATIONS_ANSWERED)
    );
}
