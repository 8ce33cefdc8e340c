//! What the core knows of the [links](crate::wire::Links) below it: which peers have one, and how much each has room for.
//!
//! A link repairs losses, and keeps the order of entries and of the pieces of a snapshot. So a leader sends each of them once. If an answer
//! is overdue, it sends an empty append or an empty piece, which arrives behind all the others. A follower that lacks something then
//! says so, and the leader goes back. That is rare: a process has ended, or a link was reset.
//!
//! `unlinked.rs` has what a leader does for a peer without a link.

use super::role::Role;
use super::{Node, Raft};
use crate::config::Config;
use crate::types::{Instant, Member, Nonce};

/// No peer has more bytes of entries, or of a snapshot, that it has not acknowledged.
pub(crate) const ROOM_BYTES_MAX: u64 = 16 << 20;

impl Raft {
    /// Reports a result of [`Links::poll_room`](crate::wire::Links::poll_room). `room` is the number of bytes that the
    /// link to `peer` can accept, or `None` if the peer no longer has a link.
    pub fn handle_link(&mut self, now: Instant, peer: Member, room: Option<u64>) {
        self.node.advance(now);
        self.node.links.retain(|(member, _)| *member != peer);
        self.node.links.extend(room.map(|room| (peer, room)));
        if let Role::Leader(leader) = &mut self.role {
            leader.peer_mut(peer).into_iter().for_each(|progress| progress.handle_link(room));
            leader.requester_mut(peer).into_iter().for_each(|progress| progress.handle_link(room));
        }
    }

    pub(crate) fn has_links(&self) -> bool {
        self.shares_links() || !self.node.links.is_empty()
    }

    /// Whether this is one of many groups, whose messages wait in the same queues.
    pub(crate) fn shares_links(&self) -> bool {
        #[cfg(feature = "groups")]
        if self.node.present.is_some() {
            return true;
        }
        false
    }

    pub(crate) fn nonce(&self) -> Nonce {
        self.node.nonce
    }
}

impl Node {
    /// Groups share one memory budget. Early appends could use it up, and leave none for the append that they wait for.
    pub(super) fn keeps_early_appends(&self) -> bool {
        #[cfg(feature = "groups")]
        if self.present.is_some() {
            return false;
        }
        true
    }

    /// The room of the link to a peer, if it has one.
    pub(super) fn room(&self, peer: Member) -> Option<u64> {
        #[cfg(feature = "groups")]
        if self.present.is_some() {
            return Some(self.config.window_bytes_max);
        }
        self.links.iter().find(|(member, _)| *member == peer).map(|(_, room)| *room)
    }
}

/// The bytes of entries that a peer may have to acknowledge. They include what its disk is still writing.
pub(super) fn window_bytes(room: u64, config: &Config) -> u64 {
    room.min(config.unsynced_bytes_max).max(config.window_bytes_max).min(ROOM_BYTES_MAX)
}

/// The same for a snapshot. A follower drops the pieces beyond `unsynced_bytes_max`.
pub(super) fn snapshot_window_bytes(room: u64, config: &Config) -> u64 {
    window_bytes(room, config).min(config.unsynced_bytes_max)
}
