//! How many seeds must reach each tally. As with effects, a hunt must reach half of the measured share.

use raft_sim_world::counts::Tally;
use raft_sim_world::run::RunReport;

/// Whether a run can reach a tally. It may ask the setup, or another tally for what the deployment had.
type Needs = fn(&RunReport) -> bool;

/// A tally, when it is possible, and how many of 1,000 such seeds reached it in the measurement.
const SHARES: &[(Tally, Needs, u64)] = &[
    (Tally::LongLinks, |_| true, 335),
    (Tally::FarLinks, |_| true, 159),
    (Tally::Reroutes, |_| true, 65),
    (Tally::DefaultSettings, |_| true, 325),
    (Tally::VariedStarts, |_| true, 101),
    (Tally::LongCommands, |_| true, 61),
    (Tally::SteadyCommands, |_| true, 222),
    (Tally::CaughtUp, |_| true, 88),
    (Tally::CaughtUpByLog, |_| true, 33),
    (Tally::Rejoined, |_| true, 73),
    (Tally::LargeClusters, |_| true, 15),
    (Tally::SlowRestores, |_| true, 651),
    (Tally::WrongLeaders, |_| true, 17),
    (Tally::SnapshotsTooLong, |_| true, 10),
    (Tally::FullAtStart, |_| true, 328),
    (Tally::Resumed, |_| true, 52),
    (Tally::SecondDamagedStates, |_| true, 342),
    (Tally::DamagedLeadersStopped, |_| true, 38),
    (Tally::WrongStatesCopied, |_| true, 134),
    (Tally::FoundedInChaos, |_| true, 70),
    (Tally::FoundedWithLoss, |_| true, 44),
    (Tally::BackupsRestored, |_| true, 125),
    (Tally::CopiesRestored, |_| true, 275),
    (Tally::CopiesSalvaged, |_| true, 140),
    (Tally::RestoresRepeated, |_| true, 206),
    (Tally::ReturnsWithoutFounder, |_| true, 24),
    (Tally::LeadersCutOff, |_| true, 128),
    (Tally::ExpiriesChecked, |_| true, 231),
    (Tally::ChangesAtOldLeaders, |_| true, 16),
    (Tally::SecondDamages, |_| true, 205),
    (Tally::DamagedSetBack, |_| true, 41),
    (Tally::GrownAtLast, |_| true, 52),
    (Tally::FoundingLearners, |_| true, 76),
    (Tally::TransfersUnderLoad, |_| true, 29),
    (Tally::SteadyQueries, |_| true, 104),
    (Tally::SlowCommands, |_| true, 69),
    (Tally::LongWorks, |_| true, 106),
    (Tally::RefusedForPace, |_| true, 50),
    (Tally::StoresResumed, |_| true, 124),
    (Tally::StoresRepaired, |_| true, 80),
    (Tally::StoresLost, |_| true, 41),
    (Tally::StoreFaults, |_| true, 64),
    (Tally::StatesCopied, |_| true, 98),
    (Tally::StoresAhead, |_| true, 20),
    (Tally::TimesChecked, |_| true, 200),
    (Tally::Releases, |_| true, 190),
    (Tally::ScrubRepairs, |_| true, 160),
    (Tally::ReadsAfterLoss, |_| true, 5),
    (Tally::DisksTooSmall, |_| true, 49),
    (Tally::DirectoryErrors, |_| true, 121),
    (Tally::TornSectors, |_| true, 77),
    (Tally::RuinedDisks, |_| true, 26),
    (Tally::SilentLosses, |_| true, 23),
    (Tally::DamagedBackups, |_| true, 35),
    (Tally::LatePromises, |_| true, 22),
    (Tally::WrongAnswers, |_| true, 15),
    (Tally::FarPriorities, |_| true, 24),
    (Tally::SnapshotsPutOff, |_| true, 4),
    (Tally::RacingSnapshots, |_| true, 15),
    (Tally::LongSegments, |_| true, 5),
    (Tally::LinksUp, |_| true, 400),
    (Tally::LinksGivenUp, |_| true, 250),
    (Tally::LinksReset, |_| true, 150),
    (Tally::Aimed, |_| true, 500),
    (Tally::Storms, |_| true, 400),
    (Tally::StormEvents, |_| true, 400),
    (Tally::Strikes, |_| true, 400),
    (Tally::Lags, |_| true, 400),
    (Tally::HeldUntilFact, |_| true, 300),
    (Tally::Endings, |_| true, 300),
    (Tally::EndingEvents, |_| true, 300),
    (Tally::TrialStarts, |_| true, 300),
    (Tally::TrialStartEvents, |_| true, 300),
    (Tally::LatePolls, |_| true, 300),
    (Tally::Recordings, |_| true, 70),
    (Tally::LogsReplayed, |_| true, 70),
    (Tally::Migrations, |_| true, 300),
    (Tally::AskedForRoom, |_| true, 200),
    (Tally::LostAfterFact, |_| true, 300),
    (Tally::DamageDrills, |_| true, 400),
    (Tally::Walks, |_| true, 900),
    (Tally::WalkInputs, |_| true, 900),
    (Tally::WalkElections, |_| true, 900),
    (Tally::WalkRestores, |_| true, 900),
    (Tally::WalkLosses, |_| true, 900),
    (Tally::WalkCalms, |_| true, 900),
    (Tally::WalkLinkCalms, |_| true, 900),
    (Tally::WalkRequests, |_| true, 900),
    (Tally::WalkReplays, |_| true, 500),
    (Tally::WalkFalseStarts, |_| true, 500),
    (Tally::WalkFloods, |_| true, 500),
    (Tally::WalkAudits, |_| true, 500),
    (Tally::WalkDrills, |_| true, 500),
    (Tally::WalkEarlyTicks, |_| true, 500),
    (Tally::WalkFlawedCommands, |_| true, 500),
    (Tally::WalksWithoutQuorum, |_| true, 50),
    (Tally::Rehearsals, |_| true, 400),
    (Tally::ForgedMessages, |_| true, 400),
    (Tally::RehearsedStops, |_| true, 400),
    (Tally::RecordingsSpoiled, |_| true, 40),
    (Tally::ForeignFiles, |_| true, 200),
    (Tally::HardStatesRuined, |_| true, 200),
    (Tally::LaterFormats, |_| true, 100),
    (Tally::ReadErrorsInDrills, |_| true, 300),
    (Tally::WrongSources, |_| true, 100),
    (Tally::CopiesInOnePass, |_| true, 50),
    (Tally::QuickStorms, |_| true, 639),
    (Tally::OverwritesUndone, |_| true, 338),
    (Tally::Bursts, |_| true, 200),
    (Tally::SharedCommands, |_| true, 150),
    (Tally::LeasesAndTransfers, |_| true, 87),
    (Tally::LeasesAndQuiescence, |_| true, 41),
    (Tally::LeasesAndLevels, |_| true, 29),
    (Tally::LeasesAndEpochs, |_| true, 40),
    (Tally::LeasesAndRollback, |_| true, 29),
    (Tally::LeasesAndForwarding, |_| true, 96),
    (Tally::TransfersAndQuiescence, |_| true, 53),
    (Tally::TransfersAndLevels, |_| true, 74),
    (Tally::TransfersAndEpochs, |_| true, 115),
    (Tally::TransfersAndRollback, |_| true, 74),
    (Tally::TransfersAndForwarding, |_| true, 322),
    (Tally::QuiescenceAndLevels, |_| true, 15),
    (Tally::QuiescenceAndEpochs, |_| true, 26),
    (Tally::QuiescenceAndRollback, |_| true, 17),
    (Tally::QuiescenceAndForwarding, |_| true, 56),
    (Tally::LevelsAndEpochs, |_| true, 27),
    (Tally::LevelsAndRollback, |_| true, 23),
    (Tally::LevelsAndForwarding, |_| true, 86),
    (Tally::EpochsAndRollback, |_| true, 32),
    (Tally::EpochsAndForwarding, |_| true, 124),
    (Tally::RollbackAndForwarding, |_| true, 82),
];

/// When a tally is possible, and its measured share.
pub(crate) fn of_tally(tally: Tally) -> (Needs, u64) {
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
