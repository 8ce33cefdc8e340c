//! The seeds that failed, and which of them fail in the same way.

use std::collections::{BTreeMap, BTreeSet};

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::RunReport;
use serde::{Deserialize, Serialize};

/// A seed that failed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FailedSeed {
    pub(crate) seed: u64,
    pub(crate) kind: FailureKind,
    /// The oracle or the check that found it.
    pub(crate) oracle: String,
    /// The situations that came about in the event at which it failed.
    pub(crate) marks: BTreeSet<String>,
    /// The cost of the run.
    pub(crate) events: u64,
    /// What happened, and the command that runs the seed again.
    pub(crate) line: String,
}

impl FailedSeed {
    /// None if the seed did not fail.
    pub(crate) fn of(report: &RunReport) -> Option<FailedSeed> {
        let failure = report.failure.as_ref()?;
        Some(FailedSeed {
            seed: report.seed,
            kind: failure.kind,
            oracle: failure.oracle.clone(),
            marks: report.last_marks.iter().copied().map(str::to_owned).collect(),
            events: report.events,
            line: report.failure_line()?,
        })
    }
}

/// Seeds that fail in the same way: by the same oracle, in the same situation.
pub(crate) struct Alike<'a> {
    pub(crate) cheapest: &'a FailedSeed,
    others: u64,
}

/// Puts the seeds that fail in the same way together. The most serious failures come first, and among these the cheapest.
pub(crate) fn alike(failures: &[FailedSeed]) -> Vec<Alike<'_>> {
    let mut by_cost: Vec<&FailedSeed> = failures.iter().collect();
    by_cost.sort_by_key(|failure| (failure.kind.exit_code(), failure.events, failure.seed));
    let mut places = BTreeMap::new();
    let mut ways: Vec<Alike<'_>> = Vec::new();
    for failure in by_cost {
        let place = *places.entry((&failure.oracle, &failure.marks)).or_insert(ways.len());
        match ways.get_mut(place) {
            Some(way) => way.others += 1,
            None => ways.push(Alike { cheapest: failure, others: 0 }),
        }
    }
    ways
}

impl Alike<'_> {
    /// The others in words, and what they have in common; none if there are no others.
    pub(crate) fn others(&self) -> Option<String> {
        let situations: Vec<&str> = self.cheapest.marks.iter().map(String::as_str).collect();
        let when = if situations.is_empty() {
            String::new()
        } else {
            format!(", when {}", situations.join(" and "))
        };
        (self.others > 0).then(|| format!("and {} more like it{when}", self.others))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO_LEADERS: &str = "a leader was elected while another of an older term still led";
    const SPLIT_VOTE: &str = "an election ended without a leader";

    fn failed(seed: u64, kind: FailureKind, oracle: &str, marks: &[&str], events: u64) -> FailedSeed {
        let (oracle, marks) = (oracle.to_owned(), marks.iter().copied().map(str::to_owned).collect());
        FailedSeed { seed, kind, oracle, marks, events, line: String::new() }
    }

    #[test]
    fn seeds_of_one_kind_are_told_once_and_the_cheapest_is_kept() {
        let (liveness, invariant) = (FailureKind::Liveness, FailureKind::Invariant);
        let failures = [
            failed(1, liveness, "liveness", &[], 10),
            failed(2, invariant, "log-matching", &[TWO_LEADERS], 900),
            failed(3, invariant, "log-matching", &[TWO_LEADERS, SPLIT_VOTE], 800),
            failed(4, invariant, "log-matching", &[TWO_LEADERS], 300),
            failed(5, invariant, "log-matching", &[TWO_LEADERS], 300),
        ];
        let ways = alike(&failures);
        let told: Vec<_> = ways.iter().map(|way| (way.cheapest.seed, way.others)).collect();
        assert_eq!(told, [(4, 2), (3, 0), (1, 0)]);
        let others = "and 2 more like it, when a leader was elected while another of an older term still led";
        assert_eq!((ways[0].others().as_deref(), ways[1].others()), (Some(others), None));
    }
}
