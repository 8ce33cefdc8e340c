//! `cargo outside`: hunts, replays and shrinks runs of the whole node under faults that last.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::ops::Range;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use raft_sim_outside::whole_node::start;
use raft_sim_outside::{KNOWN_DEFECTS, Plan, Report, known_defect, run, run_seeds, shrink};
use raft_sim_world::seeds::range;

/// Runs the whole node under faults that last, and demands that a healthy majority serves.
///
/// Exit codes: 0 ok, or only known defects; 2 wrong usage or input; 3 invariant; 4 linearizability; 5 availability; 7 panic; 9 undecided.
#[derive(Parser)]
#[command(name = "cargo outside", bin_name = "cargo outside")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Runs many seeds, and counts the known defects apart.
    Run {
        /// A range like 0..100; the end is exclusive
        #[arg(long, default_value = "0..100", value_parser = range)]
        seeds: Range<u64>,
        /// Print each run that has a known defect, and how often each thing has happened
        #[arg(long)]
        details: bool,
        /// End at the first failure that is no known defect
        #[arg(long)]
        until_caught: bool,
    },
    /// Runs one seed or plan, and tells its story.
    Replay {
        /// A seed, or the file of a plan
        #[arg(value_parser = plan)]
        run: Plan,
        /// Also print the messages of this time, in milliseconds, like 20000..20100
        #[arg(long, value_parser = range)]
        messages: Option<Range<u64>>,
    },
    /// Prints the plan of a seed, as a file to edit and replay.
    Plan {
        /// The seed
        seed: u64,
    },
    /// Prints the plainest plan that breaks the same rule.
    Shrink {
        /// A seed, or the file of a plan
        #[arg(value_parser = plan)]
        run: Plan,
    },
}

/// Prints a line. If the reader has closed the output, as `head` does, this is no error.
macro_rules! out {
    ($($text:tt)*) => { _ = writeln!(std::io::stdout(), $($text)*) };
}

fn plan(text: &str) -> Result<Plan, String> {
    text.parse().map(Plan::of_seed).or_else(|_| {
        let file = raft_sim_world::text_file::read(text.as_ref());
        Plan::from_json(
            &file.map_err(|error| format!("it is no seed, and no file that can be read: {error}"))?,
        )
    })
}

fn run_node(plan: &Plan) -> Report {
    run(plan, &start, 0..0)
}

fn verdict(report: &Report) -> String {
    let at = format!("{}.{} s", report.ended / 1_000_000, report.ended / 100_000 % 10);
    report
        .failure
        .as_ref()
        .map_or(format!("passes {at}"), |it| format!("at {at}, {}: {}", it.oracle, it.what))
}

fn code(report: &Report) -> u8 {
    report.failure.as_ref().map_or(0, |failure| failure.kind.exit_code())
}

fn hunt(seeds: Range<u64>, details: bool, until_caught: bool) -> u8 {
    let (mut counts, mut known, mut failed) =
        (BTreeMap::<&str, u64>::new(), BTreeMap::<&str, u64>::new(), BTreeMap::new());
    let mut all = 0;
    let run_seed = |seed| {
        let plan = Plan::of_seed(seed);
        let report = run_node(&plan);
        (known_defect(&plan, &report, &run_node), report)
    };
    run_seeds(seeds, &run_seed, &mut |seed, (defect, report)| {
        report.counts.iter().for_each(|(what, count)| *counts.entry(what).or_default() += count);
        if let Some(name) = defect {
            *known.entry(name).or_default() += 1;
            details.then(|| out!("seed {seed} has the known defect {name} {}", verdict(&report)));
        } else if report.failure.is_some() {
            out!("seed {seed} fails {}", verdict(&report));
            failed.insert(seed, code(&report));
        }
        all += 1;
        failed.is_empty() || !until_caught
    });
    for (what, count) in counts.iter().filter(|(what, _)| details || what.contains("judged")) {
        out!("{count:>12}  {what}");
    }
    for defect in KNOWN_DEFECTS {
        out!("{:>12}  runs with the known defect {}", known.get(defect.name).unwrap_or(&0), defect.name);
    }
    let excused: u64 = known.values().sum();
    out!(
        "{all} seeds: {} pass, {excused} have a known defect, {} fail",
        all - excused - failed.len() as u64,
        failed.len()
    );
    failed.first_key_value().map_or(0, |(seed, code)| {
        out!("to see why: cargo outside replay {seed}");
        *code
    })
}

fn main() -> ExitCode {
    ExitCode::from(match Arguments::parse().command {
        Command::Run { seeds, details, until_caught } => hunt(seeds, details, until_caught),
        Command::Replay { run: plan, messages } => {
            let shown =
                messages.map_or(0..0, |ms| ms.start.saturating_mul(1_000)..ms.end.saturating_mul(1_000));
            let report = run(&plan, &start, shown);
            report.story.iter().for_each(|line| out!("{line}"));
            let [done, refused, unknown] = ["done", "refused", "with an unknown outcome"]
                .map(|how| report.counts.get(&*format!("requests {how}")).unwrap_or(&0));
            out!("requests: {done} done, {refused} refused, {unknown} with an unknown outcome");
            out!("{}\nfingerprint {:016x}", verdict(&report), report.fingerprint);
            code(&report)
        }
        Command::Plan { seed } => {
            out!("{}", Plan::of_seed(seed).to_json());
            0
        }
        Command::Shrink { run: plan } => match shrink(&plan, &run_node) {
            Some(small) => {
                out!("{}", small.to_json());
                0
            }
            None => {
                eprintln!(
                    "this run passes, so there is nothing to shrink; `cargo outside run` names runs that fail"
                );
                2
            }
        },
    })
}
