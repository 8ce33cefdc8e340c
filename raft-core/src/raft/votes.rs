//! The votes that a candidate or pre-candidate has collected.

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::collections::inserted;
use crate::membership::Configuration;
use crate::message::VoteDecision;
use crate::types::Member;

/// The members that granted a vote, and whether each of them compared the logs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Votes(BTreeMap<Member, VoteDecision>);

impl Votes {
    /// The candidate's own vote.
    pub(crate) fn of_candidate(candidate: Member, decision: VoteDecision) -> Votes {
        Votes(inserted([(candidate, decision)]))
    }

    /// Adds a vote, which may be a repeated one. A vote with compared logs replaces one without, and never the reverse: if the
    /// voter's disk is damaged later, the voter has still compared the logs, and a repaired voter compares them again.
    pub(crate) fn insert(&mut self, voter: Member, decision: VoteDecision) {
        match decision {
            VoteDecision::Refused => {}
            VoteDecision::Granted => {
                self.0.insert(voter, decision);
            }
            VoteDecision::GrantedUnchecked | VoteDecision::GrantedByCopy => {
                self.0.entry(voter).or_insert(decision);
            }
        }
    }

    /// Whether these votes elect a leader.
    pub(crate) fn elect(&self, configuration: &Configuration) -> bool {
        configuration.elects(|member| self.0.get(&member).copied().unwrap_or(VoteDecision::Refused))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Member, VoteDecision)> {
        self.0.iter().map(|(voter, decision)| (*voter, *decision))
    }
}
