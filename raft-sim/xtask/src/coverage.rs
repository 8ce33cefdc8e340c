//! `coverage`: measures which code of the core a hunt executes, by the compiler's coverage. No rule can catch a mistake in a region that
//! no seed reaches, and a short hunt catches few in a region that few seeds reach.

mod llvm;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;

use clap::Args;
use indicatif::ProgressBar;
use raft_sim_cli::shared::{EXIT_OK, group, out, parse_seeds, range, read, wrap};
use raft_sim_oracles::failure::FailureKind;

use crate::workspace::Workspace;
use llvm::{Place, Tools};

/// The sources of the core.
const CORE: &str = "raft-core/src";
/// Its folders, each with the file of its name.
const FOLDERS: [&str; 4] = ["raft", "replica", "journal", "wire"];
/// A region is rare if fewer seeds execute it.
const SEEDS_USUAL: u64 = 5;

/// Which hunt to measure.
#[derive(Args, Clone, Debug)]
pub(crate) struct CoverageArguments {
    /// Print the code that is never or rarely executed, for files whose path contains one of these strings, as in raft/leader.rs
    #[arg(value_name = "TEXT")]
    patterns: Vec<String>,
    /// The seeds to run, as A..B (B is excluded)
    #[arg(long, value_parser = parse_seeds, value_name = "A..B", default_value = "0..200")]
    seeds: Range<u64>,
    /// End with exit code 8 if the seeds execute less than this share of the regions of a folder
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u64).range(0..=100))]
    at_least: Option<u64>,
}

/// By file, from the sources of the core on: how many seeds have executed each region.
#[derive(Debug, Default)]
struct Reach(BTreeMap<String, BTreeMap<Place, u64>>);

/// The regions of some files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sum {
    all: u64,
    missed: u64,
    rare: u64,
}

pub(crate) fn main(arguments: &CoverageArguments) -> Result<u8, String> {
    let tools = Tools::find()?;
    let mut workspace = Workspace::new("coverage")?;
    let program = workspace.build_counting()?;
    let sources = workspace.tree().join(CORE);
    let reach = measure(&tools, &program, &sources, &arguments.seeds)?;
    if arguments.patterns.is_empty() {
        reach.print_lines();
    } else {
        reach.print_sources(&sources, &arguments.patterns)?;
    }
    let Range { start, end } = arguments.seeds;
    let print_row = |[name, all, executed, missed, rare]: [&str; 5]| {
        out!("{name:<20} {all:>8} {executed:>9} {missed:>7} {rare:>7}");
    };
    out!("");
    print_row([&format!("seeds {start}..{end}"), "regions", "executed", "never", "rare"]);
    let mut is_enough = true;
    for folder in FOLDERS.map(Some).into_iter().chain([None]) {
        let sum = reach.sum(|file| folder_of(file).is_some_and(|own| folder.is_none_or(|it| it == own)));
        let (name, share) = (folder.map_or("all four".to_owned(), |it| format!("{it}/")), sum.per_mille());
        let [all, missed, rare] = [sum.all, sum.missed, sum.rare].map(group);
        print_row([&name, &all, &format!("{}.{} %", share / 10, share % 10), &missed, &rare]);
        is_enough &= arguments.at_least.is_none_or(|percent| share >= 10 * percent);
    }
    out!("\nA region is rare if 1 to {} seeds execute it.", SEEDS_USUAL - 1);
    Ok(if is_enough { EXIT_OK } else { FailureKind::Gate.exit_code() })
}

/// Runs each seed in a process of its own, since a process has one counter for a region.
fn measure(tools: &Tools, program: &Path, sources: &Path, seeds: &Range<u64>) -> Result<Reach, String> {
    let bar = ProgressBar::new(seeds.end - seeds.start);
    let (left, reach) = (Mutex::new(seeds.clone()), Mutex::new(Reach::default()));
    let next = || left.lock().ok()?.next();
    let work = |job: usize| -> Result<(), String> {
        while let Some(seed) = next() {
            let files =
                tools.run(program, seed, sources, &program.with_file_name(format!("counts-{job}")))?;
            reach.lock().map_err(|error| error.to_string())?.add(files);
            bar.inc(1);
        }
        Ok(())
    };
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    #[allow(clippy::disallowed_methods, reason = "each run is a process")]
    let ended = std::thread::scope(|scope| {
        let jobs: Vec<_> = (0..cores).map(|job| scope.spawn(move || work(job))).collect();
        jobs.into_iter().try_for_each(|job| job.join().expect("no job panics"))
    });
    bar.finish_and_clear();
    ended.and(reach.into_inner().map_err(|error| error.to_string()))
}

