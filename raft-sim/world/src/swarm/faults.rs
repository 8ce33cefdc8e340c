//! Draws the schedule. Each kind of fault has a stream of its own, so that a new kind changes no old schedule.

use super::catalogue::{self, Kind};
use super::{Mode, Spec};
use crate::choices::{Choices, Draw};
use crate::schedule::{self, Fault};

/// The longest schedule, whatever the intensities are.
const FAULTS_MAX: usize = 600;

/// Each kind with the shortest mean gap and the longest mean duration, both in hundredths of an election timeout.
pub(super) const KINDS: [(Kind, u64, u64); 36] = [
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

/// Adds faults to the operations that the setup has already.
pub(super) fn draw(setup: &Spec, choices: &mut Choices) -> Vec<Fault> {
    let mut faults = setup.faults.clone();
    for (number, (kind, gap, duration)) in (0..).zip(KINDS) {
        draw_kind(setup, &mut choices.open("schedule", number), (kind, gap, duration), &mut faults);
    }
    schedule::sort(&mut faults);
    faults.truncate(FAULTS_MAX);
    faults
}

fn draw_kind(
    setup: &Spec,
    d: &mut Draw<'_>,
    (kind, gap, duration): (Kind, u64, u64),
    faults: &mut Vec<Fault>,
) {
    let hundredth = setup.settings.election_timeout / 100;
    let on = d.below(2) == 1;
    let gap_mean = hundredth * d.log_uniform(gap, gap * 30);
    let duration_mean = hundredth * d.log_uniform(1, duration);
    let on = match setup.mode {
        Mode::Swarm => on,
        Mode::Everything => true,
        Mode::Control | Mode::Losses | Mode::Jam => false,
    };
    // If all kinds are on at once, each one is rarer. Otherwise the cluster would never complete anything.
    let gap_mean = if setup.mode == Mode::Everything { gap_mean * 2 } else { gap_mean };
    if !on || !kind.is_possible(setup) {
        return;
    }
    let mut at = d.exponential(gap_mean);
    // In half of the runs, the first leaders already have tails, so that even the very first entry conflicts.
    if kind == Kind::Tails && d.below(2) == 1 {
        at = 0;
    }
    let before = faults.len();
    while at < setup.horizon && faults.len() - before < FAULTS_MAX {
        let duration = kind.draw_duration(d, hundredth, duration, duration_mean);
        faults.push(Fault { at, duration, what: catalogue::draw(setup, d, kind) });
        at += 1 + d.exponential(gap_mean);
    }
}
