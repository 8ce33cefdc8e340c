//! Namespaces of a test's own. The kernel removes them when the last process in them ends.

use std::io::Write;
use std::process::Command;

use super::cluster::Directory;

/// Set in a process that runs a test again, in namespaces.
const INSIDE: &str = "RAFT_KV_TEST_INSIDE";

/// Whether this process has namespaces of its own.
pub(crate) fn is_inside() -> bool {
    // A name that matches no test is a success for the test runner, so the process says that it is inside.
    std::env::var_os(INSIDE).inspect(|mark| std::fs::write(mark, "").unwrap()).is_some()
}

/// For a test that needs namespaces of these kinds, and mounts: whether its body is to run in this process. If not, it has
/// succeeded in another one, or is skipped.
pub(crate) fn enter(kinds: &[&str], what: &str) -> bool {
    if is_inside() {
        return true;
    }
    match unshare_to_mount(kinds) {
        Some(unshare) => assert!(run_again(&unshare), "see above"),
        None => skipped(&format!("{what}: this user may make no namespaces")),
    }
    false
}

/// As [`unshare`], if a process may mount there.
pub(crate) fn unshare_to_mount(kinds: &[&str]) -> Option<Vec<String>> {
    let mount = ["mount", "-t", "tmpfs", "tmpfs", "/tmp"];
    unshare(kinds)
        .filter(|unshare| succeeds(&unshare.iter().map(String::as_str).chain(mount).collect::<Vec<_>>()))
}

/// Runs the calling test again, after this command. Returns whether it succeeded.
pub(crate) fn run_again(unshare: &[String]) -> bool {
    let thread = std::thread::current();
    let test = thread.name().expect("a test's thread has the test's name");
    let (folder, mut command) = (Directory::new(), Command::new(&unshare[0]));
    let mark = folder.path().join("inside");
    command
        .args(&unshare[1..])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture"])
        .env(INSIDE, &mark);
    if std::env::args().any(|argument| argument == "--nocapture") {
        return command.status().unwrap().success() && mark.exists();
    }
    let output = command.output().unwrap();
    println!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    output.status.success() && mark.exists()
}

/// `unshare` with flags that give a process namespaces of these kinds, as root or as any user. None where that is not allowed.
pub(crate) fn unshare(kinds: &[&str]) -> Option<Vec<String>> {
    let users: [&[&str]; 2] = [&[], &["--user", "--map-root-user"]];
    let commands = users.map(|user| [&["unshare"], user, kinds].concat());
    let command = commands.into_iter().find(|command| succeeds(&[command.as_slice(), &["true"]].concat()))?;
    Some(command.into_iter().map(String::from).collect())
}

/// Whether a command can be run, and succeeds.
pub(crate) fn succeeds(words: &[&str]) -> bool {
    Command::new(words[0]).args(&words[1..]).output().is_ok_and(|output| output.status.success())
}

/// Says what is not tested here, also when the test succeeds and its output is not shown.
pub(crate) fn skipped(what: &str) {
    let _ = writeln!(std::io::stderr(), "SKIPPED: {what}");
}
