//! The state of a node, for its host. Nothing here changes anything.

use alloc::vec::Vec;

use super::Raft;
use super::progress::Progress;
use super::role::Role;
use crate::action::{PeerProgress, Status, WaitsFor};
use crate::entry::Entry;
use crate::membership::Configuration;
use crate::types::{Boot, Index, Member, Term};
use crate::write::Identity;

impl Raft {
    /// A summary of the node's state. It takes constant time, so a host may ask after each event.
    #[must_use]
    #[inline]
    pub fn status(&self) -> Status {
        let node = &self.node;
        Status {
            member: node.identity.member,
            role: self.role.name(),
            term: node.hard_state.term,
            vote: node.hard_state.vote,
            leader: self.leader(),
            abstaining: node.hard_state.abstaining,
            copied: node.hard_state.copied,
            oldest_write: node.oldest_write(),
            last: node.log.last(),
            durable: node.durability.log_durable(),
            commit: node.commit,
            known_commit: self.known_commit(),
            applying: node.applying.handed_out,
            applied: node.applying.applied,
            log_bytes: node.log.bytes(),
            terms: node.log.term_count(),
            log_start: node.log.base().index.next(),
            snapshot: self.snapshot_last(),
            transfers_restarted: node.transfers_restarted,
        }
    }

    fn known_commit(&self) -> Index {
        let Role::Follower(follower) = &self.role else { return self.node.commit };
        let incoming = self.node.receiving.iter().map(|receiving| receiving.snapshot.last.index);
        let of_leader = incoming.fold(follower.leader_commit, Index::max);
        if follower.leader.is_some() { of_leader.max(self.node.commit) } else { self.node.commit }
    }

    /// A leader's view of each peer. It is empty in other roles.
    #[must_use]
    pub fn progress(&self) -> Vec<PeerProgress> {
        let Role::Leader(leader) = &self.role else { return Vec::new() };
        let of_peer = |(member, peer): &(Member, Progress)| PeerProgress {
            member: *member,
            next: peer.next,
            matched: peer.matched,
        };
        leader.peers.iter().map(of_peer).collect()
    }

    /// The condition that the node waits for.
    #[must_use]
    pub fn waits_for(&self) -> WaitsFor {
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

    /// Whether this node knows that it is not a member. A node that has lost a part of its log can't tell.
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

    /// Whether the state machine has got at least so many bytes of entries since the current snapshot.
    #[inline]
    pub(crate) fn has_handed_out(&self, bytes: u64) -> bool {
        self.node.applying.bytes_since_snapshot >= bytes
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
