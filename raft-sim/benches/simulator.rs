//! How fast walks run, on one core: events and virtual seconds a second, for each kind of walk and for whole seeds. The script
//! `shares` beside this file says where the time goes.
//!
//! `cargo bench -p raft-sim --bench simulator`. Medians of seven rounds over the same seeds; nothing is asserted.

#![allow(clippy::disallowed_types)] // Wall-clock time is what a benchmark is for.

use std::time::Instant;

use raft_sim::run::{RunOptions, run_built_in};
use raft_sim_world::plan::{Schedule, Walk, Walks};

const ROUNDS: usize = 7;
const SEEDS: u64 = 12;

fn main() {
    println!(
        "{:<34} {:>12} {:>12} {:>14} {:>16}",
        "walks", "events/s", "(spread)", "virtual s/s", "events a seed"
    );
    measure("key-value store, timed", Walk::is_of_application);
    measure("ledger, timed", |walk| !walk.is_of_application() && walk.schedule() == Schedule::Timed);
    measure("ledger, shuffled", |walk| walk.schedule() == Schedule::Shuffled);
    measure("all", |_| true);
}

fn measure(name: &str, is_wanted: fn(&Walk) -> bool) {
    let mut plans: Vec<Walks> = (1..=SEEDS).map(Walks::of_seed).collect();
    plans.iter_mut().for_each(|plan| plan.walks.retain(is_wanted));
    let rounds: Vec<Round> = (0..ROUNDS).map(|_| round(&plans)).collect();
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
        events / SEEDS
    );
}

/// One round over some seeds.
struct Round {
    nanos: u64,
    events: u64,
    /// Virtual time.
    micros: u64,
}

fn round(plans: &[Walks]) -> Round {
    let started = Instant::now();
    let mut sum = Round { nanos: 0, events: 0, micros: 0 };
    for plan in plans {
        let report = run_built_in(plan, &RunOptions::default());
        sum.events += report.events;
        sum.micros += report.virtual_time;
    }
    sum.nanos = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX).max(1);
    sum
}
