//! The command line of `raft-sim`: runs seeds, replays, shrinks and explains a run, and checks a history.
//!
//! This crate is not optimised.

mod bundle;
mod check;
mod diff;
mod failures;
mod floors;
mod hint;
mod junit;
mod layout;
mod merge;
mod output;
mod overview;
mod presets;
mod replay;
mod results;
mod run;
mod shard;
mod shrink;
mod spread;
mod summary;
mod why;

use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
// Only its features are needed; see `as-in-tests` in the manifest.
#[cfg(feature = "as-in-tests")]
use indexmap as _;

use presets::Presets;
pub use presets::Worlds;
pub use raft_sim_world::run::WorldKind as Preset;

/// What `cargo xtask` shares with this command line.
#[doc(hidden)]
pub mod shared {
    pub use crate::layout::{group, with_spinner};
    pub use crate::merge::shares;
    pub use crate::output::Output;
    pub use crate::presets::{parse_preset, preset_name};
    pub use crate::shard::Shard;
    pub use crate::{EXIT_OK, exit, out, parse_duration, parse_seeds, read};
}

/// No failure. The exit codes of failures are in `FailureKind`.
#[doc(hidden)]
pub const EXIT_OK: u8 = 0;
/// Wrong flags, or a file that can't be read.
pub(crate) const EXIT_USAGE: u8 = 2;

#[derive(Parser, Debug)]
#[command(
    name = "raft-sim",
    version,
    about = "A deterministic simulator for raft-core and your state machine, with a linearizability checker.",
    after_help = "Exit codes: 0 ok, 1 two runs differ, 2 wrong usage or input, 3 invariant, 4 linearizability, 5 liveness,\n\
    6 a run or a recording is not reproducible, 7 panic, 8 coverage below its minimum, 9 undecided."
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// What a seed simulates. replica: one group under many short faults; lasting: one group under faults that persist; groups:
    /// multi-Raft. A file of a plan or of results has its own preset
    #[arg(long, global = true, value_parser = presets::parse_preset, default_value = "replica")]
    preset: Preset,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Runs many seeds, checking safety at every step, and linearizability and liveness at the end of each run.
    Run(run::RunArguments),
    /// Runs one seed again, or a plan file, and prints the results.
    Replay(replay::ReplayArguments),
    /// Reduces a failing run to fewer steps, nodes and clients.
    Shrink(shrink::ShrinkArguments),
    /// Estimates which event made a failure almost certain.
    Why(why::WhyArguments),
    /// Prints the plan of a seed (its clusters and their faults) as JSON to edit and replay, or converts an old plan.
    Setup {
        /// A seed, or the file of a plan
        #[arg(value_name = "SEED|FILE")]
        what: String,
    },
    /// Shows the first event in which two runs differ.
    Diff(diff::DiffArguments),
    /// Adds up the results of `run --shard` into one report; exit code 2 if a shard is missing.
    Merge(merge::MergeArguments),
    /// Checks a recorded client history for linearizability.
    Check(check::CheckArguments),
}

/// Parses the command line and runs the command.
pub fn main(worlds: Worlds) -> ExitCode {
    let mut parser = Arguments::command().bin_name(hint::program());
    let Arguments { command, preset } =
        Arguments::from_arg_matches(&parser.get_matches_mut()).unwrap_or_else(|error| error.exit());
    let Some(command) = command else {
        // A script that lacks its command has tested nothing, so it must not succeed.
        complain(parser.render_help().to_string().trim_end());
        return ExitCode::from(EXIT_USAGE);
    };
    let presets = &Presets { worlds, chosen: preset, detailed: 0..0 };
    hint::choose(presets.chosen);
    exit(match command {
        Command::Run(arguments) => run::main(presets, &arguments),
        Command::Replay(arguments) => replay::main(presets, &arguments),
        Command::Shrink(arguments) => shrink::main(presets, &arguments),
        Command::Why(arguments) => why::main(presets, &arguments),
        Command::Setup { what } => {
            presets.plan(&what).map(|plan| out!("{}", plan.to_text().trim_end())).map(|()| EXIT_OK)
        }
        Command::Diff(arguments) => diff::main(presets, &arguments),
        Command::Merge(arguments) => merge::main(&arguments),
        Command::Check(arguments) => check::main(&arguments),
    })
}

/// Ends a command with its exit code, or reports its error.
#[doc(hidden)]
pub fn exit(result: Result<u8, String>) -> ExitCode {
    ExitCode::from(result.unwrap_or_else(|error| {
        complain(&format!("raft-sim: {error}"));
        EXIT_USAGE
    }))
}

/// Prints a line to the standard error output. If nobody reads that, the command still does its work.
pub(crate) fn complain(line: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

/// A half-open range of seeds, `A..B`.
#[doc(hidden)]
pub fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |part: &str| {
        part.parse::<u64>().map_err(|_| format!("`{part}` is not a number; seeds are a range like 0..1000"))
    };
    let (start, end) = text.split_once("..").ok_or("seeds are a range like 0..1000")?;
    let seeds = number(start)?..number(end)?;
    if seeds.is_empty() {
        return Err(format!("{text} holds no seed; the end is exclusive and must be above the start"));
    }
    Ok(seeds)
}

/// A span of time with its unit.
#[doc(hidden)]
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let number: u64 =
        number.parse().map_err(|_| format!("`{text}` is not a duration like 90s, 10m or 8h"))?;
    let unit_seconds = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        _ => return Err(format!("`{text}` needs a unit: 90s, 10m or 8h")),
    };
    let seconds = number.checked_mul(unit_seconds).filter(|seconds| (1..=1 << 32).contains(seconds));
    seconds.map(Duration::from_secs).ok_or_else(|| format!("`{text}` is out of range"))
}

/// Prints a line. If the reader has closed the output, as `head` does, this is no error.
#[doc(hidden)]
#[macro_export]
macro_rules! out {
    ($($text:tt)*) => { $crate::print_line(format_args!($($text)*)) };
}

#[doc(hidden)]
pub fn print_line(line: std::fmt::Arguments<'_>) {
    if let Err(error) = writeln!(std::io::stdout().lock(), "{line}")
        && error.kind() != std::io::ErrorKind::BrokenPipe
    {
        complain(&format!("raft-sim: can't print the results: {error}"));
        std::process::exit(i32::from(EXIT_USAGE));
    }
}

/// Reads a text file, or returns a message with the reason.
#[doc(hidden)]
pub fn read(path: &Path) -> Result<String, String> {
    raft_sim_world::text_file::read(path).map_err(|error| format!("can't read {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_half_open_range() {
        assert_eq!(parse_seeds("3..5"), Ok(3..5));
        for wrong in ["", "5", "5..", "..5", "5..5", "6..5", "a..b", "-1..4"] {
            assert!(parse_seeds(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn durations_need_a_unit() {
        assert_eq!(parse_duration("10m"), Ok(Duration::from_secs(600)));
        for wrong in ["", "10", "m", "0s", "5d", "99999999999h"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
    }
}
