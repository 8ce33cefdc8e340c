//! The state of a node, for its host. Nothing here changes anything.

use alloc::vec::Vec;

use super::Raft;
use super::progress::Progress;
use super::role::Role;
use crate::action::{PeerProgress, RoleName, Status, WaitsFor};
use crate::entry::Entry;
use crate::membership::Configuration;
use crate::types::{Boot, Index, LogId, Member, Term};
use crate::write::Identity;

/// The fields of a [`Status`] that need no search and no allocation, for hosts that read them after each event.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Standing {
    pub member: Member,
    pub role: RoleName,
    pub term: Term,
    pub vote: Option<Member>,
    pub abstaining: bool,
    pub last: LogId,
    pub durable: Index,
    pub commit: Index,
    pub terms: usize,
    pub log_start: Index,
    pub snapshot: LogId,
}

impl Raft {
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn standing(&self) -> Standing {
        Standing {
            member: self.node.identity.member,
            role: self.role.name(),
            term: self.node.hard_state.term,
            vote: self.node.hard_state.vote,
            abstaining: self.node.hard_state.abstaining,
            last: self.node.log.last(),
            durable: self.node.durability.log_durable(),
            commit: self.node.commit,
            terms: self.node.log.term_count(),
            log_start: self.node.log.base().index.next(),
            snapshot: self.snapshot_last(),
        }
    }

    /// The highest index that this node knows to be committed. A follower that catches up may not have that entry yet.
    #[doc(hidden)]
    #[must_use]
    pub fn known_commit(&self) -> Index {
        let Role::Follower(follower) = &self.role else { return self.node.commit };
        let incoming = self.node.receiving.iter().map(|receiving| receiving.snapshot.last.index);
        let of_leader = incoming.fold(follower.leader_commit, Index::max);
        if follower.leader.is_some() { of_leader.max(self.node.commit) } else { self.node.commit }
    }

    /// A summary of the node's state.
    #[must_use]
    pub fn status(&self) -> Status {
        let Standing {
            member,
            role,
            term,
            vote,
            abstaining,
            last,
            durable,
            commit,
            terms,
            log_start,
            snapshot,
        } = self.standing();
        Status {
            member,
            role,
            term,
            vote,
            leader: self.leader(),
            abstaining,
            waits_for: self.waits_for(),
            oldest_write: self.node.oldest_write(),
            last,
            durable,
            commit,
            applying: self.node.applying.handed_out,
            applied: self.node.applying.applied,
            progress: self.progress(),
            log_bytes: self.node.log.bytes(),
            terms,
            log_start,
            snapshot,
        }
    }

    fn progress(&self) -> Vec<PeerProgress> {
        let of_peer = |(member, peer): &(Member, Progress)| PeerProgress {
            member: *member,
            next: peer.next,
            matched: peer.matched,
        };
        match &self.role {
            Role::Leader(leader) => leader.peers.iter().map(of_peer).collect(),
            Role::Follower(_) | Role::PreCandidate(_) | Role::Candidate(_) => Vec::new(),
        }
    }

    fn waits_for(&self) -> WaitsFor {
        if self.node.has_asked() {
            return WaitsFor::Recall;
        }
        if let Some(abstaining) = self.node.repair.under_way() {
            return WaitsFor::Repair(abstaining.target());
        }
        let waits_for = match &self.role {
            Role::Follower(follower) if follower.leader.is_none() && self.node.is_outside() => {
                WaitsFor::Membership
            }
            Role::Follower(follower) if follower.leader.is_none() => WaitsFor::Leader,
            Role::PreCandidate(_) => WaitsFor::Votes,
            Role::Candidate(candidate) if self.node.durability.is_durable_through(candidate.needs) => {
                WaitsFor::Votes
            }
            Role::Candidate(_) => WaitsFor::Disk,
            Role::Leader(leader) if self.node.commit < self.node.log.last().index => {
                // How far the leader could commit if its own log were durable.
                let agreed = leader.agreed(&self.node, self.node.log.last().index);
                let is_own_disk_late = agreed > self.node.commit
                    && self.node.log.term_at(agreed) == Some(self.node.hard_state.term);
                if is_own_disk_late { WaitsFor::Disk } else { WaitsFor::Acknowledgements }
            }
            Role::Follower(_) | Role::Leader(_) => WaitsFor::Nothing,
        };
        if waits_for == WaitsFor::Nothing && self.node.applying.is_damaged() {
            return WaitsFor::Snapshot;
        }
        // A snapshot in place of a damaged state may end at the applied index.
        if waits_for == WaitsFor::Nothing
            && self.node.applying.is_replaced()
            && self.node.applying.applied == self.node.commit
        {
            return WaitsFor::StateMachine;
        }
        if waits_for != WaitsFor::Nothing || self.node.applying.applied == self.node.commit {
            return waits_for;
        }
        if self.node.applying.applied < self.node.applicable() {
            WaitsFor::StateMachine
        } else {
            WaitsFor::Disk
        }
    }

    /// The current term.
    #[must_use]
    pub fn term(&self) -> Term {
        self.node.hard_state.term
    }

    /// The leader of the current term, if known.
    #[must_use]
    pub fn leader(&self) -> Option<Member> {
        match &self.role {
            Role::Follower(follower) => follower.leader.map(|leader| leader.member),
            Role::PreCandidate(_) | Role::Candidate(_) => None,
            Role::Leader(_) => Some(self.node.identity.member),
        }
    }

    /// Whether this node leads.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Whether this node is no member. One that has lost a part of its log can't tell.
    #[doc(hidden)]
    #[must_use]
    pub fn is_outside(&self) -> bool {
        self.node.is_outside() && !self.node.hard_state.abstaining
    }

    /// The cluster, the epoch and the member that this node is.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.node.identity
    }

    /// The number of this boot.
    #[must_use]
    pub fn boot(&self) -> Boot {
        self.node.boot
    }

    /// The configuration in force: the latest in the log, committed or not (Raft §6).
    #[must_use]
    pub fn configuration(&self) -> &Configuration {
        self.node.configuration()
    }

    /// The last index that may be applied now.
    pub(crate) fn applicable(&self) -> Index {
        self.node.applicable()
    }

    /// The log's entries from an index on, as far as they are in memory, for people and tools.
    pub fn entries(&self, from: Index) -> impl Iterator<Item = &Entry> {
        self.node.log.iter_from(from)
    }
}
