//! The error types. Each error message says what failed, where, and what to do about it.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use raft_core::journal::FoundAnewError;
use raft_core::replica::store::Misfit;
use raft_core::{ClusterId, ConfigError, Member, NodeId, Refused, RestoreError};

use crate::secure::SecureError;
use crate::udp::UdpError;

/// Why a node did not start.
#[derive(Debug)]
pub enum StartError {
    /// A setting is invalid.
    Config(ConfigError),
    /// The configuration has no address for a member.
    NoAddress(Member),
    /// The data directory can't be opened or recovered.
    Directory(DirectoryError),
    /// The socket could not be opened.
    Socket(UdpError),
    /// The keys or the list of peers are invalid.
    Secure(SecureError),
    /// The operating system could not start a thread or supply random numbers, or a [transport](crate::transport) other
    /// than Noise could not be opened.
    System(String),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartError::Config(error) => error.fmt(f),
            StartError::NoAddress(member) => {
                write!(f, "no address is known for {member}: give one for node {}", member.id.0)
            }
            StartError::Directory(error) => error.fmt(f),
            StartError::Socket(error) => error.fmt(f),
            StartError::Secure(error) => error.fmt(f),
            StartError::System(what) => f.write_str(what),
        }
    }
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

impl std::error::Error for StartError {}

impl From<DirectoryError> for StartError {
    fn from(error: DirectoryError) -> StartError {
        StartError::Directory(error)
    }
}

/// Why a data directory can't be used.
#[derive(Debug)]
pub enum DirectoryError {
    /// An operation failed in the operating system.
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operation that failed.
        doing: &'static str,
        /// Why not.
        error: io::Error,
    },
    /// Another process, or another node in this process, has locked the directory.
    Locked(PathBuf),
    /// A directory that is not empty can't be initialised.
    NotEmpty(PathBuf),
    /// The directory is not initialised, or its initialisation did not finish.
    NotInitialised(PathBuf),
    /// The directory belongs to a different cluster than the settings specify.
    WrongCluster {
        /// The directory.
        directory: PathBuf,
        /// The cluster id in the settings.
        expected: ClusterId,
        /// The number in the directory.
        found: ClusterId,
    },
    /// The directory belongs to a different node than the settings specify.
    WrongNode {
        /// The directory.
        directory: PathBuf,
        /// The node id in the settings.
        expected: NodeId,
        /// The number in the directory.
        found: NodeId,
    },
    /// The directory's files contradict each other, for example because they come from several data directories.
    Mixed {
        /// The file.
        path: PathBuf,
        /// The contradiction.
        what: String,
    },
    /// One of the directory's text files, such as the key or the member list, is damaged.
    Damaged {
        /// The file.
        path: PathBuf,
        /// The damage.
        what: String,
    },
    /// The founding record is invalid, or does not match this directory.
    Founding(String),
    /// The journal can't be recovered.
    Restore {
        /// The directory.
        directory: PathBuf,
        /// Why not.
        error: RestoreError,
    },
    /// A forced bootstrap is not possible from this directory.
    FoundAnew {
        /// The directory.
        directory: PathBuf,
        /// Why not.
        error: FoundAnewError,
    },
    /// A forced bootstrap is refused, because the members that still run show that the cluster is not lost.
    ClusterAlive {
        /// The directory.
        directory: PathBuf,
        /// What the running members have answered.
        alive: Alive,
    },
    /// The operating system cannot supply random numbers.
    Random(String),
}

impl fmt::Display for DirectoryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DirectoryError::Io { path, doing, error } => {
                write!(f, "{}: can't {doing}: {error}", path.display())
            }
            DirectoryError::Locked(path) => write!(
                f,
                "{}: another process or node holds this data directory; stop that one first",
                path.display()
            ),
            DirectoryError::NotEmpty(path) => {
                let cure = "name a new or empty directory, or serve this one if it is a data directory";
                write!(f, "{}: not empty; {cure}", path.display())
            }
            DirectoryError::NotInitialised(path) => write!(
                f,
                "{}: not an initialised data directory; check the path, or initialise it with the founding record",
                path.display()
            ),
            DirectoryError::WrongCluster { directory, expected, found } => write!(
                f,
                "{}: this directory is of cluster {:016x}, and the configuration says {:016x}; check both",
                directory.display(),
                found.0,
                expected.0
            ),
            DirectoryError::WrongNode { directory, expected, found } => write!(
                f,
                "{}: this directory is of node {}, and the configuration says {}; check both",
                directory.display(),
                found.0,
                expected.0
            ),
            DirectoryError::Mixed { path, what } => {
                write!(f, "{}: {what}; the files of several directories were mixed", path.display())
            }
            DirectoryError::Damaged { path, what } => write!(
                f,
                "{}: {what}; put back a copy of this file, or replace this member; {KEEP}",
                path.display()
            ),
            DirectoryError::Founding(what) => write!(f, "the founding record: {what}"),
            DirectoryError::FoundAnew { directory, error } => write!(f, "{}: {error}", directory.display()),
            DirectoryError::Restore { directory, error } if is_beyond_repair(error) => {
                write!(f, "{}: {error}; but {KEEP}", directory.display())
            }
            DirectoryError::Restore { directory, error } => write!(f, "{}: {error}", directory.display()),
            DirectoryError::ClusterAlive { directory, alive } => write!(
                f,
                "{}: no bootstrap was forced, because {alive}; start or replace this member instead, or stop all members first if you \
                 really want to discard what they have",
                directory.display()
            ),
            DirectoryError::Random(what) => write!(f, "the system has no random numbers: {what}"),
        }
    }
}

