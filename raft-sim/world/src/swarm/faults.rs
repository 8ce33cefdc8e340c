//! Draws the schedule of faults. Each kind has a stream of its own, so that a new kind changes no other one.

use super::Capabilities;
use super::{Mode, Setup, one_in, partitions};
use crate::choices::{Choices, Draw};
use crate::schedule::{Change, Deception, Fault, FaultKind, Shape, Target};

/// The longest schedule, whatever the intensities are.
const FAULTS_MAX: usize = 600;
/// The most requests of one kind that the operator makes.
const REQUESTS_MAX: usize = 60;

/// A kind of fault, or of request of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Kill,
    PowerLoss,
    KillThenPowerLoss,
    ClusterPowerLoss,
    Pause,
    Slow,
    ClockJump,
    DiskStall,
    SyncError,
    WriteError,
    DiskFull,
    Partition(Shape),
    Clog,
    Hold,
    Snapshot,
    /// The leader is cut off, while the others compact their logs.
    Overtake,
    StaleLeader,
    OldAnswers,
    StateDamage,
    Transfer,
    Change,
    /// The leader is cut off just after it was asked for a change.
    CutOffChange,
}

/// Each kind with its shortest mean gap and its longest mean duration, both in hundredths of an election timeout.
const KINDS: [(Kind, u64, u64); 28] = [
    (Kind::Kill, 300, 300),
    (Kind::PowerLoss, 300, 300),
    (Kind::KillThenPowerLoss, 500, 300),
    (Kind::ClusterPowerLoss, 1_500, 200),
    (Kind::Pause, 300, 400),
    (Kind::Slow, 500, 1_000),
    (Kind::ClockJump, 500, 1),
    (Kind::DiskStall, 400, 300),
    (Kind::SyncError, 500, 200),
    (Kind::WriteError, 800, 200),
    (Kind::DiskFull, 1_000, 400),
    (Kind::Partition(Shape::Isolate), 500, 600),
    (Kind::Partition(Shape::Halves), 500, 600),
    (Kind::Partition(Shape::OneWay), 500, 600),
    (Kind::Partition(Shape::Bridge), 800, 800),
    (Kind::Partition(Shape::Ring), 800, 800),
    (Kind::Partition(Shape::Leader), 500, 500),
    (Kind::Partition(Shape::Kinds), 500, 600),
    (Kind::Clog, 200, 300),
    (Kind::Hold, 200, 400),
    (Kind::Snapshot, 200, 1),
    (Kind::Overtake, 300, 800),
    (Kind::StaleLeader, 500, 400),
    (Kind::OldAnswers, 500, 400),
    (Kind::StateDamage, 300, 1),
    (Kind::Transfer, 400, 300),
    (Kind::Change, 300, 2_000),
    (Kind::CutOffChange, 1_000, 600),
];

/// The faults of a setup, in order of time.
pub(super) fn draw(
    setup: &Setup,
    mode: Mode,
    has_operator: bool,
    can: &Capabilities,
    choices: &mut Choices,
) -> Vec<Fault> {
    let (hundredth, mut faults) = (setup.election_timeout / 100, Vec::new());
    for (number, (kind, gap, longest)) in (0..).zip(KINDS) {
        let d = &mut choices.open("schedule", number);
        let is_request = matches!(kind, Kind::Transfer | Kind::Change | Kind::CutOffChange);
        let is_on = (mode.is_on(d) || kind == Kind::Change) && (has_operator || !is_request);
        if !is_on || !kind.is_possible(setup.nodes(), can) {
            continue;
        }
        // If all kinds are on at once, each one is rarer. Otherwise the cluster would never complete anything.
        let rarity = if mode == Mode::Everything && !is_request { 2 } else { 1 };
        let mean_gap = rarity * hundredth * d.log_uniform(gap, gap * if is_request { 16 } else { 30 });
        let mean_duration = hundredth * d.log_uniform(1, longest);
        let mut at = d.exponential(mean_gap);
        for _ in 0..if is_request { REQUESTS_MAX } else { FAULTS_MAX } {
            if at >= setup.horizon {
                break;
            }
            let duration = match kind.timeouts_min() {
                0 => 1 + d.exponential(mean_duration),
                timeouts => hundredth * d.between(100 * timeouts, longest),
            };
            faults.push(Fault { at, duration, what: kind.draw(setup, can, d) });
            faults.extend(kind.companion(at, duration));
            at += 1 + d.exponential(mean_gap);
        }
    }
    faults.sort_by_key(|fault| fault.at);
    faults.truncate(FAULTS_MAX);
    faults
}

