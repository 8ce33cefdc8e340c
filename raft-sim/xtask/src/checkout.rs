//! The folders of the checkout from which this program was built.

use std::path::{Path, PathBuf};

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
