//! The presets: the simulations among which the command line chooses.

use std::fmt;
use std::ops::Range;

use clap::ValueEnum;
use raft_sim_inspect::shrink::Shrunk;
use raft_sim_inspect::simulation::{IsOver, Simulation, Source, kind_of};
use raft_sim_world::run::{RunOptions, RunReport, WorldKind};
use serde::{Deserialize, Serialize};

/// What is simulated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Preset {
    /// The complete node, under many short faults, with the timed and the shuffled schedule
    #[default]
    Replica,
    /// The complete node, under faults that persist
    Lasting,
    /// Multi-Raft nodes, each with many groups
    Groups,
}

/// Creates the simulation of a preset. Its story has every detail of the given microseconds, unless its trace has them.
///
/// The program supplies this function, so that this crate compiles in parallel with the simulations.
pub type Worlds = fn(Preset, Range<u64>) -> Simulation<'static>;

/// Runs a seed in the chosen preset, and a plan file in the preset that it was written for.
#[derive(Clone)]
pub(crate) struct Presets {
    pub(crate) worlds: Worlds,
    pub(crate) chosen: Preset,
    /// See [`Worlds`].
    pub(crate) detailed: Range<u64>,
}

impl Presets {
    fn preset_of(&self, source: Source<'_>) -> Preset {
        match source {
            Source::Seed(_) => self.chosen,
            Source::File(_, text) => kind_of(text).map_or(self.chosen, Preset::from),
        }
    }

    /// The text of a plan, in the format of this release.
    pub(crate) fn plan(&self, source: Source<'_>) -> Result<String, String> {
        self.world(self.preset_of(source)).load(source).map(|plan| plan.to_text())
    }

    pub(crate) fn run_seed(&self, seed: u64) -> RunReport {
        self.world(self.chosen).run_seed(seed, &RunOptions::default())
    }

    pub(crate) fn trace(&self, source: Source<'_>) -> Result<RunReport, String> {
        self.world(self.preset_of(source)).run(source, &RunOptions::traced())
    }

    /// See [`Simulation::shrink`].
    pub(crate) fn shrink(
        &self,
        source: Source<'_>,
        is_over: IsOver<'_>,
        on_progress: &mut dyn FnMut(&RunReport),
    ) -> Result<Option<Shrunk>, String> {
        self.world(self.preset_of(source)).shrink(source, is_over, on_progress)
    }

    pub(crate) fn world(&self, preset: Preset) -> Simulation<'static> {
        (self.worlds)(preset, self.detailed.clone())
    }
}

impl From<WorldKind> for Preset {
    fn from(kind: WorldKind) -> Preset {
        match kind {
            WorldKind::Replica => Preset::Replica,
            WorldKind::Lasting => Preset::Lasting,
            WorldKind::Groups => Preset::Groups,
        }
    }
}

impl From<Preset> for WorldKind {
    fn from(preset: Preset) -> WorldKind {
        match preset {
            Preset::Replica => WorldKind::Replica,
            Preset::Lasting => WorldKind::Lasting,
            Preset::Groups => WorldKind::Groups,
        }
    }
}

impl fmt::Display for Preset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().expect("no variant is skipped").get_name())
    }
}
