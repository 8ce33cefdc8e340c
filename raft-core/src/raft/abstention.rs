//! A node abstains after its disk lost data that the node had promised, until its peers have repaired it. Such a node does not
//! campaign, and can't compare logs. Its vote counts only where another voter is sure to have compared them
//! ([`Configuration::elects`](crate::Configuration::elects)).
//!
//! 1. Recovery finds damage, and makes an abstaining hard state durable before it cuts the log. Or the log looks whole, and another member
//!    or the node's own store shows that it is not.
//! 2. The node requests the last index of its leader's log. The leader's term is at least the node's durable term, so the
//!    leader's log holds every committed entry that the node ever acknowledged: that index is the target.
//! 3. Once the log is durable through the target, and a leader has confirmed it that far, a write ends the abstention. Votes wait
//!    for that write like for any other.
//!
//! The node acknowledges nothing before it has a target, and acknowledges the target only after that write. So a leader knows from
//! acknowledgements who could be elected, and gives the cluster to nobody else.
//!
//! The node does not compare the remainder of its log either, because its last entry may be one that no other node ever
//! had. Its answer says that the vote is unchecked, and the candidate decides whether the vote counts, because the
//! damaged node may have lost the configuration in force. The argument needs a joint configuration for every change of
//! voters: a majority of two voters and a majority of three may share only one node. `tests/explore.rs` finds a
//! violation as soon as a voter is added without one, and `raft-core/tests/all/abstaining_votes.rs` as soon as one more
//! unchecked vote counts.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::follower::Follower;
use super::leader::Leader;
use super::{Node, Raft, Sender};
use crate::message::{Abstention, AbstentionAnswer, Message};
use crate::types::{Index, Instant, Member, Term};
use crate::write::WriteNumber;

/// The repair of this node's disk in this boot. Invariant: one is under way while the hard state abstains or is that of a copy, unless the node is about to stop.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Repair {
    abstaining: Option<Box<Abstaining>>,
    /// The write that ended the abstention; zero if there was none.
    write: WriteNumber,
}

impl Repair {
    pub(super) fn new(is_needed: bool) -> Repair {
        Repair { abstaining: is_needed.then(Box::default), write: WriteNumber(0) }
    }

    pub(super) fn under_way(&self) -> Option<&Abstaining> {
        self.abstaining.as_deref()
    }

    /// There is a new term. A target is an index in the log of one leader, so the next leader is asked again.
    pub(super) fn forget_target(&mut self) {
        if self.abstaining.as_ref().is_some_and(|abstaining| abstaining.target.is_some()) {
            self.abstaining = Some(Box::default());
        }
    }

    /// Whether this write has ended the abstention.
    pub(super) fn has_ended_with(&self, write: WriteNumber) -> bool {
        self.write == write
    }

    /// The node goes on abstaining until it has started again.
    pub(super) fn give_up(&mut self) {
        self.abstaining = None;
    }
}

/// The state of a damaged node's repair.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Abstaining {
    /// When the last question was sent; none if the next one is due.
    asked: Option<Instant>,
    /// The repair is complete when the log reaches this index.
    pub(super) target: Option<Index>,
}

impl Raft {
    /// At a start: the host has proof that the log has lost a committed entry of this term. Only a leader of that term or a later one can repair it.
    pub(crate) fn abstain(&mut self, term: Term) {
        if !self.node.hard_state.abstaining {
            self.node.set_abstaining(true);
            self.node.repair.abstaining = Some(Box::default());
        }
        if term > self.node.hard_state.term {
            self.use_up_vote(term);
        }
    }
}

impl Node {
    /// The next question to the leader.
    pub(super) fn poll_abstention(&mut self, leader: Member) -> Option<(Member, Message)> {
        let abstaining = self.repair.abstaining.as_ref()?;
        if abstaining.target.is_some() || abstaining.asked.is_some() {
            return None;
        }
        let round = self.next_question();
        self.repair.abstaining = Some(Box::new(Abstaining { asked: Some(self.now), target: None }));
        Some((leader, Message::Abstention(Abstention { term: self.hard_state.term, round })))
    }

    /// Marks a question as due again if it was not answered in time.
    pub(super) fn tick_abstention(&mut self) {
        let due = self.abstention_deadline().is_some_and(|at| at <= self.now);
        if let Some(abstaining) = &mut self.repair.abstaining
            && due
        {
            abstaining.asked = None;
        }
    }

    pub(super) fn abstention_deadline(&self) -> Option<Instant> {
        let abstaining = self.repair.abstaining.as_ref()?;
        if abstaining.target.is_some() {
            return None;
        }
        abstaining.asked.map(|at| at.plus(self.config.retransmit_after))
    }

    /// Whether acknowledgements may leave: an abstention has its target, and its end is durable.
    pub(super) fn may_acknowledge(&self) -> bool {
        self.repair.abstaining.as_ref().is_none_or(|abstaining| abstaining.target.is_some())
            && self.durability.is_durable_through(self.repair.write)
    }

    /// The log agrees with a leader's through `confirmed`. Ends the abstention if that repairs the log.
    pub(super) fn end_abstention(&mut self, confirmed: Index) {
        let repaired = confirmed.min(self.durability.log_durable());
        let target = self.repair.abstaining.as_ref().and_then(|abstaining| abstaining.target);
        if target.is_some_and(|target| repaired >= target) {
            self.end_repair();
        }
    }

    /// The log has all committed entries again.
    pub(super) fn end_repair(&mut self) {
        assert!(
            (self.hard_state.abstaining || self.hard_state.copied) && self.set_back.is_none(),
            "a repair is of a damage that was marked at the start"
        );
        self.repair.abstaining = None;
        self.set_whole();
        // A disk that was set back may lack a vote of this term. The term has its leader, so nobody needs another vote.
        self.forfeit_vote();
        self.repair.write = self.durability.hard_state_write();
    }
}

impl Leader {
    /// A damaged node requests the index that its log must reach to be repaired.
    pub(super) fn handle_abstention(&mut self, node: &mut Node, from: Sender, m: &Abstention) {
        let last = node.log.last().index;
        self.note_restart(from);
        if let Some(peer) = self.peer_mut(from.member) {
            peer.repaired_at = last;
        }
        let answer = AbstentionAnswer { term: node.hard_state.term, round: m.round, last };
        node.hold(node.durability.term_write(), &from, Message::AbstentionAnswer(answer));
    }
}

impl Follower {
    pub(super) fn handle_abstention_answer(&self, node: &mut Node, from: Sender, m: &AbstentionAnswer) {
        if self.leader.is_none_or(|leader| leader.member != from.member) {
            return;
        }
        // Each question of this boot and term came after the damage. On a long link, later ones have left before its answer comes.
        if let Some(abstaining) = &mut node.repair.abstaining
            && m.round <= node.questions
        {
            abstaining.target.get_or_insert(m.last);
            node.end_abstention(self.confirmed);
        }
    }
}
