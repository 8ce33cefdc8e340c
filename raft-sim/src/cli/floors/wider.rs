//! How many seeds must reach each tally. As with effects, a hunt must reach half of the measured share.

use raft_sim::counts::Tally;
use raft_sim::run::RunReport;

/// Whether a run can reach a tally. It may ask the setup, or another tally for what the deployment had.
type Needs = fn(&RunReport) -> bool;

/// A tally, when it is possible, and how many of 1,000 such seeds reached it in the measurement.
const SHARES: &[(Tally, Needs, u64)] = &[
    (Tally::LongLinks, |_| true, 246),
    (Tally::FarLinks, |_| true, 110),
    (Tally::Reroutes, |_| true, 48),
    (Tally::DefaultSettings, |_| true, 361),
    (Tally::VariedStarts, |_| true, 121),
    (Tally::LongCommands, |_| true, 45),
    (Tally::SteadyCommands, |_| true, 124),
    (Tally::CaughtUp, |_| true, 61),
    (Tally::CaughtUpByLog, |_| true, 35),
    (Tally::LargeClusters, |_| true, 14),
    (Tally::SlowRestores, |_| true, 670),
    (Tally::WrongLeaders, |_| true, 20),
    (Tally::SnapshotsTooLong, |_| true, 10),
    (Tally::FullAtStart, |_| true, 306),
    (Tally::SecondDamagedStates, |_| true, 326),
    (Tally::DamagedLeadersStopped, |_| true, 42),
    (Tally::WrongStatesCopied, |_| true, 124),
    (Tally::FoundedInChaos, |_| true, 71),
    (Tally::FoundedWithLoss, |_| true, 46),
    (Tally::ReturnsWithoutFounder, |_| true, 27),
    (Tally::LeadersCutOff, |_| true, 148),
    (Tally::ExpiriesChecked, |_| true, 288),
    (Tally::ChangesAtOldLeaders, |_| true, 11),
    (Tally::SecondDamages, |_| true, 190),
    (Tally::DamagedSetBack, |_| true, 30),
    (Tally::GrownAtLast, |_| true, 220),
    (Tally::FoundingLearners, |_| true, 66),
    (Tally::TransfersUnderLoad, |_| true, 1),
    (Tally::SteadyQueries, |_| true, 1),
    (Tally::SlowCommands, |_| true, 1),
    (Tally::DisksTooSmall, |_| true, 1),
    (Tally::DirectoryErrors, |_| true, 1),
    (Tally::TornSectors, |_| true, 1),
    (Tally::RuinedDisks, |_| true, 1),
    (Tally::SilentLosses, |_| true, 1),
    (Tally::DamagedBackups, |_| true, 1),
    (Tally::LatePromises, |_| true, 1),
    (Tally::WrongAnswers, |_| true, 1),
    (Tally::FarPriorities, |_| true, 1),
    (Tally::LongSegments, |_| true, 1),
    (Tally::LeasesAndTransfers, |_| true, 115),
    (Tally::LeasesAndQuiescence, |_| true, 52),
    (Tally::LeasesAndLevels, |_| true, 41),
    (Tally::LeasesAndEpochs, |_| true, 54),
    (Tally::LeasesAndRollback, |_| true, 38),
    (Tally::LeasesAndForwarding, |_| true, 132),
    (Tally::TransfersAndQuiescence, |_| true, 73),
    (Tally::TransfersAndLevels, |_| true, 79),
    (Tally::TransfersAndEpochs, |_| true, 118),
    (Tally::TransfersAndRollback, |_| true, 62),
    (Tally::TransfersAndForwarding, |_| true, 325),
    (Tally::QuiescenceAndLevels, |_| true, 22),
    (Tally::QuiescenceAndEpochs, |_| true, 34),
    (Tally::QuiescenceAndRollback, |_| true, 20),
    (Tally::QuiescenceAndForwarding, |_| true, 81),
    (Tally::LevelsAndEpochs, |_| true, 34),
    (Tally::LevelsAndRollback, |_| true, 26),
    (Tally::LevelsAndForwarding, |_| true, 97),
    (Tally::EpochsAndRollback, |_| true, 33),
    (Tally::EpochsAndForwarding, |_| true, 135),
    (Tally::RollbackAndForwarding, |_| true, 82),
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
