//! Repeats a run in a new process. There, no static variable remembers what earlier runs did.
//!
//! The program of the test is started again, for this test alone. It runs the test up to the same check, prints what the run was, and ends.

use std::cell::Cell;
use std::env;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use raft_sim_world::run::RunReport;
use xxhash_rust::xxh3::xxh3_64;

use super::failed::test_name;
use super::settings::REPLAY;

/// Tells a new process which check of its test is meant.
const CHECK: &str = "RAFT_SIM_CHECK";
/// Begins the line with the answer.
const ANSWER: &str = "raft-sim: this run is ";

thread_local! {
    /// Checks that this test has begun.
    static CHECKS: Cell<u32> = const { Cell::new(0) };
}

/// What the check that begins now is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// It is an ordinary check, and the so manieth one of its test.
    Check(u32),
    /// Another process wants to know what its run is.
    Answer,
    /// Another process waits for a later check.
    Skip,
}

/// A check begins.
pub(super) fn purpose() -> Purpose {
    let number = CHECKS.get() + 1;
    CHECKS.set(number);
    match env::var(CHECK).ok().and_then(|wanted| wanted.parse::<u32>().ok()) {
        None => Purpose::Check(number),
        Some(wanted) if wanted == number => Purpose::Answer,
        Some(_) => Purpose::Skip,
    }
}

/// A hash of all that happened in a recorded run, and of the state machine at its beginning.
pub(super) fn identity(prototype: &impl std::fmt::Debug, recorded: &RunReport) -> (u64, u64) {
    let mut text = String::new();
    for record in &recorded.trace.records {
        // Writing to a string never fails.
        let _ = write!(text, "{record:?}");
    }
    (xxh3_64(format!("{prototype:?}").as_bytes()), xxh3_64(text.as_bytes()))
}

/// Answers the process that started this one, and ends.
pub(super) fn answer((prototype, run): (u64, u64)) -> ! {
    // The harness holds back what is printed the usual way. If the other process is gone, nobody misses the answer.
    let _ = writeln!(std::io::stdout(), "\n{ANSWER}{prototype} {run}");
    std::process::exit(0)
}

/// The identity of a run in a new process. None if this is no test of the usual harness, or can't be started again.
pub(super) fn identity_in_new_process(file: &Path, check: u32) -> Option<(u64, u64)> {
    let output = Command::new(env::current_exe().ok()?)
        .args([&test_name()?, "--exact", "--nocapture", "--include-ignored"])
        .env(REPLAY, file)
        .env(CHECK, check.to_string())
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .output()
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let (prototype, run) = text.lines().find_map(|line| line.strip_prefix(ANSWER))?.split_once(' ')?;
    Some((prototype.parse().ok()?, run.parse().ok()?))
}