impl std::error::Error for DirectoryError {}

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

/// Whether peers can't repair this damage, so that the journal advises a new directory.
fn is_beyond_repair(error: &RestoreError) -> bool {
    matches!(error, RestoreError::HardStateLost { .. })
        || matches!(error, RestoreError::Damaged { file, .. } if file == "identity" || file == "founding")
}

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProposeError {
    /// Only the leader can take the command. Contains the leader, if this node knows one. The command is never applied.
    NotLeader(Option<Member>),
    /// The command was refused. It is never applied.
    Refused(Refused),
    /// Another entry took the command's place in the log. This request will never apply it.
    Lost,
    /// **The command may or may not be applied, now or later.** Retry it in its session, or settle it with a
    /// linearizable query at the same node.
    UnknownOutcome,
    /// The command's session has expired. If this was a retry, an earlier attempt may have been applied.
    Expired,
    /// **A different command was applied under this sequence number.** This request did not apply its command. If it
    /// was meant as a retry, its content has changed, and the first attempt has taken effect.
    Reused,
    /// **The command was applied** by an earlier attempt, but the stored response can't be returned. The text says why.
    ResponseLost(String),
    /// The node has stopped. The command is never applied.
    Stopped,
}

impl fmt::Display for ProposeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProposeError::NotLeader(leader) => Refused::NotLeader(*leader).fmt(f),
            ProposeError::Refused(refused) => refused.fmt(f),
            ProposeError::Lost => {
                write!(f, "lost: another leader's entry took its place, so it is never applied; try again")
            }
            ProposeError::UnknownOutcome => write!(
                f,
                "unknown: it may or may not be applied, now or later; retry in a session, or settle it with a linearizable read at this node"
            ),
            ProposeError::Expired => write!(
                f,
                "the session has expired; if this was not the first try, an earlier one may have been applied"
            ),
            ProposeError::Reused => write!(
                f,
                "a different command was already applied under this sequence number; repeat that command unchanged to get its \
                 response, and give each new command a new number"
            ),
            ProposeError::ResponseLost(why) => {
                write!(
                    f,
                    "the command was applied, so do not send it again; only its response is lost, because {why}"
                )
            }
            ProposeError::Stopped => write!(f, "the node has stopped; nothing happened"),
        }
    }
}

impl std::error::Error for ProposeError {}

/// Why a query failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryError {
    /// The node can't answer now; try again.
    Refused(Refused),
    /// The node has stopped.
    Stopped,
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            QueryError::Refused(refused) => refused.fmt(f),
            QueryError::Stopped => Stopped.fmt(f),
        }
    }
}

impl std::error::Error for QueryError {}

/// Why a membership change or a leadership transfer failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeError {
    /// The Raft core refused the request. Nothing has changed.
    Refused(Refused),
    /// The target membership has no usable address or key for a member. Nothing has changed.
    Contact(String),
    /// The node has stopped. The change may still take effect.
    Stopped,
}

impl fmt::Display for ChangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChangeError::Refused(refused) => refused.fmt(f),
            ChangeError::Contact(what) => f.write_str(what),
            ChangeError::Stopped => {
                f.write_str("the node has stopped; ask another one whether the change goes on")
            }
        }
    }
}

impl std::error::Error for ChangeError {}

/// The node has stopped; [`Node::stopped`](crate::Node::stopped) returns the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped;

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the node has stopped")
    }
}

impl std::error::Error for Stopped {}

/// Why a node stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The host called [`Node::shutdown`](crate::Node::shutdown) or dropped the last handle.
    Shutdown,
    /// An operation on the data directory failed, or the directory or one of its files was removed or replaced. The
    /// node sent no message after it detected the failure.
    DiskFailed(String),
    /// An operation on the data directory took longer than [`stop_after`](crate::DiskConfig::stop_after).
    DiskStalled(Duration),
    /// The replica stopped itself.
    Replica(raft_core::replica::StopReason),
    /// The event loop or a disk thread has panicked, because of a bug in this crate or in the state machine. This is
    /// also the reason if the transport has failed permanently, or if the event loop of a multi-Raft node hangs.
    Broken,
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopReason::Shutdown => f.write_str("shut down"),
            StopReason::DiskFailed(what) => {
                write!(f, "the disk failed: {what}; repair the disk, then restart the node to recover")
            }
            StopReason::DiskStalled(after) => {
                write!(f, "the disk has not answered for {after:?}; repair it, then restart the node")
            }
            StopReason::Replica(reason) => reason.fmt(f),
            StopReason::Broken => f.write_str(
                "a task of the node panicked, which is a bug of it or of the state machine: see its log",
            ),
        }
    }
}

/// An operation on a file of a data directory has failed.
pub(crate) fn failed(path: &std::path::Path, doing: &'static str, error: io::Error) -> DirectoryError {
    DirectoryError::Io { path: path.to_path_buf(), doing, error }
}
