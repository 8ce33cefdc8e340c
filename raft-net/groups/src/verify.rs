//! Reads the directory of a node that does not run.

use std::path::Path;

use raft_core::{Incarnation, LogId, Member};
use raft_groups::{GroupId, Recovery, Seat};
use raft_net::shared::{Files, save_stored};

use crate::config::GroupsConfig;
use crate::error::{BackupError, StartError};
use crate::states::{Machine, States};

/// What [`verify`] has found.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verified {
    /// Each replica, with a description of any damage. Once the node starts, the other voters repair a damaged replica.
    pub replicas: Vec<(Seat, Option<String>)>,
    /// The damaged log segments, each with the offset of its first damaged byte. A damaged segment does not necessarily
    /// contain data that a replica still needs.
    pub damaged_segments: Vec<(String, u64)>,
}

/// Checks the shared log and all snapshots of a stopped node. The call blocks, and changes nothing, so the mount may be
/// read-only. It needs neither the root group's directory nor the state machine, and does not check stores.
///
/// # Errors
/// The directory has no log or is in use, or the node would refuse to start from it.
pub fn verify(config: &GroupsConfig) -> Result<Verified, StartError> {
    let (files, recovery) = read(config)?;
    Ok(Verified { damaged_segments: recovery.damage().to_vec(), replicas: recovery.verify(&files) })
}

/// Writes a backup of one replica of a stopped node to a new file, and returns the last log entry that the backup includes.
///
/// Use it for a replica with a [recorded stop](raft_core::replica::StopReason::Recorded), which does not start again. Shut its node down
/// first, and pass the same `config` and `states` as for a start. The call blocks, and changes nothing in the directory.
/// An on-disk store is brought up to date with the log, as it is at a start.
///
/// The file lacks the writes that this replica had not received. [`GroupNode::restore`](crate::GroupNode::restore)
/// reads it.
///
/// # Errors
/// The directory has no log or is in use, it has no replica of the group, the replica's data is damaged, or the file
/// already exists or cannot be written.
pub fn back_up<S: Machine>(
    config: &GroupsConfig,
    states: &impl States<S>,
    group: GroupId,
    file: impl AsRef<Path>,
) -> Result<LogId, BackupError> {
    let (files, recovery) = read(config).map_err(BackupError::Directory)?;
    let applier = recovery.read_state(&files, group, |seat| states.open(seat));
    let applier = applier.map_err(BackupError::Group)?;
    save_stored(applier, file.as_ref()).map_err(BackupError::Write)
}

fn read(config: &GroupsConfig) -> Result<(Files, Recovery), StartError> {
    let no_log =
        || StartError::system(format!("{} has no log of groups; check the path", config.directory.display()));
    if !config.directory.is_dir() {
        return Err(no_log());
    }
    let files = Files::open_to_read(&config.directory).map_err(|error| StartError::Node(error.into()))?;
    let owner = Member { id: config.root.id, incarnation: Incarnation(0) };
    let recovery = Recovery::start(config.options.clone(), owner, &files)
        .map_err(|error| StartError::Log(config.directory.clone(), error))?;
    if recovery.is_new() {
        return Err(no_log());
    }
    Ok((files, recovery))
}
