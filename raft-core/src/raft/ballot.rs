//! The term, the vote and the abstention of a node. They change only here, and each change goes into the next write.

use core::ops::Deref;

use serde::{Deserialize, Serialize};

use super::Node;
use crate::heard::FORGOTTEN_CANDIDATE;
use crate::types::{Member, Term};
use crate::write::HardState;

/// A hard state that other modules can only read.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Ballot(HardState);

impl Ballot {
    pub(super) fn restored(hard_state: HardState) -> Ballot {
        Ballot(hard_state)
    }
}

impl Deref for Ballot {
    type Target = HardState;

    #[inline(always)]
    fn deref(&self) -> &HardState {
        &self.0
    }
}

impl Node {
    /// Begins a term, in which this node has not voted.
    pub(super) fn enter_term(&mut self, term: Term) {
        assert!(term > self.hard_state.term, "terms only grow");
        self.note_next_term(term);
        self.hard_state.0.term = term;
        self.hard_state.0.vote = None;
        self.durability.hard_state_changed(true);
        self.update_stored_grant();
    }

    pub(super) fn vote_for(&mut self, candidate: Member) {
        assert!(self.hard_state.vote.is_none(), "a node has one vote in a term");
        self.hard_state.0.vote = Some(candidate);
        self.durability.hard_state_changed(false);
    }

    /// The disk may have lost a vote of this term, so nobody gets another one.
    pub(super) fn forfeit_vote(&mut self) {
        if self.hard_state.vote.is_none() {
            self.vote_for(FORGOTTEN_CANDIDATE);
        }
    }

    /// The log has all that this node has promised.
    pub(super) fn set_whole(&mut self) {
        self.hard_state.0.copied = false;
        self.set_abstaining(false);
    }

    pub(super) fn set_abstaining(&mut self, abstaining: bool) {
        self.hard_state.0.abstaining = abstaining;
        self.durability.hard_state_changed(false);
    }
}
