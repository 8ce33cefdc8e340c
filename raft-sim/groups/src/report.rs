//! What a walk has shown: its failure, its story, and the part of its trace that is about one group.

use std::any::Any;
use std::collections::BTreeMap;
use std::ops::Range;

use raft_sim_oracles::failure::Breach;
use raft_sim_world::trace::{Kind, Record, Trace, What};
use raft_sim_world::world::{Verdict, Walked};

use crate::env::Env;
use crate::judge::excuses::{SILENT_LOSS, UNNOTICED_ROLLBACK};
use crate::service::Service;

/// The caveat of a run in which an exemption has covered a failure.
const EXCUSED: &str = "a group broke a rule after a data loss that no Raft can notice, so no rule applied to it from then on, not even yours";

/// The records of all groups.
struct Records {
    trace: Trace,
    owners: BTreeMap<usize, usize>,
    failing: Option<usize>,
}

/// The result of a walk whose steps have ended in this way, or with a panic.
pub(crate) fn of(
    Env { mut world, owners, failure, running }: Env,
    end: Result<Verdict, Box<dyn Any + Send>>,
    service: &mut dyn Service,
    detailed: &Range<u64>,
) -> Walked {
    let (group, node) = if end.is_err() { running } else { (None, None) };
    world.log.running = node;
    let (mut log, breach) = world.finish(end);
    let failure = failure.or(breach.map(|breach| (group, breach)));
    let (failing, breach) = failure.map(|(group, breach)| service.explain(group, breach)).unzip();
    let records = Records { trace: std::mem::take(&mut log.trace), owners, failing: failing.flatten() };
    let shown = records.failing.unwrap_or(0);
    (log.trace, log.has_clients) = (records.of_group(shown), true);
    let report = &mut log.trace.world;
    (report.group, report.story) = (records.failing, records.story(detailed));
    report.is_exempt = [UNNOTICED_ROLLBACK, SILENT_LOSS].iter().any(|name| log.counts.get(name) > 0);
    report.caveats.extend(report.is_exempt.then_some(EXCUSED));
    let history = log.trace.is_on().then(|| service.history(shown)).flatten();
    Walked { log, breach: breach.map(|breach| with_place(records.failing, breach)), history }
}

/// Puts the group and the node of a failure in front of its text.
fn with_place(group: Option<usize>, failure: Breach) -> Breach {
    let node = failure.node.map(|node| format!("n{}", node + 1));
    let node = node
        .filter(|node| !failure.what.split(' ').any(|word| word.trim_end_matches(':') == node))
        .map(|node| format!("on {node}"));
    let place: Vec<String> = group.map(|group| format!("g{group}")).into_iter().chain(node).collect();
    let what = if place.is_empty() { failure.what } else { format!("{}: {}", place.join(" "), failure.what) };
    Breach { what, ..failure }
}

impl Records {
    /// Each record with its group. The notes of steps are left out, because the steps of a storm have records of their effects.
    fn all(&self) -> impl Iterator<Item = (&Record, Option<usize>)> {
        let records = self.trace.records.iter().enumerate();
        let shown = records.filter(|(_, record)| !matches!(record.what, What::Note { about: "step", .. }));
        shown.map(|(place, record)| (record, self.owners.get(&place).copied()))
    }

    /// The faults, moves and leaders of the failing group, or of all groups if none has failed. Within the `detailed` microseconds it
    /// has every record of every group.
    fn story(&self, detailed: &Range<u64>) -> Vec<String> {
        let is_told = |(record, owner): &(&Record, Option<usize>)| {
            let is_major = record.what.kind() == Kind::Faults || matches!(record.what, What::Role { .. });
            let is_of_other = owner.is_some() && self.failing.is_some() && *owner != self.failing;
            (is_major && !is_of_other) || detailed.contains(&record.time)
        };
        let line = |(record, owner): (&Record, Option<usize>)| {
            let group = owner.map(|group| format!("g{group}")).unwrap_or_default();
            let (millis, micros) = (record.time / 1_000, record.time % 1_000);
            format!("{millis:>6}.{micros:03} ms {group:>4}  {}", self.trace.sentence(record))
        };
        self.all().filter(is_told).map(line).collect()
    }

    /// The run as the shared tools see it: one group, and what has happened to the nodes.
    #[allow(clippy::wildcard_enum_match_arm, reason = "all other records stay as they are")]
    fn of_group(&self, shown: usize) -> Trace {
        let (mut trace, mut numbers) = (Trace::new(self.trace.is_on()), BTreeMap::new());
        (trace.nodes, trace.voters) = (self.trace.nodes, self.trace.voters);
        (trace.group, trace.world) = (Some(shown), self.trace.world.clone());
        for (record, owner) in self.all().filter(|(_, owner)| owner.is_none_or(|group| group == shown)) {
            let mut record = record.clone();
            match &mut record.what {
                What::Sent { message, .. } => {
                    let next = numbers.len() as u32;
                    *message = *numbers.entry(*message).or_insert(next);
                }
                What::Received { message, .. } => *message = numbers[message],
                // Most operations on the shared log are for other groups. A group has a record of each sync that concerns it.
                What::Disk { failed: false, .. } if owner.is_none() && self.failing.is_some() => continue,
                _ => {}
            }
            trace.add(record);
        }
        trace
    }
}
