//! Why a member stops, and how.

use alloc::string::{String, ToString};
use core::fmt;

use super::{Replica, ReplicaAction, StateMachine};
use crate::error::Refused;
use crate::journal::{NEXT_STEPS, StopMarker};
use crate::message::StateDigest;
use crate::raft::StopCause;
use crate::types::{Epoch, FeatureLevel, LogId, Member};

/// Why a node stopped itself. A stopped replica never resumes. The `Display` text of each reason says what to do.
/// A supervisor may restart the process in any case: if that could destroy data, the stop
/// [needs an operator](StopReason::needs_operator), and the start is refused.
///
/// Raft does not tolerate Byzantine faults, so a leader that sends wrong metadata with a snapshot is believed. If the
/// snapshot's session table is inconsistent with the last index in the metadata, the receiver stops each time it loads
/// the snapshot. Replace both members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The host reported a disk failure. It is unknown which of the last writes reached the disk until the node
    /// restarts and recovers.
    DiskFailed,
    /// Data that was read back from the disk differs from the written data, or can't be read. After a restart, the node
    /// recovers as a damaged node, which its peers repair.
    Damaged,
    /// The data directory was rolled back to an older state, or another process runs on a copy of it. The node has
    /// durably marked itself as abstaining. After a restart, the other members repair it.
    SetBack {
        /// A member that has seen a term, vote or log position from this node that the directory does not contain.
        witness: Member,
    },
    /// A forced bootstrap has started a new epoch without this node, as is done after most voters are lost. See
    /// [`found_anew`](crate::journal::found_anew). The node has durably marked itself as abstaining.
    EpochOver {
        /// The new epoch.
        epoch: Epoch,
    },
    /// The cluster uses a feature level that this version does not know. Start a newer version.
    OldVersion {
        /// The level.
        needed: FeatureLevel,
    },
    /// The cluster's log contradicts an entry that is committed here. Either the other members have lost acknowledged writes,
    /// or this directory is from another history.
    Contradicted {
        /// The committed entry.
        ours: LogId,
        /// The entry of the leader.
        theirs: LogId,
    },
    /// A snapshot can't be written or read, or a state on disk can't be used. Either the disk or the state machine is
    /// at fault.
    Snapshot {
        /// What is wrong.
        what: String,
    },
    /// The log has commands of types that this program would misread. None of them has been applied.
    Types {
        /// The difference, and what to do.
        what: String,
    },
    /// This version can't read the bytes of a committed command. Start a version that can.
    Undecodable {
        /// The entry.
        at: LogId,
        /// What is wrong with it.
        what: String,
    },
    /// A majority of the voters has a different state after the same entries. Either `apply` is not deterministic, or
    /// the members have different versions or session limits, or this machine or its data directory can't be trusted.
    Differs {
        /// The digest here.
        ours: StateDigest,
        /// The digest of the majority.
        theirs: StateDigest,
    },
}

