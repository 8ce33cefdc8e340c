//! `run`: many seeds, on all cores. Each run has one thread and is independent of the other runs.

// The hunt is timed for people; no run reads this clock.
#![allow(clippy::disallowed_types)]

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant as WallClock};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use raft_sim_inspect::simulation::Simulation;
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::{RunOptions, RunReport};
use raft_sim_world::seeds::{cores, sweep};

use super::failures::FailedSeed;
use super::junit::Junit;
use super::output::{JsonLines, check_distinct, refused};
use super::results::{self, Line};
use super::shard::Shard;
use super::summary::{Occasion, Totals};
use super::{EXIT_OK, Preset, Presets, complain, hint, parse_duration, parse_seeds};

/// Somebody pressed Ctrl-C, or the results can't be written. The runs under way end, and the report is printed.
static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// The seeds to run, and the output.
#[derive(Args, Clone, Debug)]
pub(crate) struct RunArguments {
    /// The seeds to run, as A..B (B is excluded) [default: 0..1000; 0..100 for the preset lasting, 0..200 for groups]
    #[arg(long, value_parser = parse_seeds, value_name = "A..B")]
    seeds: Option<Range<u64>>,
    /// Run seeds for this long instead: 90s, 10m, 8h
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME")]
    time: Option<Duration>,
    /// Number of seeds to run in parallel [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Write one JSON object for each seed to this file
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the results to this file as JUnit XML, for CI servers
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Stop at the first failure that is not a known issue
    #[arg(long)]
    until_caught: bool,
    /// Run one part of the seeds: 0/8 is the first of eight, 7/8 the last. `merge` puts the results together
    #[arg(long, value_name = "I/N", conflicts_with_all = ["time", "until_caught"])]
    shard: Option<Shard>,
    /// Write the results to this file for `merge`
    #[arg(long, value_name = "FILE", conflicts_with_all = ["time", "until_caught"])]
    results: Option<PathBuf>,
    /// Print the full table of fault effects and rare situations
    #[arg(long)]
    details: bool,
}

pub(crate) fn main(presets: &Presets, arguments: &RunArguments) -> Result<u8, String> {
    let outputs = [&arguments.json, &arguments.junit, &arguments.results];
    check_distinct(outputs.map(|file| file.as_deref()))?;
    let default_end = match presets.chosen {
        _ if arguments.time.is_some() => u64::MAX,
        Preset::Replica => 1_000,
        Preset::Lasting => 100,
        Preset::Groups => 200,
    };
    let all_seeds = arguments.seeds.clone().unwrap_or(0..default_end);
    let shard = arguments.shard.unwrap_or(Shard::WHOLE);
    let seeds = shard.seeds(&all_seeds)?;
    let jobs = arguments.jobs.map_or_else(cores, usize::from);
    let bar = progress_bar(&seeds, arguments.time);
    // The second time, the program ends at once.
    let handler = ctrlc::set_handler(|| {
        if IS_INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(EXIT_INTERRUPTED.into());
        }
    });
    handler.map_err(|error| format!("can't listen for Ctrl-C: {error}"))?;
    let mut json = arguments.json.as_deref().map(JsonLines::create).transpose()?;
    let junit_error = |error| refused(&arguments.junit.clone().unwrap_or_default(), &error);
    let mut junit = arguments.junit.as_deref().map(Junit::begin).transpose().map_err(junit_error)?;
    let begin_results = |path| results::begin(path, presets.chosen, all_seeds, shard);
    let mut results = arguments.results.as_deref().map(begin_results).transpose()?;
    // Only the totals are kept of each run, because a sweep may take days.
    let mut totals = Totals::new(presets.chosen);
    let mut record = |report: &RunReport| {
        totals.add(report);
        json.as_mut().map_or(Ok(()), |file| file.write(&report.to_json()))?;
        junit.as_mut().map_or(Ok(()), |file| file.add(report).map_err(junit_error))?;
        let failure = FailedSeed::of(report).map(Line::<Totals>::Failure);
        results.as_mut().zip(failure).map_or(Ok(()), |(file, line)| file.write(&line))
    };
    let world = presets.world(presets.chosen);
    let (started, mut written) = (WallClock::now(), Ok(()));
    let is_last = |report: &RunReport| {
        (arguments.until_caught && report.failure.is_some())
            || arguments.time.is_some_and(|time| started.elapsed() >= time)
            || IS_INTERRUPTED.load(Ordering::Relaxed)
    };
    sweep(jobs, seeds.clone(), &|seed| run_seed(&world, seed, &bar), &is_last, &mut |report| {
        written = written.clone().and_then(|()| record(&report));
        IS_INTERRUPTED.fetch_or(written.is_err(), Ordering::Relaxed);
    });
    bar.finish_and_clear();
    written?;
    totals.milliseconds = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
    let is_interrupted = IS_INTERRUPTED.load(Ordering::Relaxed);
    if let Some(mut file) = results.filter(|_| !is_interrupted) {
        file.write(&Line::Totals(&totals))?;
    }
    let how = if is_interrupted { ", until Ctrl-C" } else { "" };
    let exit = totals.conclude(&Occasion {
        how: format!("{jobs} at a time{how}"),
        seeds: (shard == Shard::WHOLE).then(|| seeds.start..seeds.start + totals.seeds),
        other_build: None,
        details: arguments.details,
    });
    let lacks_coverage = exit == FailureKind::Gate.exit_code();
    junit.map_or(Ok(()), |file| file.end(lacks_coverage).map_err(junit_error))?;
    Ok(if is_interrupted && exit == EXIT_OK { EXIT_INTERRUPTED } else { exit })
}

/// The exit code of a program that Ctrl-C ended.
const EXIT_INTERRUPTED: u8 = 130;
/// Each seed that is a multiple of this runs twice, to find code that does not do the same each time.
const REPEATED_EVERY: u64 = 64;

/// Runs a seed, and prints its failure at once. A known defect is only counted.
fn run_seed(world: &Simulation<'_>, seed: u64, bar: &ProgressBar) -> RunReport {
    let mut report = world.run_seed(seed, &RunOptions::default());
    if seed.is_multiple_of(REPEATED_EVERY) {
        report.compare(&world.run_seed(seed, &RunOptions::default()));
    }
    report.failure.take_if(|_| report.trace.world.known_defect.is_some());
    if let Some(line) = report.failure_line() {
        bar.suspend(|| complain(&hint::failed_line(&line)));
    }
    bar.inc(1);
    report
}

fn progress_bar(seeds: &Range<u64>, time: Option<Duration>) -> ProgressBar {
    let (bar, template) = match time {
        Some(_) => (ProgressBar::new_spinner(), "{spinner} {elapsed_precise} {pos} seeds ({per_sec})"),
        None => {
            (ProgressBar::new(seeds.end - seeds.start), "{bar:40} {pos}/{len} seeds ({per_sec}, {eta} left)")
        }
    };
    let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
    bar.with_style(style)
}
