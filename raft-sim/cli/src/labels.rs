//! What tables call effects and measures. Their names in the library are keys of JSON files, so those can't
//! change; a label stands in where a name needs explaining.

use raft_sim_world::counts::{EFFECTS, Effect, TALLIES, Tally};
use raft_sim_world::measures::Measure;

const LABELS: &[(Effect, &str)] = &[
    (Effect::Messages, "messages reassembled and handled"),
    (Effect::Reordered, "datagrams reordered"),
    (Effect::BurstAfterClog, "datagrams delayed by a clogged link"),
    (Effect::BurstAfterHold, "datagrams delayed by message kind"),
    (Effect::LateToLeader, "datagrams delivered to a leader with growing delay"),
    (Effect::AnsweredAgain, "responses of an earlier term delivered to a leader or candidate"),
    (Effect::SnapshotAgain, "snapshot chunks delivered to a node with a newer snapshot"),
    (Effect::DroppedNoise, "datagrams lost during the liveness phase"),
    (Effect::DroppedBadLink, "datagrams dropped: a bad link in the healed quorum"),
    (Effect::DroppedForEver, "datagrams dropped: outside the healed quorum"),
    (Effect::CrashInTransfer, "crashes during a long snapshot transfer"),
    (Effect::Seals, "idle journal seals"),
    (Effect::ClocksSetBack, "backward clock jumps"),
    (Effect::ClocksSetBackFar, "backward clock jumps of 100 election timeouts or more"),
    (Effect::DiskTimeByBytes, "microseconds of disk time due to limited bandwidth"),
    (Effect::Rot, "sectors corrupted"),
    (Effect::RotZeros, "sectors zeroed"),
    (Effect::RotUnnoticed, "sectors corrupted under a running node"),
    (Effect::RotSkipped, "corruptions skipped because the quorum needs the disk"),
    (Effect::RotNoticed, "corruptions that recovery detected"),
    (Effect::RotRead, "corruptions that stopped a running node"),
    (Effect::SetBacks, "disk rollbacks"),
    (Effect::SetBacksSkipped, "rollbacks skipped because of damaged disks or a replaced member"),
    (Effect::SetBacksNoticed, "rollbacks that the node detected"),
    (Effect::SetBacksWithoutLoss, "rollbacks that lost nothing that another member had seen"),
    (Effect::SetBacksUnnoticed, "rollbacks that the replying members could not detect"),
    (Effect::ChunksLoaded, "snapshot chunks read back"),
    (Effect::TransfersOfTen, "snapshot transfers of ten or more chunks begun"),
    (Effect::TransfersInterrupted, "snapshot transfers of ten or more chunks interrupted by a crash"),
    (Effect::TransfersFinished, "snapshot transfers of ten or more chunks installed"),
    (Effect::OpsTimedOut, "attempts that timed out"),
    (Effect::OpsRetried, "retries"),
    (Effect::StaleReads, "stale reads under a lease, with clock drift beyond its bound"),
    (Effect::ChangesSkipped, "membership changes skipped because of damaged disks"),
    (Effect::HandoversAsked, "leadership transfers requested"),
    (Effect::StepDownsAsked, "step-downs requested"),
    (Effect::HandoversRefused, "leadership transfers refused"),
    (Effect::HandoversDone, "leadership transfers done"),
    (Effect::HandoversStalled, "leadership transfers begun by a leader with a stalled disk"),
    (Effect::Successions, "leadership transfers done in the healed quorum"),
    (Effect::WipesSkipped, "wipes skipped because the quorum needs the disk"),
    (Effect::FellQuiet, "leaders of an idle cluster that became quiescent"),
    (Effect::WokenByClients, "quiescent nodes that a request woke"),
    (Effect::WokenByPeers, "quiescent nodes that a message woke"),
    (Effect::WokenByOperator, "quiescent nodes that the operator woke"),
    (Effect::QuietLeadersLost, "quiescent leaders lost, and replaced at the next request"),
    (Effect::FoundedAnew, "clusters rebuilt from one survivor"),
    (Effect::GrownAgain, "rebuilt clusters that added members"),
    (Effect::EpochsOver, "lost members that restarted, and learned that their epoch is over"),
    (Effect::CalmLooks, "progress checks in calm periods of the fault phase"),
    (Effect::LateVoters, "new voters unaware of their promotion when the faults ended"),
    (Effect::Outages, "long outages before the liveness phase"),
    (Effect::CoreSmallerThanCluster, "liveness phases in which only a quorum was healed"),
];

pub(crate) fn of_effect(effect: Effect) -> &'static str {
    LABELS.iter().chain(EFFECTS).find(|(other, _)| *other == effect).map_or("", |(_, label)| label)
}

const TALLY_LABELS: &[(Tally, &str)] = &[
    (Tally::FoundedInChaos, "forced bootstraps during the faults"),
    (Tally::FoundedWithLoss, "forced bootstraps that lost committed entries"),
    (Tally::GrownAtLast, "voters added to the healed quorum"),
    (Tally::LongWorks, "batches of a detached state machine that took longer than an election timeout"),
    (Tally::BackupsRestored, "recovery tests that restored a backup"),
    (Tally::CopiesRestored, "recovery tests that forced a bootstrap from a copy of a disk"),
    (Tally::CopiesSalvaged, "recovery tests that kept more entries than a normal start would"),
    (Tally::RestoresRepeated, "recovery tests interrupted by a crash"),
    (Tally::WalkCalms, "fault-free periods of random walks in which the cluster settled"),
    (
        Tally::WalkLinkCalms,
        "fault-free periods of random walks in which a pair of links delivered everything",
    ),
];

pub(crate) fn of_tally(tally: Tally) -> &'static str {
    TALLY_LABELS.iter().chain(TALLIES).find(|(other, _)| *other == tally).map_or("", |(_, label)| label)
}

/// The label of a measure, with the meaning of 100 %.
pub(crate) fn of_measure(measure: Measure) -> &'static str {
    match measure {
        Measure::SlowestAnswer => "slowest response with a reachable leader, % of the expected time",
        Measure::EntriesAgain => "entry bytes retransmitted without a fault, % of the bound",
        Measure::Messages => "messages without a fault, % of the bound",
        Measure::ReadAgain => "bytes read again from disk, % of the bound",
        Measure::Overflow => "bytes that a full link dropped, % of the bound",
        Measure::Throughput => "throughput before loss / after recovery, % of the bound of 2",
        Measure::Memory => "memory of a node, % of the bound",
        Measure::FirstLeader => "time to the first leader without a fault, % of an election timeout",
        Measure::LeaderAfterHealing => "time to a leader of the healed quorum, % of an election timeout",
        Measure::VainElections => "failed elections at startup and after the faults, 100 for each",
        Measure::NeedlessCampaigns => "campaigns in a healed quorum that had a leader, 100 for each",
        Measure::Transfers => "snapshot transfers begun, % of those installed",
    }
}
