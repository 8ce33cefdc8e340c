//! Commands and states of any length pass: the limits of the simulated clusters grow with them.

use std::collections::BTreeMap;

use raft_sim::{Check, Draw, PlainMachine, Summary};
use serde::{Deserialize, Serialize};

use crate::length::short_or_full;

/// Texts by key, and a log that is never cut. One type has both, so that the simulator is compiled once.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Store {
    texts: BTreeMap<u8, String>,
    log: Vec<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Put(u8, String),
    Append(u64),
}

impl PlainMachine for Store {
    type Command = Command;
    /// The text that was replaced, and the length of the log.
    type Response = (Option<String>, u64);
    type Query = u8;
    /// The text of this key, and so many lines from the end of the log.
    type Answer = (Option<String>, Vec<u64>);

    fn apply(&mut self, command: Command) -> Self::Response {
        let mut replaced = None;
        match command {
            Command::Put(key, text) => replaced = self.texts.insert(key, text),
            Command::Append(line) => self.log.push(line),
        }
        (replaced, self.log.len() as u64)
    }

    fn query(&self, number: u8) -> Self::Answer {
        (self.texts.get(&number).cloned(), self.log.iter().rev().take(number.into()).copied().collect())
    }
}

fn run(store: Store, seeds: u64, command: &(dyn Fn(&mut Draw<'_>) -> Command + Sync)) -> Summary {
    Check::plain(store, command, |draw| draw.below(10) as u8).seeds(0..seeds).run()
}

#[test]
fn long_texts_of_thousands_of_bytes_pass() {
    for length in [1_000, 5_000] {
        let summary = run(Store::default(), short_or_full(3, 8), &|draw| {
            Command::Put(draw.below(10) as u8, "x".repeat(draw.below(length) as usize))
        });
        assert!(summary.operations > short_or_full(400, 1_000) && summary.restored > 0, "{summary}");
    }
}

#[test]
fn long_states_that_grow_and_states_that_are_large_from_the_start_pass() {
    for lines in [0, 20_000] {
        let store = Store { log: (0..lines).map(|line| line << 40).collect(), ..Store::default() };
        let summary = run(store, short_or_full(3, 6), &|draw| Command::Append(draw.below(u64::MAX)));
        assert!(summary.operations > short_or_full(500, 1_000) && summary.snapshots > 0, "{summary}");
    }
}
