//! A host whose state machine is damaged, while the log on the disk is whole, gets a snapshot of the leader in place of the state.
//!
//! 1. From the request on, nothing is handed out to the state machine. The node still votes, acknowledges and commits.
//! 2. The node asks its leader in each round of heartbeats. So every later leader learns of it too, and a leader forgets a follower that
//!    asks no more.
//! 3. The leader sends a snapshot that covers everything that the follower has applied. If it has none, its host takes one. Appends to the
//!    follower go on beside the transfer: its log lacks nothing, and may be needed for a majority.
//! 4. The follower makes the snapshot current and keeps its log after it. The state machine goes on from there.
//!
//! The request is not stored: a restart rebuilds the state from the disk.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::follower::Follower;
use super::leader::Leader;
use super::progress::{Fetched, Mode, Progress};
use super::role::Role;
use super::sending::{chunk_message, is_silent};
use super::transfer::Transfer;
use super::{Node, Raft, Sender};
use crate::error::Refused;
use crate::message::{Message, SnapshotRequest};
use crate::snapshot::SnapshotMeta;
use crate::types::{Boot, Index, Instant, Member, Round};

/// A follower that asked for a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Requester {
    pub(super) member: Member,
    boot: Boot,
    /// The last index that the snapshot must reach.
    least: Index,
    /// The transfer, once there is such a snapshot. Nothing here is about the follower's log.
    pub(super) progress: Progress,
}

impl Raft {
    /// Requests a snapshot from the leader, to replace a damaged state machine whose log on disk is intact.
    ///
    /// The snapshot arrives as [`Action::Restore`](crate::Action::Restore), followed by the entries after it. No entry
    /// is handed out before the snapshot, and no entry is handed out twice. If a snapshot is already replacing the
    /// state, no second snapshot is requested. The host must still confirm the entries that it received earlier, with
    /// [`Raft::handle_applied`].
    ///
    /// The request stays active across leader changes, until it is fulfilled or the node restarts. If this node becomes
    /// the leader, it transfers the leadership. If no voter takes over, the node stops with
    /// [`StopReason::Damaged`](crate::replica::StopReason::Damaged), and a restart rebuilds the state from disk.
    ///
    /// # Errors
    /// [`Refused::Leads`], [`Refused::SoleVoter`] or [`Refused::Stopped`]. Then nothing has changed.
    pub fn request_snapshot(&mut self, now: Instant) -> Result<(), Refused> {
        self.wake(now);
        if self.node.stopped.is_some() {
            return Err(Refused::Stopped);
        }
        // A founder that has lost its log may know no other voter, although there are some.
        if self.node.is_sole_voter() && !self.node.hard_state.abstaining {
            return Err(Refused::SoleVoter);
        }
        if self.is_leader() {
            return Err(Refused::Leads);
        }
        // A transfer that began before may be of a snapshot whose file is removed already, because the node took one itself.
        self.node.end_transfer(self.node.commit);
        self.node.applying.note_damage();
        Ok(())
    }

    /// This node starts without a state, and lets the others campaign first. As a leader it could only hand over or stop. Even a voter
    /// with a damaged state is a better one: it stops too, and its restart may rebuild that state.
    pub(crate) fn put_off_campaign(&mut self) {
        self.node.put_off_campaigns();
        self.role.expect_follower().election_deadline = self.node.random_deadline();
    }

    /// The index that the next snapshot should cover, if a follower has asked for a snapshot and the current snapshot
    /// is too old. The leader's host should take a snapshot as soon as it has applied that index.
    #[must_use]
    pub fn requested_snapshot(&self) -> Option<Index> {
        let Role::Leader(leader) = &self.role else { return None };
        let current = if self.has_checkpoint() { Index(0) } else { self.snapshot_last().index };
        // A copy for a silent follower might be replaced by a checkpoint at once, and then be requested again.
        let heard = leader.requesters.iter().filter(|requester| !is_silent(&self.node, &requester.progress));
        let asked = heard.map(|requester| requester.least).filter(|least| *least > current);
        asked.chain(leader.whole_wanted(&self.node)).min()
    }
}

impl Follower {
    /// The request to the leader. It is repeated in each round. Once there is no need any more, the leader is told so: otherwise it would
    /// take the end of the answers for a loss, and begin anew.
    pub(super) fn poll_snapshot_request(&mut self, node: &Node) -> Option<(Member, Message)> {
        let leader = self.leader?.member;
        let least = if node.applying.is_damaged() && self.snapshot_asked < self.round {
            self.snapshot_asked = self.round;
            node.applying.snapshot_least()
        } else if !node.applying.is_damaged() && self.snapshot_asked > Round(0) {
            self.snapshot_asked = Round(0);
            Index(0)
        } else {
            return None;
        };
        let term = node.hard_state.term;
        Some((leader, Message::SnapshotRequest(SnapshotRequest { term, least })))
    }
}

