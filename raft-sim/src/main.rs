//! The command line of the simulator.

use std::process::ExitCode;

fn main() -> ExitCode {
    raft_sim_cli::main()
}
