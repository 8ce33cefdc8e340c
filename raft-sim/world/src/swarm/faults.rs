//! Draws the schedule. Each kind of fault has a stream of its own, so that a new kind changes no old schedule.

use super::{Mode, Setup};
use crate::choices::{Choices, Draw};
use crate::schedule::{self, Deception, Fault, FaultKind, MESSAGE_KINDS, Shape, Target};

/// The longest schedule, whatever the intensities are.
const FAULTS_MAX: usize = 600;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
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
}

/// Each kind with the shortest mean gap and the longest mean duration, both in hundredths of an election timeout.
const KINDS: [(Kind, u64, u64); 36] = [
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
    (Kind::Rot, 800, 100),
    (Kind::Isolate, 500, 600),
    (Kind::Halves, 500, 600),
    (Kind::OneWay, 500, 600),
    (Kind::Bridge, 800, 800),
    (Kind::Ring, 800, 800),
    (Kind::Leader, 500, 500),
    (Kind::Kinds, 500, 600),
    (Kind::Clog, 200, 300),
    (Kind::Hold, 200, 400),
    (Kind::RotUnnoticed, 300, 1),
    (Kind::Snapshot, 200, 1),
    (Kind::Overtake, 300, 800),
    (Kind::ClockBack, 500, 1),
    (Kind::StaleLeader, 500, 400),
    (Kind::OldAnswers, 500, 400),
    (Kind::ReadErrors, 500, 400),
    (Kind::Tails, 800, 1_000),
    (Kind::Forgotten, 1_000, 400),
    (Kind::SetBack, 1_000, 2_000),
    (Kind::DiskLow, 500, 300),
    (Kind::StateDamage, 300, 1),
    (Kind::LeaderGone, 500, 300),
    (Kind::LowerBounds, 500, 1),
    (Kind::Diverge, 500, 1),
];

/// The kinds of message that are held back, by the numbers of [`message_kind`](crate::schedule::message_kind). Each kind is here
/// once. Kinds of elections are here more often, since elections are rare.
const HELD_KINDS: [u8; 31] = [
    0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 2, 3,
    3, 3,
];

/// Adds faults to the operations that the setup has already. Their gaps are `thinning` times as long as usual.
pub(super) fn draw(setup: &Setup, choices: &mut Choices, thinning: u64) -> Vec<Fault> {
    let mut faults = setup.faults.clone();
    for (number, (kind, gap, duration)) in (0..).zip(KINDS) {
        let stream = choices.stream("schedule", number, 0);
        draw_kind(setup, &mut Draw::new(choices, stream), (kind, gap * thinning, duration), &mut faults);
    }
    schedule::sort(&mut faults);
    faults.truncate(FAULTS_MAX);
    faults
}

fn draw_kind(
    setup: &Setup,
    d: &mut Draw<'_>,
    (kind, gap, duration): (Kind, u64, u64),
    faults: &mut Vec<Fault>,
) {
    let hundredth = setup.settings.election_timeout / 100;
    let on = d.below(2) == 1;
    let gap_mean = hundredth * d.log_uniform(gap, gap * 30);
    let duration_mean = hundredth * d.log_uniform(1, duration);
    let possible = match kind {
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
        | Kind::ReadErrors => true,
    };
    let on = match setup.mode {
        Mode::Swarm => on,
        Mode::Everything => true,
        Mode::Control | Mode::Losses | Mode::Jam => false,
    };
    // If all kinds are on at once, each one is rarer. Otherwise the cluster would never complete anything.
    let gap_mean = if setup.mode == Mode::Everything { gap_mean * 2 } else { gap_mean };
    if !on || !possible {
        return;
    }
    let before = faults.len();
    let mut at = d.exponential(gap_mean);
    // In half of the runs, the first leaders already have tails, so that even the very first entry conflicts.
    if kind == Kind::Tails && d.below(2) == 1 {
        at = 0;
    }
    while at < setup.horizon && faults.len() - before < FAULTS_MAX {
        // An aimed fault needs an election and a write, and the other nodes wait for up to two timeouts before they campaign.
        // A copy of a disk must be old enough to lack something.
        let is_aimed = matches!(
            kind,
            Kind::StaleLeader | Kind::OldAnswers | Kind::Tails | Kind::Forgotten | Kind::SetBack
        );
        let duration =
            if is_aimed { hundredth * d.between(200, duration) } else { 1 + d.exponential(duration_mean) };
        let what = draw_what(setup, d, kind);
        faults.push(Fault { at, duration, what });
        at += 1 + d.exponential(gap_mean);
    }
}

fn draw_what(setup: &Setup, d: &mut Draw<'_>, kind: Kind) -> FaultKind {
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
    }
}

/// How far a clock is set back. One clock in four goes back so far that a node that waits for it to catch up waits for the rest
/// of the run.
fn set_back(setup: &Setup, d: &mut Draw<'_>, number: u64) -> u64 {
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
