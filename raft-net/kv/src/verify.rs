//! `journal verify`: reads a data directory like recovery, checks every checksum, and changes nothing.

use std::path::Path;

use raft_core::journal::{JournalConfig, OnDamage};
use raft_net::directory::{self, Verified};
use serde_json::{Value, json};

use crate::exit::{Exit, Fatal};
use crate::print::{is_json, say, say_indented};
use crate::program;

/// Prints the result. Returns an error if the directory is damaged, or lacks data after an earlier damage.
pub(crate) fn run(path: &Path) -> Result<(), Fatal> {
    let refused = |what: String| Fatal::new(Exit::Directory, what);
    if directory::is_served(path).map_err(|error| refused(error.to_string()))? {
        let what =
            format!("{}: a process serves this directory, and writes to it; stop that one", path.display());
        return Err(refused(what));
    }
    let result = directory::verify(path, &JournalConfig::default(), OnDamage::Refuse);
    let error = match &result {
        // A start has cut the damage off, so all checksums are right.
        Ok(found) if found.restored.hard_state().abstaining => Some(format!(
            "{}: the log was damaged or rolled back, and is not repaired yet, so it may lack writes; start the node beside a majority \
             of the others, which repair it; if they are lost for ever, this shows what is left: {} recover {}",
            path.display(),
            program::name(),
            program::word(path.display())
        )),
        Ok(_) => None,
        Err(error) => Some(error.to_string()),
    };
    let mut json = result.as_ref().map_or_else(|_| json!({}), describe);
    json["ok"] = json!(error.is_none());
    json["error"] = json!(error);
    if is_json() {
        say_indented(&json);
    } else {
        for (name, value) in json.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            say(format!("{name:<16} {}\n", value.as_str().map_or_else(|| value.to_string(), String::from)));
        }
    }
    error.map_or(Ok(()), |error| Err(refused(error)))
}

/// The state that a node would start from.
fn describe(Verified { restored, report, .. }: &Verified) -> Value {
    let (identity, snapshot) = (restored.identity(), restored.snapshot());
    json!({
        "cluster": format!("{:016x}", identity.cluster.0),
        "node": identity.member.id.0,
        "incarnation": format!("{:016x}", identity.member.incarnation.0),
        // How often the node was started.
        "boot": restored.boot().0 - 1,
        "term": restored.hard_state().term.0,
        // The last entry that the snapshot covers, or `t0.i0` without a snapshot.
        "snapshot": snapshot.map(|snapshot| snapshot.last).unwrap_or_default().to_string(),
        "snapshot_bytes": snapshot.map_or(0, |snapshot| snapshot.length),
        // Entries in the segments.
        "entries": restored.last().index.0 - restored.base().index.0,
        "last": restored.last().to_string(),
        // Copies of small records that a start would repair from the other copy.
        "copies_damaged": report.hard_state_copies_damaged + report.copies_repaired,
        // Whether the last batch was not completely written. Recovery cuts it: nothing in it was acknowledged.
        "torn": report.torn > 0,
        // Files that a start would remove: a crash left them, or nothing names them.
        "orphans": report.orphans,
    })
}
