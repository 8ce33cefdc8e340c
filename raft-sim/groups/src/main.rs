//! `cargo groups`: the simulator's command line, for nodes with many groups.

use raft_sim_groups::{Plan, report};
use raft_sim_inspect::worlds;

fn main() -> std::process::ExitCode {
    raft_sim_cli::main_of(
        &|detailed| {
            worlds::new(Plan::built_in, move |plan, options| {
                report(plan, None, options.trace, detailed.clone())
            })
        },
        "Simulates multi-Raft nodes under faults, and checks each group.",
    )
}
