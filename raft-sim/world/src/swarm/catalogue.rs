//! The kinds of fault: which runs can have them, and what one of them does. Schedules draw from here.

use super::Spec;
use crate::choices::Draw;
use crate::schedule::{Change, Deception, FaultKind, MESSAGE_KINDS, Shape, Target};

/// A kind of fault, or of order of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Kill,
    PowerLoss,
    KillThenPowerLoss,
    ClusterPowerLoss,
    Pause,
    Slow,
    ClockJump,
    ClockBack,
    DiskStall,
    SyncError,
    WriteError,
    DiskFull,
    Rot,
    Isolate,
    Halves,
    OneWay,
    Bridge,
    Ring,
    Leader,
    Kinds,
    Clog,
    Hold,
    RotUnnoticed,
    Snapshot,
    Overtake,
    StaleLeader,
    OldAnswers,
    ReadErrors,
    Tails,
    Forgotten,
    SetBack,
    DiskLow,
    StateDamage,
    LeaderGone,
    LowerBounds,
    Diverge,
    Change,
    CancelChange,
    Transfer,
    Wipe,
    Retire,
    CutOffChange,
}

/// The kinds of message that are held back, by the numbers of [`message_kind`](crate::schedule::message_kind). Each kind is here
/// once. Kinds of elections are here more often, since elections are rare.
const HELD_KINDS: [u8; 31] = [
    0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 2, 3,
    3, 3,
];

impl Kind {
    /// Whether a cluster of this setup can have it.
    pub(super) fn is_possible(self, setup: &Spec) -> bool {
        match self {
            // A damaged node needs others that are undamaged.
            Kind::Rot
            | Kind::RotUnnoticed
            | Kind::Overtake
            | Kind::StaleLeader
            | Kind::OldAnswers
            | Kind::Tails
            | Kind::Forgotten => setup.nodes() >= 3,
            Kind::SetBack => setup.nodes() >= 3 && setup.settings.recall_timeout > 0,
            // With fewer voters, nobody knows whose state is wrong.
            Kind::Diverge => setup.voters >= 3 && !setup.has_changes() && setup.settings.digest_every > 0,
            Kind::Bridge | Kind::Ring => setup.nodes() >= 4,
            Kind::Isolate
            | Kind::Halves
            | Kind::OneWay
            | Kind::Leader
            | Kind::Kinds
            | Kind::Clog
            | Kind::Hold
            | Kind::LeaderGone
            | Kind::StateDamage => setup.nodes() >= 2,
            Kind::Kill
            | Kind::PowerLoss
            | Kind::KillThenPowerLoss
            | Kind::ClusterPowerLoss
            | Kind::Pause
            | Kind::Slow
            | Kind::ClockJump
            | Kind::ClockBack
            | Kind::DiskStall
            | Kind::Snapshot
            | Kind::SyncError
            | Kind::WriteError
            | Kind::DiskFull
            | Kind::DiskLow
            | Kind::LowerBounds
            | Kind::Transfer
            | Kind::ReadErrors => true,
            Kind::Change | Kind::CancelChange | Kind::Wipe | Kind::Retire | Kind::CutOffChange => {
                setup.has_changes()
            }
        }
    }

    /// Draws how long it lasts. `most` is in hundredths of an election timeout, each of which has `hundredth` microseconds.
    pub(super) fn draw_duration(self, d: &mut Draw<'_>, hundredth: u64, most: u64, mean: u64) -> u64 {
        let least = 100 * self.timeouts_least();
        if least > 0 { hundredth * d.between(least, most) } else { 1 + d.exponential(mean) }
    }

    /// It has no effect in fewer election timeouts. Most of these need an election and a write, and the other nodes wait for up to two
    /// timeouts before they campaign. A copy of a disk must be old enough to lack something.
    pub(crate) fn timeouts_least(self) -> u64 {
        let needs_election = matches!(
            self,
            Kind::StaleLeader | Kind::OldAnswers | Kind::Tails | Kind::Forgotten | Kind::SetBack
        );
        if matches!(self, Kind::Retire | Kind::CutOffChange) { 3 } else { 2 * u64::from(needs_election) }
    }
}

/// Whether leaders have leases, and the clocks keep the bound of those.
fn has_true_leases(setup: &Spec) -> bool {
    setup.settings.lease_drift_ppm.is_some() && setup.keeps_leases()
}

