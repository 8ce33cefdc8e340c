//! The program `raft-sim`: the command line, and the simulation behind each of its presets.

use std::ops::Range;
use std::process::ExitCode;

use raft_sim_cli::Preset;
use raft_sim_groups as groups;
use raft_sim_inspect::worlds::{self, World};
use raft_sim_outside as outside;
use raft_sim_world::Plan;
use raft_sim_world::run::run_plan;

fn main() -> ExitCode {
    raft_sim_cli::main(world_of)
}

fn world_of(preset: Preset, detailed: Range<u64>) -> Box<dyn World> {
    match preset {
        Preset::Replica => worlds::new(Plan::of_seed, |plan, mut options| {
            // `replay` names the listed decisions that a run did not take.
            options.lists_decisions |= options.trace && plan.setup().decisions.is_some();
            run_plan(plan, &options)
        }),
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
