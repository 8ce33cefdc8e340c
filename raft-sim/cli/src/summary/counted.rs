//! The end of a run of the whole node or of multi-Raft. These presets have no coverage minimums. Scripts read the
//! `seed N fails` lines and the line that counts the seeds, so these keep their words.

use raft_sim_world::run::{RunReport, WorldKind};

use super::{Total, Totals};
use crate::{Preset, hint, out};

/// Begins the name of the count of a known defect.
const KNOWN: &str = "runs with the known defect ";
/// The name of the count of runs whose pass is no evidence.
const INCONCLUSIVE: &str = "runs that were exempt from a rule, or ended by a known defect";

/// The counters that say why the end of a run is neither a failure nor evidence.
pub(super) fn excuses(report: &RunReport) -> impl Iterator<Item = String> {
    let world = &report.trace.world;
    let known = world.known_defect.map(|name| format!("{KNOWN}{name}"));
    known.into_iter().chain((!world.is_conclusive()).then(|| INCONCLUSIVE.to_owned()))
}

impl Totals {
    /// Whether any run was checked in full.
    pub(super) fn is_conclusive(&self) -> bool {
        self.counter(INCONCLUSIVE).seeds < self.seeds
    }

    /// Each known defect that has ended a run, with the number of such seeds and the first one. None if there is none.
    pub(super) fn known_defects(&self) -> Option<String> {
        let describe = |(name, total): (&String, &Total)| {
            Some(format!(
                "{} ({} of the seeds, first {})",
                name.strip_prefix(KNOWN)?,
                total.seeds,
                total.first_seed?
            ))
        };
        let all: Vec<String> = self.counters.iter().filter_map(describe).collect();
        (!all.is_empty()).then(|| all.join(", "))
    }

    /// Prints the counts, the failures and the verdict.
    pub(super) fn print_counted(&self, details: bool) {
        let shows_all = details || hint::preset() == Preset::Groups;
        out!("{:>10} {:>8} {:>11}", "times", "runs", "first seed");
        for (name, Total { times, seeds, first_seed }) in &self.counters {
            let Some(first) = first_seed else { continue };
            if shows_all || name.contains("judged") || name.starts_with(KNOWN) {
                out!("{times:>10} {seeds:>8} {first:>11}  {name}");
            }
        }
        let first_failed = self.failures.iter().map(|failure| failure.seed).min();
        first_failed.inspect(|_| out!("{}", self.failed(details).join("\n")));
        let known = self.counters.iter().filter(|(name, _)| name.starts_with(KNOWN));
        let (known, failed) = (known.map(|(_, total)| total.seeds).sum::<u64>(), self.failures.len() as u64);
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
