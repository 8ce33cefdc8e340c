//! How many seeds must reach each effect and each mark. Only seeds in which it was drawn or possible count. A hunt must reach
//! half of the measured share.
//!
//! A new effect or mark does not compile without its line here. The shares were measured over 400 seeds or more. `run` prints beside each
//! one how many of the possible seeds reached it.

mod wider;

use raft_sim_world::counts::Effect;
use raft_sim_world::marks::{Ingredient, Mark};
use raft_sim_world::schedule::{Deception, FaultKind, Shape};
use raft_sim_world::swarm::Setup;
use serde::{Deserialize, Serialize};

pub(crate) use wider::of_tally;

/// Seeds in which something was possible, and those that reached it.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Share {
    pub(crate) possible: u64,
    pub(crate) reached: u64,
}

/// If this many seeds are expected, chance leaves out half of them once in three million hunts (Chernoff: `exp(-expected / 8)`).
const EXPECTED_FOR_HALF: u64 = 120;
/// If this many seeds are expected, chance leaves out all of them once in five hundred million hunts (`exp(-expected)`).
const EXPECTED_FOR_ONE: u64 = 20;
/// If at most half of this many seeds are expected, chance gives more than all of them once in three million hunts (Chernoff:
/// `exp(-expected / 3)`).
const ALLOWED_MIN: u64 = 90;

impl Share {
    /// Adds a seed in which it was possible.
    pub(crate) fn add(&mut self, is_reached: bool) {
        self.possible += 1;
        self.reached += u64::from(is_reached);
    }

    /// Adds the seeds of another shard.
    pub(crate) fn add_all(&mut self, other: Share) {
        self.possible = self.possible.saturating_add(other.possible);
        self.reached = self.reached.saturating_add(other.reached);
    }

    /// How many seeds must reach it, if the measured share is `per_mille`; 0 while chance may decide.
    pub(crate) fn floor(self, per_mille: u64) -> u64 {
        let expected = self.possible.saturating_mul(per_mille) / 1_000;
        match expected {
            EXPECTED_FOR_HALF.. => expected / 2,
            EXPECTED_FOR_ONE.. => 1,
            _ => 0,
        }
    }

    /// How many seeds may reach it, if its ceiling is `per_mille`. A small hunt may have more than that share, since chance may decide.
    pub(crate) fn allowed(self, per_mille: u64) -> u64 {
        (self.possible.saturating_mul(per_mille) / 1_000).max(ALLOWED_MIN)
    }
}

/// Whether a seed can reach something.
type Needs = fn(&Setup) -> bool;

fn always(_: &Setup) -> bool {
    true
}

fn has_peers(setup: &Setup) -> bool {
    setup.voters > 1
}

fn is_planned(setup: &Setup, is: impl Fn(&FaultKind) -> bool) -> bool {
    setup.faults.iter().any(|fault| is(&fault.what))
}

/// Processes end, for whatever reason.
fn crashes(setup: &Setup) -> bool {
    let crash = &setup.crash;
    let is_crash = |what: &FaultKind| {
        matches!(
            what,
            FaultKind::Kill(_)
                | FaultKind::PowerLoss(_)
                | FaultKind::KillThenPowerLoss(_)
                | FaultKind::ClusterPowerLoss
                | FaultKind::SyncError(_)
                | FaultKind::WriteError(_)
                | FaultKind::Rot(..)
                | FaultKind::StateDamage(_)
                | FaultKind::Forgotten
                | FaultKind::SetBack(_)
                | FaultKind::Retire(_)
                | FaultKind::CutOffChange(_)
        )
    };
    crash.action_ppm > 0 || crash.disk_ppm > 0 || is_planned(setup, is_crash)
}

fn rots_a_disk(what: &FaultKind) -> bool {
    matches!(what, FaultKind::Rot(..) | FaultKind::RotUnnoticed(..) | FaultKind::Forgotten)
}

/// Something on a disk decays, and the other members can repair it.
fn rots(setup: &Setup) -> bool {
    has_peers(setup) && (is_planned(setup, rots_a_disk) || sets_back(setup))
}

