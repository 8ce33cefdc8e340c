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
    pub copied: bool,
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
            copied: self.node.hard_state.copied,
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
        let standing = self.standing();
        Status {
            member: standing.member,
            role: standing.role,
            term: standing.term,
            vote: standing.vote,
            leader: self.leader(),
            abstaining: standing.abstaining,
            copied: standing.copied,
            waits_for: self.waits_for(),
            oldest_write: self.node.oldest_write(),
            last: standing.last,
            durable: standing.durable,
            commit: standing.commit,
            applying: self.node.applying.handed_out,
            applied: self.node.applying.applied,
            progress: self.progress(),
            log_bytes: self.node.log.bytes(),
            terms: standing.terms,
            log_start: standing.log_start,
            snapshot: standing.snapshot,
        }
    }

    fn progress(&self) -> Vec<PeerProgress> {
        let Role::Leader(leader) = &self.role else { return Vec::new() };
        let of_peer = |(member, peer): &(Member, Progress)| PeerProgress {
            member: *member,
            next: peer.next,
            matched: peer.matched,
        };
        leader.peers.iter().map(of_peer).collect()
    }

    fn waits_for(&self) -> WaitsFor {
        if self.node.has_asked() {
            return WaitsFor::Recall;
        }
        if let Some(abstaining) = self.node.repair.under_way() {
            return WaitsFor::Repair(abstaining.target);
        }
        let (node, applying) = (&self.node, &self.node.applying);
        match &self.role {
            Role::Follower(follower) if follower.leader.is_none() => {
                if node.is_outside() {
                    WaitsFor::Membership
                } else {
                    WaitsFor::Leader
                }
            }
            Role::Candidate(candidate) if !candidate.may_ask(node) => WaitsFor::Disk,
            Role::PreCandidate(_) | Role::Candidate(_) => WaitsFor::Votes,
            Role::Leader(leader) if node.commit < node.log.last().index => {
                if leader.is_own_disk_late(node) {
                    WaitsFor::Disk
                } else {
                    WaitsFor::Acknowledgements
                }
            }
            Role::Follower(_) | Role::Leader(_) => {
                if applying.is_damaged() {
                    WaitsFor::Snapshot
                } else if applying.applied == node.commit {
                    // A snapshot in place of a damaged state may end at the applied index.
                    if applying.is_replaced() { WaitsFor::StateMachine } else { WaitsFor::Nothing }
                } else if applying.applied < node.applicable() {
                    WaitsFor::StateMachine
                } else {
                    WaitsFor::Disk
                }
            }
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

    /// This node's cluster, epoch and member identity.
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

    /// The log entries from `from` on that are in memory, for debugging and tools.
    pub fn entries(&self, from: Index) -> impl Iterator<Item = &Entry> {
        self.node.log.iter_from(from)
    }
}
