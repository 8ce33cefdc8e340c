//! `setup`: prints the plan of a seed as JSON, or converts the plan of an earlier release. `replay` runs an edited plan.

use std::path::{Path, PathBuf};

use clap::Args;
use raft_sim_inspect::simulation::{Source, notes_on};
use raft_sim_world::text_file;

use super::{EXIT_OK, Presets, complain, hint, out};

/// The run whose plan is printed.
#[derive(Args, Clone, Debug)]
pub(crate) struct SetupArguments {
    /// A seed, or the file of a plan
    #[arg(value_name = "SEED|FILE")]
    what: PathBuf,
}

pub(crate) fn main(presets: &Presets, arguments: &SetupArguments) -> Result<u8, String> {
    let plan = with(&arguments.what, |source| presets.plan(source).inspect(|_| tell_notes(source)))?;
    out!("{}", plan.trim_end());
    Ok(EXIT_OK)
}

/// The command that repeats a run, if a `Check` wrote its file.
fn command_of_check(text: &str) -> Option<String> {
    let setup: serde_json::Value = serde_json::from_str(text).ok()?;
    setup["again"].as_str().map(str::to_owned)
}

/// Passes a seed or the file of a printed plan, which may have been edited, to a function that runs it.
pub(crate) fn with<T>(path: &Path, run: impl FnOnce(Source<'_>) -> Result<T, String>) -> Result<T, String> {
    if let Some(seed) = path.to_str().and_then(|what| what.parse().ok()) {
        return run(Source::Seed(seed));
    }
    let (what, program) = (path.display(), hint::program());
    let compare = format!("`{program} setup SEED` prints a plan to compare with");
    let text = text_file::read(path).map_err(|error| {
        format!("can't read {what}: {error}; give a seed, or the file of a plan\n{compare}")
    })?;
    if text.contains("\"explored\"") {
        return Err(format!(
            "{what} is a counterexample of the model checker, and not a plan; in a checkout, `cargo xtask explore` with its bounds finds it again"
        ));
    }
    if let Some(again) = command_of_check(&text) {
        return Err(format!(
            "{what} is a run of a `Check`, and only its test has the state machine for it; repeat it in that project:\n{again}"
        ));
    }
    run(Source::File(path, &text)).map_err(|error| format!("{error}\n{compare}"))
}

/// Says where the run of a file may differ from what its author expects.
pub(crate) fn tell_notes(source: Source<'_>) {
    if let Source::File(file, text) = source {
        notes_on(file, text).iter().for_each(|note| complain(&format!("{}: {note}", file.display())));
    }
}
