//! The seeds that failed, and which of them fail in the same way.

use std::collections::BTreeMap;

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
            events: report.events,
            line: report.failure_line()?,
        })
    }
}

/// Seeds that fail in the same way: by the same rule.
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
        let place = *places.entry(&failure.oracle).or_insert(ways.len());
        match ways.get_mut(place) {
            Some(way) => way.others += 1,
            None => ways.push(Alike { cheapest: failure, others: 0 }),
        }
    }
    ways
}

impl Alike<'_> {
    /// The others in words; none if there are no others.
    pub(crate) fn others(&self) -> Option<String> {
        (self.others > 0).then(|| format!("and {} more like it", self.others))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(seed: u64, kind: FailureKind, oracle: &str, events: u64) -> FailedSeed {
        FailedSeed { seed, kind, oracle: oracle.to_owned(), events, line: String::new() }
    }

    #[test]
    fn seeds_of_one_kind_are_told_once_and_the_cheapest_is_kept() {
        let (liveness, invariant) = (FailureKind::Liveness, FailureKind::Invariant);
        let failures = [
            failed(1, liveness, "liveness", 10),
            failed(2, invariant, "log-matching", 900),
            failed(3, invariant, "vote-once", 800),
            failed(4, invariant, "log-matching", 300),
            failed(5, invariant, "log-matching", 300),
        ];
        let ways = alike(&failures);
        let told: Vec<_> = ways.iter().map(|way| (way.cheapest.seed, way.others)).collect();
        assert_eq!(told, [(4, 2), (3, 0), (1, 0)]);
        assert_eq!((ways[0].others().as_deref(), ways[1].others()), (Some("and 2 more like it"), None));
    }
}
