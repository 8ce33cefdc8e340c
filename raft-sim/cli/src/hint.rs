//! Commands that the output suggests, ready to be pasted into a shell.

use std::path::Path;
use std::sync::OnceLock;

use raft_sim_world::run::WorldKind;

use super::checkout;
use super::output::quoted;

/// The command in a checkout.
const ALIAS: &str = "cargo sim";

/// The world that this program runs. `main` sets it.
pub(crate) static WORLD: OnceLock<WorldKind> = OnceLock::new();

pub(crate) fn world() -> WorldKind {
    WORLD.get().copied().unwrap_or_default()
}

/// This program, as the user called it. Of the two aliases, only `cargo sim` turns on the feature.
pub(crate) fn program() -> String {
    program_for(!cfg!(feature = "as-in-tests"))
}

/// This program. In a checkout, `full_speed` selects the alias of the release build, which long runs should use.
pub(crate) fn program_for(full_speed: bool) -> String {
    if world() != WorldKind::Replica {
        return world().command().to_owned();
    }
    if checkout::is_started_by_cargo() && checkout::has_alias() {
        return if full_speed { "cargo sim-release" } else { ALIAS }.to_owned();
    }
    std::env::args_os().next().map_or_else(|| "raft-sim".to_owned(), |name| path(Path::new(&name)))
}

/// A file as an argument.
pub fn path(file: &Path) -> String {
    quoted(&file.to_string_lossy())
}

/// A `FAILED` line for the terminal. Scripts read it, so its command changes only where the alias would not
/// run this program. In files, it never changes.
pub(crate) fn failed_line(line: &str) -> String {
    match line.rsplit_once(&format!(" | {ALIAS} ")) {
        Some((failure, rest)) if !checkout::has_alias() => format!("{failure} | {} {rest}", program()),
        Some(_) | None => line.to_owned(),
    }
}

/// A line that says what to run next, and for what.
pub(crate) fn next(purpose: &str, command: &str) -> String {
    format!("  {:<15} {command}", format!("{purpose}:"))
}
