//! How many seeds must reach each tally. As with effects, a hunt must reach half of the measured share.

use raft_sim::counts::Tally;
use raft_sim::run::RunReport;

/// Whether a run can reach a tally. It may ask the setup, or another tally for what the deployment had.
type Needs = fn(&RunReport) -> bool;

/// A tally, when it is possible, and how many of 1,000 such seeds reached it in the measurement.
const SHARES: &[(Tally, Needs, u64)] = &[(Tally::FarLinks, |_| true, 0)];

/// When a tally is possible, and its measured share.
pub(crate) fn of_tally(tally: Tally) -> (Needs, u64) {
    let row = SHARES.iter().find(|(own, ..)| *own == tally);
    row.map_or((|_| true, 0), |(_, needs, per_mille)| (*needs, *per_mille))
}

#[cfg(test)]
mod tests {
    use raft_sim::counts::TALLIES;

    use super::*;

    #[test]
    fn each_tally_has_one_share() {
        for (tally, name) in TALLIES {
            assert_eq!(SHARES.iter().filter(|(own, ..)| own == tally).count(), 1, "{name}");
            assert!(of_tally(*tally).1 <= 1_000, "{name}");
        }
    }
}
