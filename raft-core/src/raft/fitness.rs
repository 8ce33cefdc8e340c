//! Who can serve. A long log is not enough to lead, or to be needed for each commit: the member must also apply it, and have room.
//!
//! A member is *unfit* while it receives or restores a snapshot, while its state machine is behind, and while its disk is low. A learner is
//! unfit until it has applied what was committed when it first heard a leader. It tells its leader so by a [`Claim`] of priority 0, again and again. Earlier versions send none, and ignore it.
//!
//! | the leader | goes by it so |
//! |---|---|
//! | hands over | to a fit voter. To an unfit one only if it must go, or its own state machine is behind |
//! | changes the voters | once the newcomers are fit, and a majority of the target if one is now. It leaves a fit voter, if it removes one or itself |
//! | is far behind itself, or its disk is | it hands over, if a voter is fit. So a command that takes long everywhere costs no leader |

use serde::{Deserialize, Serialize};

use super::follower::Follower;
use super::leader::Leader;
use super::role::Role;
use super::{Node, Raft};
use crate::message::{Claim, Message};
use crate::types::{Index, Member, Span};

/// How well the state machine keeps up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Lag {
    #[default]
    None,
    /// A new command would wait for the 32nd part of `proposal_timeout`.
    Behind,
    /// It would wait for an eighth and an election timeout, and the state machine has had no rest for as long. A follower that is as slow
    /// has said so by then.
    Far,
}

impl Raft {
    /// A new command would wait for the state machine for so long, and that has had no rest for so long. One that `is_new` has no pace yet.
    pub(crate) fn note_lag(&mut self, wait: Span, busy: Span, is_new: bool) {
        let (timeout, node) = (self.node.config.proposal_timeout.0, &mut self.node);
        node.lag = if wait.min(busy) > node.far() {
            Lag::Far
        } else if is_new || wait.0 > timeout / 32 {
            Lag::Behind
        } else {
            Lag::None
        };
    }

    /// Whether this node leads, and a voter has not answered it for an election timeout.
    #[doc(hidden)]
    #[must_use]
    pub fn has_silent_voter(&self) -> bool {
        let (Role::Leader(leader), node) = (&self.role, &self.node) else { return false };
        leader.quiet_from.is_none()
            && node.configuration().voters.iter().any(|voter| !leader.is_heard(node, voter))
    }

    /// Whether this node leads, and a member acknowledges its entries within an election timeout beside their round trip.
    #[doc(hidden)]
    #[must_use]
    pub fn is_prompt(&self, member: Member) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.is_prompt(&self.node, member))
    }

    /// What the leader has committed, as far as this node knows.
    pub(crate) fn leader_commit(&self) -> Index {
        if let Role::Follower(follower) = &self.role { follower.leader_commit } else { self.node.commit }
    }

    /// Whether this node leads and its state machine is behind, while another voter keeps up with the same commands.
    pub(crate) fn is_outrun(&self) -> bool {
        let (Role::Leader(leader), node) = (&self.role, &self.node) else { return false };
        let keeps_up = |voter| {
            voter != node.identity.member && leader.is_fit(node, voter) && leader.is_heard(node, voter)
        };
        node.lag != Lag::None && node.configuration().voters.iter().any(keeps_up)
    }
}

impl Node {
    /// A leader that is behind for so long hands over.
    pub(super) fn far(&self) -> Span {
        Span((self.config.proposal_timeout.0 / 8).saturating_add(self.config.election_timeout.0))
    }

    #[inline(always)]
    pub(super) fn is_unfit(&self) -> bool {
        self.lag != Lag::None || self.is_disk_low || self.applying.is_replaced()
    }
}

impl Follower {
    /// Tells the leader that this node is unfit, with about each of its heartbeats.
    #[cold]
    pub(super) fn report_unfit(&mut self, node: &Node) {
        if self.report_at <= node.now {
            (self.report_at, self.is_report_owed) =
                (node.now.plus(Span(node.config.heartbeat_interval.0 / 2)), true);
        }
    }

    /// The report leaves before the answer on which the leader may act.
    #[inline]
    pub(super) fn poll_report(&mut self, node: &Node) -> Option<(Member, Message)> {
        let leader = self.leader.filter(|_| core::mem::take(&mut self.is_report_owed))?.member;
        Some((leader, Message::Claim(Claim { term: node.hard_state.term, priority: 0 })))
    }
}

impl Leader {
    pub(super) fn note_unfit(&mut self, node: &Node, member: Member) {
        if let Some(peer) = self.peer_mut(member) {
            peer.unfit_until = node.now.plus(node.config.election_timeout);
        }
    }

    /// Whether a member's disk has been quick, as far as this leader has seen.
    pub(super) fn is_prompt(&self, node: &Node, member: Member) -> bool {
        let timeout = node.config.election_timeout;
        match self.peer(member) {
            Some(peer) => peer.round_trip.worst().0 <= timeout.0 + peer.round_trip.link().0,
            None => node.durability.last_took() <= timeout,
        }
    }

    /// A peer is fit again once it answers, an election timeout after its last report.
    pub(super) fn is_fit(&self, node: &Node, member: Member) -> bool {
        if member == node.identity.member {
            return !self.is_unfit;
        }
        self.peer(member).is_some_and(|peer| peer.unfit_until <= peer.heard)
    }
}
