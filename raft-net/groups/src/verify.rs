//! Checks the directory of a node that does not run.

use raft_core::{Incarnation, Member};
use raft_groups::{Recovery, Seat};
use raft_net::shared::Files;

use crate::config::GroupsConfig;
use crate::error::StartError;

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
    Ok(Verified { damaged_segments: recovery.damage().to_vec(), replicas: recovery.verify(&files) })
}
