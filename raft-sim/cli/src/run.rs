//! `run`: many seeds, on all cores. Each run has one thread and is independent of the other runs.

// The hunt is timed for people; no run reads this clock.
#![allow(clippy::disallowed_types)]

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use std::time::Instant as WallClock;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::{RunOptions, RunReport, run_seed};

use super::failures::FailedSeed;
use super::junit::Junit;
use super::output::check_distinct;
use super::results::Writer;
use super::shard::Shard;
use super::summary::{Occasion, Totals};
use super::{EXIT_OK, complain, create, hint, parse_duration, parse_seeds};

/// Somebody pressed Ctrl-C. The runs under way end, and the report is printed.
static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// The seeds to run, and the output.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct RunArguments {
    /// The seeds to run, as A..B without B [default: 0..1000]
    #[arg(long, value_parser = parse_seeds, value_name = "A..B")]
    seeds: Option<Range<u64>>,
    /// Run seeds for this long instead: 90s, 10m, 8h
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME")]
    time: Option<Duration>,
    /// Runs at a time [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Write one JSON object for each seed to this file
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the results to this file as JUnit XML, for CI servers
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Stop at the first failure that a rule found; panics of the core are only counted
    #[arg(long)]
    until_caught: bool,
    /// Run one part of the seeds: 0/8 is the first of eight, 7/8 the last. `merge` puts the results together
    #[arg(long, value_name = "I/N", conflicts_with_all = ["time", "until_caught"])]
    shard: Option<Shard>,
    /// Write the results to this file for `merge`
    #[arg(long, value_name = "FILE", conflicts_with_all = ["time", "until_caught"])]
    results: Option<PathBuf>,
    /// Print the tables of all effects, situations and costs
    #[arg(long)]
    details: bool,
}

impl RunArguments {
    /// The hunt without a command.
    pub(crate) fn standard(details: bool) -> RunArguments {
        RunArguments { details, ..RunArguments::default() }
    }
}

pub(crate) fn main(arguments: &RunArguments) -> Result<u8, String> {
    let outputs = [&arguments.json, &arguments.junit, &arguments.results];
    check_distinct(outputs.map(|file| file.as_deref()))?;
    let default_end = if arguments.time.is_some() { u64::MAX } else { 1_000 };
    let all_seeds = arguments.seeds.clone().unwrap_or(0..default_end);
    let shard = arguments.shard.unwrap_or(Shard::WHOLE);
    let seeds = shard.seeds(&all_seeds)?;
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let jobs = arguments.jobs.map_or(cores, usize::from);
    let bar = progress_bar(&seeds, arguments.time);
    // The second time, the program ends at once.
    let handler = ctrlc::set_handler(|| {
        if IS_INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(EXIT_INTERRUPTED.into());
        }
    });
    handler.map_err(|error| format!("can't listen for Ctrl-C: {error}"))?;
    let started = WallClock::now();
    let hunt = Hunt {
        end: seeds.end,
        deadline: arguments.time.map(|time| started + time),
        until_caught: arguments.until_caught,
        next: AtomicU64::new(seeds.start),
        lowest_caught: AtomicU64::new(u64::MAX),
        results: Mutex::new(Results {
            next: seeds.start,
            early: BTreeMap::new(),
            totals: Totals::default(),
            json: arguments.json.as_ref().map(create).transpose()?,
            junit: arguments.junit.as_ref().map(begin_junit).transpose()?,
            shard: arguments
                .results
                .as_ref()
                .map(|path| Writer::begin(path, all_seeds, shard))
                .transpose()?,
            error: None,
        }),
    };
    #[allow(clippy::disallowed_methods)]
    // Each run is one thread; runs share nothing but the counter of seeds.
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| hunt.work(&bar));
        }
    });
    bar.finish_and_clear();
    let elapsed = started.elapsed();
    let mut results = hunt.results.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
    // The scheduling of the cores decides which seeds above the first catch were run.
    results.finish(hunt.lowest_caught.into_inner());
    if let Some(error) = results.error {
        return Err(error);
    }
    let mut totals = results.totals;
    totals.milliseconds = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
    let is_interrupted = IS_INTERRUPTED.load(Ordering::Relaxed);
    if let Some(file) = results.shard.filter(|_| !is_interrupted) {
        file.end(&totals)?;
    }
    let how = if is_interrupted { ", until Ctrl-C" } else { "" };
    let exit = totals.conclude(&Occasion {
        how: format!("{jobs} at a time{how}"),
        seeds: (shard == Shard::WHOLE).then(|| seeds.start..seeds.start + totals.seeds()),
        other_build: None,
        details: arguments.details,
    });
    if let Some(junit) = results.junit {
        let lacks_coverage = exit == FailureKind::Gate.exit_code();
        junit.end(lacks_coverage).map_err(|error| format!("can't write the JUnit file: {error}"))?;
    }
    Ok(if is_interrupted && exit == EXIT_OK { EXIT_INTERRUPTED } else { exit })
}

