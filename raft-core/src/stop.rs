//! Why a member stops.

use alloc::string::String;
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::message::StateDigest;
use crate::types::{Epoch, FeatureLevel, LogId, Member};

/// What an operator does about a stop that needs one.
pub(crate) const NEXT_STEPS: &str = "this member may have the only correct data, so it does not start again by itself; take a backup \
    from its directory (raft-kv backup --data, or the library's back_up function), and compare it with a backup of the other members; if they are \
    right, replace this member, or remove its `stopped` file to start it again; if this member is right, restore its backup";

/// Why a member stopped itself. It never resumes without a restart. The `Display` text of each reason says what to do.
/// A supervisor may restart the process in any case: if that could destroy data, the stop
/// [needs an operator](StopReason::needs_operator), and the start is refused.
///
/// Raft does not tolerate Byzantine faults, so a leader that sends wrong metadata with a snapshot is believed. If the
/// snapshot's session table is inconsistent with the last index in the metadata, the receiver stops each time it loads
/// the snapshot. Replace both members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum StopReason {
    /// The host reported a disk failure. It is unknown which of the last writes reached the disk until the node
    /// restarts and recovers.
    #[error("the disk failed; restart the node to recover from it")]
    DiskFailed,
    /// Data that was read back from the disk differs from the written data, or can't be read. After a restart, the node
    /// recovers as a damaged node, which its peers repair. A bare [`Raft`](crate::Raft) also gives this reason if it leads
    /// with a [damaged state](crate::Raft::request_snapshot), and no other voter takes over.
    #[error("the disk does not hold what was written to it; restart the node to have it repaired")]
    Damaged,
    /// The data directory was rolled back to an older state, or another process runs on a copy of it. The node has
    /// durably marked itself as abstaining. After a restart, the other members repair it.
    #[error(
        "the data directory was rolled back to an older state, or another process runs on a copy of it: {witness} has \
         heard more of this node than the directory holds; make sure that no other process uses a copy, then restart \
         the node to have it repaired; if most directories were restored from copies, they can't repair each other: \
         keep the newest one, and force a bootstrap from it (raft-kv recover, or directory::plan_forced_bootstrap)"
    )]
    SetBack {
        /// A member that has seen a term, vote or log position from this node that the directory does not contain.
        witness: Member,
    },
    /// A forced bootstrap has started a new epoch without this node, as is done after most voters are lost. See
    /// [`found_anew`](crate::journal::found_anew). The node has durably marked itself as abstaining.
    #[error(
        "a forced bootstrap has begun epoch {}, without this member, which may have writes that were lost; move the \
         data directory aside, and add the server as a new member; in multi-Raft, replace only the replica of the \
         group concerned, because the node keeps its groups: see docs/how-to/multi-raft-operations.md",
        .epoch.0
    )]
    EpochOver {
        /// The new epoch.
        epoch: Epoch,
    },
    /// The cluster uses a feature level that this version does not know. Start a newer version.
    #[error(
        "the cluster uses feature level {}, which this version does not know; start a newer one",
        .needed.0
    )]
    OldVersion {
        /// The level.
        needed: FeatureLevel,
    },
    /// The cluster's log contradicts an entry that is committed here. Either the other members have lost acknowledged writes,
    /// or this directory is from another history.
    #[error(
        "the committed entry {ours} is {} at the leader: the other members have lost acknowledged writes, or this \
         data directory is from another history; {NEXT_STEPS}",
        rival(.ours, .theirs)
    )]
    Contradicted {
        /// The committed entry.
        ours: LogId,
        /// The entry of the leader.
        theirs: LogId,
    },
    /// A snapshot can't be written or read, or a state on disk can't be used. Either the disk or the state machine is
    /// at fault.
    #[error(
        "the state or its snapshot can't be used ({what}); check the state machine and its disk, then restart the \
         node"
    )]
    Snapshot {
        /// What is wrong.
        what: String,
    },
    /// The log has commands of types that this program would misread. None of them has been applied.
    #[error("{what}")]
    Types {
        /// The difference, and what to do.
        what: String,
    },
    /// This version can't read the bytes of a committed command. Start a version that can.
    #[error("the command of the entry {at} can't be read ({what}); start a version that can")]
    Undecodable {
        /// The entry.
        at: LogId,
        /// What is wrong with it.
        what: String,
    },
    /// A majority of the voters has a different state after the same entries. Either `apply` is not deterministic, or
    /// the members have different versions or session limits, or this machine or its data directory can't be trusted.
    #[error(
        "the state differs from that of most members (entry/state/sessions: {ours} here, {theirs} there); \
         {NEXT_STEPS}"
    )]
    Differs {
        /// The digest here.
        ours: StateDigest,
        /// The digest of the majority.
        theirs: StateDigest,
    },
    /// The host of a bare [`Raft`](crate::Raft) broke the API contract. This is a bug in the host, not a bad disk.
    #[error("the host has a bug: {0}")]
    Host(#[source] HostError),
    /// A multi-Raft replica does not start, because it stopped earlier for a reason that needs an operator. Its log, its
    /// snapshot and its store are kept. To start it again, remove the file and restart the replica.
    #[error("{file} records a stop that needs an operator: {reason}")]
    Recorded {
        /// The file in the log's directory that records the stop.
        file: String,
        /// Why the replica stopped, and what to do.
        reason: String,
    },
    /// The log or snapshot of a multi-Raft replica is damaged, and the group has no other voter to repair it. The
    /// remaining data stays on the disk.
    #[error(
        "its data is damaged, and no other voter has it; put back an intact copy of the file and restart the node, or \
         force a bootstrap, which keeps the entries before the damage"
    )]
    SoleVoterDamaged,
    /// A crash or a failure has interrupted the forced bootstrap of a multi-Raft replica.
    #[error(
        "its forced bootstrap was interrupted; repeat it, unless the group has its majority back or another survivor \
         has had a bootstrap"
    )]
    UnfinishedBootstrap,
    /// A multi-Raft replica can't start or can't read its log, or one of its jobs has failed. The text gives the cause,
    /// and says what to do next.
    #[error("{0}")]
    Failed(String),
}

impl StopReason {
    /// Whether this member may hold the only correct copy of the data, which a restart could let the other members
    /// overwrite. Such a stop is recorded in a [`StopMarker`](crate::journal::StopMarker), and the member does not start until that is removed.
    #[must_use]
    pub fn needs_operator(&self) -> bool {
        matches!(self, StopReason::Differs { .. } | StopReason::Contradicted { .. })
    }
}

/// Names the leader's entry, which may have the same id as ours.
fn rival<'a>(ours: &LogId, theirs: &'a LogId) -> &'a dyn fmt::Display {
    if ours == theirs { &"another one with the same term and index" } else { theirs }
}

/// How a host broke the API contract. The core stops, because it would otherwise repeat the same request forever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum HostError {
    /// A request for entries was answered with a snapshot chunk, or the other way round.
    #[error("it answered a load with something of another kind")]
    LoadedOtherKind,
    /// A load request was answered with no data. An answer must have at least one entry or one byte.
    #[error("it answered a load with nothing")]
    LoadedNothing,
}
