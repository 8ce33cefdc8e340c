//! The summary at the end of `run` and `merge`, and the gates that decide whether a hunt proved anything.

mod counted;
mod report;
mod tables;

use std::collections::BTreeMap;

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::counts::{COUNTS, Tally};
use raft_sim_world::exemptions::EXEMPTIONS;
use raft_sim_world::marks::MARKS;
use raft_sim_world::measures::{MEASURES, Measure};
use raft_sim_world::run::RunReport;
use serde::{Deserialize, Serialize};

use super::failures::FailedSeed;
use super::floors::{self, Share};
use super::layout::group;
use super::spread::Spread;

use counted::Counted;
pub(crate) use counted::verdict;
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
    /// By the name of their counter.
    effects: BTreeMap<String, EffectTotal>,
    /// By name, because a saved shard can have marks that this version no longer counts.
    marks: BTreeMap<String, MarkTotal>,
    /// Saved shards of 0.1 have some of the effects under this key. [`Totals::add_all`] joins them with the others.
    #[serde(default, skip_serializing)]
    tallies: BTreeMap<String, EffectTotal>,
    #[serde(default)]
    exemptions: BTreeMap<String, ExemptionTotal>,
    #[serde(default, skip_serializing_if = "Counted::is_empty")]
    counted: Counted,
    /// In files, each has a line of its own.
    #[serde(skip)]
    pub(crate) failures: Vec<FailedSeed>,
}

/// An effect in all seeds.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct EffectTotal {
    times: u64,
    seeds: Share,
}

/// A situation in all seeds.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct MarkTotal {
    hits: u64,
    /// How often the question came up.
    evaluated: u64,
    seeds: Share,
}

/// An exemption in all seeds.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct ExemptionTotal {
    /// All runs, and those that needed it.
    seeds: Share,
    /// In runs per thousand, for the readers of a shard's file. The gate takes the ceiling of this build.
    ceiling: u64,
}

impl Totals {
    pub(crate) fn add(&mut self, report: &RunReport) {
        self.seeds += 1;
        self.events.add(report.events);
        self.operations.add(report.counts.tallied(Tally::OpsOk));
        self.virtual_seconds += report.virtual_time / 1_000_000;
        self.longest_still = self.longest_still.max(report.longest_still);
        for (measure, ..) in MEASURES {
            if let Some(figure) = report.measures.get(measure) {
                self.measures.entry(measure).or_default().add(figure);
            }
        }
        for (mark, _, name) in MARKS {
            let (total, hits) = (self.marks.entry((*name).to_owned()).or_default(), report.marks.hits(*mark));
            total.hits += hits;
            total.evaluated += report.marks.evaluated(*mark);
            total.seeds.add(hits > 0);
        }
        for (tally, name) in COUNTS {
            let (total, times) =
                (self.effects.entry((*name).to_owned()).or_default(), report.counts.tallied(*tally));
            total.times += times;
            total.seeds.add(times > 0);
        }
        for (exemption, name, ceiling, _) in EXEMPTIONS {
            let total = self.exemptions.entry((*name).to_owned()).or_default();
            total.seeds.add(report.counts.is_exempt(*exemption));
            total.ceiling = *ceiling;
        }
        self.counted.add(report);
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
        for (name, more) in other.effects.into_iter().chain(other.tallies) {
            let total = self.effects.entry(name).or_default();
            add(&mut total.times, more.times);
            total.seeds.add_all(more.seeds);
        }
        for (mark, more) in other.marks {
            let total = self.marks.entry(mark).or_default();
            add(&mut total.hits, more.hits);
            add(&mut total.evaluated, more.evaluated);
            total.seeds.add_all(more.seeds);
        }
        for (name, more) in other.exemptions {
            let total = self.exemptions.entry(name).or_default();
            total.seeds.add_all(more.seeds);
            total.ceiling = more.ceiling;
        }
        self.counted.add_all(other.counted);
        self.failures.extend(other.failures);
    }

    /// The most serious kind of failure: the one with the lowest exit code.
    fn worst(&self) -> Option<FailureKind> {
        self.failures.iter().map(|failure| failure.kind).min_by_key(|kind| kind.exit_code())
    }

    fn effect(&self, tally: Tally) -> EffectTotal {
        self.effects.get(COUNTS[tally as usize].1).copied().unwrap_or_default()
    }

    /// The runs that needed an exemption.
    fn exempt(&self, name: &str) -> Share {
        self.exemptions.get(name).map(|total| total.seeds).unwrap_or_default()
    }

    fn mark(&self, name: &str) -> MarkTotal {
        self.marks.get(name).copied().unwrap_or_default()
    }

    fn figures(&self, measure: Measure) -> Spread {
        self.measures.get(&measure).cloned().unwrap_or_default()
    }

    /// What a hunt should reach: each effect and situation with its name, the seeds that reached it, and the
    /// measured share.
    fn targets(&self) -> impl Iterator<Item = (&'static str, Share, u64)> {
        let effects = COUNTS.iter().map(|(it, name)| (*name, self.effect(*it).seeds));
        let marks = MARKS.iter().map(|(.., name)| (*name, self.mark(name).seeds));
        effects.chain(marks).map(|(name, share)| (name, share, floors::measured(name)))
    }

    /// The text of `shares.txt` that makes this hunt the standard for later ones.
    pub(crate) fn shares(&self) -> String {
        self.targets().map(|(name, share, _)| floors::line(name, share)).collect()
    }

    /// The exemptions that too many runs needed.
    fn ceilings(&self) -> Vec<String> {
        EXEMPTIONS
            .iter()
            .filter_map(|(_, name, ceiling, _)| too_many(name, self.exempt(name), *ceiling))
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
        let (_, name, ceiling, _) = EXEMPTIONS[0];
        let total = ExemptionTotal { seeds: Share { possible, reached }, ceiling };
        let totals = Totals { exemptions: [(name.to_owned(), total)].into(), ..Totals::default() };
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
        let seeds = Share { possible: GATED_SEEDS_MIN, reached };
        let effects = COUNTS
            .iter()
            .map(|(_, name)| ((*name).to_owned(), EffectTotal { seeds, ..EffectTotal::default() }));
        let marks =
            MARKS.iter().map(|(.., name)| ((*name).to_owned(), MarkTotal { seeds, ..MarkTotal::default() }));
        Totals { effects: effects.collect(), marks: marks.collect(), ..short_hunt() }.gates()
    }

    #[test]
    fn a_hunt_without_faults_proves_nothing() {
        assert!(gates_of(0).iter().any(|gate| gate.starts_with("power losses: in 0 of 500 seeds")));
        assert_eq!(gates_of(GATED_SEEDS_MIN), Vec::<String>::new());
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
