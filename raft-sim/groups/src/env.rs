//! The time, the random numbers and the record of a run.

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::dice::Dice;
use raft_sim_world::trace::{Record, What};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::report::Report;

pub(crate) struct Env {
    pub(crate) now: u64,
    pub(crate) dice: Dice,
    pub(crate) report: Report,
    /// The group and the node whose code was called last. A panic is attributed to them.
    pub(crate) running: (Option<usize>, Option<usize>),
}

impl Env {
    pub(crate) fn count(&mut self, what: &'static str) {
        self.report.counts.hit(what);
    }

    /// Counts and records something that has no kind of record of its own.
    pub(crate) fn note(&mut self, group: impl Into<Option<usize>>, node: usize, about: &'static str) {
        self.count(about);
        self.record(group, node, || What::Note { about, detail: String::new() });
    }

    /// The trace ends with the first failure, although the event that found it is still handled to its end.
    pub(crate) fn is_tracing(&self) -> bool {
        self.report.trace.is_on() && self.report.failure.is_none()
    }

    /// Records what has happened. Without a group, it concerns all groups.
    pub(crate) fn record(
        &mut self,
        group: impl Into<Option<usize>>,
        node: impl Into<Option<usize>>,
        what: impl FnOnce() -> What,
    ) {
        if self.is_tracing() {
            let (event, node) = (self.report.events, node.into().map(|node| node as u8 + 1));
            self.report.trace.add(Record { event, time: self.now, node, what: what() });
            self.report.owners.push(group.into());
        }
    }

    pub(crate) fn hash(&mut self, bytes: &[u8]) {
        self.report.fingerprint = xxh3_64_with_seed(bytes, self.report.fingerprint ^ self.now);
    }

    pub(crate) fn fail(&mut self, group: Option<usize>, breach: Breach) {
        if self.report.failure.is_none() {
            (self.report.group, self.report.failure) = (group, Some(breach));
        }
    }

    /// A node has broken a rule from which no group is ever exempt.
    pub(crate) fn breach(&mut self, rule: &str, group: impl Into<Option<usize>>, node: usize, what: &str) {
        self.fail(group.into(), breach_by(node, rule, what));
    }
}

/// A node has broken an invariant. `what` continues a sentence that begins with the name of the node.
pub(crate) fn breach_by(node: usize, rule: &str, what: &str) -> Breach {
    Breach::new(FailureKind::Invariant, rule, format!("n{} {what}", node + 1)).at(node)
}
