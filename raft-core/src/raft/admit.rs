//! Checks whether a message is for this node.

use super::recall::SKIPPED_BOOTS;
use super::{Raft, Sender};
use crate::error::Violation;
use crate::heard::Heard;
use crate::message::{Envelope, Message, MessageClass};
use crate::types::{Boot, Nonce, Span, Term};
use crate::write::Identity;

impl Raft {
    /// Checks that a message is addressed to this node in this cluster and, if it is a reply, to this boot.
    ///
    /// `Ok(false)` means that the message must be dropped, for example because it replies to a request from before a
    /// restart.
    ///
    /// # Errors
    /// The message is for another cluster, epoch or member, or its sender, boot or term is impossible.
    #[inline]
    pub(crate) fn admit(&mut self, envelope: &Envelope) -> Result<bool, Violation> {
        let Identity { cluster, epoch, member } = self.node.identity;
        if envelope.cluster != cluster || envelope.from == member {
            return Err(Violation::Misaddressed);
        }
        if envelope.epoch != epoch {
            self.handle_other_epoch(envelope);
            return Err(Violation::Misaddressed);
        }
        if envelope.to != member {
            return Err(Violation::Misaddressed);
        }
        self.check_term(envelope.message.term())?;
        if envelope.message.is_answer() && envelope.to_boot != self.node.boot {
            return Ok(false);
        }
        if let Message::RecallAnswer(m) = &envelope.message {
            self.check_heard(&m.heard)?;
        }
        // Candidates and leaders are never refused, since this node's configuration may be old. Neither are answers: this node asked.
        // A member that has started asks whoever it knows.
        let is_request = envelope.message.class() == MessageClass::Request;
        let is_named = || self.node.configuration().names(envelope.from);
        if is_request && !is_named() && self.node.configuration().member(envelope.from.id).is_some() {
            return Err(Violation::Stranger(envelope.from));
        }
        if !self.node.promises.has_heard_all(envelope) && is_named() {
            return self.take_news(envelope);
        }
        Ok(true)
    }

    /// Notes the boot and the promises of a member. If that boot is new, it first learns what was heard of the ones before.
    /// Returns whether the message is handled.
    #[cold]
    fn take_news(&mut self, envelope: &Envelope) -> Result<bool, Violation> {
        let before = self.node.promises.of(envelope.from).copied();
        self.note_boot(envelope)?;
        self.node.promises.note_message(envelope);
        // The answer to a question will do, unless it comes so late that the node has reached that term again.
        let is_answered =
            |heard: &Heard| matches!(&envelope.message, Message::Recall(m) if heard.term <= m.term);
        let is_news =
            |heard: &Heard| heard.boot < envelope.from_boot && heard.term > Term(0) && !is_answered(heard);
        let Some(before) = before.filter(|heard| is_news(heard) && self.node.recall_timeout() > Span(0))
        else {
            return Ok(true);
        };
        self.node.tell(Sender { member: envelope.from, boot: envelope.from_boot }, Nonce(0), before);
        // If the sender has lost committed entries, its entries stop this node, and a node that has stopped sends nothing.
        Ok(!matches!(envelope.message, Message::Append(_)))
    }

    /// What others say of this node has the limits of what they say of themselves, since its disk keeps that: the others must still answer its
    /// next boot.
    fn check_heard(&self, heard: &Heard) -> Result<(), Violation> {
        let (member, known, seen) = (self.node.identity.member, self.node.boot, heard.boot);
        if seen.0 > known.0.saturating_add(Boot::AHEAD_MAX - SKIPPED_BOOTS - 1) {
            return Err(Violation::ImpossibleBoot { member, known, seen });
        }
        self.check_term(heard.term)
    }

    fn check_term(&self, term: Term) -> Result<(), Violation> {
        let is_possible =
            term <= Term::MAX && term.0 <= self.node.hard_state.term.0.saturating_add(Term::AHEAD_MAX);
        if is_possible { Ok(()) } else { Err(Violation::ImpossibleTerm(term)) }
    }

    /// Notes the boot of a member. A member that speaks with a boot that another one has replaced learns that: it may be a second
    /// process on a copy of the first one's disk.
    #[cold]
    fn note_boot(&mut self, envelope: &Envelope) -> Result<(), Violation> {
        let (_, present) = self.node.configurations.latest();
        let noted = self.node.promises.note_boot(envelope.from, envelope.from_boot, present);
        if let Err(Violation::BootWentBack { .. }) = noted {
            if let Message::Recall(_) = envelope.message {
                return Ok(()); // It asks about just that.
            }
            // What a member has heard of this node is true, even if its own disk is an old one.
            if let Message::RecallAnswer(m) = &envelope.message
                && self.node.stopped.is_none()
            {
                self.rouse(false);
                self.stop_if_set_back(envelope.from, m);
            }
            self.node.tell_heard(Sender { member: envelope.from, boot: envelope.from_boot }, Nonce(0));
        }
        noted
    }
}
