//! How many seeds must reach each tally. As with effects, a hunt must reach half of the measured share.

use raft_sim_world::counts::Count;
use raft_sim_world::run::RunReport;

/// Whether a run can reach a tally. It may ask the setup, or another tally for what the deployment had.
type Needs = fn(&RunReport) -> bool;

/// A tally, when it is possible, and how many of 1,000 such seeds reached it in the measurement.
const SHARES: &[(Count, Needs, u64)] = &[
    (Count::LongLinks, |_| true, 335),
    (Count::FarLinks, |_| true, 159),
    (Count::Reroutes, |_| true, 65),
    (Count::DefaultSettings, |_| true, 325),
    (Count::VariedStarts, |_| true, 101),
    (Count::LongCommands, |_| true, 61),
    (Count::SteadyCommands, |_| true, 222),
    (Count::CaughtUp, |_| true, 88),
    (Count::CaughtUpByLog, |_| true, 33),
    (Count::Rejoined, |_| true, 73),
    (Count::LargeClusters, |_| true, 15),
    (Count::SlowRestores, |_| true, 651),
    (Count::WrongLeaders, |_| true, 17),
    (Count::SnapshotsTooLong, |_| true, 10),
    (Count::FullAtStart, |_| true, 328),
    (Count::Resumed, |_| true, 52),
    (Count::SecondDamagedStates, |_| true, 342),
    (Count::DamagedLeadersStopped, |_| true, 38),
    (Count::WrongStatesCopied, |_| true, 134),
    (Count::FoundedInChaos, |_| true, 70),
    (Count::FoundedWithLoss, |_| true, 44),
    (Count::BackupsRestored, |_| true, 125),
    (Count::CopiesRestored, |_| true, 275),
    (Count::CopiesSalvaged, |_| true, 140),
    (Count::RestoresRepeated, |_| true, 206),
    (Count::ReturnsWithoutFounder, |_| true, 24),
    (Count::LeadersCutOff, |_| true, 128),
    (Count::ExpiriesChecked, |_| true, 231),
    (Count::ChangesAtOldLeaders, |_| true, 16),
    (Count::SecondDamages, |_| true, 205),
    (Count::DamagedSetBack, |_| true, 41),
    (Count::GrownAtLast, |_| true, 52),
    (Count::FoundingLearners, |_| true, 76),
    (Count::TransfersUnderLoad, |_| true, 29),
    (Count::SteadyQueries, |_| true, 104),
    (Count::SlowCommands, |_| true, 69),
    (Count::LongWorks, |_| true, 106),
    (Count::RefusedForPace, |_| true, 50),
    (Count::StoresResumed, |_| true, 124),
    (Count::StoresRepaired, |_| true, 80),
    (Count::StoresLost, |_| true, 41),
    (Count::StoreFaults, |_| true, 64),
    (Count::StatesCopied, |_| true, 98),
    (Count::StoresAhead, |_| true, 20),
    (Count::TimesChecked, |_| true, 200),
    (Count::Releases, |_| true, 190),
    (Count::ScrubRepairs, |_| true, 160),
    (Count::ReadsAfterLoss, |_| true, 5),
    (Count::DisksTooSmall, |_| true, 49),
    (Count::DirectoryErrors, |_| true, 121),
    (Count::TornSectors, |_| true, 77),
    (Count::RuinedDisks, |_| true, 26),
    (Count::SilentLosses, |_| true, 23),
    (Count::DamagedBackups, |_| true, 35),
    (Count::LatePromises, |_| true, 22),
    (Count::WrongAnswers, |_| true, 15),
    (Count::FarPriorities, |_| true, 24),
    (Count::SnapshotsPutOff, |_| true, 4),
    (Count::RacingSnapshots, |_| true, 15),
    (Count::LongSegments, |_| true, 5),
    (Count::LinksUp, |_| true, 400),
    (Count::LinksGivenUp, |_| true, 250),
    (Count::LinksReset, |_| true, 150),
    (Count::Aimed, |_| true, 500),
    (Count::AimedAgain, |_| true, 400),
    (Count::HeldUntilFact, |_| true, 300),
    (Count::Endings, |_| true, 300),
    (Count::EndingEvents, |_| true, 300),
    (Count::Bursts, |_| true, 200),
    (Count::SharedCommands, |_| true, 150),
    (Count::LeasesAndTransfers, |_| true, 87),
    (Count::LeasesAndQuiescence, |_| true, 41),
    (Count::LeasesAndLevels, |_| true, 29),
    (Count::LeasesAndEpochs, |_| true, 40),
    (Count::LeasesAndRollback, |_| true, 29),
    (Count::LeasesAndForwarding, |_| true, 96),
    (Count::TransfersAndQuiescence, |_| true, 53),
    (Count::TransfersAndLevels, |_| true, 74),
    (Count::TransfersAndEpochs, |_| true, 115),
    (Count::TransfersAndRollback, |_| true, 74),
    (Count::TransfersAndForwarding, |_| true, 322),
    (Count::QuiescenceAndLevels, |_| true, 15),
    (Count::QuiescenceAndEpochs, |_| true, 26),
    (Count::QuiescenceAndRollback, |_| true, 17),
    (Count::QuiescenceAndForwarding, |_| true, 56),
    (Count::LevelsAndEpochs, |_| true, 27),
    (Count::LevelsAndRollback, |_| true, 23),
    (Count::LevelsAndForwarding, |_| true, 86),
    (Count::EpochsAndRollback, |_| true, 32),
    (Count::EpochsAndForwarding, |_| true, 124),
    (Count::RollbackAndForwarding, |_| true, 82),
];

/// When a tally is possible, and its measured share.
pub(crate) fn of_tally(tally: Count) -> (Needs, u64) {
    let row = SHARES.iter().find(|(own, ..)| *own == tally);
    row.map_or((|_| true, 0), |(_, needs, per_mille)| (*needs, *per_mille))
}

#[cfg(test)]
mod tests {
    use raft_sim_world::counts::TALLIES;

    use super::*;

    #[test]
    fn each_tally_has_one_share() {
        for (tally, name) in TALLIES {
            assert_eq!(SHARES.iter().filter(|(own, ..)| own == tally).count(), 1, "{name}");
            assert!(of_tally(*tally).1 <= 1_000, "{name}");
        }
    }
}
