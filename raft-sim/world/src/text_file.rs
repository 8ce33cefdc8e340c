//! Reads the files that people edit and pass on, however they were saved: plans, results of shards, histories.

use std::io;
use std::path::Path;

use serde_json::Value;

/// The longest plan, or result of a shard.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark, as `>` of Windows PowerShell writes it.
///
/// # Errors
/// The file can't be read, is no such text, or has more than 256 MiB.
pub fn read(path: &Path) -> io::Result<String> {
    raft_text::read(path, FILE_BYTES_MAX)
}

pub(crate) fn other_version(file: &Path, version: &Value, known: &str) -> String {
    let file = file.display();
    format!(
        "{file} has version {version}, and this program reads {known}; use the release of raft-sim that wrote the file"
    )
}

pub(crate) fn malformed(file: &Path, what: &str, error: &serde_json::Error) -> String {
    let place = match error.line() {
        0 => String::new(),
        line => format!(":{line}:{}", error.column()),
    };
    let is_unknown = error.to_string().starts_with("unknown ");
    let newer = if is_unknown { " (a misspelling, or a file of a newer release)" } else { "" };
    format!("{}{place}: this is not {what}: {error}{newer}", file.display())
}
