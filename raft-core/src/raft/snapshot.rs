//! Snapshots on this node. A snapshot of the node's own state machine replaces a part of the log (Raft §7); an installed one
//! replaces the state.

use alloc::boxed::Box;

use super::role::Role;
use super::{Node, Raft};
use crate::error::Refused;
use crate::membership::Configuration;
use crate::snapshot::{Discard, SnapshotMeta};
use crate::types::{Index, LogId};

/// Trailing entries stay only within so many bytes of the end of the log: a thousand long ones would fill a disk.
const TRAILING_BYTES_MAX: u64 = 8 << 20;

impl Raft {
    /// Reports a snapshot that the host has taken of its state machine, and compacts the log.
    ///
    /// The snapshot must be complete, verified and synced, and its directory must be synced too. The entries that it
    /// covers are discarded, except for `trailing_entries` and any entries that a follower is catching up on.
    ///
    /// # Errors
    /// [`Refused::Stopped`], or [`Refused::Snapshot`] with the reason. A snapshot is refused if it is not newer than
    /// the current snapshot, covers entries that are not applied, or has a different configuration than the log. It is
    /// also refused while the current snapshot is pinned ([`is_snapshot_pinned`](Raft::is_snapshot_pinned)).
    pub fn offer_snapshot(&mut self, now: crate::Instant, snapshot: SnapshotMeta) -> Result<(), Refused> {
        self.node.advance(now);
        if self.node.stopped.is_some() {
            return Err(Refused::Stopped);
        }
        self.check_offer(&snapshot).map_err(Refused::Snapshot)?;
        // Only a copy gets past a pin, and it cuts nothing.
        let kept = self.is_snapshot_pinned().then_some(self.node.log.base().index);
        let before = self.node.applying.bytes_since_snapshot;
        self.node.applying.bytes_since_snapshot = self.unsnapshotted_bytes_after(snapshot.last.index);
        let covered = before.saturating_sub(self.node.applying.bytes_since_snapshot);
        let absent = self.keep_for_absent(snapshot.last.index, covered);
        let needed = kept.or_else(|| self.note_replacement());
        let needed = needed.into_iter().chain(absent).min();
        let is_same = snapshot.last == self.snapshot_last() && !self.node.has_checkpoint();
        if let Role::Leader(leader) = &mut self.role {
            leader.remember_terms(&self.node);
            if self.node.is_checkpoint(&snapshot) || is_same {
                leader.end_transfers();
            }
        }
        self.node.compact(snapshot, needed);
        self.rouse(false); // The time of a write is measured, and that of a quiet node stands still.
        Ok(())
    }