/// Successive leaders have tails that no other node has.
fn has_tails(setup: &Setup) -> bool {
    is_planned(setup, |what| matches!(what, FaultKind::Tails))
}

fn snapshots(setup: &Setup) -> bool {
    let is_asked = |what: &FaultKind| matches!(what, FaultKind::Snapshot(_) | FaultKind::StateDamage(_));
    setup.settings.snapshot_after_bytes < u64::MAX || is_planned(setup, is_asked)
}

/// Disks are set back to an older state.
fn sets_back(setup: &Setup) -> bool {
    is_planned(setup, |what| matches!(what, FaultKind::SetBack(_)))
}

/// State machines are damaged.
fn damages_states(setup: &Setup) -> bool {
    is_planned(setup, |what| matches!(what, FaultKind::StateDamage(_)))
}

/// The state of a node is wrong, and only its digest shows it.
fn diverges(setup: &Setup) -> bool {
    is_planned(setup, |what| matches!(what, FaultKind::Diverge(..)))
}

/// Disks are lost.
fn wipes(setup: &Setup) -> bool {
    is_planned(setup, |what| matches!(what, FaultKind::Wipe(_) | FaultKind::CutOffChange(_)))
}

/// An operator changes the members.
fn changes(setup: &Setup) -> bool {
    is_planned(setup, |what| matches!(what, FaultKind::Change(_)))
}

/// Most members are lost at the end.
fn loses_quorum(setup: &Setup) -> bool {
    setup.loses_quorum && setup.voters > 1 && setup.settings.recall_timeout > 0
}

/// Idle clusters fall quiet.
fn is_quiet(setup: &Setup) -> bool {
    // Followers with a priority stay awake.
    setup.priorities.iter().all(|priority| *priority == 0) && setup.settings.quiescence && !upgrades(setup)
}

/// The operator replaces the version of the nodes.
fn upgrades(setup: &Setup) -> bool {
    is_planned(setup, |what| matches!(what, FaultKind::Upgrade | FaultKind::Downgrade))
}

/// The leadership goes to another voter because of its priority.
fn has_priorities(setup: &Setup) -> bool {
    let voters = setup.priorities.iter().take(setup.voters.into());
    has_peers(setup) && voters.clone().max() != voters.min()
}

