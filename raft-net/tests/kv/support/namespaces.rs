//! Namespaces of a test's own. The kernel removes them when the last process in them ends.

use std::io::Write;
use std::process::Command;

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
