//! Reads the state of a node that does not run.

use std::io::{self, ErrorKind};
use std::path::Path;

use raft_core::LogId;
use raft_core::journal::StopMarker;
use raft_core::replica::{self, Applier, BootstrapError, ReplicaConfig, StateMachine};

use super::{check, identify};
use crate::backup_file::{BackupError, save_stored};
use crate::config::NodeConfig;
use crate::disk::lock;
use crate::error::{DirectoryError, failed};

/// Writes a backup of a stopped node's state to a new file, and returns the last log entry that the backup includes.
///
/// Use it after a stop that [needs an operator](raft_core::replica::StopReason::needs_operator), because such a node
/// does not start again. Pass the same `config` and `state` as to [`Node::start`](crate::Node::start). The call blocks,
/// contacts no other node, and changes nothing in the directory. An on-disk store is brought up to date with the log, as
/// it is at a start.
///
/// Like a [stale](crate::Consistency::Stale) backup, the file lacks the writes that this member had not received.
/// [`restore`](super::restore) reads it.
///
/// # Errors
/// Returns a [`BackupError`] if a node is running in the directory, if the directory is damaged, if the state cannot be
/// read, or if the file already exists or cannot be written.
pub fn back_up<S: StateMachine>(
    config: &NodeConfig,
    state: S,
    file: impl AsRef<Path>,
) -> Result<LogId, BackupError> {
    let applier = identify(&config.directory, |member, founding| check(config, member, founding))
        .and_then(|_| read_state(&config.directory, state, &config.replica));
    save_stored(applier.map_err(BackupError::Directory)?, file.as_ref())
}

/// Rebuilds the state of a stopped node as [`back_up`] does, for a program that queries it or exports it in its own format.
/// [`replica::read_state`] says which entries are applied.
///
/// # Errors
/// Returns a [`DirectoryError`] if a node is running in the directory, if the directory is damaged, or if the state
/// cannot be read.
pub fn read_state<S: StateMachine>(
    directory: &Path,
    state: S,
    config: &ReplicaConfig,
) -> Result<Applier<S>, DirectoryError> {
    let (reader, ..) = identify(directory, |_, _| Ok(()))?;
    // A supervisor's attempts to start a stopped node hold the lock, but change nothing.
    if !directory.join(StopMarker::FILE).exists() && lock::is_held(directory)? {
        return Err(DirectoryError::Locked(directory.to_path_buf()));
    }
    replica::read_state(&reader, state, config).map_err(|error| {
        if let BootstrapError::Directory(error) = error {
            DirectoryError::Restore { directory: directory.to_path_buf(), error }
        } else {
            failed(directory, "read the state", io::Error::new(ErrorKind::InvalidData, error))
        }
    })
}
