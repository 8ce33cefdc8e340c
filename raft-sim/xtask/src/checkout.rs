//! The folders of the checkout from which this program was built.

use std::path::{Path, PathBuf};

use walkdir::{DirEntry, WalkDir};

/// The root of the workspace.
pub(crate) fn source_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in raft-sim/xtask")
}

/// The path of a file in `raft-sim/bugs`.
pub(crate) fn in_bugs(name: &str) -> PathBuf {
    source_root().join("raft-sim/bugs").join(name)
}

/// Cargo's build directory, which also holds the changed copies of the source.
pub(crate) fn target_directory() -> Result<PathBuf, String> {
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| source_root().join("target"), PathBuf::from);
    std::path::absolute(&target).map_err(|error| format!("can't use {}: {error}", target.display()))
}

/// The files at or below `path` in `root`, by their paths from `root`. Files and folders with an `excluded` name are left out.
pub(crate) fn files(root: &Path, path: &str, excluded: &[&str]) -> Result<Vec<String>, String> {
    let is_included = |entry: &DirEntry| excluded.iter().all(|name| entry.file_name() != *name);
    let mut files = Vec::new();
    for entry in WalkDir::new(root.join(path)).follow_links(true).into_iter().filter_entry(is_included) {
        let entry = entry.map_err(|error| format!("can't list {path} in {}: {error}", root.display()))?;
        let relative = entry.path().strip_prefix(root).ok().filter(|_| entry.file_type().is_file());
        files.extend(relative.map(|it| it.to_string_lossy().replace('\\', "/")));
    }
    Ok(files)
}
