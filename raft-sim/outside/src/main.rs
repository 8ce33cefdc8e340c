//! `cargo outside`: the simulator's command line, for the whole node under faults that last.

use raft_sim_inspect::worlds;
use raft_sim_outside::{Plan, report, run_recorded, whole_node};

fn main() -> std::process::ExitCode {
    let run = |plan: &Plan, trace| run_recorded(plan, &whole_node::start, None, trace);
    raft_sim_cli::main_of(
        &|_| worlds::new(Plan::of_seed, move |plan, options| report(plan, options.trace, &run)),
        "Simulates complete nodes under lasting faults, and checks that a healthy majority stays available.",
    )
}
