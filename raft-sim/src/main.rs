//! The program `raft-sim`: the command line, and the simulation behind each of its presets.

use std::ops::Range;
use std::process::ExitCode;

use raft_sim_cli::Preset;
use raft_sim_groups as groups;
use raft_sim_inspect::worlds::{self, World};
use raft_sim_outside as outside;
use raft_sim_world::plan::Walks;
use raft_sim_world::run::run_built_in;

fn main() -> ExitCode {
    raft_sim_cli::main(world_of)
}

fn world_of(preset: Preset, detailed: Range<u64>) -> Box<dyn World> {
    match preset {
        Preset::Replica => worlds::new(Walks::of_seed, |plan, options| run_built_in(plan, &options)),
        Preset::Lasting => worlds::new(outside::Plan::of_seed, |plan, options| {
            outside::report(plan, options.trace, &|plan, trace| {
                outside::run_recorded(plan, &outside::whole_node::start, None, trace)
            })
        }),
        Preset::Groups => worlds::new(groups::Plan::built_in, move |plan, options| {
            groups::report(plan, None, options.trace, detailed.clone())
        }),
    }
}