#[allow(clippy::wildcard_enum_match_arm, reason = "most kinds need nothing special")]
impl Kind {
    fn is_possible(self, nodes: u8, can: &Capabilities) -> bool {
        match self {
            Kind::Partition(Shape::Bridge | Shape::Ring) => nodes >= 4,
            Kind::StaleLeader | Kind::OldAnswers => nodes >= 3,
            Kind::Overtake => nodes >= 3 && can.snapshots,
            Kind::Partition(_) | Kind::Clog | Kind::Hold => nodes >= 2,
            Kind::StateDamage => nodes >= 2 && can.fetches_snapshots,
            Kind::Snapshot => can.snapshots,
            Kind::Transfer => can.transfers,
            Kind::Change | Kind::CutOffChange => can.changes_members,
            _ => true,
        }
    }

    /// It has no effect in fewer election timeouts, because the other nodes wait for up to two before they campaign.
    fn timeouts_min(self) -> u64 {
        match self {
            Kind::StaleLeader | Kind::OldAnswers => 2,
            Kind::CutOffChange => 3,
            _ => 0,
        }
    }

    /// The second fault of a kind that consists of two.
    fn companion(self, at: u64, duration: u64) -> Option<Fault> {
        let everywhere = FaultKind::Snapshot(Target::Nodes(u16::MAX));
        match self {
            Kind::Overtake => Some(Fault { at: at + duration * 3 / 4, duration: 1, what: everywhere }),
            Kind::CutOffChange => Some(Fault { at: at + 1, duration, what: isolate_leader() }),
            _ => None,
        }
    }

    /// Draws what a fault of this kind does.
    fn draw(self, setup: &Setup, can: &Capabilities, d: &mut Draw<'_>) -> FaultKind {
        let nodes = u64::from(setup.nodes());
        let (is_aimed, node) = (one_in(d, 4), d.below(nodes) as u8);
        let several = d.below(1 << nodes) as u16 | 1 << node;
        let [one, some] =
            [1 << node, several].map(|nodes| if is_aimed { Target::Leader } else { Target::Nodes(nodes) });
        let mut message = || 1 << d.below(can.messages.len().max(1) as u64);
        match self {
            Kind::Kill => FaultKind::Kill(some),
            Kind::PowerLoss => FaultKind::PowerLoss(some),
            Kind::KillThenPowerLoss => FaultKind::KillThenPowerLoss(one),
            Kind::ClusterPowerLoss => FaultKind::ClusterPowerLoss,
            Kind::Pause => FaultKind::Pause(one),
            Kind::Slow => FaultKind::Slow(one, d.between(2, 61) as u32),
            Kind::ClockJump => FaultKind::ClockJump(one, d.below(4 * setup.election_timeout)),
            Kind::DiskStall => FaultKind::DiskStall(one),
            Kind::SyncError => FaultKind::SyncError(one),
            Kind::WriteError => FaultKind::WriteError(one),
            Kind::DiskFull => FaultKind::DiskFull(one),
            Kind::Partition(Shape::Leader) | Kind::Overtake => isolate_leader(),
            Kind::Partition(shape) => {
                let messages = if shape == Shape::Kinds { message() | message() } else { u32::MAX };
                FaultKind::Partition { shape, cut: partitions::draw(shape, nodes, d), messages }
            }
            Kind::Clog => FaultKind::Clog {
                from: node,
                to: ((u64::from(node) + d.between(1, nodes - 1)) % nodes) as u8,
            },
            Kind::Hold => {
                let messages = message();
                FaultKind::Hold { from: if one_in(d, 2) { (1 << nodes) - 1 } else { several }, messages }
            }
            Kind::Snapshot => FaultKind::Snapshot(some),
            Kind::StaleLeader => {
                FaultKind::StaleLeader(if one_in(d, 2) { Deception::LateAnswers } else { Deception::Pause })
            }
            Kind::OldAnswers => FaultKind::OldAnswers,
            Kind::StateDamage => FaultKind::StateDamage(one),
            Kind::Transfer => FaultKind::Transfer(one_in(d, 2).then_some(node)),
            Kind::Change | Kind::CutOffChange => FaultKind::Change(match d.below(11) {
                0..=2 => Change::AddVoter(node),
                3 => Change::AddLearner(node),
                4 | 5 => Change::Remove(node),
                6 => Change::Replace(node),
                7 => Change::Demote(node),
                8 => Change::RemoveLeader,
                _ => Change::To {
                    voters: several,
                    learners: (d.below(1 << nodes) & d.below(1 << nodes)) as u16 & !several,
                },
            }),
        }
    }
}

fn isolate_leader() -> FaultKind {
    FaultKind::Partition { shape: Shape::Leader, cut: Vec::new(), messages: u32::MAX }
}
