//! The seeds that failed, and which of them fail in the same way.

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

/// For each violated rule, the failed seed with the fewest events, and the number of other seeds. The most serious failures come first.
pub(crate) fn by_rule(failures: &[FailedSeed]) -> Vec<(&FailedSeed, usize)> {
    let order = |failure: &FailedSeed| (failure.kind.exit_code(), failure.events, failure.seed);
    let mut sorted = Vec::from_iter(failures);
    sorted.sort_by_key(|failure| (&failure.oracle, order(failure)));
    let seeds_of_rules = sorted.chunk_by(|one, next| one.oracle == next.oracle);
    let mut rules = Vec::from_iter(seeds_of_rules.map(|seeds| (seeds[0], seeds.len() - 1)));
    rules.sort_by_key(|(cheapest, _)| order(cheapest));
    rules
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
        let told: Vec<_> = by_rule(&failures).iter().map(|(first, others)| (first.seed, *others)).collect();
        assert_eq!(told, [(4, 2), (3, 0), (1, 0)]);
    }
}
