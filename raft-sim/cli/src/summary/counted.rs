//! The end of a run of the whole node or of multi-Raft. These worlds count by name, and have no coverage minimums. Scripts read the
//! `seed N fails` lines and the line that counts the seeds, so these keep their words.

use std::collections::BTreeMap;

use raft_sim_world::run::{RunReport, WorldKind};
use serde::{Deserialize, Serialize};

use super::Totals;
use crate::{Preset, hint, out};

/// Begins the name of the count of a known defect.
const KNOWN: &str = "runs with the known defect ";
/// The name of the count of runs whose pass is no evidence.
const INCONCLUSIVE: &str = "runs that were exempt from a rule, or ended by a known defect";

/// By name: how often something happened, in how many runs, and the lowest seed that has it.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Counted(BTreeMap<String, (u64, u64, u64)>);

impl Counted {
    pub(super) fn add(&mut self, report: &RunReport) {
        let world = &report.trace.world;
        let counts = world.counts.iter().map(|(name, times)| (name.to_string(), *times));
        let counts = counts.chain(world.known_defect.map(|name| (format!("{KNOWN}{name}"), 1)));
        let counts = counts.chain((!world.is_conclusive()).then(|| (INCONCLUSIVE.to_owned(), 1)));
        self.add_all(Counted(counts.map(|(name, times)| (name, (times, 1, report.seed))).collect()));
    }

    pub(super) fn add_all(&mut self, other: Counted) {
        for (name, (times, runs, first)) in other.0 {
            let own = self.0.entry(name).or_insert((0, 0, first));
            *own = (own.0.saturating_add(times), own.1.saturating_add(runs), own.2.min(first));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Totals {
    /// Whether any run was checked in full.
    pub(super) fn is_conclusive(&self) -> bool {
        self.counted.0.get(INCONCLUSIVE).map_or(0, |(_, runs, _)| *runs) < self.seeds
    }

    /// Prints the counts, the failures and the verdict.
    pub(super) fn print_counted(&self, details: bool) {
        let shows_all = details || hint::preset() == Preset::Groups;
        out!("{:>10} {:>8} {:>11}", "times", "runs", "first seed");
        for (name, (times, runs, first)) in &self.counted.0 {
            if shows_all || name.contains("judged") || name.starts_with(KNOWN) {
                out!("{times:>10} {runs:>8} {first:>11}  {name}");
            }
        }
        let first_failed = self.failures.iter().map(|failure| failure.seed).min();
        first_failed.inspect(|_| out!("{}", self.failed(details).join("\n")));
        let known = self.counted.0.iter().filter(|(name, _)| name.starts_with(KNOWN));
        let (known, failed) = (known.map(|(_, (_, runs, _))| runs).sum::<u64>(), self.failures.len() as u64);
        let names_known = known > 0 || hint::preset() == Preset::Lasting;
        let excused = if names_known { format!("{known} have a known defect, ") } else { String::new() };
        out!(
            "{} seeds: {} pass, {excused}{failed} fail",
            self.seeds,
            self.seeds.saturating_sub(known + failed)
        );
        first_failed.inspect(|seed| out!("to see why: {} replay {seed}", hint::program()));
    }
}

/// How a run has ended, as these worlds say it.
pub(crate) fn verdict(report: &RunReport) -> String {
    let (seed, world, time) = (report.seed, &report.trace.world, report.virtual_time);
    let time = match world.kind {
        WorldKind::Groups => format!("{} ms", time / 1_000),
        WorldKind::Replica | WorldKind::Lasting => format!("{}.{} s", time / 1_000_000, time / 100_000 % 10),
    };
    let Some(failure) = &report.failure else { return format!("seed {seed} passes after {time}") };
    let how = world.known_defect.map_or("fails".to_owned(), |name| format!("has the known defect {name}"));
    format!("seed {seed} {how} at {time}, {}: {}", failure.oracle, failure.what)
}
