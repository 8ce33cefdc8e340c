//! The presets: the simulations among which the command line chooses.

use std::ops::Range;
use std::path::Path;

use raft_sim_inspect::simulation::{Simulation, notes_on};
use raft_sim_world::plan::Walks;
use raft_sim_world::run::{RunOptions, RunReport};
use raft_sim_world::{Plan, text_file};
use serde_json::Value;

use super::{Preset, complain, hint};

/// Creates the simulation of a preset. Its story has every detail of the given microseconds, unless its trace has them.
///
/// The program supplies this function, so that this crate compiles in parallel with the simulations.
pub type Worlds = fn(Preset, Range<u64>) -> Simulation<'static>;

/// The preset with this name.
pub fn parse_preset(name: &str) -> Result<Preset, String> {
    serde_json::from_value(name.into()).map_err(|_| "the presets are replica, lasting, groups".to_owned())
}

/// The name of a preset, as in `--preset`.
pub fn preset_name(preset: Preset) -> String {
    format!("{preset:?}").to_lowercase()
}

/// Runs a seed in the chosen preset, and a plan file in the preset that it was written for.
#[derive(Clone)]
pub(crate) struct Presets {
    pub(crate) worlds: Worlds,
    pub(crate) chosen: Preset,
    /// See [`Worlds`].
    pub(crate) detailed: Range<u64>,
}

impl Presets {
    pub(crate) fn world(&self, preset: Preset) -> Simulation<'static> {
        (self.worlds)(preset, self.detailed.clone())
    }

    /// Runs a seed or a plan file with a trace.
    pub(crate) fn trace(&self, what: &str) -> Result<RunReport, String> {
        let plan = self.plan(what)?;
        Ok((self.world(plan.preset()).run)(&plan, &RunOptions::traced()))
    }

    /// The plan of a seed or of a file. Prints where the run of a file may differ from what its author expects.
    pub(crate) fn plan(&self, what: &str) -> Result<Walks, String> {
        if let Ok(seed) = what.parse() {
            return Ok((self.world(self.chosen).draw)(seed));
        }
        let with_hint =
            |error| format!("{error}\n`{} setup SEED` prints a plan to compare with", hint::program());
        let file = Path::new(what);
        let text = text_file::read(file).map_err(|error| {
            with_hint(format!("can't read {what}: {error}; give a seed, or the file of a plan"))
        })?;
        refuse_foreign(what, &serde_json::from_str(&text).unwrap_or_default())?;
        let plan = Plan::parse(file, &text).map_err(with_hint)?;
        self.world(plan.walks().preset()).check(file, plan.walks()).map_err(with_hint)?;
        notes_on(&plan).iter().for_each(|note| complain(&format!("{what}: {note}")));
        Ok(plan.walks().clone())
    }
}

/// Refuses a file that another program must run.
fn refuse_foreign(what: &str, content: &Value) -> Result<(), String> {
    match content["again"].as_str() {
        Some(again) => Err(format!(
            "{what} is a run of a `Check`, and only its test has the state machine for it; repeat it in that project:\n{again}"
        )),
        None if content["explored"].is_object() => Err(format!(
            "{what} is a counterexample of the model checker, and not a plan; in a checkout, `cargo xtask explore` with its bounds finds it again"
        )),
        None => Ok(()),
    }
}
