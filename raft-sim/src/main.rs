//! The program `raft-sim`: the command line, and the simulation behind each of its presets.

use std::ops::Range;
use std::process::ExitCode;

use raft_sim_cli::Preset;
use raft_sim_groups as groups;
use raft_sim_inspect::simulation::Simulation;
use raft_sim_world::plan::LastingDraft;
use raft_sim_world::plan::Walks;
use raft_sim_world::run::run_built_in;

fn main() -> ExitCode {
    raft_sim_cli::main(simulation_of)
}

fn simulation_of(preset: Preset, detailed: Range<u64>) -> Simulation<'static> {
    match preset {
        Preset::Replica => Simulation::new(preset, Walks::of_seed, run_built_in),
        Preset::Lasting => Simulation::new(preset, |seed| LastingDraft::of_seed(seed).into(), run_built_in),
        Preset::Groups => {
            let run = move |plan: &Walks, options: &_| groups::run_built_in(plan, options, &detailed);
            Simulation {
                validate: groups::validate,
                ..Simulation::new(preset, |seed| groups::built_in(seed).into(), run)
            }
        }
    }
}
