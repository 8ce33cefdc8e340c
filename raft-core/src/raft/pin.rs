//! A leader keeps what a follower is catching up on. Otherwise, under steady writes, each snapshot would discard the entries that
//! the follower needs after the one before, and it would get one snapshot after the other.
//!
//! ```text
//!   base        current snapshot      next snapshot
//!   ─┼────────────────┼────────────────────┼────────>
//!      the next one waits    the next one keeps the entries
//!      for a follower here   for a follower here
//! ```
//!
//! [`pinned_bytes_max`](crate::Config::pinned_bytes_max) ends the wait, so the log stays bounded.
//!
//! A snapshot that a follower is receiving, or whose entries it is catching up on, is called *pinned*. A follower that
//! has acknowledged nothing new for four election timeouts pins nothing. Neither does a receiver that has no disk space
//! for the snapshot, has been silent for 16 election timeouts, or has made no progress for 128.

use super::leader::Leader;
use super::progress::{Mode, Progress};
use super::role::Role;
use super::{Node, Raft};
use crate::types::{Index, Instant, LogId, Span};

/// A follower that has acknowledged nothing new for this many election timeouts does not catch up.
const ADVANCE_TIMEOUTS: u64 = 4;
/// A transfer outlasts a silence of its receiver of this many election timeouts. Otherwise a link that drops out every few seconds would
/// never carry a large snapshot.
const SILENCE_TIMEOUTS: u64 = 16;
/// A transfer whose receiver answers, but has got no further for this many election timeouts, pins nothing. The time is long because
/// the receiver syncs the whole file at the end.
const STALL_TIMEOUTS: u64 = 128;

impl Raft {
    /// Whether the current snapshot is pinned, which means that the node accepts no newer snapshot.
    ///
    /// A snapshot is pinned while a follower makes progress in receiving it, or catches up on entries that it covers,
    /// unless the log after the snapshot has grown too long. A newer snapshot would force that follower to start over.
    #[must_use]
    pub fn is_snapshot_pinned(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        self.node.applying.applied_bytes() <= self.node.pinned_bytes_max()
            && !self.is_repair_due()
            && (leader.receivers().any(|peer| peer.pins(&self.node, self.snapshot_last()))
                || leader.is_asked_for(&self.node, self.snapshot_last()))
    }

    /// Whether a new snapshot has to wait for a pin. The copy of a state on disk does not wait at a checkpoint: nobody is receiving
    /// that, and one follower would have to wait until another has caught up.
    pub(crate) fn must_snapshot_wait(&self, has_content: bool) -> bool {
        self.is_snapshot_pinned() && !(has_content && self.has_checkpoint())
    }

    /// A newer snapshot replaces the current one. Returns the index after which followers need the log.
    pub(super) fn note_replacement(&mut self) -> Option<Index> {
        let current = self.snapshot_last();
        let (Role::Leader(leader), node) = (&mut self.role, &self.node) else { return None };
        let overtaken = leader.peers.iter().find(|(_, peer)| peer.pins(node, current));
        leader.overtaken = overtaken.map(|(member, _)| *member);
        let behind = leader.peers.iter().filter(|(_, peer)| peer.catches_up(node));
        behind.map(|(_, peer)| peer.matched).filter(|matched| *matched >= current.index).min()
    }
}

impl Leader {
    /// Whether a follower that receives a snapshot for its log still asks for one for its state. Its answers may be lost meanwhile.
    fn is_asked_for(&self, node: &Node, current: LogId) -> bool {
        let live = self.requesters.iter().filter(|requester| requester.progress.is_live(node));
        live.filter_map(|requester| self.peer(requester.member)).any(|peer| {
            matches!(&peer.mode, Mode::Snapshot(it) if it.snapshot.last == current && it.paused_until.is_none())
        })
    }

    /// When each follower that is behind the current snapshot, or receives one, stops to count unless it advances.
    pub(super) fn catching_up_until(&self, node: &Node) -> impl Iterator<Item = Instant> {
        let covered = node.snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.last.index);
        let behind = self.peers.iter().filter(move |(_, peer)| peer.matched < covered);
        let transfers = self.receivers().filter_map(|peer| peer.transfer_pins_until(node));
        // A checkpoint waits up to `catch_up_timeout` for a silent receiver: see `Raft::is_snapshot_awaited`.
        let awaits = |it: &&Progress| matches!(it.mode, Mode::Snapshot(_)) || node.lacks_entries_for(it);
        let silent = self.receivers().filter(|peer| !peer.is_live(node));
        let awaited = silent.filter(awaits).map(|peer| peer.heard.plus(node.config.catch_up_timeout));
        behind.filter_map(|(_, peer)| peer.advances_until(node)).chain(transfers).chain(awaited)
    }
}

impl Progress {
    fn advances_until(&self, node: &Node) -> Option<Instant> {
        Some(self.advanced?.plus(Span(ADVANCE_TIMEOUTS * node.config.election_timeout.0)))
    }

    /// When a transfer to this peer is given up, unless the peer is heard again.
    pub(super) fn given_up_at(&self, node: &Node) -> Instant {
        self.heard.plus(Span(SILENCE_TIMEOUTS * node.config.election_timeout.0))
    }

    /// Until when a transfer pins the snapshot. A transfer that is paused because the receiver's disk is full restarts from the
    /// beginning, so it pins nothing. A silent receiver keeps its pin for longer only if it has already received a part.
    fn transfer_pins_until(&self, node: &Node) -> Option<Instant> {
        let Mode::Snapshot(transfer) = &self.mode else { return None };
        let (received, since) = transfer.reported.unwrap_or((0, node.now));
        let stalls = since.plus(Span(STALL_TIMEOUTS * node.config.election_timeout.0));
        let silent = self.heard.plus(node.config.election_timeout);
        let ends = if received > 0 { self.given_up_at(node) } else { silent };
        transfer.paused_until.is_none().then(|| stalls.min(ends))
    }

    fn is_live(&self, node: &Node) -> bool {
        node.now.since(self.heard) < node.config.election_timeout
    }

    /// Whether the peer gets on with entries of the log.
    fn catches_up(&self, node: &Node) -> bool {
        let advances = self.advances_until(node).is_some_and(|until| node.now < until);
        advances && self.is_live(node) && self.matched >= node.log.base().index
    }

    fn pins(&self, node: &Node, current: LogId) -> bool {
        match &self.mode {
            Mode::Snapshot(transfer) => {
                transfer.snapshot.last == current && self.transfer_pins_until(node) > Some(node.now)
            }
            Mode::Probe { .. } | Mode::Pipeline(_) => self.matched < current.index && self.catches_up(node),
        }
    }
}
