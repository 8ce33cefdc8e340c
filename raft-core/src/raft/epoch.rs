//! Epochs. If most voters are lost for ever, the operator founds the cluster anew from what one member has
//! ([`found_anew`](crate::journal::found_anew)), in a higher epoch. The lost members may come back from the dead. Among themselves they
//! have a majority, and would go on as a second cluster.
//!
//! So members of different epochs take nothing from each other but this: whoever speaks in an earlier epoch gets an answer, from which it
//! learns that its epoch is over. It writes that it abstains, so that it does not campaign after a restart either, and stops.
//!
//! The old cluster can commit nothing more once fewer than a majority of its voters are running.
//! `docs/explanation/design.md` states the promise and its assumptions.

use super::{Raft, Sender};
use crate::message::{Envelope, Message};
use crate::stop::StopReason;
use crate::types::Nonce;

impl Raft {
    /// A message of this cluster in another epoch. Members of an earlier one know this server by the disk that it had then.
    pub(super) fn handle_other_epoch(&mut self, envelope: &Envelope) {
        let me = self.node.identity.member;
        let is_answer = matches!(envelope.message, Message::RecallAnswer(_));
        if envelope.epoch < self.node.identity.epoch {
            // A server that waits to be added may have a wrong epoch in its directory. Only a configuration proves that one is over.
            let is_over = envelope.epoch < self.node.configuration().epoch;
            if !is_answer && is_over && envelope.to.id == me.id {
                let from = Sender { member: envelope.from, boot: envelope.from_boot };
                self.node.tell_heard(from, Nonce(0));
            }
        } else if is_answer && (envelope.to, envelope.to_boot) == (me, self.node.boot) {
            self.abstain_and_stop(StopReason::EpochOver { epoch: envelope.epoch }, self.node.boot);
        }
    }
}
