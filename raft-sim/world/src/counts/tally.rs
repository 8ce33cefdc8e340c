//! Further counts, since [`Effect`](super::Effect) is frozen. They are public only for the command line, and are no part of the API.

macro_rules! tallies {
    ($($variant:ident $name:literal),* $(,)?) => {
        /// Something that happened in a run, and is no [`Effect`](super::Effect).
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        #[allow(missing_docs)] // The names in reports say it.
        pub enum Tally { $($variant),* }

        /// The tallies in order, by their names in reports.
        pub const TALLIES: &[(Tally, &str)] = &[$((Tally::$variant, $name)),*];
    };
}

// Each one has a row in `cli/floors/wider.rs`.
tallies! {
    LongLinks "runs with round trips above 100 ms",
    FarLinks "runs with far nodes",
    Reroutes "routes that changed for good",
    DefaultSettings "runs with the default settings",
    VariedStarts "starts with other settings than those of the other members",
    LongCommands "commands of 16 KiB and more applied",
    SteadyCommands "commands of clients that do not wait",
    CaughtUp "followers that caught up from a snapshot under steady writes",
    CaughtUpByLog "followers that caught up from the log under steady writes",
    Rejoined "nodes that started after the healing, and waited for entries",
    LargeClusters "runs with more than 7 voters",
    SlowRestores "states that took long to restore",
    WrongLeaders "wrong states of a leader that followers ask for",
    SnapshotsTooLong "snapshots longer than their limit",
    FullAtStart "starts that a full disk ended",
    SecondDamagedStates "states damaged while another one was",
    DamagedLeadersStopped "leaders that stopped because nobody could send them a state",
    WrongStatesCopied "wrong states that a snapshot brought back or spread",
    FoundedInChaos "clusters founded anew in the chaos",
    FoundedWithLoss "clusters founded anew without some committed entries",
    BackupsRestored "drills that restored a backup",
    CopiesRestored "drills that forced a bootstrap from a copy of a disk",
    CopiesSalvaged "drills that kept more than a start would find",
    RestoresRepeated "attempts of drills that a crash ended",
    ReturnsWithoutFounder "lost members that came back and did not reach the founder",
    LeadersCutOff "leaders cut off for ever at the end, and replaced",
    ExpiriesChecked "answers that a session has expired, checked against the model",
    ChangesAtOldLeaders "membership changes asked of a leader that was replaced",
    SecondDamages "disks damaged again before their repair",
    DamagedSetBack "damaged disks replaced by an older copy",
    GrownAtLast "voters added to the healed core",
    FoundingLearners "runs with founding learners",
    TransfersUnderLoad "last transfers under steady writes",
    SteadyQueries "queries of clients that do not wait",
    SlowCommands "commands that took long to apply",
    LongWorks "works of a detached state machine that took longer than an election timeout",
    RefusedForPace "commands refused because a state machine was behind",
    StoresResumed "starts that went on from a state on disk",
    StoresRepaired "starts with a state on disk that did not fit the log",
    StoresLost "states on disk that were lost",
    StoreFaults "processes that a fault of their store ended",
    StatesCopied "copies of a state on disk that were written for a follower",
    DisksTooSmall "operations for which a disk was too small",
    DirectoryErrors "operations on a directory that failed",
    TornSectors "sectors that were written half",
    RuinedDisks "starts refused for a lost identity or hard state",
    SilentLosses "losses that nothing on the disk shows",
    DamagedBackups "disks replaced by a damaged copy",
    LatePromises "promises that arrived after a rollback of their sender",
    WrongAnswers "answers from a wrong state",
    FarPriorities "runs with a preferred voter that is too far away",
    SnapshotsPutOff "snapshots that a host put off for lack of room",
    RacingSnapshots "incoming snapshots that waited for the node's own",
    LongSegments "runs with segments of the default size",
    LeasesAndTransfers "runs with leases and transfers",
    LeasesAndQuiescence "runs with leases and quiescence",
    LeasesAndLevels "runs with leases and feature levels",
    LeasesAndEpochs "runs with leases and epochs",
    LeasesAndRollback "runs with leases and rollback",
    LeasesAndForwarding "runs with leases and forwarding with snapshots",
    TransfersAndQuiescence "runs with transfers and quiescence",
    TransfersAndLevels "runs with transfers and feature levels",
    TransfersAndEpochs "runs with transfers and epochs",
    TransfersAndRollback "runs with transfers and rollback",
    TransfersAndForwarding "runs with transfers and forwarding with snapshots",
    QuiescenceAndLevels "runs with quiescence and feature levels",
    QuiescenceAndEpochs "runs with quiescence and epochs",
    QuiescenceAndRollback "runs with quiescence and rollback",
    QuiescenceAndForwarding "runs with quiescence and forwarding with snapshots",
    LevelsAndEpochs "runs with feature levels and epochs",
    LevelsAndRollback "runs with feature levels and rollback",
    LevelsAndForwarding "runs with feature levels and forwarding with snapshots",
    EpochsAndRollback "runs with epochs and rollback",
    EpochsAndForwarding "runs with epochs and forwarding with snapshots",
    RollbackAndForwarding "runs with rollback and forwarding with snapshots",
}
