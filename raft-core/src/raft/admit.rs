//! Checks whether a message is for this node.

use super::recall::SKIPPED_BOOTS;
use super::{Node, Raft, Sender};
use crate::error::Violation;
use crate::heard::Heard;
use crate::message::{Envelope, Message, MessageClass};
use crate::types::{Boot, Member, Nonce, Span, Term};
use crate::write::Identity;

impl Raft {
    /// Whether a message is addressed to this node, in this cluster and, if it is an answer, in this boot.
    /// `Ok(false)` means that it must be dropped, as an answer to a question of an earlier boot is.
    ///
    /// # Errors
    /// The message is for another cluster, epoch or member, or its sender, boot or term is impossible.
    #[inline]
    pub fn admit(&mut self, envelope: &Envelope) -> Result<bool, Violation> {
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
        if !self.node.has_heard_all(envelope) && is_named() {
            return self.take_news(envelope);
        }
        Ok(true)
    }

    /// Notes the boot and the promises of a member. If that boot is new, it first learns what was heard of the ones before.
    /// Returns whether the message is handled.
    #[cold]
    fn take_news(&mut self, envelope: &Envelope) -> Result<bool, Violation> {
        let before = self.node.heard_of(envelope.from).copied();
        self.note_boot(envelope)?;
        self.node.note_promise(envelope);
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
        let noted = self.node.note_boot(envelope.from, envelope.from_boot);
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

impl Node {
    /// Whether a message can tell nothing new about its sender, like nearly all: its boot and its term are known, and it is no vote.
    #[inline(always)]
    pub(super) fn has_heard_all(&self, envelope: &Envelope) -> bool {
        let heard = self.heard.iter().find(|(of, _)| *of == envelope.from);
        heard.is_some_and(|(_, heard)| {
            heard.boot == envelope.from_boot && heard.term >= envelope.message.term()
        }) && !matches!(envelope.message, Message::VoteAnswer(_))
    }

    /// Stores the highest boot of each member.
    fn note_boot(&mut self, member: Member, seen: Boot) -> Result<(), Violation> {
        match self.heard_of(member) {
            Some(Heard { boot: known, .. }) if seen < *known => {
                return Err(Violation::BootWentBack { member, known: *known, seen });
            }
            Some(Heard { boot: known, .. }) if seen.0 > known.0.saturating_add(Boot::AHEAD_MAX) => {
                return Err(Violation::ImpossibleBoot { member, known: *known, seen });
            }
            Some(heard) if seen == heard.boot => {}
            Some(heard) => {
                (heard.boot, heard.nonce) = (seen, Nonce(0));
                self.has_heard_news = true;
            }
            None if seen > Boot::FIRST_HEARD_MAX => {
                return Err(Violation::ImpossibleBoot { member, known: Boot(0), seen });
            }
            None => {
                // Members that left are forgotten, or each new incarnation would take memory for ever.
                let present = self.configurations.last();
                self.heard.retain(|(of, _)| present.is_some_and(|(_, present)| present.names(*of)));
                self.heard.push((member, Heard { boot: seen, ..Heard::default() }));
                self.has_heard_news = true;
            }
        }
        Ok(())
    }
}
