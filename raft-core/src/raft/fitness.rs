//! Who can serve. A long log is not enough to lead, or to be needed for each commit: the member must also apply it, and have room.
//!
//! A member is *unfit* while it receives or restores a snapshot, while its state machine is behind, and while its disk is low. It tells
//! its leader so by a [`Claim`](crate::message::Claim) of priority 0, again and again. Earlier versions send none, and ignore it.
//!
//! | the leader | goes by it so |
//! |---|---|
//! | hands over | to a fit voter. To an unfit one only if it must go, or is unfit itself |
//! | changes the voters | once the newcomers and a majority of the target are fit, unless no majority is fit now |
//! | is far behind itself | it hands over, if a voter is fit. So a command that takes long everywhere costs no leader |

use serde::{Deserialize, Serialize};

use super::follower::Follower;
use super::leader::Leader;
use super::{Node, Raft};
use crate::types::{Member, Span};

/// How well the state machine keeps up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Lag {
    #[default]
    None,
    /// A new command would wait for the 32nd part of `proposal_timeout`.
    Behind,
    /// It would wait for an eighth, and an election timeout more. That has been so for long enough that a follower which is as slow has
    /// said so.
    Far,
}

impl Raft {
    /// A new command would wait for the state machine for so long, and that has had no rest for so long.
    pub(crate) fn note_lag(&mut self, wait: Span, busy: Span) {
        let (timeout, node) = (self.node.config.proposal_timeout.0, &mut self.node);
        let is_past =
            |span: Span, part: u64| span.0 > (timeout / part).saturating_add(node.config.election_timeout.0);
        node.lag = if is_past(wait, 8) && is_past(busy, 32) {
            Lag::Far
        } else if wait.0 > timeout / 32 {
            Lag::Behind
        } else {
            Lag::None
        };
    }
}

impl Node {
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
}

impl Leader {
    pub(super) fn note_unfit(&mut self, node: &Node, member: Member) {
        if let Some(peer) = self.peer_mut(member) {
            peer.unfit_until = node.now.plus(node.config.election_timeout);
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
