//! A node that has started from a copy of its files. The copy may be current, as after a move to a new disk, or it may
//! lack votes and entries. The rollback check (`recall.rs`) cannot decide that, because the witness may be down, or may
//! have restarted before it stored what it had heard. So the node assumes the worst, in two ways:
//!
//! - **Its vote counts only where it can do no harm.** It compares logs and campaigns as usual, but marks its vote as
//!   that of a copy. See [`Configuration::elects`].
//! - **It follows no leader that may have been deposed.** It may have forgotten a later term in which it helped to commit
//!   entries, and would then help a stale leader to replace them. So it first asks the others for their terms. It needs
//!   as many answers as would elect a leader without its own vote, because those members include one of every majority
//!   that it was ever part of. The leader's own configuration decides, since that of the copy may be old.
//!
//! The node is then repaired like a damaged one (`abstention.rs`), which clears the mark in its hard state. Winning an
//! election clears the mark too.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::recall::NAMED_MAX;
use super::{Node, Raft};
use crate::membership::Configuration;
use crate::message::{Message, MessageClass, RecallAnswer, VoteDecision};
use crate::types::{Instant, Member, Term};

/// What a copy has learned from the other members in this boot, until it follows a leader.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct TermSurvey {
    /// The members that have answered, each with its configuration.
    answers: Vec<(Member, Configuration)>,
    /// The highest term in the answers.
    term: Term,
    to_ask: Vec<Member>,
    ask_again: Instant,
}

impl TermSurvey {
    pub(super) fn note_answer(&mut self, from: Member, answer: &RecallAnswer) {
        self.term = self.term.max(answer.term);
        self.answers.retain(|(member, _)| *member != from);
        if self.answers.len() < NAMED_MAX {
            self.answers.push((from, (*answer.configuration).clone()));
        }
    }

    /// The next member to ask.
    pub(super) fn poll_question(&mut self) -> Option<Member> {
        self.to_ask.pop()
    }

    fn configuration_of(&self, member: Member) -> Option<&Configuration> {
        self.answers.iter().find(|(of, _)| *of == member).map(|(_, configuration)| configuration)
    }

    /// Whether the answers would show any term in which this leader was deposed.
    fn is_complete(&self, me: Member, leader: Member) -> bool {
        let worth = |member| match self.configuration_of(member) {
            Some(_) => VoteDecision::Granted,
            None if member == me => VoteDecision::GrantedUnchecked,
            None => VoteDecision::Refused,
        };
        self.configuration_of(leader).is_some_and(|configuration| configuration.elects(worth))
    }

    /// Asks the voters that have not answered. The leader is asked again too, because its configuration may have changed.
    fn ask(&mut self, me: Member, leader: Member) {
        let voters =
            self.configuration_of(leader).into_iter().flat_map(|it| it.members().filter(|m| it.is_voter(*m)));
        let silent = voters.filter(|voter| voter.id != me.id && self.configuration_of(*voter).is_none());
        self.to_ask = silent.chain([leader]).collect();
    }
}

impl Raft {
    /// Whether a copy handles this message. A leader's heartbeats repeat the questions, so the survey needs no timer.
    #[cold]
    pub(super) fn admits_as_copy(&mut self, from: Member, message: &Message) -> bool {
        let node = &mut self.node;
        let is_of_leader =
            message.class() == MessageClass::Replication && message.term() >= node.hard_state.term;
        let Some(survey) = node.survey.as_mut().filter(|_| is_of_leader) else { return true };
        let me = node.identity.member;
        if survey.term > message.term() {
            // The sender is then told that its term is over.
            let term = survey.term;
            self.adopt_term(term);
            return true;
        }
        if survey.is_complete(me, from) {
            node.survey = None;
            return true;
        }
        if survey.ask_again <= node.now {
            survey.ask_again = node.now.plus(node.config.heartbeat_interval);
            survey.ask(me, from);
        }
        false
    }
}

impl Node {
    /// The vote that this node grants after it has compared the logs.
    pub(super) fn compared_vote(&self) -> VoteDecision {
        if self.hard_state.copied { VoteDecision::GrantedByCopy } else { VoteDecision::Granted }
    }

    /// This node has been elected, which proves that its log has all committed entries.
    pub(super) fn trust_elected_copy(&mut self) {
        if self.hard_state.copied {
            self.survey = None;
            self.end_repair();
        }
    }
}
