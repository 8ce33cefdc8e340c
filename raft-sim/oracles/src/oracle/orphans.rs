//! A data directory has no orphans: files to which no record will ever refer.

use std::collections::BTreeSet;

use super::medium::Medium;
use super::member_model::MemberModel;
use super::{Failure, Oracles, holds};

const NAME: &str = "orphans";

/// The names that a directory may hold, or their beginnings.
const NAMES: [&str; 8] =
    ["identity", "epoch-", "founding", "hard-state-a", "hard-state-b", "segment-", "stopped", SNAPSHOTS];
const SNAPSHOTS: &str = "snapshot-";

/// How many older snapshots from a leader may be there: an incoming one, a complete one that waits for its installation, and one
/// that such a snapshot has overtaken.
const INCOMING_MAX: usize = 3;

impl Oracles {
    /// A batch synced the directory, so obsolete files must be gone. `writing` is the file of a snapshot that the node writes;
    /// `incoming` are the files of snapshots from a leader.
    ///
    /// # Errors
    /// The directory has a file to which no record will ever refer.
    pub fn files_removed(
        &mut self,
        node: usize,
        medium: &impl Medium,
        writing: Option<&str>,
        incoming: &BTreeSet<String>,
    ) -> Result<(), Failure> {
        let MemberModel { up: true, member, snapshot_serial, .. } = self.models[self.places[node]] else {
            return Ok(());
        };
        // No other removal is pending. Of the files older than the current snapshot, only the one that is being written and the received
        // ones may be there.
        let mut came_in = 0;
        for file in medium.files() {
            let is_known = NAMES.iter().any(|known| file.starts_with(known));
            holds(is_known, NAME, || format!("{member} keeps {file}, which is an unknown file"))?;
            let serial = file.strip_prefix(SNAPSHOTS).and_then(|serial| serial.parse::<u64>().ok());
            if serial.is_none_or(|serial| serial >= snapshot_serial) || writing == Some(file) {
                continue;
            }
            came_in += 1;
            holds(incoming.contains(file), NAME, || {
                format!("{member} keeps {file}, from before its current snapshot, and writes no such file")
            })?;
        }
        holds(came_in <= INCOMING_MAX, NAME, || {
            format!("{member} keeps {came_in} snapshots that came in before the current one")
        })
    }
}
