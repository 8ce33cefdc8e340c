//! `replay`: runs a node again from its recordings.
//!
//! `FILE` is the newest part of a recording, and `FILE.1`, `FILE.2` and so on are older. Each part begins with the
//! node's complete state, so it can be replayed alone. That state, with the log in memory, may take a quarter of
//! `record_mib`. A `kill -9` loses the last 20 milliseconds. If the disk is full or too slow, the recording ends with a
//! warning and the node continues. The files have mode 0600, because they contain keys and values.
//!
//! The replay must take the same actions and reach the same states, and the simulator's rules check what a single node
//! can show. Another build can replay a recording only if the core's state has the same form. Otherwise `replay` names
//! the build to use, and exits with code 2.

use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use raft_core::replica::recording::{Ending, FormatError, Head};
use raft_net::RecordConfig;
use raft_sim_oracles::recording::{self, Print, Replay};
use serde_json::json;

use crate::args::ReplayArguments;
use crate::exit::{Exit, Fatal};
use crate::print::{is_json, say, show};
use crate::store::Store;

/// Replays the recordings, oldest first, up to the first failure.
pub(crate) fn run(arguments: &ReplayArguments) -> Result<(), Fatal> {
    let files = RecordConfig::files(&arguments.file);
    let mut before = None;
    for path in &files {
        let refused = |what: String| Fatal::new(Exit::Usage, format!("{}: {what}", path.display()));
        let file = std::fs::read(path).map_err(|error| refused(error.to_string()))?;
        let print = arguments
            .text
            .then(|| -> Print<'_> { Box::new(|line| show(&json!({"event": line}), format!("{line}\n"))) });
        let error = match recording::replay::<Store>(&file, print) {
            Ok(replay) => {
                before = Some(judge(path, replay, before.as_ref())?);
                continue;
            }
            Err(error) => error,
        };
        let may_skip = match &error {
            // The process was killed when this one began.
            FormatError::Empty | FormatError::NoImage(Ending::Cut | Ending::Whole) => files.len() > 1,
            // After an upgrade, the older ones are of the version before.
            FormatError::Unreadable { head: Some(head), .. } => {
                if !is_json() {
                    say(describe(path, head));
                }
                *path != arguments.file && head.build != RecordConfig::build()
            }
            FormatError::Unreadable { head: None, .. }
            | FormatError::NoImage(Ending::Damaged(_))
            | FormatError::Foreign
            | FormatError::Format(_) => false,
        };
        if !may_skip {
            return Err(refused(error.to_string()));
        }
        let json = json!({"file": path.display().to_string(), "skipped": error.to_string()});
        show(&json, format!("{}: nothing to replay: {error}\n\n", path.display()));
    }
    if before.is_none() {
        let what = "none of its parts can be replayed by this build, so nothing was checked";
        return Err(Fatal::new(Exit::Usage, format!("{}: {what}", arguments.file.display())));
    }
    Ok(())
}

/// Shows a replay. One that failed is an error.
fn judge(path: &Path, mut replay: Replay, before: Option<&Replay>) -> Result<Replay, Fatal> {
    // An image includes caches, which another build may fill in another way.
    if let Some(before) = before.filter(|before| before.head.build == RecordConfig::build()) {
        replay.check_follows(before);
    }
    let Replay { head, events, failure, .. } = &replay;
    let json = json!({
        "file": path.display().to_string(), "node": head.member.id.0, "boot": head.boot.0, "part": head.number, "events": events,
        "failure": failure.as_ref().map(|failure| json!({"rule": failure.oracle, "what": failure.what})),
    });
    show(&json, format!("{}{replay}\n", describe(path, head)));
    match &replay.failure {
        Some(failure) => Err(Fatal::new(Exit::Replay(failure.kind), format!("{}: failed", path.display()))),
        None => Ok(replay),
    }
}

/// A line that says what a recording is of. Every format has a head.
fn describe(path: &Path, head: &Head) -> String {
    let began = UNIX_EPOCH + Duration::from_micros(head.clock_began_us);
    let build = if head.build == RecordConfig::build() { "this build" } else { "another build" };
    format!(
        "{}: node {}, start {}, part {}, by {} {} ({build}); its clock began at {}\n",
        path.display(),
        head.member.id.0,
        head.boot.0,
        head.number,
        head.program,
        head.version,
        httpdate::fmt_http_date(began),
    )
}
