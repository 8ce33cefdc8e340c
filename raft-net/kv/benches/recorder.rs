//! What the flight recorder costs: `raft-kv bench` with and without it, by turns.
//!
//! ```sh
//! cargo bench -p raft-net --bench recorder   # -- ROUNDS, 10 by default
//! ```
//!
//! A pair of runs gives the share of throughput that the recorder takes. The medians of these shares count: on a busy machine single runs differ
//! by more than the recorder costs. The time of the processors, for the same work, differs less.
#![allow(clippy::unwrap_used, clippy::float_arithmetic, reason = "a measurement")]

use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_raft-kv");
const CLIENTS: &str = "16,64";
const OPERATIONS: &str = "1000";

/// One run of the benchmark.
struct Run {
    /// Kind and clients of each load, and how many operations it made in a second.
    loads: Vec<(String, f64)>,
    /// Time of all processors, clients included, in hundredths of a second.
    ticks: f64,
}

fn main() {
    let rounds = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(10);
    let pairs: Vec<(Run, Run)> = (0..rounds)
        .map(|round| {
            println!("round {} of {rounds}", round + 1);
            // Who comes second finds a disk that was just used.
            if round % 2 == 0 {
                let plain = run(false);
                (plain, run(true))
            } else {
                let recorded = run(true);
                (run(false), recorded)
            }
        })
        .collect();
    println!("\n{:<16} {:>12} {:>12} {:>8}", "", "plain", "recorded", "costs %");
    for (place, (name, _)) in pairs[0].0.loads.iter().enumerate() {
        let speeds = pairs.iter().map(|(plain, recorded)| (plain.loads[place].1, recorded.loads[place].1));
        print(&format!("{name}/s"), speeds, |plain, recorded| 1.0 - recorded / plain);
    }
    let ticks = pairs.iter().map(|(plain, recorded)| (plain.ticks, recorded.ticks));
    print("processors, s/100", ticks, |plain, recorded| recorded / plain - 1.0);
}

fn print(name: &str, pairs: impl Iterator<Item = (f64, f64)> + Clone, cost: impl Fn(f64, f64) -> f64) {
    let (plain, recorded) =
        (median(pairs.clone().map(|pair| pair.0)), median(pairs.clone().map(|pair| pair.1)));
    let cost = 100.0 * median(pairs.map(|(plain, recorded)| cost(plain, recorded)));
    println!("{name:<16} {plain:>12.0} {recorded:>12.0} {cost:>8.1}");
}

fn run(is_recorded: bool) -> Run {
    let recordings = TempDir::new().unwrap();
    let mut command = Command::new(PROGRAM);
    command.args(["bench", "-o", "json", "--clients", CLIENTS, "--operations", OPERATIONS]);
    if is_recorded {
        command.arg("--record").arg(recordings.path());
    }
    let before = ticks_of_children();
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let files = std::fs::read_dir(recordings.path()).unwrap().count();
    assert_eq!(files > 0, is_recorded, "the nodes are recorded if they are asked to be");
    let load = |run: &Value| {
        assert_eq!(run["failed"], 0, "{run}");
        (format!("{} {}", run["kind"].as_str().unwrap(), run["clients"]), run["per_second"].as_f64().unwrap())
    };
    Run {
        loads: report["runs"].as_array().unwrap().iter().map(load).collect(),
        ticks: ticks_of_children() - before,
    }
}

/// The processors' time of all processes that this one has waited for, and of theirs.
fn ticks_of_children() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    // The name of the process may have spaces.
    let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
    fields[13].parse::<f64>().unwrap() + fields[14].parse::<f64>().unwrap()
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    (values[values.len() / 2] + values[(values.len() - 1) / 2]) / 2.0
}
