//! Damage to the data directory of a node that does not run.

use std::fs;
use std::path::Path;

/// Flips a bit of this text in the log.
pub(crate) fn damage_log(data: &Path, text: &str) {
    for file in fs::read_dir(data).unwrap().map(|file| file.unwrap().path()) {
        let mut bytes = fs::read(&file).unwrap();
        let is_log = file.file_name().unwrap().to_string_lossy().starts_with("segment-");
        if let Some(at) = bytes.windows(text.len()).position(|window| is_log && window == text.as_bytes()) {
            bytes[at] ^= 1;
            return fs::write(file, bytes).unwrap();
        }
    }
    panic!("{text:?} is not in the log of {}", data.display());
}
