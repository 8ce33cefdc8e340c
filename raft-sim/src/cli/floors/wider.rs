//! How many seeds must reach each tally. As with effects, a hunt must reach half of the measured share.

use raft_sim::counts::Tally;
use raft_sim::run::RunReport;

/// Whether a run can reach a tally. It may ask the setup, or another tally for what the deployment had.
type Needs = fn(&RunReport) -> bool;

/// A tally, when it is possible, and how many of 1,000 such seeds reached it in the measurement.
const SHARES: &[(Tally, Needs, u64)] = &[
    (Tally::LongLinks, |_| true, 230),
    (Tally::FarLinks, |_| true, 86),
    (Tally::Reroutes, |_| true, 45),
    (Tally::DefaultSettings, |_| true, 280),
    (Tally::VariedStarts, |_| true, 141),
    (Tally::LongCommands, |_| true, 25),
    (Tally::SteadyCommands, |_| true, 101),
    (Tally::CaughtUp, |_| true, 41),
    (Tally::SnapshotsTooLong, |_| true, 11),
    (Tally::FullAtStart, |_| true, 308),
    (Tally::SecondDamagedStates, |_| true, 328),
    (Tally::DamagedLeadersStopped, |_| true, 43),
    (Tally::WrongStatesCopied, |_| true, 103),
    (Tally::FoundedInChaos, |_| true, 85),
    (Tally::FoundedWithLoss, |_| true, 51),
    (Tally::ReturnsWithoutFounder, |_| true, 20),
    (Tally::LeadersCutOff, |_| true, 98),
    (Tally::ExpiriesChecked, |_| true, 275),
    (Tally::ChangesAtOldLeaders, |_| true, 3),
    (Tally::SecondDamages, |_| true, 0),
    (Tally::DamagedSetBack, |_| true, 0),
    (Tally::GrownAtLast, |_| true, 0),
    (Tally::FoundingLearners, |_| true, 0),
    (Tally::LeasesAndTransfers, |_| true, 130),
    (Tally::LeasesAndQuiescence, |_| true, 55),
    (Tally::LeasesAndLevels, |_| true, 36),
    (Tally::LeasesAndEpochs, |_| true, 35),
    (Tally::LeasesAndRollback, |_| true, 50),
    (Tally::LeasesAndForwarding, |_| true, 145),
    (Tally::TransfersAndQuiescence, |_| true, 75),
    (Tally::TransfersAndLevels, |_| true, 80),
    (Tally::TransfersAndEpochs, |_| true, 95),
    (Tally::TransfersAndRollback, |_| true, 78),
    (Tally::TransfersAndForwarding, |_| true, 323),
    (Tally::QuiescenceAndLevels, |_| true, 28),
    (Tally::QuiescenceAndEpochs, |_| true, 25),
    (Tally::QuiescenceAndRollback, |_| true, 13),
    (Tally::QuiescenceAndForwarding, |_| true, 86),
    (Tally::LevelsAndEpochs, |_| true, 23),
    (Tally::LevelsAndRollback, |_| true, 33),
    (Tally::LevelsAndForwarding, |_| true, 86),
    (Tally::EpochsAndRollback, |_| true, 28),
    (Tally::EpochsAndForwarding, |_| true, 110),
    (Tally::RollbackAndForwarding, |_| true, 86),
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
