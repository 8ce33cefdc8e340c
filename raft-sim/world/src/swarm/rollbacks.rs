//! Rollbacks that matter. Faults that are drawn one by one hardly ever meet in these ways.

use super::catalogue::split;
use super::{Mode, Spec, one_in};
use crate::choices::Draw;
use crate::schedule::{Change, FaultKind, Shape, Target};

/// Only a bare majority has the newest entries, one of its members loses them, and the others of it are away for a while.
/// A state on disk survives the rollback of its directory, which gives more cases.
pub(super) fn draw(setup: &mut Spec, d: &mut Draw<'_>) {
    if setup.voters < 3 || !one_in(d, if setup.is_on_disk { 4 } else { 12 }) {
        return;
    }
    let (voters, timeout) = (u64::from(setup.voters), setup.settings.election_timeout);
    let first = d.below(voters);
    let set =
        |places: std::ops::Range<u64>| places.fold(0, |set, place| set | 1 << ((first + place) % voters));
    let majority = voters / 2 + 1;
    let (restored, informed, behind) = (set(0..1), set(1..majority), set(majority..voters));
    let nodes = u64::from(setup.nodes());
    let apart =
        |side| FaultKind::Partition { shape: Shape::Halves, cut: split(nodes, side), messages: u32::MAX };
    let (copied, age) = (timeout * d.between(4, 16), timeout * d.between(6, 16));
    let (end, away) = (copied + age - 1, timeout * d.between(2, 24));
    // The other faults begin when this one has had its effect.
    setup.faults.retain(|fault| fault.at > end + away + 4 * timeout);

    setup.add_fault(copied, age, FaultKind::SetBack(Target::Nodes(restored)));
    setup.add_fault(copied, age, apart(behind));
    match d.below(4) {
        0 => setup.add_fault(end, away, FaultKind::Kill(Target::Nodes(informed))),
        // The restored machine is the first one after a power cut.
        1 => setup.add_fault(end, away, FaultKind::PowerLoss(Target::Nodes(informed | behind))),
        _ => setup.add_fault(end, away, apart(informed)),
    }
}

/// The disk of the first node is copied, and returns when only a leader that the copy does not name has heard more.
pub(super) fn draw_unknown_leader(setup: &mut Spec, d: &mut Draw<'_>) {
    if setup.voters < 3 || setup.spares == 0 || setup.lives > 1 || setup.mode != Mode::Swarm || !one_in(d, 3)
    {
        return;
    }
    let (first, newcomer) = (Target::Nodes(1), setup.voters);
    // A restart of the first node would tell all members a newer boot.
    (setup.crash.action_ppm, setup.crash.disk_ppm, setup.crash.transfer_ppm) = (0, 0, 0);
    let cut = (0..setup.nodes()).map(|node| if node == 0 { (1 << setup.nodes()) - 2 } else { 1 }).collect();
    setup.open_with([
        (4, 14, FaultKind::Partition { shape: Shape::Isolate, cut, messages: u32::MAX }),
        (8, 16, FaultKind::SetBack(first)),
        (8, 6, FaultKind::Change(Change::To { voters: (2 << newcomer) - 1, learners: 0 })),
        (14, 3, FaultKind::Transfer(Some(newcomer))),
    ]);
}