/// Draws what a fault of this kind does.
pub(crate) fn draw(setup: &Spec, d: &mut Draw<'_>, kind: Kind) -> FaultKind {
    let nodes = setup.nodes();
    let one = |d: &mut Draw<'_>| d.below(nodes.into()) as u8;
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others are no orders")]
    match kind {
        Kind::Change => FaultKind::Change(draw_change(nodes, one(d), d)),
        Kind::CutOffChange => FaultKind::CutOffChange(draw_change(nodes, one(d), d)),
        Kind::CancelChange => FaultKind::CancelChange,
        Kind::Retire => FaultKind::Retire(one(d)),
        Kind::Transfer => match (one(d), d.below(4)) {
            (_, 3) => FaultKind::StepDown,
            (one, _) => FaultKind::Transfer((d.below(2) == 1).then_some(one)),
        },
        Kind::Wipe => match (one(d), d.below(4)) {
            (_, 3) => FaultKind::Wipe(Target::Leader),
            (one, _) => FaultKind::Wipe(Target::Nodes(1 << one)),
        },
        _ => draw_fault(setup, d, kind),
    }
}

fn draw_change(nodes: u8, one: u8, d: &mut Draw<'_>) -> Change {
    let all = (1u64 << nodes) - 1;
    match d.below(10) {
        0..=2 => Change::AddVoter(one),
        3 => Change::AddLearner(one),
        4 => Change::Remove(one),
        5 => Change::Replace(one),
        6 => Change::Demote(one),
        7 => Change::RemoveLeader,
        // Any set. Each node is a voter, a learner or neither.
        _ => {
            let voters = d.below(all + 1) as u16 | 1 << one;
            Change::To { voters, learners: d.below(all + 1) as u16 & d.below(all + 1) as u16 & !voters }
        }
    }
}

fn draw_fault(setup: &Spec, d: &mut Draw<'_>, kind: Kind) -> FaultKind {
    let nodes = u64::from(setup.nodes());
    let all = (1u16 << nodes) - 1;
    let leader = d.below(4) == 3;
    let one = 1u16 << d.below(nodes);
    let target = if leader { Target::Leader } else { Target::Nodes(one) };
    let several = d.below(u64::from(all) + 1) as u16 | one;
    let number = d.below(1 << 62);
    let every = u32::MAX;
    match kind {
        Kind::Kill => FaultKind::Kill(if leader { target } else { Target::Nodes(several) }),
        Kind::PowerLoss => FaultKind::PowerLoss(if leader { target } else { Target::Nodes(several) }),
        Kind::KillThenPowerLoss => FaultKind::KillThenPowerLoss(target),
        Kind::ClusterPowerLoss => FaultKind::ClusterPowerLoss,
        Kind::Pause => FaultKind::Pause(target),
        Kind::Slow => FaultKind::Slow(target, 2 + (number % 60) as u32),
        Kind::ClockJump => FaultKind::ClockJump(target, number % (setup.settings.election_timeout * 4)),
        Kind::ClockBack => FaultKind::ClockBack(target, set_back(setup, d, number)),
        Kind::DiskStall => FaultKind::DiskStall(target),
        Kind::SyncError => FaultKind::SyncError(target),
        Kind::WriteError => FaultKind::WriteError(target),
        Kind::DiskFull => FaultKind::DiskFull(target),
        // Only a leader takes commands of others.
        Kind::DiskLow => FaultKind::DiskLow(if number & 1 == 1 { Target::Leader } else { target }),
        Kind::StateDamage => FaultKind::StateDamage(target),
        // Either some of the reads fail, or all of them.
        Kind::ReadErrors => FaultKind::ReadErrors(target, if number & 1 == 1 { 1_000_000 } else { 200_000 }),
        Kind::LeaderGone => FaultKind::LeaderGone,
        Kind::LowerBounds => FaultKind::LowerBounds(target, 2 + number % 63),
        Kind::Diverge => FaultKind::Diverge(target, number),
        Kind::Rot => FaultKind::Rot(target, number),
        // The leader reads its files back for the others.
        Kind::RotUnnoticed => {
            FaultKind::RotUnnoticed(if number & 1 == 1 { Target::Leader } else { target }, number >> 1)
        }
        Kind::Snapshot => FaultKind::Snapshot(if leader { target } else { Target::Nodes(several) }),
        Kind::Overtake => FaultKind::Overtake,
        Kind::StaleLeader => FaultKind::StaleLeader(match number % 3 {
            0 => Deception::LateAnswers,
            1 => Deception::Pause,
            _ if has_true_leases(setup) => Deception::Pause,
            _ => Deception::SlowClock(2 + (number >> 2) as u32 % 7),
        }),
        Kind::OldAnswers => FaultKind::OldAnswers,
        Kind::Tails => FaultKind::Tails,
        Kind::Forgotten => FaultKind::Forgotten,
        Kind::SetBack => FaultKind::SetBack(target),
        Kind::Isolate => partition(Shape::Isolate, split(nodes, one), every),
        Kind::Halves => partition(Shape::Halves, split(nodes, half(nodes, number)), every),
        Kind::OneWay => {
            // Either the links from one side to the other, but not back; or any links at random.
            let side = several & all;
            let cut = if number & 1 == 1 {
                (0..nodes).map(|node| if side >> node & 1 == 1 { all & !side } else { 0 }).collect()
            } else {
                (0..nodes)
                    .map(|node| number.rotate_right(node as u32 * 7) as u16 & all & !(1 << node))
                    .collect()
            };
            partition(Shape::OneWay, cut, every)
        }
        Kind::Bridge => partition(Shape::Bridge, bridge(nodes, number), every),
        Kind::Ring => partition(Shape::Ring, ring(nodes), every),
        Kind::Leader => partition(Shape::Leader, Vec::new(), every),
        Kind::Kinds => {
            let cut = (0..nodes).map(|node| several & !(1 << node)).collect();
            let first = (number % u64::from(MESSAGE_KINDS)) as u32;
            let second = ((number >> 8) % u64::from(MESSAGE_KINDS)) as u32;
            partition(Shape::Kinds, cut, 1 << first | 1 << second)
        }
        Kind::Clog => {
            let from = one.trailing_zeros() as u8;
            let to = ((u64::from(from) + 1 + number % (nodes - 1)) % nodes) as u8;
            FaultKind::Clog { from, to }
        }
        Kind::Hold => {
            let from = if number & 1 == 1 { all } else { several };
            let kind = HELD_KINDS[(number >> 1) as usize % HELD_KINDS.len()];
            FaultKind::Hold { from, messages: 1 << kind }
        }
        Kind::Change
        | Kind::CancelChange
        | Kind::Transfer
        | Kind::Wipe
        | Kind::Retire
        | Kind::CutOffChange => {
            unreachable!("`draw` has the orders")
        }
    }
}

