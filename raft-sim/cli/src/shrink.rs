//! `shrink`: makes a failing run small enough to be understood.

// The time is for people; no run reads this clock.
#![allow(clippy::disallowed_types)]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant as WallClock};

use clap::Args;
use indicatif::ProgressBar;
use raft_sim_inspect::shrink::{Shrunk, place};
use raft_sim_inspect::worlds::{IsOver, World};
use raft_sim_world::run::{RunReport, WorldKind};

use super::layout::with_spinner;
use super::output::Output;
use super::{EXIT_OK, EXIT_USAGE, complain, hint, out, parse_duration, setup};

/// The run to make small, and the output.
#[derive(Args, Clone, Debug)]
pub(crate) struct ShrinkArguments {
    /// A failing seed or a plan file; pass the output of an earlier `shrink` to continue it
    #[arg(value_name = "SEED|FILE")]
    what: String,
    /// Where to write the smallest plan so far [default: shrunk-SEED.json or shrunk-FILE; standard output for `cargo outside` and `cargo groups`]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Stop after this time: 90s, 10m, 8h
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME", default_value = "2m")]
    time: Duration,
}

pub(crate) fn main(world: &dyn World, arguments: &ShrinkArguments) -> Result<u8, String> {
    let file = match world.kind() {
        WorldKind::Replica => Some(arguments.out.clone().unwrap_or_else(|| default_output(&arguments.what))),
        WorldKind::Lasting | WorldKind::Groups => arguments.out.clone(),
    };
    // Without a file, the standard output is the plan and nothing else.
    let say = |line: &str| if file.is_some() { out!("{line}") } else { complain(line) };
    let output = file.as_deref().map(Output::at).transpose()?;
    let began = WallClock::now();
    let is_over = || began.elapsed() >= arguments.time;
    let Some(shrunk) = shrink_setup(world, &arguments.what, &is_over, output.as_ref())? else {
        say("the run does not fail: there is nothing to shrink");
        return Ok(EXIT_USAGE);
    };
    say(&format!("{}\nwhere:  {}", shrunk.paragraph(), place(&shrunk.report)));
    say(&format!("seconds: {}", began.elapsed().as_secs()));
    if file.is_none() {
        say("the plan is on the standard output; for the commands below, save it with `--out FILE`");
    }
    let file = file.clone().unwrap_or_else(|| "FILE".into());
    let (program, name) = (hint::program(), hint::path(&file));
    if is_over() {
        say(&format!("the time was up: `{program} shrink {name}` goes on from there"));
    }
    say(&format!("see it: {program} replay {name} --html {}", hint::path(&file.with_extension("html"))));
    Ok(EXIT_OK)
}

/// Writes each smaller setup, and returns the smallest run. None if the run does not fail.
fn shrink_setup(
    world: &dyn World,
    what: &str,
    is_over: IsOver<'_>,
    output: Option<&Output>,
) -> Result<Option<Shrunk>, String> {
    let on_progress = |bar: &ProgressBar, report: &RunReport| {
        bar.set_message(format!("nodes: {}, events: {}", report.setup.nodes(), report.events));
        // If the reason lasts, the last write tells it.
        if let Some(output) = output.filter(|output| !output.is_stream()) {
            let _ = output.write(&report.plan_text());
        }
    };
    let shrunk = with_spinner("", |bar| {
        setup::with(Path::new(what), |source| world.shrink(source, is_over, &mut |it| on_progress(bar, it)))
    });
    let Some(shrunk) = shrunk? else { return Ok(None) };
    match output {
        Some(output) => output.write(&shrunk.report.plan_text())?,
        None => out!("{}", shrunk.report.plan_text().trim_end()),
    }
    Ok(Some(shrunk))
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
