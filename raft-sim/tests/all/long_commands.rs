//! Commands and states of any length pass: the limits of the simulated clusters grow with them.

use std::collections::BTreeMap;

use raft_sim::{Check, PlainMachine};
use serde::{Deserialize, Serialize};

/// Texts by key. A command answers what it replaced.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Texts(BTreeMap<u8, String>);

impl PlainMachine for Texts {
    type Command = (u8, String);
    type Response = Option<String>;
    type Query = u8;
    type Answer = Option<String>;

    fn apply(&mut self, (key, text): (u8, String)) -> Option<String> {
        self.0.insert(key, text)
    }

    fn query(&self, key: u8) -> Option<String> {
        self.0.get(&key).cloned()
    }
}

#[test]
fn texts_of_thousands_of_bytes_pass() {
    for length in [1_000, 5_000] {
        let check = Check::plain(
            Texts::default(),
            move |draw| (draw.below(10) as u8, "x".repeat(draw.below(length) as usize)),
            |draw| draw.below(10) as u8,
        );
        let summary = check.seeds(0..8).run();
        assert!(summary.operations > 1_000 && summary.restored > 0, "{summary}");
    }
}

/// A log that is never cut.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Journal(Vec<u64>);

impl PlainMachine for Journal {
    type Command = u64;
    type Response = u64;
    type Query = u64;
    type Answer = Vec<u64>;

    fn apply(&mut self, line: u64) -> u64 {
        self.0.push(line);
        self.0.len() as u64
    }

    fn query(&self, count: u64) -> Vec<u64> {
        self.0.iter().rev().take(count as usize).copied().collect()
    }
}

#[test]
fn states_that_grow_and_states_that_are_large_from_the_start_pass() {
    for lines in [0, 20_000] {
        let journal = Journal((0..lines).map(|line| line << 40).collect());
        let summary =
            Check::plain(journal, |draw| draw.below(u64::MAX), |draw| draw.below(10)).seeds(0..6).run();
        assert!(summary.operations > 1_000 && summary.snapshots > 0, "{summary}");
    }
}