/// When an effect is possible, and how many of 1,000 such seeds reached it in the measurement.
pub(crate) fn of_effect(effect: Effect) -> (Needs, u64) {
    match effect {
        Effect::Elections => (always, 1000),
        Effect::Delivered => (has_peers, 1_000),
        Effect::Messages => (has_peers, 1_000),
        Effect::LongAppends => (has_peers, 691),
        Effect::CommandsOnFollowers => (|setup| has_peers(setup) && setup.settings.forwarding, 1_000),
        Effect::DuplicateDelivered => {
            (|setup| has_peers(setup) && (setup.network.duplicate_ppm > 0 || setup.network.old_ppm > 0), 981)
        }
        Effect::Reordered => (has_peers, 973),
        Effect::EarlierBoot => (crashes, 890),
        Effect::CorruptRefused => (|setup| has_peers(setup) && setup.network.corrupt_ppm > 0, 925),
        Effect::MisaddressedRefused => (|setup| has_peers(setup) && setup.network.misdirect_ppm > 0, 934),
        Effect::Violations => (crashes, 472),
        Effect::BurstAfterClog => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::Clog { .. })), 721)
        }
        Effect::BurstAfterHold => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::Hold { .. })), 583)
        }
        Effect::LateToLeader => (
            |setup| is_planned(setup, |what| matches!(what, FaultKind::StaleLeader(Deception::LateAnswers))),
            631,
        ),
        Effect::AnsweredAgain => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::OldAnswers)), 544)
        }
        Effect::SnapshotAgain => {
            (|setup| has_peers(setup) && snapshots(setup) && setup.network.old_ppm > 0, 649)
        }
        Effect::OtherClusters => (|setup| has_peers(setup) && setup.network.foreign_ppm > 0, 910),
        Effect::DroppedLoss => (|setup| has_peers(setup) && setup.network.loss_ppm > 0, 963),
        Effect::DroppedHandover => (|setup| changes(setup) && setup.network.loss_ppm > 0, 207),
        Effect::DroppedNoise => (|setup| has_peers(setup) && setup.network.noise.loss_ppm > 0, 988),
        Effect::DroppedIsolate => (
            |setup| {
                is_planned(setup, |what| matches!(what, FaultKind::Partition { shape: Shape::Isolate, .. }))
            },
            778,
        ),
        Effect::DroppedHalves => (
            |setup| {
                is_planned(setup, |what| matches!(what, FaultKind::Partition { shape: Shape::Halves, .. }))
            },
            775,
        ),
        Effect::DroppedOneWay => (
            |setup| {
                is_planned(setup, |what| matches!(what, FaultKind::Partition { shape: Shape::OneWay, .. }))
            },
            771,
        ),
        Effect::DroppedBridge => (
            |setup| {
                is_planned(setup, |what| matches!(what, FaultKind::Partition { shape: Shape::Bridge, .. }))
            },
            670,
        ),
        Effect::DroppedRing => (
            |setup| is_planned(setup, |what| matches!(what, FaultKind::Partition { shape: Shape::Ring, .. })),
            635,
        ),
        Effect::DroppedLeader => (
            |setup| {
                is_planned(setup, |what| matches!(what, FaultKind::Partition { shape: Shape::Leader, .. }))
            },
            907,
        ),
        Effect::DroppedKind => (
            |setup| {
                is_planned(setup, |what| matches!(what, FaultKind::Partition { shape: Shape::Kinds, .. }))
            },
            647,
        ),
        Effect::DroppedOvertake => (
            |setup| is_planned(setup, |what| matches!(what, FaultKind::Overtake | FaultKind::OldAnswers)),
            585,
        ),
        Effect::BytesQueued => (|setup| has_peers(setup) && setup.network.bytes_per_second > 0, 962),
        Effect::DroppedQueue => (|setup| has_peers(setup) && setup.network.bytes_per_second > 0, 74),
        Effect::DroppedUnheard => (
            |setup| is_planned(setup, |what| matches!(what, FaultKind::StaleLeader(_) | FaultKind::Tails)),
            811,
        ),
        Effect::DroppedBadLink => (|setup| setup.voters >= 3 && setup.bad_link, 493),
        Effect::DroppedForEver => (|setup| setup.voters >= 3, 678),
        Effect::DroppedDown => (crashes, 921),
        Effect::Kill => (crashes, 960),
        Effect::KillInWrite => (crashes, 394),
        Effect::PowerLoss => (crashes, 942),
        Effect::PowerLossAfterKill => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::KillThenPowerLoss(_))), 922)
        }
        Effect::ClusterPowerLoss => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::ClusterPowerLoss)), 781)
        }
        Effect::CrashAtAction => (|setup| setup.crash.action_ppm > 0, 969),
        Effect::CrashAtDiskOp => (|setup| setup.crash.disk_ppm > 0, 925),
        Effect::CrashHot => (|setup| setup.crash.action_ppm > 0, 492),
        Effect::CrashInTransfer => (|setup| has_peers(setup) && setup.crash.transfer_ppm > 0, 29),
        Effect::CrashInRecovery => (|setup| setup.crash.recovery_ppm > 0, 844),
        Effect::Restarts => (crashes, 981),
        Effect::SectorsLost => (crashes, 678),
        Effect::NamesLost => (crashes, 527),
        Effect::TornRead => (crashes, 143),
        Effect::Rewritten => (crashes, 971),
        Effect::HardStateCopyRead => (crashes, 177),
        Effect::Pauses => (
            |setup| {
                is_planned(setup, |what| {
                    matches!(what, FaultKind::Pause(_) | FaultKind::StaleLeader(Deception::Pause))
                })
            },
            795,
        ),
        Effect::SlowNodes => (|setup| is_planned(setup, |what| matches!(what, FaultKind::Slow(..))), 956),
        Effect::ClockJumps => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::ClockJump(..))), 910)
        }
        Effect::SlowClocks => (
            |setup| is_planned(setup, |what| matches!(what, FaultKind::StaleLeader(Deception::SlowClock(_)))),
            650,
        ),
        Effect::ClocksSetBack => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::ClockBack(..))), 902)
        }
        Effect::ClocksSetBackFar => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::ClockBack(..))), 555)
        }
        Effect::SlowSyncs => (|setup| setup.disk.sync_steady > 0, 1000),
        Effect::DiskTimeByBytes => (|setup| setup.disk.bytes_per_second > 0, 1000),
        Effect::SyncErrors => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::SyncError(_))), 877)
        }
        Effect::WriteErrors => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::WriteError(_))), 792)
        }
        Effect::DiskFull => (|setup| is_planned(setup, |what| matches!(what, FaultKind::DiskFull(_))), 348),
        Effect::BelowReserve => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::DiskLow(_))), 467)
        }
        Effect::RoomAgain => (|setup| is_planned(setup, |what| matches!(what, FaultKind::DiskFull(_))), 343),
        Effect::ReadErrors => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::ReadErrors(..))), 153)
        }
        Effect::ReadErrorsAtStart => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::ReadErrors(..))), 176)
        }
        // An overtaken leader receives a snapshot.
        Effect::NoRoom => (|setup| is_planned(setup, |what| matches!(what, FaultKind::Overtake)), 141),
        Effect::Stalls => (|setup| is_planned(setup, |what| matches!(what, FaultKind::DiskStall(_))), 816),
        Effect::Rot => (|setup| is_planned(setup, |what| matches!(what, FaultKind::Rot(..))), 822),
        Effect::RotZeros => (|setup| is_planned(setup, rots_a_disk), 388),
        Effect::FilesGone => (|setup| is_planned(setup, rots_a_disk), 129),
        Effect::RotUnnoticed => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::RotUnnoticed(..))), 813)
        }
        Effect::RotSkipped => (|setup| is_planned(setup, |what| matches!(what, FaultKind::Rot(..))), 631),
        Effect::RotNoticed => (|setup| is_planned(setup, rots_a_disk), 784),
        Effect::SetBacks => (sets_back, 685),
        Effect::Twins => (sets_back, 343),
        Effect::SetBacksSkipped => (sets_back, 694),
        Effect::SetBacksNoticed => (sets_back, 602),
        Effect::SetBacksWithoutLoss => (sets_back, 78),
        Effect::SetBacksUnnoticed => (sets_back, 379),
        Effect::AbstentionsEntered => (|setup| is_planned(setup, rots_a_disk), 760),
        Effect::AbstentionsCleared => (|setup| is_planned(setup, rots_a_disk), 749),
        Effect::SnapshotsAsked => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::Snapshot(_))), 936)
        }
        Effect::SnapshotsFrozen => (snapshots, 959),
        Effect::SnapshotsTaken => (snapshots, 959),
        Effect::SnapshotsRefused => (snapshots, 101),
        Effect::SnapshotsInterrupted => (snapshots, 446),
        Effect::SnapshotsDamaged => (|setup| is_planned(setup, rots_a_disk), 529),
        Effect::Orphans => (snapshots, 676),
        Effect::SegmentsRemoved => (snapshots, 745),
        Effect::Installs => (|setup| has_peers(setup) && snapshots(setup), 643),
        Effect::RestoredAtStart => (snapshots, 890),
        Effect::RestoredRunning => (|setup| has_peers(setup) && snapshots(setup), 569),
        Effect::StatesDamaged => (damages_states, 899),
        Effect::StatesReplaced => (damages_states, 780),
        Effect::StatesRebuilt => (damages_states, 572),
        Effect::EntriesLoaded => (|setup| has_peers(setup) && snapshots(setup), 495),
        Effect::ChunksLoaded => (|setup| has_peers(setup) && snapshots(setup), 649),
        Effect::LoadsLate => (has_tails, 53),
        Effect::LoadsGone => (|setup| has_peers(setup) && snapshots(setup), 163),
        Effect::LoadsDamaged => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::RotUnnoticed(..))), 164)
        }
        Effect::RotRead => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::RotUnnoticed(..))), 95)
        }
        Effect::TransfersOfTen => (|setup| has_peers(setup) && snapshots(setup), 188),
        Effect::TransfersInterrupted => (|setup| has_peers(setup) && snapshots(setup), 65),
        Effect::TransfersFinished => (|setup| has_peers(setup) && snapshots(setup), 170),
        Effect::Syncs => (always, 1_000),
        Effect::Seals => (always, 990),
        Effect::Applied => (always, 1_000),
        Effect::DigestsCompared => (|setup| has_peers(setup) && setup.settings.digest_every > 0, 532),
        Effect::OpsOk => (always, 1_000),
        Effect::OpsFailed => (always, 982),
        Effect::OpsUnknown => (always, 955),
        Effect::OpsExpired => (always, 360),
        Effect::OpsRefused => (always, 990),
        Effect::OpsLost => (always, 88),
        Effect::OpsAnsweredUnknown => (always, 842),
        Effect::OpsTimedOut => (always, 972),
        Effect::OpsRetried => (always, 967),
        Effect::OpsWithoutSession => (always, 1000),
        Effect::SessionsOpened => (always, 950),
        Effect::SessionsClosed => (|setup| !upgrades(setup), 858),
        Effect::ClosesRefused => (upgrades, 818),
        Effect::ReadsOnFollowers => (has_peers, 1000),
        Effect::ReadsByLease => (|setup| setup.settings.lease_drift_ppm.is_some(), 990),
        Effect::StaleReads => (|setup| setup.excuses_stale_reads, 40),
        Effect::ReadsOfOthers => (always, 997),
        Effect::ChangesBegun => (changes, 894),
        Effect::ChangesDone => (changes, 853),
        Effect::ChangesCancelled => (changes, 75),
        Effect::ChangesTimedOut => (changes, 30),
        Effect::ChangesCutOff => (changes, 550),
        Effect::ChangesSkipped => (changes, 0), // The operator leaves none out.
        Effect::ChangesRefusedUnderWay => (changes, 490),
        Effect::ChangesRefusedNotReady => (changes, 636),
        Effect::ChangesRefusedNoQuorum => (changes, 86),
        Effect::ChangesRefusedHandover => (changes, 227),
        Effect::CancelsRefused => (changes, 20),
        Effect::JointLeftLater => (changes, 272),
        Effect::ConfigurationsTruncated => (changes, 241),
        Effect::BackAfterRemoval => (changes, 413),
        Effect::HandoversAsked => (changes, 490),
        Effect::StepDownsAsked => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::StepDown)), 588)
        }
        Effect::LeadersReportedGone => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::LeaderGone)), 749)
        }
        Effect::SettingsChanged => {
            (|setup| is_planned(setup, |what| matches!(what, FaultKind::LowerBounds(..))), 940)
        }
        Effect::Divergences => (diverges, 906),
        Effect::DivergencesNoticed => (diverges, 212),
        Effect::HandoversRefused => (changes, 394),
        Effect::HandoversDone => (changes, 692),
        Effect::HandoversStalled => (
            |setup| setup.voters >= 3 && is_planned(setup, |what| matches!(what, FaultKind::DiskStall(_))),
            264,
        ),
        Effect::Successions => (changes, 431),
        Effect::OperationsAtNoLeader => (changes, 0),
        Effect::Upgrades => (upgrades, 723),
        Effect::Downgrades => (upgrades, 726),
        Effect::LevelsRaised => (upgrades, 646),
        Effect::LevelsLowered => (upgrades, 726),
        Effect::LevelsRefused => (upgrades, 506),
        Effect::OldVersionsStopped => (upgrades, 399),
        Effect::UnknownMessages => (upgrades, 25),
        Effect::Wiped => (wipes, 826),
        Effect::WipesSkipped => (wipes, 537),
        Effect::Strangers => (wipes, 81),
        Effect::FellQuiet => (is_quiet, 877),
        Effect::WokenByClients => (is_quiet, 907),
        Effect::WokenByPeers => (|setup| is_quiet(setup) && has_peers(setup), 913),
        Effect::WokenByOperator => (|setup| is_quiet(setup) && changes(setup), 633),
        Effect::LeadersLost => (|setup| setup.loses_leader && !is_quiet(setup) && has_peers(setup), 338),
        Effect::FoundedAnew => (loses_quorum, 965),
        Effect::GrownAgain => (|setup| loses_quorum(setup) && changes(setup), 600),
        Effect::EpochsOver => (loses_quorum, 965),
        Effect::QuietLeadersLost => (|setup| is_quiet(setup) && has_peers(setup), 378),
        Effect::CalmLooks => (always, 30),
        Effect::LateVoters => (changes, 196),
        Effect::Outages => (|setup| setup.outage > 0, 1_000),
        Effect::CoreSmallerThanCluster => (|setup| setup.voters >= 3, 678),
    }
}

