//! Why a node does not start, a call is refused, or a replica has stopped.

use alloc::boxed::Box;
use alloc::string::String;

use raft_core::replica::StopReason;
use raft_core::{ConfigError, Member, NodeId, Refused};
use serde::{Deserialize, Serialize};

use crate::action::GroupId;
use crate::groups::FOUNDERS_MAX;

/// Why a directory can't be opened. Nothing in it was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// An option is invalid.
    #[error(transparent)]
    Options(ConfigError),
    /// Both copies of the log's table are missing, or are damaged at the same offset. The table holds the terms and
    /// votes of all groups.
    #[non_exhaustive]
    #[error(
        "{file} and its copy are damaged or missing at byte {offset}; move the directory aside, and join the groups \
         again"
    )]
    TableLost {
        /// The first copy.
        file: String,
        /// The first lost byte.
        offset: u64,
    },
    /// A file belongs to another node.
    #[non_exhaustive]
    #[error("{file}: {what}; give each node its own directory")]
    Foreign {
        /// The file.
        file: String,
        /// What shows that.
        what: String,
    },
    /// A file is intact, but was written by a later version, or contains a record that no correct node writes.
    #[non_exhaustive]
    #[error(
        "{file}: {what} is not known to this version; the data is intact: start the version that wrote it; if no \
         later version has used this directory, move it aside, and join the groups again"
    )]
    Unsupported {
        /// The file.
        file: String,
        /// What is not known.
        what: String,
    },
    /// A file can't be read at all. Single unreadable sectors do not cause this error, because they count as damage.
    #[non_exhaustive]
    #[error("{file} can't be read ({what}); check the disk and the permissions")]
    Unreadable {
        /// The file.
        file: String,
        /// The disk's error.
        what: String,
    },
}

/// Why a call for a group is refused. No other group is affected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GroupError {
    /// This node never had a replica of the group, or the replica was removed.
    #[error("this node has no replica of the group {0}; ask a node that has one")]
    Unknown(GroupId),
    /// This node has a replica of the group already.
    #[error("this node has a replica of the group {0}; use it, or remove it first")]
    Exists(GroupId),
    /// The replica is not ready yet, so try again. If it is waiting to start, a request moves it to the front of the
    /// queue.
    #[error("the replica of the group {0} is starting; try again")]
    Starting(GroupId),
    /// The replica is being removed.
    #[error("the replica of the group {0} is being removed; ask another node")]
    Removing(GroupId),
    /// The replica has stopped, or could not be restored. A failed restore leaves no replica behind. A replica remains
    /// stopped until it is restarted or removed, or until its node restarts. A stop that
    /// [needs an operator](StopReason::needs_operator) survives restarts, as [`StopReason::Recorded`].
    #[error("the replica of the group {0} has stopped: {1}")]
    Stopped(GroupId, #[source] Box<StopReason>),
    /// The replica may still be a member of its group.
    #[error("the replica may be a member of the group {0}; change the members first, or force the removal")]
    StillMember(GroupId),
    /// The replica refused the request.
    #[error(transparent)]
    Refused(Refused),
    /// The node already has this number of replicas, which is its [`groups_max`](crate::Options::groups_max).
    #[error("this node has {0} replicas; raise groups_max, or use another node")]
    TooManyGroups(usize),
    /// The disk has failed, and all replicas have stopped.
    #[error("the disk has failed; restart the node to recover from it")]
    DiskFailed,
    /// The group seems to have a majority, so it needs no forced bootstrap.
    #[error(
        "the group {0} seems to have a majority; replace its lost members instead, or repeat this if they have only \
         just been lost"
    )]
    HasMajority(GroupId),
    /// The replica's log is empty, so a forced bootstrap would have nothing to keep.
    #[error("this node has no log entries of the group {0}; use another node or a backup")]
    NoData(GroupId),
    /// The founders of a new group are refused.
    #[error(transparent)]
    Founding(FoundingError),
}

/// Why [`found_together`](crate::Groups::found_together) refuses a list of founders. Nothing was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FoundingError {
    /// The list has no founder of this node.
    #[error(
        "{0} is not among the founders; make the call only at their nodes, or let this node enter the group later"
    )]
    NotListed(NodeId),
    /// The list has two founders of this node.
    #[error("{0} is among the founders twice; take one founder from each node")]
    ListedTwice(NodeId),
    /// The list has this many founders, which is more than 64.
    #[error("a group cannot have {0} founders; use at most {FOUNDERS_MAX}")]
    TooMany(usize),
    /// This node has used its founder already, has restarted, or has made `groups_max` offers since.
    #[error(
        "the founder {0} was used already or has expired; if a majority has created the group, let this node enter it \
         instead of that member, and otherwise remove the group's replicas and begin again with new founders"
    )]
    Expired(Member),
}

/// Why a call of [`enter`](crate::Groups::enter) has ended without making its replica a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum EnterRefusal {
    /// The group has no member on the node that was to be replaced.
    #[error("the group has no member on {0} to replace; look up its present members")]
    NoMember(NodeId),
    /// The replica is a voter already, so it can't take the place of another member.
    #[error(
        "this node is a voter already, beside the one that it was to replace; look up the present members"
    )]
    AlreadyVoter,
    /// This node was unreachable for a while during the call. In that time the group may have made the replica a voter
    /// and then removed it, so the leader refuses rather than undo that removal. If the node should still become a
    /// voter, repeat the call.
    #[error(
        "the members have changed while this node was cut off; if it should still enter, repeat the call"
    )]
    Outdated,
    /// The new replica's initial state has a different [digest](raft_core::replica::StateMachine::digest) from the
    /// leader's initial state.
    #[error(
        "this replica and the leader have started from different states; open each new replica with the empty state, \
         and restore a backup to give a group its first data"
    )]
    StateDiffers,
    /// The host has called [`cancel_enter`](crate::Groups::cancel_enter), or the replica has stopped.
    #[error("the call was cancelled")]
    Cancelled,
}
