//! How many seeds must reach each tally. As with effects, a hunt must reach half of the measured share.

use raft_sim::counts::Tally;
use raft_sim::run::RunReport;

/// Whether a run can reach a tally. It may ask the setup, or another tally for what the deployment had.
type Needs = fn(&RunReport) -> bool;

/// A tally, when it is possible, and how many of 1,000 such seeds reached it in the measurement.
const SHARES: &[(Tally, Needs, u64)] = &[
    (Tally::LongLinks, |_| true, 0),
    (Tally::FarLinks, |_| true, 0),
    (Tally::Reroutes, |_| true, 0),
    (Tally::DefaultSettings, |_| true, 0),
    (Tally::VariedStarts, |_| true, 0),
    (Tally::LongCommands, |_| true, 0),
    (Tally::SteadyCommands, |_| true, 0),
    (Tally::CaughtUp, |_| true, 0),
    (Tally::SnapshotsTooLong, |_| true, 0),
    (Tally::FullAtStart, |_| true, 0),
    (Tally::SecondDamagedStates, |_| true, 0),
    (Tally::DamagedLeadersStopped, |_| true, 0),
    (Tally::WrongStatesCopied, |_| true, 0),
    (Tally::FoundedInChaos, |_| true, 0),
    (Tally::FoundedWithLoss, |_| true, 0),
    (Tally::ReturnsWithoutFounder, |_| true, 0),
    (Tally::LeadersCutOff, |_| true, 0),
    (Tally::ExpiriesChecked, |_| true, 0),
    (Tally::ChangesAtOldLeaders, |_| true, 0),
    (Tally::LeasesAndTransfers, |_| true, 0),
    (Tally::LeasesAndQuiescence, |_| true, 0),
    (Tally::LeasesAndLevels, |_| true, 0),
    (Tally::LeasesAndEpochs, |_| true, 0),
    (Tally::LeasesAndRollback, |_| true, 0),
    (Tally::LeasesAndForwarding, |_| true, 0),
    (Tally::TransfersAndQuiescence, |_| true, 0),
    (Tally::TransfersAndLevels, |_| true, 0),
    (Tally::TransfersAndEpochs, |_| true, 0),
    (Tally::TransfersAndRollback, |_| true, 0),
    (Tally::TransfersAndForwarding, |_| true, 0),
    (Tally::QuiescenceAndLevels, |_| true, 0),
    (Tally::QuiescenceAndEpochs, |_| true, 0),
    (Tally::QuiescenceAndRollback, |_| true, 0),
    (Tally::QuiescenceAndForwarding, |_| true, 0),
    (Tally::LevelsAndEpochs, |_| true, 0),
    (Tally::LevelsAndRollback, |_| true, 0),
    (Tally::LevelsAndForwarding, |_| true, 0),
    (Tally::EpochsAndRollback, |_| true, 0),
    (Tally::EpochsAndForwarding, |_| true, 0),
    (Tally::RollbackAndForwarding, |_| true, 0),
];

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
