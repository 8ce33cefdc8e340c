//! How many client operations a user's `Check` answers in a second, for a map and for a bank with an invariant.
//!
//! Run `taskset -c 0 cargo bench -p raft-sim --bench operations`. On one core, the elapsed time is the CPU time. The file uses only
//! what the manual shows, so it also builds with release 0.1.3. Nothing is asserted about the time.

#![allow(clippy::disallowed_types)] // Wall-clock time is what a benchmark is for.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Instant;

use raft_sim::{Check, Draw, PlainMachine, Summary};
use serde::{Deserialize, Serialize};

const SEEDS: Range<u64> = 80_000..80_060;
const ACCOUNTS: usize = 8;
const OPENING_BALANCE: u64 = 100;
const STATEMENT_LINES: usize = 20;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Map(BTreeMap<u64, u64>);

impl PlainMachine for Map {
    type Command = (u64, u64);
    type Response = Option<u64>;
    type Query = u64;
    type Answer = Option<u64>;

    fn apply(&mut self, (key, value): (u64, u64)) -> Option<u64> {
        self.0.insert(key, value)
    }

    fn query(&self, key: u64) -> Option<u64> {
        self.0.get(&key).copied()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Bank {
    balances: [u64; ACCOUNTS],
    statement: VecDeque<String>,
}

impl PlainMachine for Bank {
    type Command = (usize, usize, u64);
    type Response = bool;
    type Query = usize;
    type Answer = u64;

    fn apply(&mut self, (from, to, amount): (usize, usize, u64)) -> bool {
        let Some(rest) = self.balances[from].checked_sub(amount) else { return false };
        self.balances[from] = rest;
        self.balances[to] += amount;
        self.statement.push_front(format!("{from} pays {amount} to {to}"));
        self.statement.truncate(STATEMENT_LINES);
        true
    }

    fn query(&self, account: usize) -> u64 {
        self.balances[account]
    }
}

fn account(draw: &mut Draw<'_>) -> usize {
    draw.below(ACCOUNTS as u64) as usize
}

fn main() {
    let map = Check::plain(Map::default(), |draw| (draw.below(16), draw.below(1_000)), |draw| draw.below(16))
        .seeds(SEEDS);
    measure("map", || map.run());

    let first = Bank { balances: [OPENING_BALANCE; ACCOUNTS], statement: VecDeque::new() };
    let bank = Check::plain(first, |draw| (account(draw), account(draw), draw.below(60)), account)
        .invariant("the total stays the same", |banks| {
            banks.iter().all(|bank| bank.0.balances.iter().sum::<u64>() == OPENING_BALANCE * ACCOUNTS as u64)
        })
        .seeds(SEEDS);
    measure("bank", || bank.run());
}

fn measure(name: &str, run: impl FnOnce() -> Summary) {
    let started = Instant::now();
    let Summary { operations, crashes, restored, .. } = run();
    let rate = |count: u64| u128::from(count) * 1_000_000 / started.elapsed().as_micros().max(1);
    let [operations, crashes, restored] = [operations, crashes, restored].map(rate);
    println!("{name}: {operations} operations, {crashes} crashes and {restored} restored states a second");
}
