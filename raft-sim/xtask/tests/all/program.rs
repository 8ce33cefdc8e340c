//! Runs the program in a scratch folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// An empty folder for one test.
pub(crate) fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("xtask").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).expect("the folder of an earlier test can be removed");
    }
    fs::create_dir_all(&folder).expect("the folder for tests can be written");
    folder
}

/// Runs a command line without cargo, so that nothing is built, and checks its exit code and its words. Returns all that it printed.
#[track_caller]
pub(crate) fn xtask(folder: &Path, line: &str, code: i32, words: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_xtask"));
    command
        .args(line.split(' '))
        .current_dir(folder)
        .env("CARGO", "no-such-cargo")
        .env("CARGO_TARGET_DIR", folder);
    let output = command.output().expect("the program is built");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(code) && said.contains(words), "{line}: {}\n{said}", output.status);
    said
}
