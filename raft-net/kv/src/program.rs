//! Commands in hints, written so that they can be pasted into the user's shell.

use std::env;
use std::path::Path;

use crate::print;

const NAME: &str = env!("CARGO_BIN_NAME");

/// How cargo calls this program for the alias `cargo kv` in the root of a checkout.
const ALIASED: &str = "target/release/raft-kv";

/// This program, as the user called it.
pub(crate) fn name() -> String {
    let called = env::args_os().next().map_or(String::from(NAME), |name| name.to_string_lossy().into_owned());
    let package = env::var_os("CARGO_MANIFEST_DIR");
    name_of(&called, package.is_some_and(|package| package == env!("CARGO_MANIFEST_DIR")))
}

/// The subcommands in hints that take `--node` and `--token-file`.
const OF_CLIENTS: [&str; 8] =
    ["add", "connect", "feature-level", "members", "remove", "replace", "snapshot", "status"];

/// Completes the commands in a hint. Each begins with `raft-kv`, and ends at a semicolon or at the end of its line. It gets this
/// program's name, and a client's command also gets the token, and `nodes` unless it names nodes itself.
pub(crate) fn in_hint(hint: &str, nodes: &str, token_file: Option<&Path>) -> String {
    let complete = |part: &str| {
        let Some((before, rest)) = part.split_once(&format!("{NAME} ")) else { return part.to_owned() };
        let (command, end) = rest.split_at(rest.trim_end_matches([';', '\n']).len());
        let mut flags = String::new();
        if command.split(' ').next().is_some_and(|subcommand| OF_CLIENTS.contains(&subcommand)) {
            if !command.contains("--node") {
                flags += &format!(" --node {}", word(nodes));
            }
            flags += &token_flag(token_file);
        }
        format!("{before}{} {command}{flags}{end}", name())
    };
    hint.split_inclusive([';', '\n']).map(complete).collect()
}

/// The flag for a token with a space before it, or nothing.
pub(crate) fn token_flag(token_file: Option<&Path>) -> String {
    token_file.map_or(String::new(), |file| format!(" --token-file {}", word(file.display())))
}

/// A text as one word of a shell.
pub(crate) fn word(text: impl ToString) -> String {
    let text = text.to_string();
    if text.contains(print::is_command) {
        let bytes: String = text.bytes().flat_map(std::ascii::escape_default).map(char::from).collect();
        return format!("$'{bytes}'");
    }
    let is_plain = text.chars().all(|letter| letter.is_alphanumeric() || "/._-+:,".contains(letter));
    if is_plain && !text.is_empty() { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

fn name_of(called: &str, is_started_by_cargo: bool) -> String {
    if is_started_by_cargo && called == ALIASED { String::from("cargo kv") } else { word(called) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_of_a_hint_get_the_flags_that_they_take() {
        let hint =
            "first: raft-kv add a:1 --node b:1,c:1; then: raft-kv status\nor: raft-kv recover data; done";
        let expected = "first: raft-kv add a:1 --node b:1,c:1 --token-file 'my token'; \
                        then: raft-kv status --node d:1 --token-file 'my token'\nor: raft-kv recover data; done";
        let completed = in_hint(hint, "d:1", Some(Path::new("my token")));
        assert_eq!(completed.replace(&name(), NAME), expected);
    }
}
