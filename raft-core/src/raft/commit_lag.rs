//! How long a follower that is behind will need for the log, as its leader sees it.
//!
//! A majority sets the pace of commits, so a follower on a slower path can fall behind without bound.

use serde::{Deserialize, Serialize};

use super::Raft;
use super::role::Role;
use crate::types::{Index, Instant, Member, Span};

/// A forecast is at most so many times the time that it rests on. The pace may have been that of the clients, or of a slow start.
const REACH: u64 = 10;

/// The pace of a follower, measured from one commit index to the next: over once or twice the time by which it is behind.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CommitLag {
    /// Zero while it is not behind.
    awaited: Index,
    /// What it had, and when, as the wait for the index before began, and that for this one.
    marks: [(Index, Instant); 2],
}

impl CommitLag {
    /// A round of heartbeats begins. The time in which a follower is silent says nothing of its pace.
    pub(super) fn note(&mut self, now: Instant, matched: Index, commit: Index, is_heard: bool) {
        if matched >= commit || !is_heard {
            self.awaited = Index(0);
        } else if matched >= self.awaited {
            let before = if self.awaited == Index(0) { (matched, now) } else { self.marks[1] };
            (self.awaited, self.marks) = (commit, [before, (matched, now)]);
        }
    }

    /// At half of that pace, since the share of a line changes.
    fn time_for(&self, now: Instant, matched: Index, index: Index) -> Span {
        if self.awaited == Index(0) {
            return Span(0);
        }
        let (had, since) = self.marks[0];
        // It may have nearly all of the next entry.
        let (got, lacks) = (matched.0.saturating_sub(had.0) + 1, index.0.saturating_sub(matched.0));
        let took = now.since(since).0;
        Span((took.saturating_mul(2).saturating_mul(lacks) / got).min(took.saturating_mul(REACH)))
    }
}

impl Raft {
    /// In what time a member would have an entry that is appended now. Zero unless this node leads, and has a link to that member, which is behind.
    pub(crate) fn time_for_next_entry(&self, member: Member) -> Span {
        let Role::Leader(leader) = &self.role else { return Span(0) };
        let peer = leader.peer(member).filter(|peer| peer.room.is_some() && peer.matched < self.node.commit);
        let next = self.node.log.last().index.next();
        peer.map_or(Span(0), |peer| peer.commit_lag.time_for(self.node.now, peer.matched, next))
    }
}
