//! Repeats a run in a new process. There, no static variable remembers what earlier runs did.
//!
//! The program of the test is started again, for this test alone. It runs the test up to the same check, prints what the run was, and ends.

use std::cell::RefCell;
use std::env;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use raft_sim_world::run::RunReport;
use xxhash_rust::xxh3::xxh3_64;

use super::failed::test_name;
use super::settings::REPLAY;

/// Names the check of a test that replays the file of [`REPLAY`], counted from 1.
pub(super) const CHECK: &str = "RAFT_SIM_CHECK";
/// Tells a new process that another one waits for the identity of its run.
const ASKED: &str = "RAFT_SIM_ASKED";
/// Begins the line with the answer.
const ANSWER: &str = "raft-sim: this run is ";

/// The exit code of a test program in which a test has failed.
const FAILED: i32 = 101;

thread_local! {
    /// The harness runs each test on a thread of its own, so this is dropped when the test ends.
    static CHECKS: RefCell<Checks> = const { RefCell::new(Checks { begun: 0, awaited: None }) };
}

/// The checks of one test.
struct Checks {
    begun: u32,
    /// The number of a later check, in whose favour checks were skipped.
    awaited: Option<u32>,
}

/// A test that has skipped all its checks must not pass. It has already returned, so only the exit code can say that.
impl Drop for Checks {
    fn drop(&mut self) {
        let Checks { begun, awaited: Some(awaited) } = *self else { return };
        let _ = writeln!(
            std::io::stderr(),
            "\n{CHECK}={awaited}, but the test ended after its check {begun}, so nothing was replayed; correct the number, or unset {REPLAY}"
        );
        std::process::exit(FAILED);
    }
}

/// Returns the number of the check that begins now in its test. Returns None if the test replays a file in another check.
pub(super) fn begin_check(is_replay: bool) -> Option<u32> {
    let wanted = env::var(CHECK).ok().map(|text| {
        let number = text.parse::<u32>().ok().filter(|number| *number > 0);
        number.unwrap_or_else(|| panic!("{CHECK}={text} is not the number of a check; the first is 1"))
    });
    let wanted = wanted.filter(|_| is_replay);
    let number = CHECKS.with_borrow_mut(|checks| {
        checks.begun += 1;
        checks.awaited = wanted.filter(|wanted| *wanted > checks.begun);
        checks.begun
    });
    if let Some(wanted) = wanted.filter(|wanted| *wanted != number) {
        println!("check {number} of this test is skipped: {CHECK}={wanted}");
        return None;
    }
    Some(number)
}

/// Whether the check that replays a file is named.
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
        // The run has not been judged, so this must not look like a test that passed.
        std::process::exit(FAILED)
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
