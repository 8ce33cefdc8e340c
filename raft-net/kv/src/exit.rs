//! How the process ends.

use std::io::ErrorKind;

use raft_core::RestoreError;
use raft_net::DirectoryError;
use raft_sim_oracles::failure::FailureKind;
use rustix::io::Errno;

/// The exit codes. `raft-kv --help` lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// Success.
    Ok,
    /// An error without its own code. The text describes it.
    Other,
    /// Wrong arguments or configuration.
    Usage,
    /// The disk failed or is full. Once it works, a start recovers all durable data.
    DiskFailed,
    /// The data directory can't be used: peers can't repair its damage, it is not initialised, it belongs to another node or
    /// cluster, another process uses it, or it records a stop that needs an operator.
    Directory,
    /// An address can't be listened on, or its name is not known yet.
    Address,
    /// The key does not exist.
    NotFound,
    /// No node can handle the request now. It had no effect, so a retry is safe.
    Unavailable,
    /// The command may or may not be applied, now or later.
    Unknown,
    /// The state does not allow the command: a compare-and-set or `If-Match` failed, or a value is not a number.
    Conflict,
    /// `status` has printed a problem, although there is a leader.
    Unhealthy,
    /// A replay found something. Its codes are those of the simulator.
    Replay(FailureKind),
}

impl Exit {
    /// The number of the exit code.
    pub(crate) fn number(self) -> u8 {
        match self {
            Exit::Ok => 0,
            Exit::Other => 1,
            Exit::Usage => 2,
            Exit::DiskFailed => 3,
            Exit::Directory => 4,
            Exit::Address => 5,
            Exit::NotFound => 6,
            Exit::Unavailable => 7,
            Exit::Unknown => 8,
            Exit::Conflict => 9,
            Exit::Unhealthy => 10,
            Exit::Replay(kind) => kind.exit_code(),
        }
    }
}

/// An error that ends the process, with its text and its exit code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fatal {
    /// The exit code.
    pub(crate) exit: Exit,
    /// What failed, where, and the cure.
    pub(crate) what: String,
}

impl Fatal {
    /// An error with a code and a text.
    pub(crate) fn new(exit: Exit, what: impl Into<String>) -> Fatal {
        Fatal { exit, what: what.into() }
    }

    /// An error of the operating system, with the operation that failed.
    pub(crate) fn io(doing: impl std::fmt::Display, error: &std::io::Error) -> Fatal {
        Fatal::new(Exit::Other, format!("{doing}: {error}"))
    }
}

/// A failure that may pass gets a code with which a supervisor starts the node again.
impl From<DirectoryError> for Fatal {
    fn from(error: DirectoryError) -> Fatal {
        use ErrorKind::{AlreadyExists, IsADirectory, NotADirectory, NotFound, PermissionDenied};
        let is_passing = if let DirectoryError::Io { error, .. } = &error {
            ![AlreadyExists, IsADirectory, NotADirectory, NotFound, PermissionDenied].contains(&error.kind())
        } else {
            matches!(error, DirectoryError::Restore { error: RestoreError::Unreadable { .. }, .. })
        };
        let cure = if let DirectoryError::Io { error, .. } = &error {
            cure_of(error)
        } else if is_passing {
            MEND
        } else {
            return Fatal::new(Exit::Directory, error.to_string());
        };
        Fatal::new(if is_passing { Exit::DiskFailed } else { Exit::Directory }, format!("{error}; {cure}"))
    }
}

const MEND: &str = "free some disk space or repair the disk, then try again";

fn cure_of(error: &std::io::Error) -> &'static str {
    match Errno::from_io_error(error) {
        Some(Errno::ACCESS | Errno::PERM) => {
            "let this user own the data directory and its files, or name another one"
        }
        Some(
            Errno::EXIST | Errno::ISDIR | Errno::NOTDIR | Errno::NOENT | Errno::LOOP | Errno::NAMETOOLONG,
        ) => "check the path of the data directory",
        Some(Errno::ROFS) => "mount the file system for writing, or name a directory on another one",
        Some(Errno::NOLCK | Errno::NOSYS | Errno::OPNOTSUPP | Errno::INVAL) => {
            "name a directory on a file system that can lock files and sync directories"
        }
        Some(Errno::MFILE | Errno::NFILE) => "raise the limit of open files, then try again",
        Some(_) | None => MEND,
    }
}
