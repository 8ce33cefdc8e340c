//! `shrink`: makes a failing run small enough to be understood.

// The time is for people; no run reads this clock.
#![allow(clippy::disallowed_types)]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant as WallClock};

use clap::Args;
use raft_sim_inspect::shrink::{place, shrink_walks};

use super::layout::with_spinner;
use super::output::Output;
use super::{EXIT_OK, EXIT_USAGE, Presets, hint, out, parse_duration};

/// The run to make small, and the output.
#[derive(Args, Clone, Debug)]
pub(crate) struct ShrinkArguments {
    /// A failing seed or a plan file; pass the output of an earlier `shrink` to continue it
    #[arg(value_name = "SEED|FILE")]
    what: String,
    /// Where to write the smallest plan so far [default: shrunk-SEED.json or shrunk-FILE]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Stop after this time: 90s, 10m, 8h
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME", default_value = "2m")]
    time: Duration,
}

pub(crate) fn main(presets: &Presets, arguments: &ShrinkArguments) -> Result<u8, String> {
    let file = arguments.out.clone().unwrap_or_else(|| default_output(&arguments.what));
    let output = Output::at(&file)?;
    let plan = presets.plan(&arguments.what)?;
    let (world, began) = (presets.world(plan.preset()), WallClock::now());
    let is_over = || began.elapsed() >= arguments.time;
    let shrunk = with_spinner("", |bar| {
        shrink_walks(&plan, &*world.run, &is_over, &mut |smaller| {
            bar.set_message(format!("nodes: {}, events: {}", smaller.trace.nodes, smaller.events));
            // An interrupted command leaves its smallest plan. If this write fails, the last one reports the reason.
            if !output.is_stream() {
                let _ = output.write(&smaller.plan().to_text());
            }
        })
    });
    let Some(shrunk) = shrunk else {
        out!("the run does not fail: there is nothing to shrink");
        return Ok(EXIT_USAGE);
    };
    output.write(&shrunk.report.plan().to_text())?;
    out!("{}\nwhere:  {}", shrunk.paragraph(), place(&shrunk.report));
    out!("seconds: {}", began.elapsed().as_secs());
    let (program, name) = (hint::program(), hint::path(&file));
    if is_over() {
        out!("the time was up: `{program} shrink {name}` goes on from there");
    }
    out!("see it: {program} replay {name} --html {}", hint::path(&file.with_extension("html")));
    Ok(EXIT_OK)
}

/// The file for what is left. A file that `shrink` wrote is replaced by a smaller one; any other file stays.
fn default_output(what: &str) -> PathBuf {
    let file = Path::new(what);
    let name = file.file_stem().map_or_else(|| what.into(), |name| name.to_string_lossy());
    if name.starts_with("shrunk-") { file.to_owned() } else { format!("shrunk-{name}.json").into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_own_files_are_replaced() {
        let outputs = ["42", "mine.json", "there/shrunk-42.json"].map(default_output);
        assert_eq!(
            outputs,
            ["shrunk-42.json", "shrunk-mine.json", "there/shrunk-42.json"].map(PathBuf::from)
        );
    }
}
