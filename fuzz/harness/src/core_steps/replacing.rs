//! The host's state machine is damaged, and a snapshot of the leader replaces it in the middle of the log. Meanwhile entries come, and
//! the host is late: with the pieces of the snapshot, and with its polls.

use super::forge::{Forge, Step};
use super::host::{Host, POLLS_NOTHING};

/// The kind of step whose message is an append.
const APPEND: u8 = 10;

/// A step about a damaged state machine.
pub(super) fn perform(host: &mut Host, forge: &mut Forge, step: Step) {
    let Step([_, _, a, .., flags]) = step;
    match a % 8 {
        0 => host.request_snapshot(),
        1 => host.delays_pieces = true,
        2 => host.finish_pieces(flags),
        3 => append(host, forge, step),
        _ => replace(host, forge, step),
    }
}

/// The leader sends entries, and the host does not poll yet.
fn append(host: &mut Host, forge: &Forge, step: Step) {
    let Step([_, who, a, b, c, d, e, flags]) = step;
    host.receive(forge.message(host, Step([APPEND, who, a, b, c, d, e, flags])), POLLS_NOTHING);
}

/// The whole course: the request, a snapshot, entries that it covers and others after them. The host learns that it has all of the
/// snapshot before it polls for the entries.
fn replace(host: &mut Host, forge: &mut Forge, step: Step) {
    let Step([_, who, .., flags]) = step;
    host.request_snapshot();
    host.delays_pieces = true;
    forge.transfer = None;
    for _ in 0..1 + who % 16 {
        host.receive(forge.next_piece(host, step), 0);
    }
    append(host, forge, step);
    host.finish_pieces(flags);
}
