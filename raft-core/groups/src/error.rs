//! Why a node does not start, a call is refused, or a replica has stopped.

use alloc::boxed::Box;
use alloc::string::String;
use core::fmt;

use raft_core::replica::StopReason;
use raft_core::{ConfigError, NodeId, Refused};
use serde::{Deserialize, Serialize};

use crate::action::GroupId;

/// Why a directory can't be opened. Nothing in it was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpenError {
    /// An option is invalid.
    Options(ConfigError),
    /// Both copies of the log's table are missing, or are damaged at the same offset. The table holds the terms and
    /// votes of all groups.
    #[non_exhaustive]
    TableLost {
        /// The first copy.
        file: String,
        /// The first lost byte.
        offset: u64,
    },
    /// A file belongs to another node.
    #[non_exhaustive]
    Foreign {
        /// The file.
        file: String,
        /// What shows that.
        what: String,
    },
    /// A file is intact, but was written by a later version, or contains a record that no correct node writes.
    #[non_exhaustive]
    Unsupported {
        /// The file.
        file: String,
        /// What is not known.
        what: String,
    },
    /// A file can't be read at all. Single unreadable sectors do not cause this error, because they count as damage.
    #[non_exhaustive]
    Unreadable {
        /// The file.
        file: String,
        /// The disk's error.
        what: String,
    },
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OpenError::Options(error) => error.fmt(f),
            OpenError::TableLost { file, offset } => write!(
                f,
                "{file} and its copy are damaged or missing at byte {offset}; move the directory aside, and join the groups again"
            ),
            OpenError::Foreign { file, what } => {
                write!(f, "{file}: {what}; give each node its own directory")
            }
            OpenError::Unsupported { file, what } => write!(
                f,
                "{file}: {what} is not known to this version; the data is intact: start the version that wrote it; \
                 if no later version has used this directory, move it aside, and join the groups again"
            ),
            OpenError::Unreadable { file, what } => {
                write!(f, "{file} can't be read ({what}); check the disk and the permissions")
            }
        }
    }
}

impl core::error::Error for OpenError {}

/// Why a call for a group is refused. No other group is affected.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupError {
    /// This node never had a replica of the group, or the replica was removed.
    Unknown(GroupId),
    /// This node has a replica of the group already.
    Exists(GroupId),
    /// The replica is not ready yet, so try again. If it is waiting to start, a request moves it to the front of the
    /// queue.
    Starting(GroupId),
    /// The replica is being removed.
    Removing(GroupId),
    /// The replica has stopped, or could not be restored. A failed restore leaves no replica behind.
    Stopped(GroupId, Box<Stop>),
    /// The replica may still be a member of its group.
    StillMember(GroupId),
    /// The replica refused the request.
    Refused(Refused),
    /// The node already has this number of replicas, which is its [`groups_max`](crate::Options::groups_max).
    TooManyGroups(usize),
    /// The disk has failed, and all replicas have stopped.
    DiskFailed,
    /// The group seems to have a majority, so it needs no forced bootstrap.
    HasMajority(GroupId),
    /// The replica's log is empty, so a forced bootstrap would have nothing to keep.
    NoData(GroupId),
}

impl fmt::Display for GroupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GroupError::Unknown(group) => {
                write!(f, "this node has no replica of the group {group}; ask a node that has one")
            }
            GroupError::Exists(group) => {
                write!(f, "this node has a replica of the group {group}; use it, or remove it first")
            }
            GroupError::Starting(group) => {
                write!(f, "the replica of the group {group} is starting; try again")
            }
            GroupError::Removing(group) => {
                write!(f, "the replica of the group {group} is being removed; ask another node")
            }
            GroupError::Stopped(group, why) => {
                write!(f, "the replica of the group {group} has stopped: {why}")
            }
            GroupError::StillMember(group) => write!(
                f,
                "the replica may be a member of the group {group}; change the members first, or force the removal"
            ),
            GroupError::Refused(refused) => refused.fmt(f),
            GroupError::TooManyGroups(most) => {
                write!(f, "this node has {most} replicas; raise groups_max, or use another node")
            }
            GroupError::DiskFailed => f.write_str("the disk has failed; restart the node to recover from it"),
            GroupError::NoData(group) => {
                write!(f, "this node has no log entries of the group {group}; use another node or a backup")
            }
            GroupError::HasMajority(group) => write!(
                f,
                "the group {group} seems to have a majority; replace its lost members instead, or repeat this if they have only just been lost"
            ),
        }
    }
}

