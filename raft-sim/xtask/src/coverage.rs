//! `coverage`: measures which code of the core the seeds execute, by the compiler's coverage. No rule can catch a mistake in a region that
//! no seed reaches, and a short sweep catches few in a region that few seeds reach.

mod llvm;

use std::collections::BTreeMap;
use std::ops::Range;

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, out, parse_seeds, read, with_spinner};
use raft_sim_world::seeds::{cores, sweep};

use crate::workspace::Workspace;
use llvm::{Place, Region, Tools};

/// The sources of the core.
const CORE: &str = "raft-core/src";
/// A region is rare if fewer seeds execute it.
const SEEDS_USUAL: u64 = 5;

/// Which seeds to measure, and which files to report.
#[derive(Args, Clone, Debug)]
pub(crate) struct CoverageArguments {
    /// Print the code that is never or rarely executed, for files whose path contains one of these strings, as in raft/leader.rs
    /// [default: only the totals of all files]
    #[arg(value_name = "TEXT")]
    patterns: Vec<String>,
    /// The seeds to run, as A..B (B is excluded)
    #[arg(long, value_parser = parse_seeds, value_name = "A..B", default_value = "0..200")]
    seeds: Range<u64>,
}

/// By file, and by the place of a region: how many seeds have executed that region.
type Coverage = BTreeMap<String, BTreeMap<Place, u64>>;

pub(crate) fn main(CoverageArguments { patterns, seeds }: &CoverageArguments) -> Result<u8, String> {
    let (tools, mut workspace) = (Tools::find()?, Workspace::new("coverage")?);
    let (program, sources) = (workspace.build_counting()?, workspace.tree().join(CORE));
    let (mut coverage, mut measured) = (Coverage::new(), Ok(()));
    with_spinner("running the seeds", |_| {
        let run = |seed| tools.run(&program, seed, &sources);
        sweep(cores(), seeds.clone(), &run, &Result::is_err, &mut |run| {
            measured = run.map(|it| add(&mut coverage, it))
        });
    });
    measured?;
    coverage.retain(|file, _| {
        patterns.is_empty() || patterns.iter().any(|it| format!("{CORE}/{file}").contains(it))
    });
    if coverage.is_empty() {
        return Err(format!("no file in {CORE} has such a path; without a text, all are listed"));
    }
    for (file, regions) in &coverage {
        out!("{CORE}/{file}: {}", totals(regions.values().copied().collect()));
        for (line, source) in (1..).zip(read(&sources.join(file))?.lines()).filter(|_| !patterns.is_empty()) {
            let fewest = regions.range((line, 0)..(line + 1, 0)).map(|(_, seeds)| *seeds).min();
            if let Some(seeds) = fewest.filter(|seeds| *seeds < SEEDS_USUAL) {
                out!("{seeds} {file}:{line}: {}", source.trim());
            }
        }
    }
    out!("\nseeds {seeds:?}: {}", totals(coverage.into_values().flat_map(BTreeMap::into_values).collect()));
    Ok(EXIT_OK)
}

/// Adds the regions of one run.
fn add(coverage: &mut Coverage, regions: Vec<Region>) {
    for Region { file, place, is_executed } in regions {
        *coverage.entry(file).or_default().entry(place).or_default() += u64::from(is_executed);
    }
}

/// Describes regions, each given by the number of seeds that executed it.
fn totals(regions: Vec<u64>) -> String {
    let [never, rare] =
        [0..1, 1..SEEDS_USUAL].map(|seeds| regions.iter().filter(|it| seeds.contains(it)).count());
    format!(
        "of {} regions, no seed executes {never}, and fewer than {SEEDS_USUAL} execute {rare} more",
        regions.len()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_counts_once_for_each_seed_that_executes_it() {
        let mut coverage = Coverage::new();
        for seed in 0..SEEDS_USUAL {
            let lines = [(1, true), (2, false), (4, false), (5, seed > 0), (7, false)];
            let region =
                |(line, is_executed)| Region { file: "log.rs".to_owned(), place: (line, 1), is_executed };
            add(&mut coverage, lines.map(region).into());
        }
        let text = totals(coverage["log.rs"].values().copied().collect());
        assert_eq!(text, "of 5 regions, no seed executes 3, and fewer than 5 execute 1 more");
    }
}