/// When a mark is possible, and how many of 1,000 such seeds reached it in the measurement.
pub(crate) fn of_mark(mark: Mark, ingredient: Ingredient) -> (Needs, u64) {
    let needs: Needs = match ingredient {
        Ingredient::Alone => |setup| setup.voters == 1,
        Ingredient::Peers => |setup| has_peers(setup),
        Ingredient::Crashes => |setup| has_peers(setup) && crashes(setup),
        Ingredient::Snapshots => |setup| has_peers(setup) && snapshots(setup),
        Ingredient::Rot => rots,
        Ingredient::RotOfEven => |setup| rots(setup) && setup.voters.is_multiple_of(2),
        Ingredient::Network => |setup| has_peers(setup),
        Ingredient::Changes => changes,
        Ingredient::Priorities => has_priorities,
        Ingredient::SetBacks => sets_back,
        Ingredient::Versions => upgrades,
        Ingredient::Leases => |setup| setup.settings.lease_drift_ppm.is_some(),
    };
    let more: [(&[Mark], Needs); 8] = [
        // Hardly any other fault leads to these.
        (&[Mark::ConflictTruncatedTerms, Mark::RejectionSkipsTerm, Mark::VoteRefusedOlderTerm], has_tails),
        (&[Mark::SetBackAndChange, Mark::SetBackAndTransfer, Mark::SetBackAndRenewal], |setup| {
            sets_back(setup) && changes(setup)
        }),
        (&[Mark::SetBackAndVersions], |setup| sets_back(setup) && upgrades(setup)),
        (&[Mark::VersionsAndChange, Mark::VersionsAndTransfer, Mark::VersionsAndRenewal], |setup| {
            upgrades(setup) && changes(setup)
        }),
        (&[Mark::VersionsAndAbstention], |setup| upgrades(setup) && rots(setup)),
        (&[Mark::LeaseAndAbstention], |setup| setup.settings.lease_drift_ppm.is_some() && rots(setup)),
        (&[Mark::LeaseAndVersions], |setup| setup.settings.lease_drift_ppm.is_some() && upgrades(setup)),
        (&[Mark::LeaseInChange, Mark::LeaseInTransfer, Mark::LeaseAndRenewal], |setup| {
            setup.settings.lease_drift_ppm.is_some() && changes(setup)
        }),
    ];
    let needs = more.iter().find(|(marks, _)| marks.contains(&mark)).map_or(needs, |(_, needs)| *needs);
    let per_mille = match mark {
        Mark::ConflictTruncated => 792,
        Mark::ConflictTruncatedTerms => 389,
        Mark::BufferedJoined => 605,
        Mark::AppendKnown => 989,
        Mark::AppendOfOldTerm => 336,
        Mark::RejectionSkipsTerm => 174,
        Mark::RejectionOfGap => 968,
        Mark::CommitClamped => 978,
        Mark::CommitBeforeOwnDisk => 66, // Only below feature level 2.
        Mark::CommitBeforeFollowerDisk => 912,
        Mark::CommitOfEarlierTerm => 944,
        Mark::LeaderHeardOfHigherTerm => 253,
        Mark::LeaderLostQuorum => 864,
        Mark::CandidateFollows => 114,
        Mark::PreVoteInVain => 216,
        Mark::SplitVote => 648,
        Mark::VoteRefusedShortLog => 512,
        Mark::VoteRefusedOlderTerm => 358,
        Mark::VoteRefusedGiven => 573,
        Mark::VoteRefusedSticky => 800,
        Mark::VoteGivenAgain => 250,
        Mark::VoteAnswerDoubled => 469,
        Mark::VoteAnswerLate => 914,
        Mark::ElectedByOwnDisk => 1000,
        Mark::ElectedWithUncommitted => 944,
        Mark::TwoLeaders => 290,
        Mark::TermJumped => 730,
        Mark::ReadBeforeOwnCommit => 997,
        Mark::ReadAtOldLeader => 16,
        Mark::PeerRestarted => 935,
        Mark::AnswerToEarlierBoot => 818,
        Mark::InstalledOverTail => 492,
        Mark::InstalledUnderTail => 76,
        Mark::InstalledOnNothing => 401,
        Mark::InstalledOverSnapshot => 549,
        Mark::SnapshotUseless => 467,
        Mark::ChunkOutOfOrder => 435,
        Mark::ChunkDoubled => 304,
        Mark::TransferAnew => 139,
        Mark::AppendAtBoundary => 695,
        Mark::AbstainerAskedForVote => 729,
        Mark::AbstainerElected => 463,
        Mark::AbstainerHadTarget => 760,
        Mark::InstalledInChange => 444,
        Mark::AbstainerInChange => 207,
        Mark::LeaderCrashedInChange => 500,
        Mark::ElectedInJoint => 282,
        Mark::ElectedOutside => 34,
        Mark::HandoverByRemoved => 489,
        Mark::HandoverInChange => 386,
        Mark::WipedInChange => 234,
        Mark::ChangeAndRollback => 47,
        Mark::JointTruncated => 124,
        Mark::ToldOfRemoval => 441,
        Mark::TransferInVain => 70,
        Mark::GaveWay => 777,
        Mark::TransferAndInstallation => 62,
        Mark::TransferAndAbstention => 227,
        Mark::TransferAndRenewal => 337,
        Mark::TransferAndRollback => 103,
        Mark::InstallationAndAbstention => 591,
        Mark::InstallationAndRenewal => 413,
        Mark::InstallationAndRollback => 53,
        Mark::AbstentionAndRenewal => 289,
        Mark::AbstentionAndRollback => 69,
        Mark::RenewalAndRollback => 89,
        Mark::SetBackAndChange => 166,
        Mark::SetBackAndTransfer => 60,
        Mark::SetBackAndInstallation => 130,
        Mark::SetBackAndRenewal => 357,
        Mark::SetBackAndVersions => 343,
        Mark::VersionsAndChange => 568,
        Mark::VersionsAndTransfer => 333,
        Mark::VersionsAndInstallation => 458,
        Mark::VersionsAndAbstention => 579,
        Mark::VersionsAndRenewal => 459,
        Mark::VersionsAndRollback => 21,
        Mark::LevelTruncated => 30,
        Mark::LeaseInChange => 689,
        Mark::LeaseInTransfer => 114,
        Mark::LeaseAndInstallation => 218,
        Mark::LeaseAndAbstention => 524,
        Mark::LeaseAndRenewal => 427,
        Mark::LeaseAndVersions => 622,
        Mark::ExpiryAndChange => 235,
    };
    (needs, per_mille)
}

#[cfg(test)]
mod tests {
    use raft_sim_world::counts::EFFECTS;
    use raft_sim_world::marks::MARKS;

    use super::*;

    #[test]
    fn chance_closes_no_gate() {
        let of = |possible| Share { possible, reached: 0 };
        assert_eq!(of(1_000).floor(900), 450);
        assert_eq!(of(1_000).floor(119), 1, "too few for a half");
        assert_eq!(of(1_000).floor(19), 0, "too few for any");
        assert_eq!(of(0).floor(1_000), 0);
    }

    #[test]
    fn every_share_is_a_share_and_most_are_gated_in_a_thousand_seeds() {
        let effects = EFFECTS.iter().map(|(effect, _)| of_effect(*effect).1);
        let marks = MARKS.iter().map(|(mark, ingredient, _)| of_mark(*mark, *ingredient).1);
        let shares: Vec<u64> = effects.chain(marks).collect();
        assert!(shares.iter().all(|share| *share <= 1_000));
        let gated = shares.iter().filter(|share| Share { possible: 500, reached: 0 }.floor(**share) > 0);
        assert!(gated.count() * 10 > shares.len() * 8);
    }
}
