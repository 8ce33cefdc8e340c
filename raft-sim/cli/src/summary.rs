//! The summary at the end of `run` and `merge`, and the gates that decide whether a hunt proved anything.

mod early;
mod report;

use std::collections::BTreeMap;

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::counts::OPERATIONS_ANSWERED;
use raft_sim_world::run::RunReport;
use serde::{Deserialize, Serialize};

use super::Preset;
use super::failures::FailedSeed;
use super::floors::{self, Share};
use super::layout::group;
use super::spread::Spread;

use early::Early;
pub(crate) use report::Occasion;

/// With fewer seeds than this, chance decides the median, and its gate stays open. The floors allow for chance themselves.
const GATED_SEEDS_MIN: u64 = 500;
/// The fewest answered operations in the median seed: two thirds of the measured number.
const OPERATIONS_MEDIAN_MIN: u64 = 600;

/// The counter of a known defect has this prefix.
const KNOWN: &str = "runs with the known defect ";
/// The counter of the runs whose pass is no evidence.
const INCONCLUSIVE: &str = "runs that were exempt from a rule, or ended by a known defect";

/// The totals of all seeds. Totals of the shards of a hunt, added up, are the totals of the hunt.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Totals {
    /// In files, the header has it.
    #[serde(skip)]
    pub(crate) preset: Preset,
    pub(crate) seeds: u64,
    /// The time that the runs took, as a person's clock shows it.
    pub(crate) milliseconds: u64,
    virtual_seconds: u64,
    events: Spread,
    /// Answered operations.
    operations: Spread,
    /// By name. A counter that no seed has hit is here only if the build that ran them has a measured share for it.
    #[serde(default)]
    counters: BTreeMap<String, Total>,
    /// [`Totals::add_all`] moves these into `counters`.
    #[serde(flatten, skip_serializing)]
    early: Early,
    /// In files, each has a line of its own.
    #[serde(skip)]
    pub(crate) failures: Vec<FailedSeed>,
}

/// A counter in all seeds.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Total {
    times: u64,
    /// The number of seeds that hit it.
    seeds: u64,
    /// The lowest of those seeds.
    first_seed: Option<u64>,
}

impl Total {
    fn add_all(&mut self, other: Total) {
        self.times = self.times.saturating_add(other.times);
        self.seeds = self.seeds.saturating_add(other.seeds);
        self.first_seed = self.first_seed.into_iter().chain(other.first_seed).min();
    }
}

impl Totals {
    pub(crate) fn new(preset: Preset) -> Totals {
        let counters =
            floors::measured(preset).map(|(name, _)| (name.to_owned(), Total::default())).collect();
        Totals { preset, counters, ..Totals::default() }
    }

    pub(crate) fn add(&mut self, report: &RunReport) {
        self.seeds += 1;
        self.events.add(report.events);
        self.operations.add(report.counts.get(OPERATIONS_ANSWERED));
        self.virtual_seconds += report.virtual_time / 1_000_000;
        let known = report.trace.world.known_defect.map(|name| (format!("{KNOWN}{name}"), 1));
        let inconclusive = (!report.trace.world.is_conclusive()).then(|| (INCONCLUSIVE.to_owned(), 1));
        let counts = report.counts.to_map().into_iter().map(|(name, times)| (name.to_owned(), times));
        for (name, times) in counts.chain(known).chain(inconclusive) {
            let of_seed = Total { times, seeds: 1, first_seed: Some(report.seed) };
            self.counters.entry(name).or_default().add_all(of_seed);
        }
        self.failures.extend(FailedSeed::of(report));
    }

    /// The totals of a shard that was cut off: of its seeds, only those that failed are known.
    pub(crate) fn cut_off(failed: u64) -> Totals {
        Totals { seeds: failed, ..Totals::default() }
    }

    /// Adds the totals of another shard.
    pub(crate) fn add_all(&mut self, other: Totals) {
        let add = |own: &mut u64, more: u64| *own = own.saturating_add(more);
        add(&mut self.seeds, other.seeds);
        add(&mut self.milliseconds, other.milliseconds);
        add(&mut self.virtual_seconds, other.virtual_seconds);
        self.events.add_all(&other.events);
        self.operations.add_all(&other.operations);
        for (name, more) in other.counters.into_iter().chain(other.early.into_counters()) {
            self.counters.entry(name).or_default().add_all(more);
        }
        self.failures.extend(other.failures);
    }

