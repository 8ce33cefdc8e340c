//! What a replica did, as a breach names it.

use raft_core::Restored;
use raft_core::message::{Envelope, Message};
use raft_sim_oracles::failure::Act;

use crate::trace::Facts;

pub(crate) fn sent(envelope: &Envelope) -> Act {
    of_message("sent", &envelope.message).other(envelope.to.id.0)
}

pub(crate) fn recovered(restored: &Restored) -> Act {
    Act::new("recovered").term(restored.hard_state().term.0).index(restored.last().index.0)
}

pub(crate) fn of_message(name: &'static str, message: &Message) -> Act {
    let (facts, mut act) = (Facts::of(message), Act::new(name));
    (act.message, act.term, act.index) = (Some(facts.name), facts.term, facts.index);
    act
}
