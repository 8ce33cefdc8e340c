//! What slow disks cost: writes answered in a virtual second, and elections, over the time that each sync takes and over the
//! bytes that a disk writes in a second. A disk that is slow and works costs no election. Virtual time, so the figures are
//! the same on every machine.
//!
//! `cargo bench -p raft-sim --bench disks`. Medians over seeds; nothing is asserted.

mod common;

use common::{rate, run, setup};
use raft_sim::counts;
use raft_sim::run::RunReport;
use raft_sim::swarm::Setup;

const SEEDS: u64 = 3;
/// Virtual microseconds of load.
const HORIZON: u64 = 10_000_000;
/// Milliseconds that each sync takes; an election timeout is 300.
const SYNCS: [u64; 8] = [10, 50, 100, 160, 200, 250, 310, 400];
/// Megabytes that a disk writes in a second.
const BANDWIDTHS: [u64; 5] = [500, 200, 100, 50, 10];
/// Bytes that are added to each command where the disk is saturated.
const LONG_COMMAND: u64 = 64 << 10;

fn main() {
    println!("{:<8} {:>12} {:>10} {:>10}", "nodes", "a sync", "writes/s", "elections");
    for voters in [1, 3] {
        for millis in SYNCS {
            let mut setup = setup(voters, HORIZON);
            setup.disk.sync_steady = millis * 1_000;
            setup.load.clients = 16;
            print(&setup, &format!("{millis} ms"));
        }
    }
    println!("\n{:<8} {:>12} {:>10} {:>10}", "nodes", "a disk", "writes/s", "elections");
    for voters in [1, 3] {
        for megabytes in BANDWIDTHS {
            let mut setup = setup(voters, HORIZON);
            setup.disk.bytes_per_second = megabytes * 1_000_000;
            setup.load.padding = LONG_COMMAND;
            print(&setup, &format!("{megabytes} MB/s"));
        }
    }
}

fn print(setup: &Setup, disk: &str) {
    let mut reports: Vec<RunReport> = (0..SEEDS).map(|seed| run(seed, setup)).collect();
    reports.sort_by_key(rate);
    let middle = &reports[reports.len() / 2];
    println!(
        "{:<8} {disk:>12} {:>10} {:>10}",
        setup.voters,
        rate(middle),
        middle.counts.get(counts::ELECTIONS)
    );
}