impl StopReason {
    /// Whether this member may hold the only correct copy of the data, which a restart could let the other members
    /// overwrite. Such a stop is recorded in a [`StopMarker`], and the member does not start until that is removed.
    #[must_use]
    pub fn needs_operator(&self) -> bool {
        matches!(self, StopReason::Differs { .. } | StopReason::Contradicted { .. })
    }
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopReason::DiskFailed => write!(f, "the disk failed; restart the node to recover from it"),
            StopReason::Damaged => write!(
                f,
                "the disk does not hold what was written to it; restart the node to have it repaired"
            ),
            StopReason::SetBack { witness } => write!(
                f,
                "the data directory was rolled back to an older state, or another process runs on a copy of it: {witness} has heard \
                 more of this node than the directory holds; make sure that no other process uses a copy, then restart the node \
                 to have it repaired; if most directories were restored from copies, they can't repair each other: keep the newest \
                 one, and force a bootstrap from it (raft-kv recover, or directory::plan_forced_bootstrap)"
            ),
            StopReason::EpochOver { epoch } => write!(
                f,
                "a forced bootstrap has begun epoch {}, without this member; move the data directory aside, since it may have writes \
                 that were lost, and add the server as a new member; a multi-Raft node keeps its groups: see docs/how-to/multi-raft-operations.md",
                epoch.0
            ),
            StopReason::OldVersion { needed } => write!(
                f,
                "the cluster uses feature level {}, which this version does not know; start a newer one",
                needed.0
            ),
            StopReason::Contradicted { ours, theirs } => {
                let other: &dyn fmt::Display =
                    if ours == theirs { &"another one with the same term and index" } else { theirs };
                write!(
                    f,
                    "the committed entry {ours} is {other} at the leader: the other members have lost acknowledged writes, or this \
                     data directory is from another history; {NEXT_STEPS}"
                )
            }
            StopReason::Snapshot { what } => write!(
                f,
                "the state or its snapshot can't be used ({what}); check the state machine and its disk, then restart the node"
            ),
            StopReason::Types { what } => f.write_str(what),
            StopReason::Undecodable { at, what } => {
                write!(f, "the command of the entry {at} can't be read ({what}); start a version that can")
            }
            StopReason::Differs { ours, theirs } => write!(
                f,
                "the state differs from that of most members (entry/state/sessions: {ours} here, {theirs} there); {NEXT_STEPS}"
            ),
        }
    }
}

impl core::error::Error for StopReason {}

impl<S: StateMachine> Replica<S> {
    /// Stops the node if the core has stopped.
    pub(super) fn notice_stop(&mut self) {
        match self.raft.stopped() {
            None => {}
            Some(StopCause::Damaged) if self.is_damaged && self.raft.is_leader() => {
                let what = "the state is damaged, and no other voter can send one".into();
                self.stop(StopReason::Snapshot { what });
            }
            Some(StopCause::Damaged) => self.stop(StopReason::Damaged),
            Some(StopCause::SetBack { witness }) => self.stop(StopReason::SetBack { witness }),
            Some(StopCause::EpochOver { epoch }) => self.stop(StopReason::EpochOver { epoch }),
            Some(StopCause::OldVersion { needed }) => self.stop(StopReason::OldVersion { needed }),
            Some(StopCause::Contradicted { ours, theirs }) => {
                self.stop(StopReason::Contradicted { ours, theirs });
            }
            Some(StopCause::Host(error)) => panic!("a job answers with what was asked for: {error}"),
            // These causes begin in the replica, which has already stored its own reason.
            Some(StopCause::DiskFailed | StopCause::Replica) => {}
        }
    }

    /// The marker that records a stop for this reason, if the reason needs one.
    #[doc(hidden)]
    #[must_use]
    pub fn stop_marker(&self, reason: &StopReason) -> Option<StopMarker> {
        reason
            .needs_operator()
            .then(|| StopMarker { commit: self.raft.standing().commit, reason: reason.to_string() })
    }

    /// Stops the node. From here on, it sends nothing, and writes at most a stop marker; open requests still get their replies.
    pub(super) fn stop(&mut self, reason: StopReason) {
        if self.stopped.is_some() {
            return;
        }
        match self.stop_marker(&reason) {
            Some(marker) => self.journal.record_stop(marker),
            None => self.journal.handle_failure(),
        }
        self.stopped = Some(reason);
        let changes = self.raft.take_changes();
        self.raft.stop(StopCause::Replica);
        self.out.retain(|action| match action {
            ReplicaAction::Send(_)
            | ReplicaAction::Disk(_)
            | ReplicaAction::Receive(_)
            | ReplicaAction::TakeSnapshot(_)
            | ReplicaAction::RestoreSnapshot(_)
            | ReplicaAction::Load(_) => false,
            ReplicaAction::Reply(..) | ReplicaAction::ChangeEnded(..) | ReplicaAction::RoleChanged(_) => true,
        });
        self.out.extend(changes.into_iter().map(|(id, how)| ReplicaAction::ChangeEnded(id, how)));
        for ticket in self.tickets.open() {
            self.give_up(ticket, Refused::Stopped);
        }
    }
}
