//! The summary at the end of `run` and `merge`, and the gates that decide whether a hunt proved anything.

mod counted;
mod early;
mod report;
mod tables;

use std::collections::BTreeMap;

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::counts::OPERATIONS_ANSWERED;
use raft_sim_world::exemptions::{EXEMPT, EXEMPTIONS, Exemption};
use raft_sim_world::measures::{MEASURES, Measure};
use raft_sim_world::run::{RunReport, WorldKind};
use serde::{Deserialize, Serialize};

use super::failures::FailedSeed;
use super::floors::{self, Share};
use super::layout::group;
use super::spread::Spread;

pub(crate) use counted::verdict;
use early::Early;
pub(crate) use report::Occasion;

/// With fewer seeds than this, chance decides the distributions, and their gates stay open. The floors allow for chance themselves.
const GATED_SEEDS_MIN: u64 = 500;
/// The fewest answered operations in the median seed: two thirds of the measured number.
const OPERATIONS_MEDIAN_MIN: u64 = 60;
/// Figures that chance decides in each run, and that have a bound over many runs: in the given part of the runs, a figure is at
/// most the last number.
///
/// - An attempt to find a leader takes at most two election timeouts of waiting (Raft §5.2), and one for the votes and the disks.
///   The waits of the nodes differ by up to one timeout, so at least every other attempt finds a leader. In half of the runs the
///   first attempt does, and in 15 of 16 runs one of the first four.
/// - A follower of the healed core loses at most one heartbeat in ten, and receives three of them in an election timeout. In the
///   ten timeouts that this phase lasts, one of seven followers loses three in a row in fewer than one run of eight.
/// - A crash, a partition or a new leader rightly ends the transfer of a snapshot. Half of the runs begin three transfers for two
///   that end well, and one run in 16 begins five for one. Twice these numbers are allowed.
const DISTRIBUTIONS: [(Measure, u64, u64, u64); 9] = [
    (Measure::FirstLeader, 1, 2, 300),
    (Measure::FirstLeader, 15, 16, 1_200),
    (Measure::LeaderAfterHealing, 1, 2, 300),
    (Measure::LeaderAfterHealing, 15, 16, 1_200),
    (Measure::VainElections, 1, 2, 0),
    (Measure::VainElections, 15, 16, 300),
    (Measure::NeedlessCampaigns, 7, 8, 0),
    (Measure::Transfers, 1, 2, 300),
    (Measure::Transfers, 15, 16, 1_000),
];

/// The totals of all seeds. Totals of the shards of a hunt, added up, are the totals of the hunt.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Totals {
    seeds: u64,
    /// The time that the runs took, as a person's clock shows it.
    pub(crate) milliseconds: u64,
    virtual_seconds: u64,
    /// The longest standstill in all runs, in hundredths of what is allowed.
    longest_still: u64,
    events: Spread,
    /// Answered operations.
    operations: Spread,
    measures: BTreeMap<Measure, Spread>,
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
    pub(crate) fn add(&mut self, report: &RunReport) {
        self.seeds += 1;
        self.events.add(report.events);
        self.operations.add(report.counts.get(OPERATIONS_ANSWERED));
        self.virtual_seconds += report.virtual_time / 1_000_000;
        self.longest_still = self.longest_still.max(report.longest_still);
        for (measure, ..) in MEASURES {
            if let Some(figure) = report.measures.get(measure) {
                self.measures.entry(measure).or_default().add(figure);
            }
        }
        if self.counters.is_empty() && report.trace.world.kind == WorldKind::Replica {
            self.counters.extend(floors::measured().map(|(name, _)| (name.to_owned(), Total::default())));
        }
        let counts = report.counts.to_map().into_iter().map(|(name, times)| (name.to_owned(), times));
        for (name, times) in counts.chain(counted::excuses(report).map(|name| (name, 1))) {
            let of_seed = Total { times, seeds: 1, first_seed: Some(report.seed) };
            self.counters.entry(name).or_default().add_all(of_seed);
        }
        self.failures.extend(FailedSeed::of(report));
    }

    pub(crate) fn seeds(&self) -> u64 {
        self.seeds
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
        self.longest_still = self.longest_still.max(other.longest_still);
        self.events.add_all(&other.events);
        self.operations.add_all(&other.operations);
        for (measure, spread) in other.measures {
            self.measures.entry(measure).or_default().add_all(&spread);
        }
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

    /// The seeds that needed an exemption.
    fn exempt(&self, exemption: Exemption) -> Share {
        Share { possible: self.seeds, reached: self.counter(exemption.counter()).seeds }
    }

    fn figures(&self, measure: Measure) -> Spread {
        self.measures.get(&measure).cloned().unwrap_or_default()
    }

    /// The coverage targets: each counter with its name, the seeds that hit it, and the measured share. Those without a measured
    /// share come last.
    fn targets(&self) -> impl Iterator<Item = (&str, Share, u64)> {
        let mut targets: Vec<(&str, u64)> = floors::measured().collect();
        for (name, total) in &self.counters {
            if total.seeds > 0 && !name.starts_with(EXEMPT) && targets.iter().all(|(own, _)| own != name) {
                targets.push((name, 0));
            }
        }
        targets.into_iter().map(|(name, per_mille)| (name, self.share(name), per_mille))
    }

    /// The text of `shares.txt` that makes this hunt the standard for later ones.
    pub(crate) fn shares(&self) -> String {
        self.targets().map(|(name, share, _)| floors::line(name, share)).collect()
    }

    /// The exemptions that too many runs needed.
    fn ceilings(&self) -> Vec<String> {
        EXEMPTIONS
            .iter()
            .filter_map(|(exemption, name, ceiling, _)| too_many(name, self.exempt(*exemption), *ceiling))
            .collect()
    }

    /// Effects, situations and figures without which the run proves nothing, and which this run missed.
    fn gates(&self) -> Vec<String> {
        let mut closed: Vec<String> =
            self.targets().filter_map(|(name, share, per_mille)| too_few(name, share, per_mille)).collect();
        if self.seeds < GATED_SEEDS_MIN {
            return closed;
        }
        for (measure, part, of, most) in DISTRIBUTIONS {
            let (figure, name) = (self.figures(measure).at(part, of), MEASURES[measure as usize].1);
            if figure > most {
                closed.push(format!("{name}: {figure} in {part} of {of} runs, more than {most}"));
            }
        }
        let operations = self.operations.at(1, 2);
        if operations < OPERATIONS_MEDIAN_MIN {
            closed.push(format!(
                "{operations} operations answered in the median seed, fewer than {OPERATIONS_MEDIAN_MIN}"
            ));
        }
        closed
    }
}

