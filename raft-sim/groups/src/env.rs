//! The time, the chance and the record of a run.

use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::ops::Range;

use raft_sim_oracles::failure::{Failure, FailureKind};
use raft_sim_world::dice::Dice;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// What a run has shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The first rule that was broken.
    pub failure: Option<Failure>,
    /// The microseconds of virtual time.
    pub ended: u64,
    /// How often each thing has happened.
    pub counts: BTreeMap<&'static str, u64>,
    /// A hash of all datagrams and writes, with their times.
    pub fingerprint: u64,
    /// One line an event, if that was asked for.
    pub story: Vec<String>,
}

pub(crate) struct Env {
    pub(crate) now: u64,
    pub(crate) dice: Dice,
    pub(crate) report: Report,
    /// None if there is no story.
    pub(crate) detailed: Option<Range<u64>>,
}

impl Env {
    pub(crate) fn count(&mut self, what: &'static str) {
        *self.report.counts.entry(what).or_default() += 1;
    }

    /// Counts and tells what has happened at a node.
    pub(crate) fn note(&mut self, node: usize, what: &'static str) {
        self.count(what);
        self.tell(format_args!("n{} {what}", node + 1));
    }

    pub(crate) fn tell(&mut self, what: Arguments<'_>) {
        if self.detailed.is_some() {
            self.report.story.push(format!("{:>6}.{:03} ms  {what}", self.now / 1_000, self.now % 1_000));
        }
    }

    pub(crate) fn detail(&mut self, what: impl FnOnce() -> String) {
        if self.detailed.as_ref().is_some_and(|times| times.contains(&self.now)) {
            self.tell(format_args!("    {:.300}", what()));
        }
    }

    pub(crate) fn hash(&mut self, bytes: &[u8]) {
        self.report.fingerprint = xxh3_64_with_seed(bytes, self.report.fingerprint ^ self.now);
    }

    pub(crate) fn fail(&mut self, failure: Failure) {
        self.report.failure.get_or_insert(failure);
    }

    /// A rule about a node as a whole is broken.
    pub(crate) fn breach(&mut self, rule: &str, node: usize, what: Arguments<'_>) {
        self.fail(Failure::new(FailureKind::Invariant, rule, format!("n{} {what}", node + 1)));
    }
}
