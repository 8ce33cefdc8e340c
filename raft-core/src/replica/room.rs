//! A disk that fills: what a host needs to know to keep room, and what goes on while there is little.

use bytes::Bytes;

use super::command::ReplicaCommand;
use super::snapshots::Form;
use super::{Applier, Replica, StateMachine};
use crate::error::Refused;
use crate::journal::Journal;
use crate::raft::Raft;
use crate::types::{Instant, LogId};

/// The disk space that a replica uses now and will need next, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskUse {
    /// The size of the current snapshot, which stays on disk until the next snapshot is complete.
    pub snapshot: u64,
    /// The estimated size of a snapshot taken now. Without [`StateMachine::snapshot_bytes`], all commands since the
    /// current snapshot count as new data. For a state on disk this is 0, so no space is reserved for the full copy
    /// that a follower may need.
    pub next_snapshot: u64,
    /// How much the log can grow before it needs a new segment file.
    pub segment_room: u64,
}

impl<S: StateMachine> Replica<S> {
    /// About how long a snapshot with the whole state would be, if the state machine tells.
    pub(super) fn state_bytes(&self) -> Option<u64> {
        self.applier.as_deref().map_or(self.glance.snapshot_bytes, Applier::snapshot_bytes)
    }

    /// The disk space that this replica uses now and will need next.
    #[must_use]
    pub fn disk_use(&self) -> DiskUse {
        let snapshot = self.journal.snapshot().map_or(0, |snapshot| snapshot.length);
        let next_snapshot = match self.state_bytes() {
            _ if self.raft.uses_checkpoints() => 0,
            // The state is empty until the snapshot is read.
            Some(_) if self.applied < self.raft.snapshot_last().index => snapshot,
            Some(bytes) => bytes,
            None => snapshot.saturating_add(self.raft.applied_since_snapshot()),
        };
        DiskUse { snapshot, next_snapshot, segment_room: self.journal.segment_room() }
    }

    /// Reports that the disk had no space for a [`SnapshotJob`](super::SnapshotJob), and that the host has removed the
    /// job's file. The node keeps running without compacting its log, and takes no snapshot until the host calls
    /// [`take_snapshot`](Replica::take_snapshot).
    pub fn handle_snapshot_put_off(&mut self) {
        self.put_off = self.put_off.max(self.snapshotting.take().or(Some(Form::Any)));
        self.journal.give_up_snapshot();
    }

    /// Proposes an encoded [`ReplicaCommand`] to the core; or no bytes, for a wake-up.
    pub(super) fn propose_to_core(&mut self, now: Instant, command: Bytes) -> Result<LogId, Refused> {
        let is_low = self.raft.check_disk_reserve().is_err();
        let frees_room = || ReplicaCommand::decode(&command).is_ok_and(|command| self.frees_room(&command));
        let passes = is_low && (command.is_empty() || frees_room());
        self.raft.handle_disk_low(is_low && !passes);
        let proposed = self.propose_stamped(now, command);
        self.raft.handle_disk_low(is_low);
        proposed
    }

    /// Whether the disk lets this node forward a command.
    pub(super) fn check_disk_for(&self, command: &ReplicaCommand<'_>) -> Result<(), Refused> {
        self.raft
            .check_disk_reserve()
            .or_else(|refused| if self.frees_room(command) { Ok(()) } else { Err(refused) })
    }

    fn frees_room(&self, command: &ReplicaCommand<'_>) -> bool {
        match command {
            ReplicaCommand::Open { .. } => false,
            // A session keeps its last response.
            ReplicaCommand::Close { .. } => true,
            ReplicaCommand::Command { body, .. } => (self.checks.frees_room)(body),
        }
    }
}

impl Journal {
    /// Schedules the removal of snapshot files that the core no longer needs: a transfer that it has abandoned, or a snapshot that has arrived
    /// after its entries. Without this call, such a file can stay until a later snapshot or the next start.
    ///
    /// Call it before [`poll_receive`](Journal::poll_receive), and only when [`Raft::poll_action`] has returned `None`, all writes are
    /// submitted, and each written snapshot has been offered to the core. Otherwise it may remove a file that a write is about to name.
    #[inline]
    pub fn remove_unused_snapshots(&mut self, raft: &Raft) {
        if !raft.is_receiving() {
            self.drop_incoming(raft.is_loading());
        }
    }
}