    fn check_offer(&self, snapshot: &SnapshotMeta) -> Result<(), &'static str> {
        let (last, current) = (snapshot.last, self.snapshot_last());
        let is_repair = last == current && self.is_repair_due();
        let rules = [
            (snapshot.length <= self.node.config.snapshot_bytes_max, "it is longer than snapshot_bytes_max"),
            (!self.node.applying.has_snapshot(), "a newer one is being installed"),
            (!self.node.applying.is_damaged(), "the state is damaged"),
            (
                last.index > current.index || self.node.is_other_form(snapshot) || is_repair,
                "the current one is as new",
            ),
            (last.index <= self.node.applying.applied, "it covers entries that are not applied"),
            (self.node.log.holds(last), "it covers an entry that the log does not hold"),
            (
                self.configuration_at(last.index) == Some(&snapshot.configuration),
                "its configuration is not the log's",
            ),
            (!self.must_snapshot_wait(snapshot.length > 0), "a follower is receiving the current one"),
            (
                !(self.node.is_checkpoint(snapshot) && self.is_snapshot_awaited()),
                "a follower needs the current copy",
            ),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, why)| Err(why))
    }

    /// A snapshot through this index begins, and covers so many of the bytes that were applied since the current one.
    pub(crate) fn note_frozen(&mut self, last: Index, bytes: u64) {
        self.node.applying.frozen = Some((last, bytes));
    }

    /// Bytes of the entries after an index that were handed out. Without [`note_frozen`](Raft::note_frozen), only those in memory count.
    fn unsnapshotted_bytes_after(&self, index: Index) -> u64 {
        if let Some((_, covered)) = self.node.applying.frozen.filter(|(last, _)| *last == index) {
            return self.node.applying.bytes_since_snapshot.saturating_sub(covered);
        }
        let applied = self
            .node
            .log
            .iter()
            .filter(|entry| entry.index > index && entry.index <= self.node.applying.handed_out);
        applied.map(crate::entry::Entry::size).sum()
    }

    /// The last entry that the current snapshot covers; index 0 without one.
    #[must_use]
    #[inline]
    pub fn snapshot_last(&self) -> LogId {
        self.node.snapshot.as_ref().map_or(LogId::default(), |snapshot| snapshot.last)
    }

    /// Bytes of entries applied since the current snapshot. A restart replays them.
    #[must_use]
    #[inline]
    pub fn applied_since_snapshot(&self) -> u64 {
        self.node.applying.bytes_since_snapshot
    }

    /// The bytes of the current snapshot; 0 without one.
    pub(crate) fn snapshot_length(&self) -> u64 {
        self.node.snapshot.as_ref().map_or(0, |snapshot| snapshot.length)
    }

    pub(crate) fn is_receiving(&self) -> bool {
        self.node.receiving.is_some()
    }

    pub(crate) fn last_index(&self) -> Index {
        self.node.log.last().index
    }

    /// The term and index of the log entry at `index`, or `None` if the index is outside the log.
    #[must_use]
    #[inline]
    pub fn id_at(&self, index: Index) -> Option<LogId> {
        self.node.log.id_at(index)
    }

    /// The configurations in the log, each with the index of its entry. The first was in force at the start of the log,
    /// and the last is in force now. The cluster's initial configuration has index 0.
    #[must_use]
    pub fn configurations(&self) -> &[(Index, Configuration)] {
        self.node.configurations.all()
    }

    /// The last committed configuration, and all later ones: an election or a commit may still need each of them. A host must be able to
    /// reach all their members.
    pub fn live_configurations(&self) -> impl Iterator<Item = &Configuration> {
        self.node.live_configurations()
    }

    /// The configuration that was in force at `index`, or `None` if the index is before the start of the log.
    ///
    /// The result is also `None` if this server joined an existing cluster and its log has no configuration entry up to
    /// `index`, because a joining server is never told the initial configuration. Such a server can't take a snapshot
    /// at that index.
    #[must_use]
    pub fn configuration_at(&self, index: Index) -> Option<&Configuration> {
        self.node.configurations.at(index)
    }
}

impl Node {
    /// Makes a snapshot current whose last entry the log holds. The entries that it covers are discarded, except for
    /// `trailing_entries`, and for those that the disk does not have yet: they must still be written. Those after `needed` stay too.
    /// None stays in a damaged file.
    pub(super) fn compact(&mut self, snapshot: SnapshotMeta, needed: Option<Index>) {
        // After the feature level was lowered, trailing entries of the higher level would keep an older version from starting.
        let (highest, _) = self.configurations.highest_level(self.log.base().index, self.log.last().index);
        let is_lowered = highest > self.configurations.latest().1.feature_level;
        let trailing = if is_lowered { 0 } else { self.config.trailing_entries };
        let kept = Index(snapshot.last.index.0.saturating_sub(trailing));
        let too_old = self.log.before_last_bytes(TRAILING_BYTES_MAX);
        let kept = too_old.map_or(kept, |too_old| kept.max(too_old.min(snapshot.last.index)));
        let kept = kept.min(needed.unwrap_or(kept)).max(self.decay.discards(snapshot.last.index));
        let kept = kept.min(self.durability.log_durable());
        let through = self.log.id_at(kept.max(self.log.base().index)).unwrap_or(self.log.base());
        let current = self.snapshot.as_ref().map_or(Index(0), |current| current.last.index);
        assert!(current <= snapshot.last.index, "no snapshot replaces a newer one");
        assert!(snapshot.last.index <= self.commit, "a snapshot covers committed entries only");
        assert!(through.index <= snapshot.last.index, "the log is cut only behind a snapshot");
        assert!(
            through == self.log.base() || self.durability.has_written(through.index),
            "no entry is discarded before it is written"
        );
        self.durability.discard(Discard { snapshot: snapshot.clone(), through });
        self.log.discard_through(through);
        self.decay.note_compacted(through.index);
        self.configurations.discard_through(through.index);
        self.copy_bytes = self.last_copy_bytes();
        self.snapshot = Some(Box::new(snapshot));
    }
}
