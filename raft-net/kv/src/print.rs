//! Standard output and standard error. Neither may be taken for granted: a reader may be gone, and a disk full.
//!
//! With `-o json`, an error is `{"error":..,"exit_code":..}` on standard error. `watch`, `snapshot`, `replay`, `demo`
//! and the log of `serve` print one object on each line. `get`, `put`, `del` and `incr` add the field `version`, or
//! `key_version` if the key itself is named `version`.
//!
//! Keys, values and the answers of servers may contain control characters, which a terminal would obey. So all output to a terminal is
//! [escaped]. Output to a pipe or a file is not, so that scripts get the exact value.

use std::borrow::Cow;
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;

use crate::exit::Fatal;
use crate::log;

/// A longer cell does not move the other rows of its table.
const ALIGNED_MAX: usize = 80;

/// The first error of [`say`].
static UNSAID: OnceLock<io::Error> = OnceLock::new();

static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Chooses JSON or text for all results of this process.
pub(crate) fn choose_json(is_json: bool) {
    IS_JSON.store(is_json, Ordering::Relaxed);
}

pub(crate) fn is_json() -> bool {
    IS_JSON.load(Ordering::Relaxed)
}

/// A result in the chosen format: one line of JSON, or the text.
pub(crate) fn formatted(json: &serde_json::Value, text: impl Into<String>) -> String {
    if is_json() { format!("{json}\n") } else { text.into() }
}

/// Prints a result in the chosen format.
pub(crate) fn show(json: &serde_json::Value, text: impl Into<String>) {
    say(formatted(json, text));
}

/// Prints a long result as indented JSON.
pub(crate) fn say_indented(value: &impl Serialize) {
    // Structs of strings and numbers can always be written.
    say(serde_json::to_string_pretty(value).unwrap_or_default() + "\n");
}

/// Prints a text. An error is kept for [`check_said`]. A closed pipe, as in `raft-kv status | head -1`, is none.
pub(crate) fn say(text: impl AsRef<str>) {
    if let Some(error) = try_say(text).err().filter(|error| error.kind() != ErrorKind::BrokenPipe) {
        let _ = UNSAID.set(error);
    }
}

/// Whether all was printed.
pub(crate) fn check_said() -> Result<(), Fatal> {
    UNSAID.get().map_or(Ok(()), |error| Err(Fatal::io("it is done, but the output can't be written", error)))
}

/// Prints a line to standard error, if that can be done.
pub(crate) fn complain(line: impl AsRef<str>) {
    let line = format!("{}\n", escaped(line.as_ref()));
    if !log::write_to_stderr(&line) {
        let _ = io::stderr().write_all(line.as_bytes());
    }
}

/// Prints a text, for a command that has no end of its own and must notice when the reader is gone.
pub(crate) fn try_say(text: impl AsRef<str>) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    let text = if out.is_terminal() { escaped(text.as_ref()) } else { text.as_ref().into() };
    out.write_all(text.as_bytes()).and_then(|()| out.flush())
}

/// Whether a terminal would obey a character instead of showing it: a control character, or one that reorders the text around it.
pub(crate) fn is_command(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Writes [such characters](is_command) as `\u001b`, except for line breaks and tabs. JSON keeps its meaning.
pub(crate) fn escaped(text: &str) -> Cow<'_, str> {
    let must_escape = |character| is_command(character) && !matches!(character, '\n' | '\t');
    if !text.contains(must_escape) {
        return text.into();
    }
    let mut shown = String::new();
    for character in text.chars() {
        if must_escape(character) {
            shown += &format!("\\u{:04x}", u32::from(character));
        } else {
            shown.push(character);
        }
    }
    shown.into()
}

/// Formats rows under a head, with two spaces between the columns and no spaces at the end of a line.
pub(crate) fn table(head: &[&str], rows: &[Vec<String>]) -> String {
    let mut all: Vec<Vec<String>> = vec![head.iter().map(|name| String::from(*name)).collect()];
    all.extend(rows.iter().cloned());
    let width = |column: usize| {
        all.iter()
            .filter_map(|row| row.get(column))
            .map(|cell| cell.chars().count())
            .filter(|width| *width <= ALIGNED_MAX)
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..head.len()).map(width).collect();
    let mut text = String::new();
    for row in &all {
        let cells: Vec<String> =
            row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}", width = *width)).collect();
        text.push_str(cells.join("  ").trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up() {
        let rows = vec![vec!["1".into(), "leader".into()], vec!["12".into(), "ü".into()]];
        assert_eq!(table(&["NODE", "ROLE"], &rows), "NODE  ROLE\n1     leader\n12    ü\n");
    }
}
