//! `why`: finds the event at which a failing run was lost.

// The time is for people; no run reads this clock.
#![allow(clippy::disallowed_types)]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant as WallClock};

use clap::Args;
use raft_sim_inspect::page;
use raft_sim_inspect::why::{Jump, NoAnswer, Why, why};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::RunReport;
use raft_sim_world::trace::plain;

use super::layout::with_spinner;
use super::output::{Output, check_distinct, quoted};
use super::{EXIT_OK, EXIT_USAGE, Presets, hint, out, parse_duration};

/// The run, and how closely to look.
#[derive(Args, Clone, Debug)]
pub(crate) struct WhyArguments {
    /// A failing seed, or a plan file; a plan from `shrink` is much faster
    #[arg(value_name = "SEED|FILE")]
    what: String,
    /// Write a page that shows the run, with this event and the share of continuations that fail
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Number of random continuations to try from each event; only 16 if those all have the same outcome
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u64).range(4..=10_000))]
    futures: u64,
    /// Stop after this time: 90s, 10m, 8h
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME", default_value = "3m")]
    time: Duration,
}

/// The width of the bars, in letters.
const WIDTH: u64 = 40;
/// How many lines are printed before the event, and after it.
const LINES: (usize, usize) = (6, 10);

pub(crate) fn main(presets: &Presets, arguments: &WhyArguments) -> Result<u8, String> {
    check_distinct([arguments.html.as_deref(), Some(Path::new(&arguments.what))])?;
    let html = arguments.html.as_deref().map(Output::at).transpose()?;
    let report = presets.trace(&arguments.what)?;
    let began = WallClock::now();
    let is_over = || began.elapsed() >= arguments.time;
    let simulation = presets.world(report.trace.world.kind);
    let search = || why(&report, arguments.futures, &*simulation.run, &is_over);
    let found = match with_spinner("trying random continuations", |_| search()) {
        Ok(found) => found,
        Err(NoAnswer::Passes) => {
            out!("the run does not fail");
            return Ok(EXIT_USAGE);
        }
        Err(NoAnswer::NoTime) => {
            out!("The time was up before anything was found: raise `--for`, or `shrink` the run first.");
            return Ok(FailureKind::Undecided.exit_code());
        }
    };
    out!("[{}] {}: {}\n", found.failure.kind.name(), found.failure.oracle, plain(&found.failure.what));
    print_shares(&found);
    if let Some(jump) = found.jump() {
        if let Some(rise) = found.earlier_rise() {
            print_jump(&report, "The failure became likely at event ", rise);
        }
        print_jump(&report, "The run was lost at event ", jump);
        if !found.is_surveyed {
            out!(
                "\nThe time was up before it was known what made the failure likely: give it more with `--for`."
            );
        }
    } else if !found.is_complete {
        out!("\nThe time was up before the event was found: raise `--for`, or `shrink` the run first.");
    } else {
        out!(
            "\nNo event decided this run: continuations fail as often from its start. Its plan is the cause."
        );
    }
    match html {
        Some(file) => file.write(&page::of_why(&report, &found))?,
        None => out!("\n  see it: {} why {} --html why.html", hint::program(), quoted(&arguments.what)),
    }
    Ok(if found.is_complete { EXIT_OK } else { FailureKind::Undecided.exit_code() })
}

fn print_shares(found: &Why) {
    out!(
        "Up to {} random continuations were tried from each of these events. The share that fails in the same way:\n",
        found.futures
    );
    for same in
        found.shares.chunk_by(|one, next| one.percent() == next.percent() && one.event + 1 == next.event)
    {
        let (event, percent) = (same[0].event, same[0].percent());
        let events = same[1..].last().map_or(event.to_string(), |last| format!("{event}-{}", last.event));
        let bar = "#".repeat((percent * WIDTH / 100) as usize);
        out!("{events:>13} {percent:>4} %  {bar}");
    }
}

/// Names the event, and prints what happened there.
fn print_jump(report: &RunReport, words: &str, jump: Jump) {
    let Jump { from: before, to: after, percent_before, percent_after } = jump;
    out!(
        "\n{words}{after}. Before it {percent_before} % of random continuations fail, \
         and {percent_after} % after it."
    );
    let records = &report.trace.records;
    let from = records.partition_point(|record| record.event <= before);
    let to = records.partition_point(|record| record.event <= after);
    if from == to {
        out!(
            "That event has no line in the trace, which in multi-Raft shows only the group that has failed."
        );
    }
    out!("");
    for (place, record) in records.iter().enumerate().take(to + LINES.1).skip(from.saturating_sub(LINES.0)) {
        let sign = if (from..to).contains(&place) { ">" } else { " " };
        out!("{sign} {}", report.trace.line(record));
    }
}
