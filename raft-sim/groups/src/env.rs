//! The world of a run, and which group each record and each failure belongs to.

use std::collections::BTreeMap;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::steps::{Rate, Timing};
use raft_sim_world::trace::What;
use raft_sim_world::world::{Faults, Hardware, Verdict, World};
use xxhash_rust::xxh3::xxh3_64;

use crate::cluster::Input;

pub(crate) struct Env {
    pub(crate) world: World<Input>,
    /// By the place of a record in the trace: its group, unless it concerns all groups.
    pub(crate) owners: BTreeMap<usize, usize>,
    /// The first rule that was violated, and its group unless the rule is about a node as a whole.
    pub(crate) failure: Option<(Option<usize>, Breach)>,
    /// The group and the node whose code was called last. A panic is attributed to them.
    pub(crate) running: (Option<usize>, Option<usize>),
}

impl Env {
    pub(crate) fn now(&self) -> u64 {
        self.world.log.now
    }

    pub(crate) fn faults(&self) -> &Faults {
        &self.world.inputs.faults
    }

    pub(crate) fn hardware(&mut self) -> &mut Hardware {
        self.world.inputs.hardware.as_mut().expect("a walk of multi-Raft is timed")
    }

    pub(crate) fn timing(&mut self) -> &mut Timing {
        &mut self.hardware().timing
    }

    /// The rate of all healthy links.
    pub(crate) fn rate(&mut self) -> &mut Option<Rate> {
        &mut self.timing().network.link
    }

    pub(crate) fn count(&mut self, what: &'static str) {
        self.world.log.counts.hit(what);
    }

    /// Counts and records something that has no kind of record of its own.
    pub(crate) fn note(&mut self, group: impl Into<Option<usize>>, node: usize, about: &'static str) {
        self.count(about);
        self.record(group, node, || What::Note { about, detail: String::new() });
    }

    /// The trace ends with the first failure, although the input that found it is still handled to its end.
    pub(crate) fn is_tracing(&self) -> bool {
        self.world.log.trace.is_on() && self.failure.is_none()
    }

    /// Records what has happened. Without a group, it concerns all groups.
    pub(crate) fn record(
        &mut self,
        group: impl Into<Option<usize>>,
        node: impl Into<Option<usize>>,
        what: impl FnOnce() -> What,
    ) {
        if self.is_tracing() {
            let what = what();
            self.world.log.record(node.into(), &|| what.clone());
            self.assign_last_record(group.into());
        }
    }

    pub(crate) fn assign_last_record(&mut self, group: Option<usize>) {
        self.owners.extend(self.world.log.trace.records.len().checked_sub(1).zip(group));
    }

    pub(crate) fn hash(&mut self, bytes: &[u8]) {
        self.world.log.fingerprint.add(xxh3_64(bytes));
    }

    pub(crate) fn fail(&mut self, group: Option<usize>, breach: Breach) {
        self.failure.get_or_insert((group, breach));
    }

    /// A node has broken a rule from which no group is ever exempt.
    pub(crate) fn breach(&mut self, rule: &str, group: impl Into<Option<usize>>, node: usize, what: &str) {
        self.fail(group.into(), breach_by(node, rule, what));
    }

    /// Ends the walk if a rule was violated.
    pub(crate) fn verdict(&self) -> Verdict {
        self.failure.as_ref().map_or(Ok(()), |(_, breach)| Err(breach.clone().into()))
    }
}

/// A node has broken an invariant. `what` continues a sentence that begins with the name of the node.
pub(crate) fn breach_by(node: usize, rule: &str, what: &str) -> Breach {
    Breach::new(FailureKind::Invariant, rule, format!("n{} {what}", node + 1)).at(node)
}