impl Leader {
    pub(super) fn handle_snapshot_request(&mut self, node: &Node, from: Sender, m: &SnapshotRequest) {
        if m.least == Index(0) || self.peer(from.member).is_none() {
            self.requesters.retain(|requester| requester.member != from.member);
            return;
        }
        let heartbeats = self.peer(from.member).map(|peer| peer.round_trip.heartbeats).unwrap_or_default();
        match self.requesters.iter_mut().find(|requester| requester.member == from.member) {
            Some(requester) => {
                requester.progress.round_trip.heartbeats = heartbeats;
                (requester.least, requester.boot) = (m.least, from.boot);
                requester.progress.heard = node.now;
            }
            None => {
                let progress = Progress::new(Index(1), node.now, node.room(from.member));
                let Sender { member, boot } = from;
                self.requesters.push(Requester { member, boot, least: m.least, progress });
            }
        }
    }

    /// A follower answers. If it has started again, it needs no snapshot until it says so: its earlier request may have arrived late. If
    /// it returns from a silence, it gets the time to repeat its request.
    pub(super) fn note_requester_heard(&mut self, node: &Node, from: Sender) {
        self.requesters.retain(|requester| requester.member != from.member || requester.boot >= from.boot);
        let was_silent = !self.is_heard(node, from.member);
        if let Some(requester) = self.requester_mut(from.member).filter(|_| was_silent) {
            requester.heard = node.now;
        }
    }

    /// Whether a member's state machine is damaged.
    pub(super) fn is_requester(&self, member: Member) -> bool {
        self.requesters.iter().any(|requester| requester.member == member)
    }

    pub(super) fn requester_mut(&mut self, member: Member) -> Option<&mut Progress> {
        let requester = self.requesters.iter_mut().find(|requester| requester.member == member);
        requester.map(|requester| &mut requester.progress)
    }

    /// Everybody who may be receiving a snapshot.
    pub(super) fn receivers(&self) -> impl Iterator<Item = &Progress> {
        let peers = self.peers.iter().map(|(_, peer)| peer);
        peers.chain(self.requesters.iter().map(|requester| &requester.progress))
    }

    /// Forgets a follower that was removed, or that answers but no longer asks because it has its snapshot. A follower that is silent
    /// keeps its transfer for as long as any receiver does.
    pub(super) fn drop_silent_requesters(&mut self, node: &Node) {
        let Leader { peers, requesters, .. } = self;
        requesters.retain(|Requester { member, progress, .. }| {
            let Some((_, peer)) = peers.iter().find(|(peer, _)| peer == member) else { return false };
            peer.heard.since(progress.heard) < node.config.election_timeout
                && node.now < progress.given_up_at(node)
        });
    }

    /// The next piece of a requested snapshot.
    pub(super) fn poll_requested(&mut self, node: &Node) -> Option<(Member, Message)> {
        let Leader { peers, requesters, round, .. } = self;
        requesters.iter_mut().find_map(|requester| {
            let member = requester.member;
            // A follower that lacks entries gets a snapshot for its log, which replaces its state too.
            let of_log = peers.iter().find(|(peer, _)| *peer == member).map(|(_, of)| &of.mode);
            if let Some(Mode::Snapshot(served)) = of_log {
                // That transfer may end early. The follower would then take the pieces of an older snapshot for late ones.
                if let Mode::Snapshot(own) = &requester.progress.mode
                    && own.snapshot.last != served.snapshot.last
                {
                    requester.progress.probe();
                }
                return None;
            }
            requester.begin(node.snapshot.as_deref().filter(|current| !node.is_checkpoint(current)));
            let piece = chunk_message(node, &mut requester.progress, *round)?;
            Some((member, piece))
        })
    }
}

impl Requester {
    /// Begins the transfer, if there is a snapshot that is new enough.
    fn begin(&mut self, current: Option<&SnapshotMeta>) {
        let is_enough = |snapshot: &SnapshotMeta| snapshot.last.index >= self.least;
        let is_begun =
            matches!(&self.progress.mode, Mode::Snapshot(transfer) if is_enough(&transfer.snapshot));
        if is_begun {
            return;
        }
        // The follower may have applied more since the transfer began: what is too old by now is of no use to it, and neither is what was
        // read of it.
        self.progress.fetched = Fetched::Nothing;
        self.progress.mode = match current.filter(|current| is_enough(current)) {
            Some(snapshot) => Mode::Snapshot(Box::new(Transfer::new(snapshot.clone()))),
            None => Mode::Probe { sent: None },
        };
    }
}

impl Node {
    /// A received snapshot replaces the damaged state. The log holds its last entry, and goes on after it: what this node acknowledged
    /// stays.
    pub(super) fn replace_state(&mut self, snapshot: SnapshotMeta) {
        let last = snapshot.last;
        assert!(self.log.holds(last) && last.index >= self.applying.handed_out, "the state never goes back");
        // A leader's snapshot covers committed entries only.
        self.commit = self.commit.max(last.index);
        self.end_covered_proposals(last);
        self.configurations.learn(&snapshot);
        self.compact(snapshot.clone(), None);
        self.applying.install(snapshot, self.durability.everything(&self.log));
    }
}
