//! How long after their commit a follower has entries, as its leader sees it.
//!
//! A majority sets the pace of commits, so a follower on a slower path can fall behind without bound.

use serde::{Deserialize, Serialize};

use super::Raft;
use super::role::Role;
use crate::types::{Index, Instant, Member, Span};

/// Times one commit index after the other.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CommitLag {
    /// The index that is awaited, and since when. Zero while nothing is.
    awaited: (Index, Instant),
    /// How long the one before it took.
    took: Span,
}

impl CommitLag {
    /// A round of heartbeats begins. The time in which a follower is silent says nothing of its pace.
    pub(super) fn note(&mut self, now: Instant, matched: Index, commit: Index, is_heard: bool) {
        if matched >= commit || !is_heard {
            self.awaited.0 = Index(0);
        } else if matched >= self.awaited.0 {
            self.took = if self.awaited.0 == Index(0) { Span(0) } else { now.since(self.awaited.1) };
            self.awaited = (commit, now);
        }
    }

    fn at(&self, now: Instant) -> Span {
        if self.awaited.0 == Index(0) { Span(0) } else { self.took.max(now.since(self.awaited.1)) }
    }
}

impl Raft {
    /// Zero unless this node leads, and has a link to that member.
    pub(crate) fn commit_lag(&self, member: Member) -> Span {
        let Role::Leader(leader) = &self.role else { return Span(0) };
        let peer = leader.peer(member).filter(|peer| peer.room.is_some() && peer.matched < self.node.commit);
        peer.map_or(Span(0), |peer| peer.commit_lag.at(self.node.now))
    }
}
