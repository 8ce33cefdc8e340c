//! Repeats a run in a new process. There, no static variable remembers what earlier runs did.
//!
//! The program of the test is started again, for this test alone. It runs the test up to the same check, prints what the run was, and ends.

use std::cell::Cell;
use std::env;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use raft_sim_world::run::RunReport;
use xxhash_rust::xxh3::xxh3_64;

use super::failed::test_name;
use super::settings::REPLAY;

/// Names the one check of a test that runs, counted from 1.
pub(super) const CHECK: &str = "RAFT_SIM_CHECK";
/// Tells a new process that another one waits for the identity of its run.
const ASKED: &str = "RAFT_SIM_ASKED";
/// Begins the line with the answer.
const ANSWER: &str = "raft-sim: this run is ";

thread_local! {
    /// Checks that this test has begun.
    static CHECKS: Cell<u32> = const { Cell::new(0) };
}

/// Returns the number of the check that begins now in its test, or None if it is to be skipped.
pub(super) fn begin_check() -> Option<u32> {
    let number = CHECKS.get() + 1;
    CHECKS.set(number);
    let Ok(wanted) = env::var(CHECK) else { return Some(number) };
    let parsed = wanted.parse::<u32>().ok().filter(|wanted| *wanted > 0);
    if parsed.unwrap_or_else(|| panic!("{CHECK}={wanted} is not the number of a check; the first is 1"))
        == number
    {
        return Some(number);
    }
    println!("check {number} of this test is skipped: {CHECK}={wanted}");
    None
}

/// Whether only one check of the test runs.
pub(super) fn is_check_named() -> bool {
    env::var_os(CHECK).is_some()
}

/// A hash of all that happened in a recorded run.
pub(super) fn identity(recorded: &RunReport) -> u64 {
    let text: String = recorded.trace.records.iter().map(|record| format!("{record:?}")).collect();
    xxh3_64(text.as_bytes())
}

/// If another process has started this one, answers it with the hash of the empty state machine and the identity of the run, and ends.
pub(super) fn answer_if_asked(machine: Option<u64>, recorded: &RunReport) {
    if env::var_os(ASKED).is_some() {
        // The harness holds back what is printed the usual way. If the other process is gone, nobody misses the answer.
        let _ = writeln!(std::io::stdout(), "\n{ANSWER}{} {}", machine.unwrap_or(0), identity(recorded));
        std::process::exit(0)
    }
}

/// The identity of a run in a new process. None if this is no test of the usual harness, or can't be started again.
pub(super) fn identity_in_new_process(file: &Path, check: u32) -> Option<(u64, u64)> {
    let output = Command::new(env::current_exe().ok()?)
        .args([&test_name()?, "--exact", "--nocapture", "--include-ignored"])
        .env(REPLAY, file)
        .env(CHECK, check.to_string())
        .env(ASKED, "1")
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .output()
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let (prototype, run) = text.lines().find_map(|line| line.strip_prefix(ANSWER))?.split_once(' ')?;
    Some((prototype.parse().ok()?, run.parse().ok()?))
}
