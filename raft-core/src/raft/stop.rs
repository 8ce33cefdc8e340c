//! Why a core stops.

use core::fmt;

use serde::{Deserialize, Serialize};

use super::{Node, Raft};
use crate::action::Action;
use crate::types::{Epoch, FeatureLevel, LogId, Member};

/// Why the consensus core has stopped permanently. A stopped core returns no more actions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopCause {
    /// The host reported a failed disk.
    DiskFailed,
    /// Data that was read back from disk is damaged or unexpectedly missing. This is also the cause if the state
    /// machine is damaged ([`Raft::request_snapshot`]) while this node is the leader, and no other voter takes over.
    Damaged,
    /// The host broke the API contract. This is a bug in the host, and does not indicate a bad disk.
    Host(HostError),
    /// The disk was rolled back to an older state, or another process runs on a copy of it: a member has seen promises
    /// from this node that the disk does not contain. The node has durably marked itself as abstaining. After a
    /// restart, the other members repair it.
    SetBack {
        /// The member that has seen those promises.
        witness: Member,
    },
    /// A forced bootstrap has started a new epoch without this node, as is done after most voters are lost. See
    /// [`found_anew`](crate::journal::found_anew). The node has durably marked itself as abstaining.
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
    /// The [`Replica`](crate::replica::Replica) that contains this core has stopped. See
    /// [`Replica::stopped`](crate::replica::Replica::stopped) for the reason.
    Replica,
}

/// How a host broke the API contract. The core stops, because it would otherwise repeat the same request forever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostError {
    /// A request for entries was answered with a snapshot chunk, or the other way round.
    LoadedOtherKind,
    /// A load request was answered with no data. An answer must have at least one entry or one byte.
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

    /// Reports that the disk has failed. From now on, the node returns no actions and refuses every request.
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
