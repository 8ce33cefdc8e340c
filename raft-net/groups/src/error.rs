//! Errors. Each text says what failed, and what to do about it.

use std::path::PathBuf;

use raft_core::Refused;
use raft_groups::{EnterRefusal, GroupError, GroupId, OpenError};
use raft_net::ProposeError;
use raft_node::Unanswered;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The same errors as for a single node: a setting, a directory, the transport or the operating system.
    #[error(transparent)]
    Node(raft_net::StartError),
    /// The log of the groups in this directory can't be recovered.
    #[error("{}: {}", .0.display(), .1)]
    Log(PathBuf, #[source] OpenError),
    /// This node has hosted groups before, but the groups' directory has no log or a different log.
    #[non_exhaustive]
    #[error(
        "{} does not have the log of this node's groups; check that its disk is mounted and that the path is right; \
         if that log is lost for good, delete {} to start with this directory as it is",
        .directory.display(),
        .marker.display()
    )]
    LogMissing {
        /// The directory of the groups.
        directory: PathBuf,
        /// The file in the root group's directory that records which log belongs to this node.
        marker: PathBuf,
    },
    /// Some replicas are damaged, and the root's [`on_damage`](raft_net::NodeConfig::on_damage) refuses that. The directory
    /// is unchanged.
    #[non_exhaustive]
    #[error(
        "{} has damaged replicas ({} in all), such as that of group {}: {}; copy the directory if it may hold the last \
         replica of a group, then start with on_damage set to Abstain, so that the other voters repair them",
        .directory.display(),
        .replicas.len(),
        .replicas[0].0,
        .replicas[0].1
    )]
    Damaged {
        /// The directory of the groups.
        directory: PathBuf,
        /// Each damaged replica, with a description of the damage. There is at least one.
        replicas: Vec<(GroupId, String)>,
    },
}

impl StartError {
    pub(crate) fn system(what: String) -> StartError {
        StartError::Node(raft_net::StartError::System(what))
    }
}

/// Why a call failed. After [`UnknownOutcome`](CallError::UnknownOutcome), the command may be applied, now or later.
/// After [`Expired`](CallError::Expired), an earlier attempt may have been applied, and after
/// [`Reused`](CallError::Reused) or [`ResponseLost`](CallError::ResponseLost), one was. After any other error, this call
/// never applies the command.
///
/// | Error | What to do |
/// |---|---|
/// | `Group(Unknown)`, `Group(Removing)`, `Left` | Look the shard up again, and ask another node. |
/// | `Group(Stopped)` | Fix the cause and `restart`. If the other voters are a majority, `force_remove` and `enter` also work. After a failed `restore` or `force_bootstrap`, repeat that call if the message says so. |
/// | `Group(TooManyGroups)` | Raise `groups_max`, or use another node. |
/// | `Group(Starting)`, `Refused` | Nothing happened. Try again, unless the reason is permanent, as `TooLarge` is. |
/// | `UnknownOutcome` | Repeat a command with the same session and sequence number, or settle it with a linearizable query at the same node. |
/// | `Expired` | Read the state to learn whether an earlier attempt was applied, before you repeat the command in a new session. |
/// | `Reused` | Give each new command a new sequence number, and repeat a command only unchanged. |
/// | `ResponseLost` | Do not repeat the command. Fix the response type. |
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The replica is unknown, removed or stopped, or the node is at a limit.
    /// A [`GroupError::Refused`] is reported as [`CallError::Refused`] instead.
    #[error(transparent)]
    Group(GroupError),
    /// The replica refused the call, or the timeout expired.
    #[error("nothing happened: {0}")]
    Refused(#[source] Refused),
    /// This node's replica has been removed from the group.
    #[error("this node has left the group {0}; ask one of its members")]
    Left(GroupId),
    /// **The call may or may not take effect, now or later.**
    #[error(
        "unknown: the call may or may not take effect, now or later; a linearizable read at this node settles a \
         command"
    )]
    UnknownOutcome,
    /// The session has expired. An earlier try of the command may have been applied.
    #[error("{}", ProposeError::Expired)]
    Expired,
    /// **A different command was applied under this sequence number.** This call did not apply its command.
    #[error("{}", ProposeError::Reused)]
    Reused,
    /// **The command was applied** by an earlier try, but the stored response can't be returned. The text says why.
    #[error("{}", ProposeError::ResponseLost(.0.clone()))]
    ResponseLost(String),
    /// The replica has not become a voter in time, and the call was cancelled. A change that was nearly done may still complete.
    #[error(
        "this node is no voter of the group {0} yet; check the id, that most of its voters run, and that this node is \
         in the root cluster"
    )]
    NotEntered(GroupId),
    /// The node still leads this number of groups, and keeps trying to hand them over.
    #[error(
        "this node still leads {0} groups; each needs another voter that runs, has caught up and is not drained"
    )]
    NotDrained(usize),
    /// The node has stopped.
    #[error("the node has stopped; ask another one")]
    Stopped,
    /// The replica may not enter the group.
    #[error("this node has not entered the group {0}: {1}")]
    EnterRefused(GroupId, #[source] EnterRefusal),
}

impl CallError {
    /// For a [query](crate::Group::query), which has no feed and changes no member.
    pub(crate) fn of(unanswered: Unanswered) -> CallError {
        match unanswered {
            Unanswered::Refused(refused) => CallError::Refused(refused),
            Unanswered::ResponseLost(why) => CallError::ResponseLost(why),
            Unanswered::NoState => CallError::Refused(Refused::TimedOut),
            Unanswered::Unknown
            | Unanswered::Ahead(_)
            | Unanswered::NotMember
            | Unanswered::Unfed(_)
            | Unanswered::Member(_) => CallError::UnknownOutcome,
        }
    }
}

impl From<GroupError> for CallError {
    fn from(error: GroupError) -> CallError {
        if let GroupError::Refused(refused) = error {
            CallError::Refused(refused)
        } else {
            CallError::Group(error)
        }
    }
}

/// Why [`back_up`](crate::back_up) failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The directory has no such replica, or the replica's data is damaged.
    #[error("no backup: {0}")]
    Group(#[source] GroupError),
    /// The state can't be read, or the backup can't be written.
    #[error(transparent)]
    Write(raft_net::BackupError),
    /// The directory of a stopped node can't be read.
    #[error("no backup: {0}")]
    Directory(#[source] StartError),
}
