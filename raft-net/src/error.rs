//! The error types. Each error message says what failed, where, and what to do about it.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use raft_core::replica::store::Misfit;
use raft_core::{ClusterId, ConfigError, Member, NodeId, Refused, RestoreError};

use crate::secure::SecureError;
use crate::udp::UdpError;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting is invalid.
    #[error(transparent)]
    Config(ConfigError),
    /// The configuration has no address for a member.
    #[error("no address is known for {}: give one for node {}", .0, .0.id.0)]
    NoAddress(Member),
    /// The data directory can't be opened or recovered.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The socket could not be opened.
    #[error(transparent)]
    Socket(UdpError),
    /// The keys or the list of peers are invalid.
    #[error(transparent)]
    Secure(SecureError),
    /// The operating system could not start a thread or supply random numbers, or a [transport](crate::transport) other
    /// than Noise could not be opened.
    #[error("{0}")]
    System(String),
}

impl StartError {
    pub(crate) fn of_misfit(path: PathBuf, misfit: Misfit) -> StartError {
        let error = io::Error::new(io::ErrorKind::InvalidData, misfit);
        StartError::Directory(DirectoryError::Io { path, doing: "start with this store", error })
    }

    /// If the start failed because an on-disk store was rejected, returns the reason.
    #[must_use]
    pub fn misfit(&self) -> Option<&Misfit> {
        let StartError::Directory(DirectoryError::Io { error, .. }) = self else { return None };
        error.get_ref()?.downcast_ref()
    }
}

/// Why a data directory can't be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// An operation failed in the operating system.
    #[error("{}: can't {doing}: {error}", .path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operation that failed.
        doing: &'static str,
        /// Why not.
        #[source]
        error: io::Error,
    },
    /// Another process, or another node in this process, has locked the directory.
    #[error("{}: another process or node holds this data directory; stop that one first", .0.display())]
    Locked(PathBuf),
    /// A directory that is not empty can't be initialised.
    #[error(
        "{}: not empty; name a new or empty directory, or serve this one if it is a data directory",
        .0.display()
    )]
    NotEmpty(PathBuf),
    /// The directory is not initialised, or its initialisation did not finish.
    #[error(
        "{}: not an initialised data directory; check the path, or initialise it with the founding record",
        .0.display()
    )]
    NotInitialised(PathBuf),
    /// The directory belongs to a different cluster than the settings specify.
    #[error(
        "{}: this directory is of cluster {:016x}, and the configuration says {:016x}; check both",
        .directory.display(),
        .found.0,
        .expected.0
    )]
    WrongCluster {
        /// The directory.
        directory: PathBuf,
        /// The cluster id in the settings.
        expected: ClusterId,
        /// The number in the directory.
        found: ClusterId,
    },
    /// The directory belongs to a different node than the settings specify.
    #[error(
        "{}: this directory is of node {}, and the configuration says {}; check both",
        .directory.display(),
        .found.0,
        .expected.0
    )]
    WrongNode {
        /// The directory.
        directory: PathBuf,
        /// The node id in the settings.
        expected: NodeId,
        /// The number in the directory.
        found: NodeId,
    },
    /// The directory's files contradict each other, for example because they come from several data directories.
    #[error("{}: {what}; the files of several directories were mixed", .path.display())]
    Mixed {
        /// The file.
        path: PathBuf,
        /// The contradiction.
        what: String,
    },
    /// One of the directory's text files, such as the key or the member list, is damaged.
    #[error("{}: {what}; put back a copy of this file, or replace this member; {KEEP}", .path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The damage.
        what: String,
    },
    /// The founding record is invalid, or does not match this directory.
    #[error("the founding record: {0}")]
    Founding(String),
    /// The journal can't be recovered.
    #[error("{}: {error}{}", .directory.display(), advice_to_keep(.error))]
    Restore {
        /// The directory.
        directory: PathBuf,
        /// Why not.
        #[source]
        error: RestoreError,
    },
    /// A forced bootstrap is refused, because the members that still run show that the cluster is not lost.
    #[error(
        "{}: no bootstrap was forced, because {alive}; start or replace this member instead, or stop all members \
         first if you really want to discard what they have",
        .directory.display()
    )]
    ClusterAlive {
        /// The directory.
        directory: PathBuf,
        /// What the running members have answered.
        alive: Alive,
    },
    /// The operating system cannot supply random numbers.
    #[error("the system has no random numbers: {0}")]
    Random(String),
}

