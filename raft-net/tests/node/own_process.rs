//! A process of its own for a test that measures its process.

use std::process::Command;

/// Set in the process that runs one test alone.
const INSIDE: &str = "RAFT_TESTS_OWN_PROCESS";

/// Runs the calling test again in a new process, and there calls `test`.
pub(crate) fn run(test: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        return test();
    }
    let thread = std::thread::current();
    let name = thread.name().expect("a test's thread has the test's name");
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.args(["--exact", name, "--nocapture"]).env(INSIDE, "1").output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    print!("{said}");
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && said.contains(" 1 passed"), "{name} failed in its own process");
}
