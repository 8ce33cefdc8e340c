//! Some runs begin with a few faults in an order that chance hardly ever finds. The drawn faults follow.

use super::{Mode, Spec, one_in};
use crate::choices::Draw;
use crate::schedule::{Change, Fault, FaultKind, Shape, Target};

/// The length of an opening, in election timeouts.
const TIMEOUTS: u64 = 28;

/// A fault with its beginning and its duration, in election timeouts.
type Move = (u64, u64, FaultKind);

/// Replaces the first faults of some runs.
pub(super) fn draw(setup: &mut Spec, d: &mut Draw<'_>) {
    if setup.voters < 3 || setup.lives > 1 {
        return;
    }
    let moves = match setup.spares {
        0 if one_in(d, 8) => wrong_state(setup, d),
        1.. if setup.mode == Mode::Swarm && one_in(d, 3) => unknown_leader(setup),
        _ if setup.mode == Mode::Swarm && one_in(d, 6) => racing_snapshots(setup),
        _ => return,
    };
    let timeout = setup.settings.election_timeout;
    setup.aims_from = setup.aims_from.max(TIMEOUTS * timeout);
    setup.faults.retain(|fault| fault.at > TIMEOUTS * timeout);
    let fault = |(at, duration, what): Move| Fault { at: at * timeout, duration: duration * timeout, what };
    setup.faults.extend(moves.into_iter().map(fault));
}

/// The state of the first node is wrong, and too few others run to outvote it. Then the operator makes those the only voters.
fn wrong_state(setup: &mut Spec, d: &mut Draw<'_>) -> Vec<Move> {
    let (all, up) = ((1u16 << setup.voters) - 1, (1u16 << (setup.voters / 2 + 1)) - 1);
    setup.settings.digest_every = d.between(2, 6);
    super::membership::make_room(setup);
    vec![
        (1, 20, FaultKind::Pause(Target::Nodes(all & !up))),
        (6, 1, FaultKind::Diverge(Target::Nodes(1), d.below(1 << 62))),
        (12, 8, FaultKind::Change(Change::To { voters: up & !1, learners: 1 })),
        (22, 6, FaultKind::Change(Change::To { voters: all, learners: 0 })),
    ]
}

/// The disk of the first node is copied, and returns when only a leader that the copy does not name has heard more.
fn unknown_leader(setup: &mut Spec) -> Vec<Move> {
    let (first, newcomer) = (Target::Nodes(1), setup.voters);
    // A restart of the first node would tell all members a newer boot.
    (setup.crash.action_ppm, setup.crash.disk_ppm, setup.crash.transfer_ppm) = (0, 0, 0);
    let cut = (0..setup.nodes()).map(|node| if node == 0 { (1 << setup.nodes()) - 2 } else { 1 }).collect();
    vec![
        (4, 14, FaultKind::Partition { shape: Shape::Isolate, cut, messages: u32::MAX }),
        (8, 16, FaultKind::SetBack(first)),
        (8, 6, FaultKind::Change(Change::To { voters: (2 << newcomer) - 1, learners: 0 })),
        (14, 3, FaultKind::Transfer(Some(newcomer))),
    ]
}

/// Leaders come back with a tail, and get a snapshot while they take one of their own.
fn racing_snapshots(setup: &mut Spec) -> Vec<Move> {
    // A node that has just taken a snapshot has nothing to cover by another one.
    (setup.settings.trailing_entries, setup.settings.snapshot_after_bytes) = (0, 64 << 10);
    setup.has_racing_snapshots = true;
    [4, 12, 20].map(|at| (at, 5, FaultKind::Overtake)).to_vec()
}
