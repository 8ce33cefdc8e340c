//! How fast worlds run, on one core: events and virtual seconds a second, for 5 nodes with everything on, for 3 nodes
//! with latency alone, and for what `run` runs by default. The script `shares` beside this file says where the time goes.
//!
//! `cargo bench -p raft-sim --bench simulator`. Medians of seven rounds over the same seeds; nothing is asserted.

#![allow(clippy::disallowed_types)] // Wall-clock time is what a benchmark is for.

use std::time::Instant;

use raft_sim::choices::Choices;
use raft_sim::run::{RunOptions, run_seed};
use raft_sim::swarm::{self, Mode, Setup};

const ROUNDS: usize = 7;
const SEEDS: usize = 12;

fn main() {
    println!(
        "{:<34} {:>12} {:>12} {:>14} {:>16}",
        "world", "events/s", "(spread)", "virtual s/s", "events a seed"
    );
    let everything = |setup: &Setup| setup.voters == 5 && setup.mode == Mode::Everything;
    measure("5 nodes, everything on", everything);
    measure("3 nodes, latency alone", |setup| setup.voters == 3 && setup.mode == Mode::Control);
    measure("as drawn", |_| true);
}

fn seeds(wanted: impl Fn(&Setup) -> bool) -> Vec<u64> {
    let is_wanted = |seed: &u64| wanted(&swarm::draw(*seed, &mut Choices::seeded(*seed)));
    (0..).filter(is_wanted).take(SEEDS).collect()
}

fn measure(name: &str, wanted: impl Fn(&Setup) -> bool) {
    let seeds = seeds(wanted);
    let rounds: Vec<Round> = (0..ROUNDS).map(|_| round(&seeds)).collect();
    let events = rounds[0].events;
    let rate = |amount: u64, nanos: u64| (u128::from(amount) * 1_000_000_000 / u128::from(nanos)) as u64;
    let mut nanos: Vec<u64> = rounds.iter().map(|round| round.nanos).collect();
    nanos.sort_unstable();
    let median = nanos[ROUNDS / 2];
    let (low, high) = (rate(events, nanos[ROUNDS - 1]), rate(events, nanos[0]));
    let spread = format!("{}-{}k", low / 1_000, high / 1_000);
    println!(
        "{name:<34} {:>12} {spread:>12} {:>14} {:>16}",
        rate(events, median),
        rate(rounds[0].micros, median) / 1_000_000,
        events / SEEDS as u64
    );
}

/// One round over some seeds.
struct Round {
    nanos: u64,
    events: u64,
    /// Virtual time.
    micros: u64,
}

fn round(seeds: &[u64]) -> Round {
    let started = Instant::now();
    let mut sum = Round { nanos: 0, events: 0, micros: 0 };
    for seed in seeds {
        let report = run_seed(*seed, &RunOptions::default());
        sum.events += report.events;
        sum.micros += report.virtual_time;
    }
    sum.nanos = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX).max(1);
    sum
}