    /// The most serious kind of failure: the one with the lowest exit code.
    fn worst(&self) -> Option<FailureKind> {
        self.failures.iter().map(|failure| failure.kind).min_by_key(|kind| kind.exit_code())
    }

    fn counter(&self, name: &str) -> Total {
        self.counters.get(name).copied().unwrap_or_default()
    }

    /// The seeds that hit a counter. If the build that ran them did not have the counter, none of them could hit it.
    fn share(&self, name: &str) -> Share {
        let share = |total: &Total| Share { possible: self.seeds, reached: total.seeds };
        self.counters.get(name).map(share).unwrap_or_default()
    }

    /// The coverage targets: each counter with its name, the seeds that hit it, and the measured share. Those without a measured
    /// share come last.
    fn targets(&self) -> impl Iterator<Item = (&str, Share, u64)> {
        let mut targets: Vec<(&str, u64)> = floors::measured(self.preset).collect();
        for (name, total) in &self.counters {
            if total.seeds > 0 && targets.iter().all(|(own, _)| own != name) {
                targets.push((name, 0));
            }
        }
        targets.into_iter().map(|(name, per_mille)| (name, self.share(name), per_mille))
    }

    /// The text of `shares.txt` that makes this hunt the standard for later ones.
    pub(crate) fn shares(&self) -> String {
        self.targets().map(|(name, share, _)| floors::line(name, share)).collect()
    }

    /// Effects, situations and figures without which the run proves nothing, and which this run missed.
    fn gates(&self) -> Vec<String> {
        if self.preset != Preset::Replica {
            let is_vacuous = self.failures.is_empty() && self.counter(INCONCLUSIVE).seeds >= self.seeds;
            let gate = "every run was exempt from a rule or ended by a known defect; run more seeds";
            return Vec::from_iter(is_vacuous.then(|| gate.to_owned()));
        }
        let mut closed: Vec<String> =
            self.targets().filter_map(|(name, share, per_mille)| too_few(name, share, per_mille)).collect();
        if self.seeds < GATED_SEEDS_MIN {
            return closed;
        }
        let operations = self.operations.median();
        if operations < OPERATIONS_MEDIAN_MIN {
            closed.push(format!(
                "{operations} operations answered in the median seed, fewer than {OPERATIONS_MEDIAN_MIN}"
            ));
        }
        closed
    }
}

/// The message of a gate if too few seeds reached something.
fn too_few(name: &str, share: Share, per_mille: u64) -> Option<String> {
    let (floor, [reached, possible]) = (share.floor(per_mille), [share.reached, share.possible].map(group));
    (share.reached < floor).then(|| format!("{name}: in {reached} of {possible} seeds, fewer than {floor}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A hunt that is just long enough for gates, and answered enough operations.
    fn short_hunt() -> Totals {
        Totals {
            seeds: GATED_SEEDS_MIN,
            operations: [OPERATIONS_MEDIAN_MIN].into_iter().collect(),
            ..Totals::default()
        }
    }

    fn gates_of(reached: u64) -> Vec<String> {
        let total = Total { seeds: reached, ..Total::default() };
        let counters = floors::measured(Preset::Replica).map(|(name, _)| (name.to_owned(), total)).collect();
        Totals { counters, ..short_hunt() }.gates()
    }

    #[test]
    fn a_hunt_without_faults_proves_nothing() {
        assert!(gates_of(0).iter().any(|gate| gate.starts_with("power losses: in 0 of 500 seeds")));
        assert_eq!(gates_of(GATED_SEEDS_MIN), Vec::<String>::new());
    }

    #[test]
    fn another_preset_has_no_minimums_but_needs_one_conclusive_run() {
        let gates = |exempt| {
            let counters = [(INCONCLUSIVE.to_owned(), Total { seeds: exempt, ..Total::default() })].into();
            Totals { preset: Preset::Groups, seeds: 1_000, counters, ..Totals::default() }.gates().len()
        };
        assert_eq!([999, 1_000].map(gates), [0, 1]);
    }

    #[test]
    fn a_new_counter_has_no_minimum_until_its_share_is_recorded() {
        let total = Total { times: 7, seeds: GATED_SEEDS_MIN / 4, first_seed: None };
        let names = ["something new"];
        let totals = Totals { counters: names.map(|name| (name.to_owned(), total)).into(), ..short_hunt() };
        assert_eq!(totals.gates(), Vec::<String>::new());
        let shares = totals.shares();
        assert!(shares.ends_with("\n250 something new\n"), "{shares}");
    }
}
