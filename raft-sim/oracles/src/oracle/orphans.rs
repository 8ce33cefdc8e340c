//! A data directory has no orphans: files to which no record will ever refer.

use std::collections::BTreeSet;

use super::medium::Medium;
use super::member_model::MemberModel;
use super::{Failure, holds};

const NAME: &str = "orphans";

/// The names that a directory may hold, or their beginnings.
const NAMES: [&str; 7] =
    ["identity", "epoch-", "founding", "hard-state-a", "hard-state-b", "segment-", SNAPSHOTS];
const SNAPSHOTS: &str = "snapshot-";

/// How many older snapshots from a leader may be there: an incoming one, a complete one that waits for its installation, and one
/// that such a snapshot has overtaken.
const INCOMING_MAX: usize = 3;

/// A running node's batch has removed all obsolete files and synced the directory, and no other removal is pending. Of the files
/// older than the current snapshot, only the one that is being written and the received ones may be there.
pub(super) fn files_removed(
    model: &MemberModel,
    medium: &impl Medium,
    writing: Option<&str>,
    incoming: &BTreeSet<String>,
) -> Result<(), Failure> {
    let mut came_in = 0;
    for file in medium.files() {
        let is_known = NAMES.iter().any(|known| file.starts_with(known));
        holds(is_known, NAME, || format!("{} keeps {file}, which no rule knows", model.member))?;
        let serial = file.strip_prefix(SNAPSHOTS).and_then(|serial| serial.parse::<u64>().ok());
        if serial.is_none_or(|serial| serial >= model.snapshot_serial) || writing == Some(file) {
            continue;
        }
        came_in += 1;
        holds(incoming.contains(file), NAME, || {
            format!(
                "{} keeps {file}, from before its current snapshot, and writes no such file",
                model.member
            )
        })?;
    }
    holds(came_in <= INCOMING_MAX, NAME, || {
        format!("{} keeps {came_in} snapshots that came in before the current one", model.member)
    })
}
