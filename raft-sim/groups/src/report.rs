//! What a run has shown, and the part of its trace that is about one group.

use std::collections::BTreeMap;
use std::ops::Range;

use raft_sim_oracles::failure::Breach;
use raft_sim_world::counts::{self, Counter, Counts};
use raft_sim_world::run::{FailureReport, RunReport};
use raft_sim_world::trace::{Kind, Record, Trace, What};

use crate::plan::Plan;

/// The counts that every kind of run has, with their names here.
const EFFECTS: [(Counter, &str); 5] = [
    (counts::OPERATIONS_ANSWERED, "requests: done"),
    (counts::OPERATIONS_WITHOUT_EFFECT, "requests: refused"),
    (counts::OPERATIONS_UNKNOWN, "requests: unknown"),
    (counts::KILLS, "fault: a process is killed"),
    (counts::POWER_LOSSES, "fault: the power fails"),
];

/// What a run has shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The first rule that was broken. Its text begins with its group and its node, as far as it has them.
    pub failure: Option<Breach>,
    /// The group of the failure, counted from 0. None if the rule is about a node as a whole.
    pub group: Option<usize>,
    /// The name of the known defect that explains the failure. The run has then broken no other rule.
    pub known_defect: Option<&'static str>,
    /// The microseconds of virtual time.
    pub ended: u64,
    /// How often each thing has happened.
    pub counts: Counts,
    /// A hash of all datagrams and writes, with their times.
    pub fingerprint: u64,
    pub(crate) events: u64,
    /// The records of all groups, and for each record the group that it is about.
    pub(crate) trace: Trace,
    pub(crate) owners: Vec<Option<usize>>,
    /// By number, the group and the seed of each request that may have had an effect.
    pub(crate) requests: BTreeMap<u64, (usize, u64)>,
}

impl Report {
    /// For a traced run: the faults, moves and leaders of the failing group, or of all groups if none has failed. Within the `detailed`
    /// microseconds it has every record of every group.
    #[must_use]
    pub fn story(&self, detailed: Range<u64>) -> Vec<String> {
        let is_told = |(record, owner): &(&Record, &Option<usize>)| {
            let is_major = record.what.kind() == Kind::Faults || matches!(record.what, What::Role { .. });
            let is_of_other = owner.is_some() && self.group.is_some() && **owner != self.group;
            (is_major && !is_of_other) || detailed.contains(&record.time)
        };
        let line = |(record, owner): (&Record, &Option<usize>)| {
            let group = owner.map(|group| format!("g{group}")).unwrap_or_default();
            let (millis, micros) = (record.time / 1_000, record.time % 1_000);
            format!("{millis:>6}.{micros:03} ms {group:>4}  {}", self.trace.sentence(record))
        };
        self.trace.records.iter().zip(&self.owners).filter(is_told).map(line).collect()
    }

    /// Sets the failure, and puts its group and its node in front of its text.
    pub(crate) fn blame(&mut self, group: Option<usize>, failure: Breach) {
        let node = failure.node.map(|node| format!("n{}", node + 1));
        let node = node
            .filter(|node| !failure.what.split(' ').any(|word| word.trim_end_matches(':') == node))
            .map(|node| format!("on {node}"));
        let place: Vec<String> = group.map(|group| format!("g{group}")).into_iter().chain(node).collect();
        let what =
            if place.is_empty() { failure.what } else { format!("{}: {}", place.join(" "), failure.what) };
        (self.group, self.failure) = (group, Some(Breach { what, ..failure }));
    }

    /// The seeds of the requests of the failing group.
    fn requests(&self) -> Option<Vec<u64>> {
        let failing = self.group?;
        Some(self.requests.values().filter(|(group, _)| *group == failing).map(|(_, seed)| *seed).collect())
    }

    /// The run as the shared tools see it: one group, and what has happened to the nodes.
    pub(crate) fn of_group(&self, plan: &Plan, shown: usize) -> RunReport {
        let mut report = RunReport::new(plan.seed, self.trace_of(shown));
        let nodes = plan.nodes() as u8;
        (report.trace.nodes, report.trace.voters, report.trace.clients) = (nodes, nodes, plan.clients);
        (report.events, report.virtual_time, report.fingerprint) =
            (self.events, self.ended, self.fingerprint);
        report.configuration_hash = xxhash_rust::xxh3::xxh3_64(plan.to_json().as_bytes());
        report.trace.culprit = self.failure.as_ref().and_then(Breach::culprit);
        report.failure =
            self.failure.clone().map(|it| FailureReport::of(it.into_failure(), self.events, self.ended));
        report.counts = self.counts.clone();
        for (effect, name) in EFFECTS {
            report.counts.add(effect, self.counts.get(name));
        }
        report
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "all other records stay as they are")]
    fn trace_of(&self, shown: usize) -> Trace {
        let (mut trace, mut numbers) = (Trace::new(self.trace.is_on()), BTreeMap::new());
        (trace.group, trace.requests) = (Some(shown), self.requests());
        let records = self.trace.records.iter().zip(&self.owners);
        for (record, owner) in records.filter(|(_, owner)| owner.is_none_or(|group| group == shown)) {
            let mut record = record.clone();
            match &mut record.what {
                What::Sent { message, .. } => {
                    let next = numbers.len() as u32;
                    *message = *numbers.entry(*message).or_insert(next);
                }
                What::Received { message, .. } => *message = numbers[message],

                // Most operations on the shared log are for other groups. A group has a record of each sync that concerns it.
                What::Disk { failed: false, .. } if owner.is_none() && self.group.is_some() => continue,
                _ => {}
            }
            trace.add(record);
        }
        if let Some(Breach { kind, oracle, what, .. }) = self.failure.clone().filter(|_| trace.is_on()) {
            let what = What::Failed { failure: kind, oracle, found: what };
            trace.add(Record { event: self.events, time: self.ended, node: None, what });
        }
        trace
    }
}