impl core::error::Error for GroupError {}

/// Why a call of [`enter`](crate::Groups::enter) has ended without making its replica a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EnterRefusal {
    /// The group has no member on the node that was to be replaced.
    NoMember(NodeId),
    /// The replica is a voter already, so it can't take the place of another member.
    AlreadyVoter,
    /// This node was unreachable for a while during the call. In that time the group may have made the replica a voter
    /// and then removed it, so the leader refuses rather than undo that removal. If the node should still become a
    /// voter, repeat the call.
    Outdated,
    /// The new replica's initial state has a different [digest](raft_core::replica::StateMachine::digest) from the
    /// leader's initial state.
    StateDiffers,
    /// The host has called [`cancel_enter`](crate::Groups::cancel_enter), or the replica has stopped.
    Cancelled,
}

impl fmt::Display for EnterRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EnterRefusal::NoMember(node) => {
                write!(f, "the group has no member on {node} to replace; look up its present members")
            }
            EnterRefusal::AlreadyVoter => f.write_str(
                "this node is a voter already, beside the one that it was to replace; look up the present members",
            ),
            EnterRefusal::Outdated => f.write_str(
                "the members have changed while this node was cut off; if it should still enter, repeat the call",
            ),
            EnterRefusal::StateDiffers => f.write_str(
                "this replica and the leader have started from different states; open each new replica with the empty state, and restore a backup to give a group its first data",
            ),
            EnterRefusal::Cancelled => f.write_str("the call was cancelled"),
        }
    }
}

impl core::error::Error for EnterRefusal {}

/// Why a replica has stopped. It remains stopped until it is restarted or removed, or until its node restarts. A stop
/// that [needs an operator](StopReason::needs_operator) survives restarts, as [`Stop::Recorded`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stop {
    /// The replica stopped itself.
    Replica(StopReason),
    /// The replica does not start, because it stopped earlier for a reason that needs an operator. Its log, its
    /// snapshot and its store are kept. To start it again, remove the file and [restart](crate::Groups::restart) it.
    Recorded {
        /// The file in the log's directory that records the stop.
        file: String,
        /// Why the replica stopped, and what to do.
        reason: String,
    },
    /// The replica's log or snapshot is damaged, and the group has no other voter to repair it. The remaining data
    /// stays on the disk.
    SoleVoterDamaged,
    /// The replica can't start or can't read its log, or one of its jobs has [failed](crate::Job::fail). The text gives
    /// the cause, and says what to do next.
    Failed(String),
    /// A crash or a failure has interrupted its [forced bootstrap](crate::Groups::force_bootstrap).
    UnfinishedBootstrap,
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stop::Replica(StopReason::EpochOver { .. }) => f.write_str("another replica of its group has had a forced bootstrap; replace this one with a new replica, unless it has lost writes that you still need"),
            Stop::Replica(reason) => reason.fmt(f),
            Stop::SoleVoterDamaged => f.write_str("its data is damaged, and no other voter has it; put back an intact copy of the file and restart the node, or force a bootstrap, which keeps the entries before the damage"),
            Stop::Recorded { file, reason } => write!(f, "{file} records a stop that needs an operator: {reason}"),
            Stop::Failed(what) => f.write_str(what),
            Stop::UnfinishedBootstrap => f.write_str("its forced bootstrap was interrupted; repeat it, unless the group has its majority back or another survivor has had a bootstrap"),
        }
    }
}
