//! Reads the JSON files that people edit and pass on: setups, steps of a search, results of shards.

use std::io;
use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::plan::{self, Plan};

/// The layout of steps, and of setups without additions. A file without the key `version` has this one.
const VERSION: u64 = 1;

/// The text of a file in UTF-8, with or without a byte order mark, or in UTF-16, as `>` of Windows
/// PowerShell writes it.
///
/// # Errors
/// If the file can't be read.
pub fn read(path: &Path) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])).collect();
        String::from_utf16_lossy(&units)
    };
    // JSON begins with an ASCII character, so a zero byte shows UTF-16 without a mark.
    let text = match bytes[..] {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8_lossy(&bytes).into_owned(),
    };
    Ok(text.trim_start_matches('\u{feff}').to_owned())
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