fn folder_of(file: &str) -> Option<&str> {
    file.split(['/', '.']).next().filter(|first| FOLDERS.contains(first))
}

impl Sum {
    /// The share that was executed, rounded down.
    fn per_mille(self) -> u64 {
        (1_000 * (self.all - self.missed)).checked_div(self.all).unwrap_or(0)
    }
}

impl Reach {
    /// Adds a run: for each file, its regions and whether they were executed.
    fn add(&mut self, files: Vec<(String, Vec<(Place, bool)>)>) {
        for (file, regions) in files {
            let known = self.0.entry(file).or_default();
            for (place, is_executed) in regions {
                *known.entry(place).or_default() += u64::from(is_executed);
            }
        }
    }

    fn sum(&self, counts: impl Fn(&str) -> bool) -> Sum {
        let regions =
            self.0.iter().filter(|(file, _)| counts(file)).flat_map(|(_, regions)| regions.values());
        regions.fold(Sum::default(), |sum, seeds| Sum {
            all: sum.all + 1,
            missed: sum.missed + u64::from(*seeds == 0),
            rare: sum.rare + u64::from((1..SEEDS_USUAL).contains(seeds)),
        })
    }

    /// For each file, the lines in which missed and rare regions begin.
    fn print_lines(&self) {
        for (file, regions) in &self.0 {
            let Sum { all, missed, rare } = self.sum(|other| other == file);
            if missed + rare > 0 {
                out!("{CORE}/{file}: {missed} of {all} never, {rare} rare");
            }
            for (name, seeds) in [("  never  ", 0..1), ("  rare   ", 1..SEEDS_USUAL)] {
                let lines = lines(regions, &seeds);
                if !lines.is_empty() {
                    out!("{}", wrap(name, &lines, usize::MAX));
                }
            }
        }
    }

    /// Each line with a missed or rare region, and the fewest seeds that have executed one of its regions.
    fn print_sources(&self, sources: &Path, patterns: &[String]) -> Result<(), String> {
        let is_wanted = |file: &str| patterns.iter().any(|text| format!("{CORE}/{file}").contains(text));
        if !self.0.keys().any(|file| is_wanted(file)) {
            return Err(format!("no file in {CORE} has such a path; without a text, all are listed"));
        }
        for (file, regions) in self.0.iter().filter(|(file, _)| is_wanted(file)) {
            for (line, source) in (1..).zip(read(&sources.join(file))?.lines()) {
                let fewest = regions.range((line, 0)..(line + 1, 0)).map(|(_, seeds)| *seeds).min();
                if let Some(seeds) = fewest.filter(|seeds| *seeds < SEEDS_USUAL) {
                    out!("{seeds} {file}:{line}: {}", source.trim());
                }
            }
        }
        Ok(())
    }
}

/// The lines of the regions that so many seeds have executed. Regions that follow each other are one range.
fn lines(regions: &BTreeMap<Place, u64>, seeds: &Range<u64>) -> String {
    let (mut ranges, mut follows) = (Vec::<(u32, u32)>::new(), false);
    for ((line, _), count) in regions {
        match ranges.last_mut() {
            _ if !seeds.contains(count) => {}
            Some((_, last)) if follows || last == line => *last = *line,
            Some(_) | None => ranges.push((*line, *line)),
        }
        follows = seeds.contains(count);
    }
    ranges.iter().map(range).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_counts_once_for_each_seed_that_executes_it() {
        let mut reach = Reach::default();
        for seed in 0..SEEDS_USUAL {
            let lines = [(1, true), (2, false), (4, false), (5, seed > 0), (7, false)];
            let regions = lines.map(|(line, is_executed)| ((line, 1), is_executed));
            reach.add(vec![("raft/log.rs".to_owned(), regions.into())]);
        }
        let sum = reach.sum(|file| folder_of(file) == Some("raft"));
        assert_eq!((sum, sum.per_mille()), (Sum { all: 5, missed: 3, rare: 1 }, 400));
        let regions = &reach.0["raft/log.rs"];
        assert_eq!([lines(regions, &(0..1)), lines(regions, &(1..SEEDS_USUAL))], ["2-4 7", "5"]);
    }

    #[test]
    fn the_file_of_a_folder_belongs_to_it() {
        let folders = ["wire.rs", "wire/link/flight.rs", "write.rs"].map(folder_of);
        assert_eq!(folders, [Some("wire"), Some("wire"), None]);
    }
}
