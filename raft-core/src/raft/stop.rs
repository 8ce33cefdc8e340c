//! Why a core stops.

use core::fmt;

use serde::{Deserialize, Serialize};

use super::{Node, Raft};
use crate::action::Action;
use crate::types::{Epoch, FeatureLevel, LogId, Member};

/// Why a core stopped, for good. It gives out no action any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopCause {
    /// The host reported a failed disk.
    DiskFailed,
    /// Data that was read back is damaged, or is missing although it must be there. Or the state machine is damaged
    /// ([`Raft::request_snapshot`]), this node leads, and no other voter took over.
    Damaged,
    /// The host broke the contract. That is a bug of the host, and no sign of a bad disk.
    Host(HostError),
    /// The disk was set back to an older state, or another process runs on a copy of it: a member has heard more of this node than
    /// the disk holds. The disk is marked. After a restart the other members repair it.
    SetBack {
        /// That member.
        witness: Member,
    },
    /// Most voters were lost, and the cluster was founded anew without this node: see
    /// [`found_anew`](crate::journal::found_anew). The disk is marked.
    EpochOver {
        /// The new epoch.
        epoch: Epoch,
    },
    /// The cluster uses a feature level that this version does not know.
    OldVersion {
        /// The level.
        needed: FeatureLevel,
    },
    /// The leader's log contradicts an entry that is committed here: the other members have lost it, or this node's disk is from
    /// another history.
    Contradicted {
        /// The committed entry.
        ours: LogId,
        /// The entry of the leader.
        theirs: LogId,
    },
    /// The [`Replica`](crate::replica::Replica) around the core can't go on. See
    /// [`Replica::stopped`](crate::replica::Replica::stopped) for the reason.
    Replica,
}

/// A rule of the contract that a host broke. If the core went on, it would repeat the same request without end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostError {
    /// A load of entries was answered with a piece of a snapshot, or the other way round.
    LoadedOtherKind,
    /// A load was answered with nothing. An answer has at least one entry, or one byte.
    LoadedNothing,
}

impl fmt::Display for HostError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            HostError::LoadedOtherKind => "it answered a load with something of another kind",
            HostError::LoadedNothing => "it answered a load with nothing",
        })
    }
}

impl Raft {
    /// Whether an image of this node has all of it: there is nothing to report, and no snapshot comes in.
    pub(crate) fn fits_image(&self) -> bool {
        self.node.notices.is_empty() && self.node.receiving.is_none() && self.node.stopped.is_none()
    }

    /// Why the node stopped, if it did.
    #[must_use]
    pub fn stopped(&self) -> Option<StopCause> {
        self.node.stopped
    }

    /// The disk failed. From now on the node gives out no action, and refuses every request.
    pub fn handle_disk_failed(&mut self) {
        self.stop(StopCause::DiskFailed);
    }

    /// Stops the node. Only the first cause counts.
    pub(crate) fn stop(&mut self, cause: StopCause) {
        self.node.stop(cause);
    }
}

impl Node {
    /// See [`Raft::stop`].
    pub(super) fn stop(&mut self, cause: StopCause) {
        self.stopped.get_or_insert(cause);
        // Each change of the members ends: see `take_changes`.
        self.notices.retain(|notice| matches!(notice, Action::ChangeEnded(..)));
    }
}
