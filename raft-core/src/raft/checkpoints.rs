//! A state that is durable by itself needs no copy in a snapshot. Its snapshots are *checkpoints*: they have no content, and only
//! allow to cut the log. A checkpoint is never sent. A follower that needs a snapshot waits until the host has made a whole one, which
//! may end at the same entry.

use super::applying::Applying;
use super::leader::Leader;
use super::progress::{Fetched, Mode, Progress};
use super::role::Role;
use super::sending::is_silent;
use super::{Node, Raft};
use crate::entry::ENTRY_OVERHEAD_BYTES;
use crate::snapshot::SnapshotMeta;
use crate::types::Index;

impl Raft {
    /// From now on, a snapshot without content is a checkpoint.
    pub(crate) fn use_checkpoints(&mut self) {
        self.node.uses_checkpoints = true;
    }

    pub(crate) fn uses_checkpoints(&self) -> bool {
        self.node.uses_checkpoints
    }

    /// Whether the current snapshot is only a checkpoint of a [state on disk](crate::replica::store), rather than a
    /// full copy of that state.
    #[must_use]
    pub fn has_checkpoint(&self) -> bool {
        self.node.has_checkpoint()
    }

    /// At a start: the state has the entries through this index, which the log holds. So they are committed, whatever the journal knows.
    pub(crate) fn resume_after(&mut self, applied: Index) {
        self.node.commit = self.node.commit.max(applied);
        self.node.applying = Applying::after(applied);
        // Otherwise each restart would allow `pinned_bytes_max` more. An entry that is not in memory counts as an empty one.
        let (log, first) = (&self.node.log, self.snapshot_last().index.next());
        let evicted = log.cached_from().min(applied.next()).0.saturating_sub(first.0);
        self.node.applying.bytes_since_snapshot =
            log.bytes_between(first, applied) + evicted * ENTRY_OVERHEAD_BYTES;
        self.node.evict();
    }

    /// Whether a follower needs the current snapshot, although it may be silent for up to `catch_up_timeout` while the disk has room and
    /// the log is shorter than the copy. A checkpoint would cost another copy of the state, and all that the follower has received.
    pub(crate) fn is_snapshot_awaited(&self) -> bool {
        let (Role::Leader(leader), node) = (&self.role, &self.node) else { return false };
        let is_cheap = !node.is_disk_low && node.applying.applied_bytes() <= node.last_copy_bytes();
        let counts = |peer: &Progress| {
            !is_silent(node, peer) || (is_cheap && node.now.since(peer.heard) < node.config.catch_up_timeout)
        };
        let receives = |peer: &Progress| match peer.mode {
            Mode::Snapshot(_) => counts(peer),
            // A follower that has restarted is probed, and then goes on with its transfer.
            Mode::Probe { .. } => peer.matched < node.log.base().index && !is_silent(node, peer),
            Mode::Pipeline(_) => false,
        };
        !node.has_checkpoint()
            && !self.is_repair_due()
            && node.applying.applied_bytes() <= node.pinned_bytes_max()
            && (leader.receivers().any(receives)
                || leader.peers.iter().any(|(_, peer)| counts(peer) && node.lacks_entries_for(peer)))
    }
}

impl Node {
    pub(super) fn is_checkpoint(&self, snapshot: &SnapshotMeta) -> bool {
        self.uses_checkpoints && snapshot.length == 0
    }

    pub(super) fn has_checkpoint(&self) -> bool {
        self.snapshot.as_deref().is_some_and(|snapshot| self.is_checkpoint(snapshot))
    }

    /// Whether a snapshot is the current one in the other form.
    pub(super) fn is_other_form(&self, snapshot: &SnapshotMeta) -> bool {
        self.snapshot.as_deref().is_some_and(|current| current.last == snapshot.last)
            && self.is_checkpoint(snapshot) != self.has_checkpoint()
            && !self.applying.is_replaced()
    }

    /// How long the log after a pinned snapshot may grow. With a state on disk, it may be as long as the last copy: a follower needs the
    /// log after that copy also when a checkpoint has replaced it.
    pub(super) fn pinned_bytes_max(&self) -> u64 {
        self.config.pinned_bytes_max.max(self.last_copy_bytes())
    }

    pub(super) fn last_copy_bytes(&self) -> u64 {
        let copy = self.snapshot.as_ref().filter(|snapshot| self.uses_checkpoints && snapshot.length > 0);
        copy.map_or(self.copy_bytes, |copy| copy.length)
    }

    pub(super) fn waits_for_copy(&self, peer: &Progress) -> bool {
        !peer.is_starting && !is_silent(self, peer) && self.lacks_entries_for(peer)
    }

    pub(super) fn lacks_entries_for(&self, peer: &Progress) -> bool {
        peer.wants(&self.config, self.log.last().index)
            .is_some_and(|want| want.first <= self.log.base().index)
    }
}

impl Leader {
    /// The index of the current checkpoint, if a follower waits for a whole snapshot in its place.
    pub(super) fn whole_wanted(&self, node: &Node) -> Option<Index> {
        let checkpoint = node.snapshot.as_deref().filter(|snapshot| node.is_checkpoint(snapshot))?;
        self.peers.iter().any(|(_, peer)| node.waits_for_copy(peer)).then_some(checkpoint.last.index)
    }

    /// A checkpoint or a repair replaces the snapshot that followers may be receiving.
    pub(super) fn end_transfers(&mut self) {
        let requesters = self.requesters.iter_mut().map(|requester| &mut requester.progress);
        for peer in self.peers.iter_mut().map(|(_, peer)| peer).chain(requesters) {
            if matches!(peer.mode, Mode::Snapshot(_)) {
                (peer.mode, peer.fetched) = (Mode::Probe { sent: None }, Fetched::Nothing);
            }
        }
    }
}
