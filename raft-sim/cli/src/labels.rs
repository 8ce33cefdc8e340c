//! What tables call effects and measures. Their names in the library are keys of JSON files, so those can't
//! change; a label stands in where a name needs explaining.

use raft_sim_world::counts::{COUNTS, Tally};
use raft_sim_world::measures::Measure;

const LABELS: &[(Tally, &str)] = &[
    (Tally::Messages, "messages reassembled and handled"),
    (Tally::Reordered, "datagrams reordered"),
    (Tally::BurstAfterClog, "datagrams delayed by a clogged link"),
    (Tally::BurstAfterHold, "datagrams delayed by message kind"),
    (Tally::LateToLeader, "datagrams delivered to a leader with growing delay"),
    (Tally::AnsweredAgain, "responses of an earlier term delivered to a leader or candidate"),
    (Tally::SnapshotAgain, "snapshot chunks delivered to a node with a newer snapshot"),
    (Tally::DroppedNoise, "datagrams lost during the liveness phase"),
    (Tally::DroppedBadLink, "datagrams dropped: a bad link in the healed quorum"),
    (Tally::DroppedForEver, "datagrams dropped: outside the healed quorum"),
    (Tally::CrashInTransfer, "crashes during a long snapshot transfer"),
    (Tally::Seals, "idle journal seals"),
    (Tally::ClocksSetBack, "backward clock jumps"),
    (Tally::ClocksSetBackFar, "backward clock jumps of 100 election timeouts or more"),
    (Tally::DiskTimeByBytes, "microseconds of disk time due to limited bandwidth"),
    (Tally::Rot, "sectors corrupted"),
    (Tally::RotZeros, "sectors zeroed"),
    (Tally::RotUnnoticed, "sectors corrupted under a running node"),
    (Tally::RotSkipped, "corruptions skipped because the quorum needs the disk"),
    (Tally::RotNoticed, "corruptions that recovery detected"),
    (Tally::RotRead, "corruptions that stopped a running node"),
    (Tally::SetBacks, "disk rollbacks"),
    (Tally::SetBacksSkipped, "rollbacks skipped because of damaged disks or a replaced member"),
    (Tally::SetBacksNoticed, "rollbacks that the node detected"),
    (Tally::SetBacksWithoutLoss, "rollbacks that lost nothing that another member had seen"),
    (Tally::SetBacksUnnoticed, "rollbacks that the replying members could not detect"),
    (Tally::ChunksLoaded, "snapshot chunks read back"),
    (Tally::TransfersOfTen, "snapshot transfers of ten or more chunks begun"),
    (Tally::TransfersInterrupted, "snapshot transfers of ten or more chunks interrupted by a crash"),
    (Tally::TransfersFinished, "snapshot transfers of ten or more chunks installed"),
    (Tally::OpsTimedOut, "attempts that timed out"),
    (Tally::OpsRetried, "retries"),
    (Tally::StaleReads, "stale reads under a lease, with clock drift beyond its bound"),
    (Tally::HandoversAsked, "leadership transfers requested"),
    (Tally::StepDownsAsked, "step-downs requested"),
    (Tally::HandoversRefused, "leadership transfers refused"),
    (Tally::HandoversDone, "leadership transfers done"),
    (Tally::HandoversStalled, "leadership transfers begun by a leader with a stalled disk"),
    (Tally::Successions, "leadership transfers done in the healed quorum"),
    (Tally::WipesSkipped, "wipes skipped because the quorum needs the disk"),
    (Tally::FellQuiet, "leaders of an idle cluster that became quiescent"),
    (Tally::WokenByClients, "quiescent nodes that a request woke"),
    (Tally::WokenByPeers, "quiescent nodes that a message woke"),
    (Tally::WokenByOperator, "quiescent nodes that the operator woke"),
    (Tally::QuietLeadersLost, "quiescent leaders lost, and replaced at the next request"),
    (Tally::FoundedAnew, "clusters rebuilt from one survivor"),
    (Tally::GrownAgain, "rebuilt clusters that added members"),
    (Tally::EpochsOver, "lost members that restarted, and learned that their epoch is over"),
    (Tally::CalmLooks, "progress checks in calm periods of the fault phase"),
    (Tally::LateVoters, "new voters unaware of their promotion when the faults ended"),
    (Tally::Outages, "long outages before the liveness phase"),
    (Tally::CoreSmallerThanCluster, "liveness phases in which only a quorum was healed"),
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
    LABELS.iter().chain(COUNTS).find(|(other, _)| *other == tally).map_or("", |(_, label)| label)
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
