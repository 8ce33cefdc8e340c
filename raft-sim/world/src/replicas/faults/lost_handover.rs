//! The requests of a removed leader to its successor are lost.

use raft_core::message::Message;

use super::Host;

/// Links that lose datagrams lose all requests of a removed leader to its successor, in every other term. The others still answer such a
/// leader, so only its own timer makes it step down. By chance alone, one of its many requests would arrive.
pub(super) fn loses_handover(host: &mut Host<'_, '_>, leader: usize, message: &Message) -> bool {
    let is_lost = matches!(message, Message::TimeoutNow(request) if request.term.0.is_multiple_of(2))
        && host.env.setup.network.loss_ppm > 0
        && !host.env.is_closing()
        && host.scene().is_removed(leader);
    if is_lost {
        host.env.struck = host.env.struck.max(host.env.now);
        host.env.counts.hit("requests of a removed leader to its successor lost");
    }
    is_lost
}
