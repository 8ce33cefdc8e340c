//! What losses cost: writes answered in a virtual second at 0, 1, 5 and 20 % loss of datagrams, with 10 % doubled and
//! 10 % overtaken by others, for a saturating load; and for how long nothing was committed at most. Then what narrow
//! links cost, where what does not fit into a short queue is lost. Virtual time, so the figures are the same on every
//! machine.
//!
//! `cargo bench -p raft-sim --bench loss`. Medians over seeds with their spread; nothing is asserted.

mod common;

use common::{rate, run, setup, with_links};
use raft_sim::counts;
use raft_sim::run::{RunOptions, RunReport, run_plan};
use raft_sim::swarm::{NetworkSetup, Setup};
use raft_sim::trace::What;

const SEEDS: u64 = 7;
/// Virtual microseconds of load.
const HORIZON: u64 = 3_000_000;
/// The same for the run that is traced.
const HORIZON_TRACED: u64 = 1_000_000;
/// In parts per million of datagrams.
const LOSSES: [u32; 4] = [0, 10_000, 50_000, 200_000];
/// Bytes a second of each link, whose queue holds [`QUEUE_BYTES`].
const NARROW: [u64; 3] = [16_000_000, 4_000_000, 1_000_000];
const QUEUE_BYTES: u64 = 8_192;

fn main() {
    header("loss");
    for voters in [3, 5] {
        let rows = LOSSES.map(|loss| (format!("{} %", loss / 10_000), lossy(voters, loss)));
        print(voters, &rows);
    }
    header("link");
    for voters in [3, 5] {
        let rows = NARROW.map(|bytes| (format!("{} kB/s", bytes / 1_000), narrow(voters, bytes)));
        print(voters, &rows);
    }
}

fn header(what: &str) {
    println!(
        "{:<8} {:>10} {:>12} {:>16} {:>9} {:>14} {:>10} {:>15}",
        "nodes", what, "writes/s", "(spread)", "of 1000", "messages/write", "elections", "longest gap, us"
    );
}

/// One line a setup; "of 1000" is relative to the first.
fn print(voters: u8, rows: &[(String, Setup)]) {
    let mut best = None;
    for (name, setup) in rows {
        let mut reports: Vec<RunReport> = (0..SEEDS).map(|seed| run(seed, setup)).collect();
        reports.sort_by_key(rate);
        let middle = &reports[reports.len() / 2];
        let median = rate(middle);
        let writes = middle.counts.get(counts::OPERATIONS_ANSWERED).max(1);
        let spread = format!("{}-{}", rate(&reports[0]), rate(&reports[reports.len() - 1]));
        println!(
            "{voters:<8} {name:>10} {median:>12} {spread:>16} {:>9} {:>14} {:>10} {:>15}",
            median * 1_000 / *best.get_or_insert(median.max(1)),
            middle.counts.get(counts::MESSAGES_HANDLED) / writes,
            middle.counts.get(counts::ELECTIONS),
            longest_gap(setup),
        );
    }
}

/// Virtual microseconds of the longest time in which no node applied anything new, from the first entry to the end of
/// the load, in a shorter run: a trace is long.
fn longest_gap(setup: &Setup) -> u64 {
    let setup = Setup { horizon: HORIZON_TRACED, ..setup.clone() };
    let report = run_plan(&with_links(setup), &RunOptions { trace: true, ..RunOptions::default() });
    let (mut newest, mut at, mut longest) = (0, None, 0);
    for record in &report.trace.records {
        let (What::Applied { index, .. }, time) = (&record.what, record.time) else { continue };
        let index = *index;
        if index > newest && time <= HORIZON_TRACED {
            longest = longest.max(time - at.unwrap_or(time));
            (newest, at) = (index, Some(time));
        }
    }
    longest
}

/// Long commands on narrow links without random losses: only what does not fit into a queue is lost.
fn narrow(voters: u8, bytes_per_second: u64) -> Setup {
    let mut setup = lossy(voters, 0);
    setup.load.padding = 4_096;
    let network = NetworkSetup {
        bytes_per_second,
        queue_bytes: QUEUE_BYTES,
        duplicate_ppm: 0,
        reorder_ppm: 0,
        latency: 25,
        jitter: 5,
        ..setup.network.clone()
    };
    Setup { network, ..setup }
}

/// Datagrams are lost, doubled and overtaken by others.
fn lossy(voters: u8, loss_ppm: u32) -> Setup {
    let setup = setup(voters, HORIZON);
    let network = NetworkSetup { loss_ppm, duplicate_ppm: 100_000, reorder_ppm: 100_000, ..setup.network };
    Setup { network, ..setup }
}