/// How far a clock is set back. One clock in four goes back so far that a node that waits for it to catch up waits for the rest
/// of the run.
fn set_back(setup: &Spec, d: &mut Draw<'_>, number: u64) -> u64 {
    const HOUR: u64 = 3_600_000_000;
    let timeout = setup.settings.election_timeout;
    if number >> 60 == 3 { d.log_uniform(timeout, HOUR.max(1_000 * timeout)) } else { number % (timeout * 4) }
}

fn partition(shape: Shape, cut: Vec<u16>, messages: u32) -> FaultKind {
    FaultKind::Partition { shape, cut, messages }
}

/// Cuts a side from the rest, in both directions.
pub(super) fn split(nodes: u64, side: u16) -> Vec<u16> {
    let all = (1u16 << nodes) - 1;
    (0..nodes).map(|node| if side >> node & 1 == 1 { all & !side } else { side }).collect()
}

/// Half of the nodes, by the bits of a number.
fn half(nodes: u64, number: u64) -> u16 {
    let first = number % nodes;
    (0..nodes / 2).fold(0, |side, step| side | 1 << ((first + step) % nodes))
}

/// One node reaches both halves, which do not reach each other.
fn bridge(nodes: u64, number: u64) -> Vec<u16> {
    let middle = number % nodes;
    let mut cut = split(nodes, half(nodes, number) & !(1 << middle));
    cut[middle as usize] = 0;
    for row in &mut cut {
        *row &= !(1 << middle);
    }
    cut
}

/// Each node reaches the nearest nodes around it: with itself, they are a majority.
fn ring(nodes: u64) -> Vec<u16> {
    let reach = nodes / 4 + u64::from(nodes % 4 >= 2);
    let near = |a: u64, b: u64| {
        let step = (a + nodes - b) % nodes;
        step.min(nodes - step) <= reach
    };
    (0..nodes).map(|from| (0..nodes).filter(|to| !near(from, *to)).fold(0, |cut, to| cut | 1 << to)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_message_is_held_back_now_and_then() {
        assert!((0..MESSAGE_KINDS).all(|kind| HELD_KINDS.contains(&kind)));
        assert!(HELD_KINDS.iter().all(|kind| *kind < MESSAGE_KINDS));
    }

    #[test]
    fn in_a_ring_each_sees_a_majority_and_not_everybody() {
        for voters in [4, 5, 6, 7] {
            for (node, cut) in (0..).zip(ring(voters)) {
                let seen = voters - u64::from(cut.count_ones());
                assert!(seen * 2 > voters, "{voters} nodes: {node} sees {seen}");
                assert!(cut >> node & 1 == 0);
            }
            assert!(voters < 5 || ring(voters).iter().all(|cut| *cut != 0));
        }
    }

    #[test]
    fn a_bridge_sees_both_halves() {
        let cut = bridge(5, 3);
        assert_eq!(cut[3], 0);
        assert!(cut.iter().all(|row| row >> 3 & 1 == 0));
        assert_eq!(cut.iter().filter(|row| **row != 0).count(), 4);
    }
}
