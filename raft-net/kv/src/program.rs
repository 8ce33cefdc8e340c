//! The name of this program in hints, so that they can be pasted into the user's shell.

use std::env;

const NAME: &str = env!("CARGO_BIN_NAME");

/// How cargo calls this program for the alias `cargo kv` in the root of a checkout.
const ALIASED: &str = "target/release/raft-kv";

/// This program, as the user called it.
pub(crate) fn name() -> String {
    let called = env::args_os().next().map_or(String::from(NAME), |name| name.to_string_lossy().into_owned());
    let package = env::var_os("CARGO_MANIFEST_DIR");
    name_of(&called, package.is_some_and(|package| package == env!("CARGO_MANIFEST_DIR")))
}

/// A hint that names `raft-kv`, as a node sends it, with this program's name in its commands.
pub(crate) fn in_hint(hint: &str) -> String {
    hint.replace(&format!("{NAME} "), &format!("{} ", name()))
}

fn name_of(called: &str, is_started_by_cargo: bool) -> String {
    if is_started_by_cargo && called == ALIASED {
        return String::from("cargo kv");
    }
    let is_plain = called.chars().all(|letter| letter.is_alphanumeric() || "/._-+".contains(letter));
    if is_plain { String::from(called) } else { format!("'{}'", called.replace('\'', r"'\''")) }
}
