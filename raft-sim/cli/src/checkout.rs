//! Where this program is: in the build directory of a checkout, or installed.

use std::env;
use std::path::{Path, PathBuf};

/// The folder of `raft-sim`, if this program was built from a checkout. It has the folder of this crate.
pub(super) fn package() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap_or(Path::new(""))
}

/// The checkout whose build directory has this program. None if the program is installed.
pub(super) fn own() -> Option<PathBuf> {
    build_directory().and_then(|_| built_from())
}

/// Whether `cargo sim`, called from the current directory, is this program.
pub(super) fn has_alias() -> bool {
    own().is_some_and(|own| around_current_directory() == Some(own))
}

/// Whether cargo started this package. Under another project's cargo, the variable names that project.
pub(super) fn is_started_by_cargo() -> bool {
    env::var_os("CARGO_MANIFEST_DIR").is_some_and(|started| started == package())
}

/// The directory `target` above this program. Cargo keeps a lock file beside the programs that it builds.
fn build_directory() -> Option<PathBuf> {
    let program = env::current_exe().ok().filter(|program| program.with_file_name(".cargo-lock").exists())?;
    program.ancestors().nth(2).map(Path::to_owned)
}

fn built_from() -> Option<PathBuf> {
    package().parent()?.canonicalize().ok().filter(|root| is_checkout(root))
}

fn around_current_directory() -> Option<PathBuf> {
    let current = env::current_dir().and_then(|current| current.canonicalize()).ok()?;
    current.ancestors().find(|root| is_checkout(root)).map(Path::to_owned)
}

fn is_checkout(root: &Path) -> bool {
    ["raft-core/src", "raft-sim/bugs", ".cargo/config.toml"].iter().all(|part| root.join(part).exists())
}