/// The exit code of a program that Ctrl-C ended.
const EXIT_INTERRUPTED: u8 = 130;
/// Each seed that is a multiple of this runs twice, to find code that does not do the same each time.
const REPEATED_EVERY: u64 = 64;

/// Runs some seeds a second time. It must be the same run.
fn run_again(mut report: RunReport) -> RunReport {
    if report.seed.is_multiple_of(REPEATED_EVERY) {
        let again = run_seed(report.seed, &RunOptions::default());
        report.compare(&again);
    }
    report
}

/// The shared state of the threads of a hunt.
struct Hunt {
    end: u64,
    deadline: Option<WallClock>,
    until_caught: bool,
    /// The next seed to run.
    next: AtomicU64,
    /// Seeds above this one need not run.
    lowest_caught: AtomicU64,
    results: Mutex<Results>,
}

/// The results so far. Only the totals are kept of each run, because a hunt may take days.
struct Results {
    /// The next seed to report.
    next: u64,
    /// Seeds that were done before an earlier one.
    early: BTreeMap<u64, RunReport>,
    totals: Totals,
    json: Option<BufWriter<File>>,
    junit: Option<Junit>,
    /// The file for `merge`.
    shard: Option<Writer>,
    /// Why no more results can be written.
    error: Option<String>,
}

impl Hunt {
    fn work(&self, bar: &ProgressBar) {
        loop {
            let following = |seed: u64| (seed < self.end).then(|| seed + 1);
            let Ok(seed) = self.next.fetch_update(Ordering::Relaxed, Ordering::Relaxed, following) else {
                return;
            };
            let is_late = self.deadline.is_some_and(|deadline| WallClock::now() >= deadline)
                || IS_INTERRUPTED.load(Ordering::Relaxed);
            if is_late || seed > self.lowest_caught.load(Ordering::Relaxed) {
                return;
            }
            let report = run_again(run_seed(seed, &RunOptions::default()));
            if let Some(failure) = &report.failure {
                let is_panic = failure.kind == FailureKind::Panic;
                if !self.until_caught {
                    let line = hint::failed_line(&report.failure_line().unwrap_or_default());
                    bar.suspend(|| complain(&line));
                } else if !is_panic {
                    self.lowest_caught.fetch_min(seed, Ordering::Relaxed);
                }
            }
            bar.inc(1);
            let mut results = self.results.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            results.take(report, self.lowest_caught.load(Ordering::Relaxed));
            if results.error.is_some() {
                return;
            }
        }
    }
}

impl Results {
    /// Takes a report, and adds all reports whose turn it is. The order is that of the seeds, whichever run ended first.
    fn take(&mut self, report: RunReport, last: u64) {
        self.early.insert(report.seed, report);
        while let Some(report) = self.early.remove(&self.next) {
            self.next += 1;
            self.tell(&report, last);
        }
    }

    /// Adds the reports that are left. If the time was up, a seed before the last ones may be missing.
    fn finish(&mut self, last: u64) {
        for report in std::mem::take(&mut self.early).into_values() {
            self.tell(&report, last);
        }
    }

    fn tell(&mut self, report: &RunReport, last: u64) {
        if report.seed > last || self.error.is_some() {
            return;
        }
        self.totals.add(report);
        if let Some(file) = &mut self.json {
            let written = writeln!(file, "{}", report.to_json()).and_then(|()| file.flush());
            self.error = written.err().map(|error| format!("can't write the JSON file: {error}"));
        }
        if let Some(Err(error)) = self.junit.as_mut().map(|junit| junit.add(report)) {
            self.error = Some(format!("can't write the JUnit file: {error}"));
        }
        if let (Some(file), Some(failure)) = (&mut self.shard, FailedSeed::of(report))
            && let Err(error) = file.add(&failure)
        {
            self.error = Some(error);
        }
    }
}

fn begin_junit(path: &PathBuf) -> Result<Junit, String> {
    Junit::begin(create(path)?.into_parts().0).map_err(|error| format!("can't write the JUnit file: {error}"))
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
