//! Reads the files that people edit and pass on, however they were saved: setups, steps of a search, results of shards, histories.

use std::io;
use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::swarm::plan::{self, Plan};

/// The layout of steps, and of setups without additions. A file without the key `version` has this one.
const VERSION: u64 = 1;
/// The longest setup, list of steps, or result of a shard.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark, as `>` of Windows PowerShell writes it.
///
/// # Errors
/// The file can't be read, is no such text, or has more than 256 MiB.
pub fn read(path: &Path) -> io::Result<String> {
    raft_text::read(path, FILE_BYTES_MAX)
}

/// Parses the text of `file`. `what` names what it should be, as in "a setup".
///
/// # Errors
/// A message with the file, the place and the reason. A file of another version is refused as such.
pub fn parse<T: DeserializeOwned>(file: &Path, text: &str, what: &str) -> Result<T, String> {
    #[derive(Deserialize)]
    struct Versioned {
        version: Value,
        #[serde(flatten)]
        rest: Value,
    }
    let parsed = match serde_json::from_str(text) {
        Ok(Versioned { version, rest }) if version == VERSION => serde_json::from_value(rest),
        Ok(Versioned { version, .. }) => {
            return Err(other_version(file, &version, &format!("{what} of version {VERSION}")));
        }
        Err(_) => serde_json::from_str(text),
    };
    parsed.map_err(|error| malformed(file, what, &error))
}

/// Parses the text of `file`, which is a plan or a setup.
///
/// # Errors
/// As for [`parse`].
#[inline]
pub fn parse_plan(file: &Path, text: &str) -> Result<Plan, String> {
    #[derive(Deserialize)]
    struct Versioned {
        version: Value,
    }
    // The version comes first: a later one may have keys that are unknown here.
    if let Ok(Versioned { version }) = serde_json::from_str(text)
        && !(VERSION..=plan::VERSION).any(|known| version == known)
    {
        return Err(other_version(
            file,
            &version,
            &format!("a setup of version {VERSION} to {}", plan::VERSION),
        ));
    }
    serde_json::from_str(text).map_err(|error| malformed(file, "a setup", &error))
}

fn other_version(file: &Path, version: &Value, known: &str) -> String {
    let file = file.display();
    format!(
        "{file} has version {version}, and this program reads {known}; use the release of raft-sim that wrote the file"
    )
}

fn malformed(file: &Path, what: &str, error: &serde_json::Error) -> String {
    let place = match error.line() {
        0 => String::new(),
        line => format!(":{line}:{}", error.column()),
    };
    let is_unknown = error.to_string().starts_with("unknown ");
    let newer = if is_unknown { " (a misspelling, or a file of a newer release)" } else { "" };
    format!("{}{place}: this is not {what}: {error}{newer}", file.display())
}
