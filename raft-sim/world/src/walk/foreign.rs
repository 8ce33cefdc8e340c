//! Messages that are meant for somebody else: for a member with the same number in another cluster or epoch, for another disk,
//! or for an earlier term.
//!
//! They are made from recent messages of our own, so that they fit the situation. A node must refuse each, without any other effect.

use raft_core::message::{Envelope, Message};
use raft_core::{ClusterId, Epoch, Incarnation, Violation};

use super::host::{Cluster, promises_in};
use super::inputs::Input;
use super::rules::{Verdict, broken};

/// A step sends at most this many messages.
const MESSAGES_MAX: usize = 8;

impl Cluster<'_> {
    pub(super) fn send_foreign_messages(&mut self, node: usize) -> Verdict {
        let recent: Vec<Envelope> = self
            .world
            .inputs
            .kept_for(node)
            .filter_map(Input::envelope)
            .take(MESSAGES_MAX)
            .cloned()
            .collect();
        let (now, member) = (self.reading(node), self.nodes[node].member);
        for mut envelope in recent.into_iter().filter(|envelope| envelope.to == member) {
            let of = match self.world.dice.below(3) {
                // Such an answer rightly tells a node that its epoch is over.
                0 if !matches!(envelope.message, Message::RecallAnswer(_)) => {
                    envelope.epoch = Epoch(envelope.epoch.0.wrapping_add(1));
                    "a later epoch"
                }
                1 => {
                    envelope.to.incarnation = Incarnation(member.incarnation.0 + 1);
                    "another disk"
                }
                _ => {
                    envelope.cluster = ClusterId(envelope.cluster.0 + 1);
                    "another cluster"
                }
            };
            let Some(replica) = self.replica_mut(node).filter(|it| it.stopping().is_none()) else { break };
            let (name, before) = (envelope.message.name(), replica.raft().status());
            // Any call runs the timers that are due.
            let is_due = replica.next_tick().is_some_and(|due| due <= now);
            let is_refused = replica.handle_message(now, envelope) == Err(Violation::Misaddressed);
            if !is_refused || (!is_due && promises_in(&replica.raft().status()) != promises_in(&before)) {
                return broken("void-message", node, &format!("takes a message {name} for {of}"));
            }
            self.world.log.counts.hit("messages for another cluster, epoch or disk");
        }
        self.poll_soon(node)
    }

    /// Each leadership numbers its rounds anew. So a late answer from an earlier term may name the round that a leader now waits for.
    pub(super) fn send_old_answers(&mut self, node: usize) -> Verdict {
        let (term, round) = self.rules.latest_round(node);
        let is_answer = |envelope: &&Envelope| matches!(envelope.message, Message::HeartbeatAnswer(_));
        let answers: Vec<Envelope> = self
            .world
            .inputs
            .kept_for(node)
            .filter_map(Input::envelope)
            .filter(is_answer)
            .take(MESSAGES_MAX)
            .cloned()
            .collect();
        for mut envelope in answers {
            // An answer promises its term, so it may name only a term in which its sender has really been.
            let sent = self.world.inputs.kept_for(node).filter_map(Input::envelope);
            let promised =
                sent.filter(|it| it.from == envelope.from).filter_map(|it| it.message.promised_term());
            let Some(earlier) = promised.filter(|promised| *promised < term).max() else { continue };
            if let Message::HeartbeatAnswer(answer) = &mut envelope.message {
                (answer.term, answer.round) = (answer.term.min(earlier), round);
            }
            self.handle(node, Input::Message(envelope))?;
        }
        Ok(())
    }
}
