//! `cargo xtask`: the commands that test this repository rather than a user's code. Most of them measure how well the simulator
//! finds bugs, by building it from a changed copy of the source.

mod catalogue;
mod checkout;
mod coverage;
mod edits;
mod explore;
mod hunt;
mod matrix;
mod mutants;
mod process;
mod regressions;
mod shares;
mod speed;
mod table;
mod watchdog;
mod with;
mod workspace;

use std::process::ExitCode;

use clap::Parser;

/// The commands that test this repository.
///
/// Exit codes are those of `cargo sim`: 0 ok, 2 wrong usage or input, 3 invariant, 5 speed differs, 8 a planted bug or mutant
/// was not caught or coverage is below its minimum, 9 undecided.
#[derive(Parser, Debug)]
#[command(bin_name = "cargo xtask")]
enum Command {
    /// Records which run and rule first catch each planted bug, or checks that each is still caught.
    Matrix(matrix::MatrixArguments),
    /// Checks that each regression plan fails with its planted bug, or renews the plans that no longer do.
    Regressions(regressions::RegressionsArguments),
    /// Runs a command of the simulator, or `explore`, with one planted bug, or with small limits in the core.
    With(with::WithArguments),
    /// Mutation testing: measures how many of the changes that cargo-mutants makes to the core are caught.
    Mutants(mutants::MutantsArguments),
    /// Lists the code of the core that no seed executes, and the code that few seeds execute.
    Coverage(coverage::CoverageArguments),
    /// Records the share of seeds that reach each fault effect and rare situation, from which `run` derives its minimums.
    Shares(shares::SharesArguments),
    /// Runs fixed plans, and compares their speed in virtual time with recorded results.
    Speed(speed::SpeedArguments),
    /// Model checking: tries every order of events in a small cluster of the production core.
    Explore(explore::ExploreArguments),
}

fn main() -> ExitCode {
    raft_sim_cli::shared::exit(match Command::parse() {
        Command::Matrix(arguments) => matrix::main(&arguments),
        Command::Regressions(arguments) => regressions::main(&arguments),
        Command::With(arguments) => with::main(&arguments),
        Command::Mutants(arguments) => mutants::main(&arguments),
        Command::Coverage(arguments) => coverage::main(&arguments),
        Command::Shares(arguments) => shares::main(&arguments),
        Command::Speed(arguments) => speed::main(&arguments),
        Command::Explore(arguments) => explore::main(&arguments),
    })
}