/// How many seeds reached something, in words.
fn words(share: Share) -> String {
    format!("in {} of {} seeds", group(share.reached), group(share.possible))
}

/// The message of a gate if too few seeds reached something.
fn too_few(name: &str, share: Share, per_mille: u64) -> Option<String> {
    let floor = share.floor(per_mille);
    (share.reached < floor).then(|| format!("{name}: {}, fewer than {floor}", words(share)))
}

/// The message of a gate if too many seeds needed an exemption.
fn too_many(name: &str, share: Share, ceiling: u64) -> Option<String> {
    (share.reached > share.allowed(ceiling))
        .then(|| format!("exemption {name}: {}, more than {ceiling} in 1,000", words(share)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A shard in which so many runs needed the first exemption, as `merge` reads it.
    fn exempt_shard(reached: u64, possible: u64) -> Totals {
        let total = Total { times: reached, seeds: reached, first_seed: None };
        let counters = [(EXEMPTIONS[0].0.counter().to_owned(), total)].into();
        let totals = Totals { seeds: possible, counters, ..short_hunt() };
        serde_json::from_str(&serde_json::to_string(&totals).unwrap()).unwrap()
    }

    #[test]
    fn a_hunt_fails_if_its_shards_together_are_above_a_ceiling() {
        let (_, name, ceiling, _) = EXEMPTIONS[0];
        let whole =
            Occasion { how: String::new(), seeds: Some(0..100_000), other_build: None, details: false };
        let mut totals = exempt_shard(100 * ceiling, 50_000);
        totals.add_all(exempt_shard(0, 50_000));
        assert_eq!(totals.conclude(&whole), 0);
        totals.add_all(exempt_shard(1, 0));
        assert!(totals.ceilings()[0].starts_with(&format!("exemption {name}: in ")));
        assert_eq!(totals.conclude(&whole), FailureKind::Gate.exit_code());
    }

    #[test]
    fn chance_breaks_no_ceiling() {
        assert!(exempt_shard(10, 10).ceilings().is_empty());
    }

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
        let counters = floors::measured().map(|(name, _)| (name.to_owned(), total)).collect();
        Totals { counters, ..short_hunt() }.gates()
    }

    #[test]
    fn a_hunt_without_faults_proves_nothing() {
        assert!(gates_of(0).iter().any(|gate| gate.starts_with("power losses: in 0 of 500 seeds")));
        assert_eq!(gates_of(GATED_SEEDS_MIN), Vec::<String>::new());
    }

    #[test]
    fn a_new_counter_has_no_minimum_until_its_share_is_recorded() {
        let total = Total { times: 7, seeds: GATED_SEEDS_MIN / 4, first_seed: None };
        let names = ["something new", EXEMPTIONS[0].0.counter()];
        let totals = Totals { counters: names.map(|name| (name.to_owned(), total)).into(), ..short_hunt() };
        assert_eq!(totals.gates(), Vec::<String>::new());
        let shares = totals.shares();
        assert!(shares.ends_with("\n250 something new\n") && !shares.contains(EXEMPT), "{shares}");
    }

    #[test]
    fn a_hunt_in_which_many_campaign_for_nothing_is_told_so() {
        let mut totals = short_hunt();
        let measures = [Measure::VainElections, Measure::NeedlessCampaigns];
        for measure in measures {
            totals.measures.insert(measure, [0; 80].into_iter().chain([400; 4]).collect());
        }
        assert!(totals.gates().is_empty());
        for measure in measures {
            totals.measures.insert(measure, [0; 80].into_iter().chain([400; 14]).collect());
        }
        let gates = totals.gates();
        assert!(gates.iter().any(|gate| gate.contains("in vain") && gate.contains("400 in 15 of 16 runs")));
        assert!(gates.iter().any(|gate| gate.contains("campaigns") && gate.contains("400 in 7 of 8 runs")));
    }

    #[test]
    fn a_hunt_whose_leaders_come_late_is_told_so() {
        let mut totals = short_hunt();
        totals.measures.insert(Measure::LeaderAfterHealing, [300; 100].into_iter().collect());
        assert!(totals.gates().is_empty());
        let late = [300; 100].into_iter().chain([1_201; 10]);
        totals.measures.insert(Measure::LeaderAfterHealing, late.collect());
        assert!(totals.gates().iter().any(|gate| gate.contains("1201 in 15 of 16 runs")));
    }
}
