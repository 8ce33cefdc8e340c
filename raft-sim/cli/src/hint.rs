//! Commands that the output suggests, ready to be pasted into a shell.

use std::path::Path;
use std::sync::Mutex;

use super::Preset;
use super::output::quoted;
use super::presets::preset_name;

/// The preset of the seeds that the output names.
static PRESET: Mutex<Preset> = Mutex::new(Preset::Replica);

pub(crate) fn choose(preset: Preset) {
    *PRESET.lock().expect("no holder of the lock panics") = preset;
}

fn preset() -> Preset {
    *PRESET.lock().expect("no holder of the lock panics")
}

/// The folder of the package `raft-sim`, if this program was built from a checkout.
pub(crate) fn package() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap_or(Path::new(""))
}

/// Whether cargo started this program in its checkout, as the aliases do. Under another project's cargo, the variable names that project.
pub(crate) fn is_started_by_cargo() -> bool {
    std::env::var_os("CARGO_MANIFEST_DIR").is_some_and(|started| started == package())
}

/// This program with its preset, as the user called it. Of the aliases, only `cargo sim` turns on the feature.
pub(crate) fn program() -> String {
    program_for(!cfg!(feature = "as-in-tests"))
}

/// This program with its preset. In a checkout, `full_speed` selects an alias of the release build, which long runs should use.
pub(crate) fn program_for(full_speed: bool) -> String {
    let program = match (is_started_by_cargo(), full_speed, preset()) {
        (false, ..) => {
            std::env::args_os().next().map_or_else(|| "raft-sim".to_owned(), |name| path(Path::new(&name)))
        }
        (true, false, _) => "cargo sim".to_owned(),
        (true, true, Preset::Replica) => "cargo sim-release".to_owned(),
        (true, true, Preset::Lasting | Preset::Groups) => return preset().command().to_owned(),
    };
    if preset() == Preset::Replica {
        program
    } else {
        format!("{program} --preset {}", preset_name(preset()))
    }
}

/// A file as an argument.
pub(crate) fn path(file: &Path) -> String {
    quoted(&file.to_string_lossy())
}

/// A `FAILED` line for the terminal. Scripts read it, so its command changes only if cargo did not
/// start this program. In files, it never changes.
pub(crate) fn failed_line(line: &str) -> String {
    match line.rsplit_once(&format!(" | {} ", preset().command())) {
        Some((failure, rest)) if !is_started_by_cargo() => format!("{failure} | {} {rest}", program()),
        Some(_) | None => line.to_owned(),
    }
}

/// A line that says what to run next, and for what.
pub(crate) fn next(purpose: &str, command: &str) -> String {
    format!("  {:<15} {command}", format!("{purpose}:"))
}