/// Why a forced bootstrap is refused: see [`DirectoryError::ClusterAlive`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Alive {
    /// The directory's own member runs at this address, so the directory is a copy.
    Original(std::net::SocketAddr),
    /// This member runs at this address, and has a leader.
    Leader(NodeId, std::net::SocketAddr),
    /// These members run. Together with the directory's own member, they are a majority of the voters.
    Majority(Vec<NodeId>),
}

impl fmt::Display for Alive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Alive::Original(address) => {
                write!(f, "this directory is a copy, and its member runs at {address}")
            }
            Alive::Leader(id, address) => write!(f, "node {} runs at {address}, and has a leader", id.0),
            Alive::Majority(ids) => {
                let ids = Vec::from_iter(ids.iter().map(|id| id.0.to_string())).join(", ");
                write!(
                    f,
                    "this member and the running nodes ({ids}) are a majority, so they can elect a leader"
                )
            }
        }
    }
}

/// Goes with all advice to give a directory up.
const KEEP: &str = "keep the directory until the other members have replaced this one: it may hold the only copy of the data";

/// If peers can't repair the damage, the journal advises a new directory.
fn advice_to_keep(error: &RestoreError) -> String {
    let is_beyond_repair = matches!(error, RestoreError::HardStateLost { .. })
        || matches!(error, RestoreError::Damaged { file, .. } if file == "identity" || file == "founding");
    if is_beyond_repair { format!("; but {KEEP}") } else { String::new() }
}

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Only the leader can take the command. Contains the leader, if this node knows one. The command is never applied.
    #[error("{}", Refused::NotLeader(*.0))]
    NotLeader(Option<Member>),
    /// The command was refused. It is never applied.
    #[error(transparent)]
    Refused(Refused),
    /// Another entry took the command's place in the log. This request will never apply it.
    #[error("lost: another leader's entry took its place, so it is never applied; try again")]
    Lost,
    /// **The command may or may not be applied, now or later.** Retry it in its session, or settle it with a
    /// linearizable query at the same node.
    #[error(
        "unknown: it may or may not be applied, now or later; retry in a session, or settle it with a linearizable \
         read at this node"
    )]
    UnknownOutcome,
    /// The command's session has expired. If this was a retry, an earlier attempt may have been applied.
    #[error("the session has expired; if this was not the first try, an earlier one may have been applied")]
    Expired,
    /// **A different command was applied under this sequence number.** This request did not apply its command. If it
    /// was meant as a retry, its content has changed, and the first attempt has taken effect.
    #[error(
        "a different command was already applied under this sequence number; repeat that command unchanged to get its \
         response, and give each new command a new number"
    )]
    Reused,
    /// **The command was applied** by an earlier attempt, but the stored response can't be returned. The text says why.
    #[error("the command was applied, so do not send it again; only its response is lost, because {0}")]
    ResponseLost(String),
    /// The node has stopped. The command is never applied.
    #[error("the node has stopped; nothing happened")]
    Stopped,
}

/// The node has stopped; [`Node::stopped`](crate::Node::stopped) returns the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the node has stopped")]
pub struct Stopped;

/// Why a node stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    /// The host called [`Node::shutdown`](crate::Node::shutdown) or dropped the last handle.
    #[error("shut down")]
    Shutdown,
    /// An operation on the data directory failed, or the directory or one of its files was removed or replaced. The
    /// node sent no message after it detected the failure.
    #[error("the disk failed: {0}; repair the disk, then restart the node to recover")]
    DiskFailed(String),
    /// An operation on the data directory took longer than [`stop_after`](crate::DiskConfig::stop_after).
    #[error("the disk has not answered for {0:?}; repair it, then restart the node")]
    DiskStalled(Duration),
    /// The replica stopped itself.
    #[error(transparent)]
    Replica(raft_core::replica::StopReason),
    /// The event loop or a disk thread has panicked, because of a bug in this crate or in the state machine. This is
    /// also the reason if the transport has failed permanently, or if the event loop of a multi-Raft node hangs.
    #[error("a task of the node panicked, which is a bug of it or of the state machine: see its log")]
    Broken,
}

/// An operation on a file of a data directory has failed.
pub(crate) fn failed(path: &std::path::Path, doing: &'static str, error: io::Error) -> DirectoryError {
    DirectoryError::Io { path: path.to_path_buf(), doing, error }
}
