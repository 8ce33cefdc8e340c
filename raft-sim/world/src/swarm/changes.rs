//! Changes of the members at the worst moments, which independent faults hardly ever meet.

use super::{Spec, one_in};
use crate::choices::Draw;
use crate::schedule::{Change, Deception, Fault, FaultKind, Shape, Target, kinds};

/// Adds them to the faults of a run with an operator.
pub(super) fn draw(setup: &mut Spec, d: &mut Draw<'_>) {
    across_rollbacks(setup, d);
    let (to_damaged, at_old_leader) = (one_in(d, 4), one_in(d, 2));
    let timeout = setup.settings.election_timeout;
    for number in 0..4 {
        let at = timeout * (16 * number + d.between(4, 12));
        if to_damaged {
            to_damaged_voter(setup, at, d);
        }
        // The operator asks such a leader for the members when the fault ends.
        if at_old_leader && setup.settings.lease_drift_ppm.is_none() {
            let what = FaultKind::StaleLeader(Deception::SlowClock(8));
            setup.add_fault(at + 8 * timeout, 6 * timeout, what);
        }
    }
}

/// A member is added between the copy of a disk and its return.
fn across_rollbacks(setup: &mut Spec, d: &mut Draw<'_>) {
    let duration = 8 * setup.settings.election_timeout;
    let mut changes = Vec::new();
    for fault in setup.faults.iter_mut().filter(|fault| matches!(fault.what, FaultKind::SetBack(_))).take(8) {
        fault.duration = fault.duration.max(duration);
        let what = FaultKind::Change(Change::AddVoter(d.below(16) as u8));
        changes.push(Fault { at: fault.at + 1, duration, what });
    }
    setup.faults.append(&mut changes);
}

/// The operator wants a node as the only voter whose disk is damaged, and that gets no entries. Then it thinks better of it.
fn to_damaged_voter(setup: &mut Spec, at: u64, d: &mut Draw<'_>) {
    let (timeout, node) = (setup.settings.election_timeout, 1u16 << d.below(setup.voters.into()));
    let cut = (0..setup.nodes()).map(|from| node & !(1 << from)).collect();
    let messages = 1 << kinds::APPEND | 1 << kinds::CHUNK;
    setup.add_fault(at, timeout / 8, FaultKind::Rot(Target::Nodes(node), 2 | d.below(1 << 32) << 8));
    setup.add_fault(at, 6 * timeout, FaultKind::Partition { shape: Shape::Kinds, cut, messages });
    setup.add_fault(at + 3 * timeout, timeout, FaultKind::Change(Change::To { voters: node, learners: 0 }));
    setup.add_fault(at + 5 * timeout, 1, FaultKind::CancelChange);
}

/// Some runs begin so: the state of the first node is wrong, and too few others run to outvote it. Then the operator makes those the only voters.
pub(super) fn draw_around_wrong_state(setup: &mut Spec, d: &mut Draw<'_>) {
    if setup.voters < 3 || setup.spares > 0 || setup.lives > 1 || !one_in(d, 8) {
        return;
    }
    let (all, up) = ((1u16 << setup.voters) - 1, (1u16 << (setup.voters / 2 + 1)) - 1);
    setup.settings.digest_every = d.between(2, 6);
    super::membership::make_room(setup);
    setup.open_with([
        (1, 20, FaultKind::Pause(Target::Nodes(all & !up))),
        (6, 1, FaultKind::Diverge(Target::Nodes(1), d.below(1 << 62))),
        (12, 8, FaultKind::Change(Change::To { voters: up & !1, learners: 1 })),
        (22, 6, FaultKind::Change(Change::To { voters: all, learners: 0 })),
    ]);
}
