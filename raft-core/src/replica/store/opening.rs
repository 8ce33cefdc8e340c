//! Compares a store with the log at a start: the replica goes on from it, repairs it, or refuses it.

use alloc::string::{String, ToString};

use super::{Owner, StoreError, Stored};
use crate::replica::sessions::Sessions;
use crate::replica::{Replica, StateMachine};
use crate::types::{ClusterId, Index, LogId, Member};

/// Why the state in a store does not match the log at a start.
///
/// If the cluster has other voters, a replica repairs `Behind` and `Ahead` with a snapshot from the leader. Until then
/// its queries wait, including stale reads. After `Ahead`, it may also detect that its disk was rolled back and stop
/// once; restart it. In all other cases, and always for the only voter, the start is refused.
///
/// A `Node` of raft-net that knows no peer is refused like the only voter. This can happen to the first member of a
/// cluster that began with one member, because the keys of the other members were in its log. Replace that member with
/// `replace_member`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Misfit {
    /// The store failed to open.
    #[error("the store can't be opened: {0}")]
    Failed(StoreError),
    /// The replica's notes in the store can't be read, or do not match the store's index.
    #[error(
        "the store's notes can't be read ({0}): it must keep each mark atomically with its batch; use the version and \
         the session limits that wrote it, or remove the store, so that the other members send a snapshot"
    )]
    Unreadable(String),
    /// The store was written with types that this program would misread. The text names the difference.
    #[error("{0}")]
    Types(String),
    /// The store belongs to another member or cluster.
    #[non_exhaustive]
    #[error(
        "the store holds the state of {member} in cluster {cluster}, and the data directory is that of another; give \
         each member its own store, and a new data directory a new one"
    )]
    Foreign {
        /// Its cluster.
        cluster: ClusterId,
        /// Its member.
        member: Member,
    },
    /// The state contains an entry that the log lacks, because the log was damaged or rolled back. The node abstains
    /// from elections until it is repaired.
    #[non_exhaustive]
    #[error(
        "the state is ahead of the log: it has the entry {state}, which the log (to {log}) lacks; if no other member \
         can repair it, force a bootstrap with this store (directory::plan_forced_bootstrap), which keeps its state"
    )]
    Ahead {
        /// The last entry of the state.
        state: LogId,
        /// The last entry of the log.
        log: LogId,
    },
    /// The state lacks entries that the log has already discarded. The store was lost or rolled back, or has lost data
    /// that it had synced.
    #[non_exhaustive]
    #[error(
        "the state is behind the log: it ends at index {state}, and was synced through {checkpoint}; if no other \
         member can repair it, put back the store that belongs to this data directory, or restore a backup into a new \
         directory and a new store (directory::restore)"
    )]
    Behind {
        /// The last entry of the state.
        state: Index,
        /// The store was synced through this entry.
        checkpoint: Index,
    },
}

impl<S: StateMachine> Replica<S> {
    /// Why the state on disk is being replaced, if it did not match the log at startup. Report this to the operator.
    #[must_use]
    pub fn misfit(&self) -> Option<&Misfit> {
        self.misfit.as_deref()
    }

    /// Takes what a store has said at its opening. Returns the last entry of its state, and its sessions.
    pub(in crate::replica) fn take_store(&mut self, stored: &Stored) -> Result<(LogId, Sessions), Misfit> {
        let (owner, last) =
            stored.head().map_err(Misfit::Unreadable)?.unwrap_or((self.owner(), LogId::default()));
        if owner != self.owner() {
            return Err(Misfit::Foreign { cluster: owner.cluster, member: owner.member });
        }
        let sessions = Sessions::from_notes(stored.others())
            .filter(|sessions| sessions.last_use() <= last.index)
            .ok_or_else(|| Misfit::Unreadable("its session table is damaged".to_string()))?;
        self.raft.use_checkpoints();
        let covered = self.raft.snapshot_last();
        let misfit = if last.index < covered.index {
            Misfit::Behind { state: last.index, checkpoint: covered.index }
        } else if self.raft.id_at(last.index) != Some(last) {
            Misfit::Ahead { state: last, log: self.raft.status().last }
        } else {
            self.resume_after(last.index);
            // The entries since the checkpoint may be much longer than is known.
            self.snapshot_wanted = last.index > covered.index;
            return Ok((last, sessions));
        };
        let is_whole = covered.index > Index(0) && !self.raft.has_checkpoint();
        if is_whole && last.index < covered.index {
            return Ok((last, sessions)); // The process ended before the store had installed the snapshot.
        }
        if !is_whole {
            self.resume_after(covered.index);
        }
        self.request_snapshot(self.reading).map_err(|_| misfit.clone())?;
        self.raft.put_off_campaign();
        if let Misfit::Ahead { .. } = misfit {
            self.raft.abstain(last.term);
            self.notice_term();
        }
        self.misfit = Some(misfit.into());
        Ok((last, sessions))
    }

    /// Neither the snapshot on the disk is read, nor the log through this index.
    fn resume_after(&mut self, applied: Index) {
        self.raft.resume_after(applied);
        self.applied = applied;
    }

    pub(in crate::replica) fn owner(&self) -> Owner {
        let identity = self.raft.identity();
        Owner { cluster: identity.cluster, member: identity.member }
    }
}
