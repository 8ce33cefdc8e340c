//! `cargo groups`: hunts and replays runs of nodes with many groups.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::process::{self, ExitCode};

use clap::Parser;
use raft_sim_groups::{Plan, Report, run_recorded};
use raft_sim_world::seeds::{range, run_seeds_on};

/// Runs nodes of many groups under faults, and judges each group.
///
/// Exit codes: 0 ok; 2 wrong usage; 3 invariant; 4 linearizability; 5 progress; 7 panic; 8 a planted bug was missed; 9 undecided.
#[derive(Parser)]
#[command(name = "cargo groups", bin_name = "cargo groups")]
enum Command {
    /// Runs many seeds, and counts what has happened.
    Run {
        /// A range like 0..100; the end is exclusive
        #[arg(long, default_value = "0..200", value_parser = range)]
        seeds: Range<u64>,
        /// Threads [default: all processors]
        #[arg(long)]
        jobs: Option<NonZeroUsize>,
        /// End at the first failure
        #[arg(long)]
        until_caught: bool,
    },
    /// Runs one seed, and tells its story.
    Replay {
        /// The seed
        seed: u64,
        /// Also print the messages, requests and disk operations of this time, in milliseconds, like 2000..2100
        #[arg(long, value_parser = range)]
        messages: Option<Range<u64>>,
    },
    /// Plants bugs in a copy of the source, and hunts each one. Run it in the checkout.
    Bugs {
        /// Bugs by name, as in M01 [default: all]
        names: Vec<String>,
    },
}

/// Prints a line. If the reader has closed the output, as `head` does, this is no error.
macro_rules! out {
    ($($text:tt)*) => { _ = writeln!(std::io::stdout(), $($text)*) };
}

fn verdict(report: &Report) -> (String, u8) {
    let ended = report.ended / 1_000;
    if let Some(name) = report.known_defect() {
        return (format!("has the known defect {name}"), 0);
    }
    match &report.failure {
        None => (format!("passes after {ended} ms"), 0),
        Some(it) => (format!("fails at {ended} ms, {}: {}", it.oracle, it.what), it.kind.exit_code()),
    }
}

fn hunt(seeds: Range<u64>, jobs: Option<NonZeroUsize>, until_caught: bool) -> u8 {
    let (mut counts, mut failed, mut all) = (BTreeMap::<&str, (u64, u64, u64)>::new(), BTreeMap::new(), 0);
    run_seeds_on(
        jobs,
        seeds,
        &|seed| run_recorded(&Plan::built_in(seed), None, false).1,
        &mut |seed, report| {
            for (what, count) in &report.counts {
                let (times, runs, first) = counts.entry(what).or_insert((0, 0, seed));
                (*times, *runs, *first) = (*times + count, *runs + 1, seed.min(*first));
            }
            if let (text, code @ 1..) = verdict(&report) {
                out!("seed {seed} {text}");
                failed.insert(seed, code);
            }
            all += 1;
            failed.is_empty() || !until_caught
        },
    );
    out!("{:>10} {:>8} {:>11}", "times", "runs", "first seed");
    counts.iter().for_each(|(what, (times, runs, first))| out!("{times:>10} {runs:>8} {first:>11}  {what}"));
    out!("{all} seeds: {} pass, {} fail", all - failed.len(), failed.len());
    failed.first_key_value().map_or(0, |(seed, code)| {
        out!("to see why: cargo groups replay {seed}");
        *code
    })
}

fn main() -> ExitCode {
    ExitCode::from(match Command::parse() {
        Command::Run { seeds, jobs, until_caught } => hunt(seeds, jobs, until_caught),
        Command::Replay { seed, messages } => {
            let Range { start, end } = messages.unwrap_or(0..0);
            let (_, report) = run_recorded(&Plan::built_in(seed), None, true);
            out!(
                "{:?}\n{}",
                Plan::built_in(seed),
                report.story(start.saturating_mul(1_000)..end.saturating_mul(1_000)).join("\n")
            );
            let (text, code) = verdict(&report);
            out!("seed {seed} {text}\nfingerprint {:016x}", report.fingerprint);
            code
        }
        Command::Bugs { names } => {
            let mut cargo =
                process::Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
            let status = cargo.args(["sim", "bugs", "--groups"]).args(names).status();
            let status =
                status.inspect_err(|error| eprintln!("can't run cargo ({error}); put it on the PATH"));
            status.ok().and_then(|status| status.code()).map_or(2, |code| code as u8)
        }
    })
}
