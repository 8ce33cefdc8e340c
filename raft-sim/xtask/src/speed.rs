//! `speed`: runs fixed plans of the preset `lasting`, and compares their speed in virtual time with recorded results.
//!
//! No formula predicts the speed of every deployment that a seed can draw, so a bound on fresh seeds raises false alarms. A fixed
//! plan needs no formula: it is compared with itself. The figures do not depend on the machine.
//!
//! Each plan in `raft-sim/bugs/speed` runs with seven seeds, and the medians are compared. To add a plan, name its file in
//! `results.json`, and run `speed --write`. `cargo sim replay PLAN` shows what happens in a plan.
//!
//! A plan reaches its situation only with the right sizes. For example, a snapshot must fall due during the transfer in
//! `catching-up-by-snapshot`, and the follower in `catching-up-by-log` must need entries that the leader no longer caches. After
//! editing a plan, run `cargo xtask matrix --check speed`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, Output, out, read};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::dice::Dice;
use raft_sim_world::run::{RunOptions, RunReport, run_built_in};
use raft_sim_world::{Plan, counts};

use crate::checkout::source_root;

/// The recorded results, from the root of the source.
const RESULTS: &str = "raft-sim/bugs/speed/results.json";
/// Each plan runs with the seeds below this number, and the median of each figure counts.
const SEEDS: u64 = 7;

/// The name of a figure, how to read it, and a difference that is too small to count.
type Figure = (&'static str, fn(&RunReport) -> u64, u64);

const FIGURES: [Figure; 10] = [
    ("requests done", |run| run.trace.world.metrics.latencies.len() as u64, 20),
    ("median latency, ms", |run| run.trace.world.metrics.latency(50) / 1_000, 2),
    ("p99 latency, ms", |run| run.trace.world.metrics.latency(99) / 1_000, 200),
    ("longest pause, ms", |run| run.trace.world.metrics.longest_pause / 1_000, 200),
    ("time to catch up, ms", |run| run.trace.world.metrics.lagging / 1_000, 200),
    ("kilobytes sent", |run| run.counts.get(counts::BYTES_SENT) / 1_000, 20),
    ("datagrams dropped by full queues", |run| run.counts.get(counts::LOST_AT_FULL_QUEUE), 200),
    ("snapshots installed", |run| run.counts.get("states installed"), 0),
    ("leaders", |run| run.counts.get("leaders"), 0),
    ("terms", |run| run.trace.world.metrics.last_term, 1),
];

/// The figures of each plan, by the name of its file.
type Results = BTreeMap<String, BTreeMap<String, u64>>;

/// Which plans to run.
#[derive(Args, Clone, Debug)]
pub(crate) struct SpeedArguments {
    /// The file of recorded results, which names the plans in its folder [default: raft-sim/bugs/speed/results.json]
    #[arg(value_name = "FILE")]
    results: Option<PathBuf>,
    /// Run only the plan with this file name
    #[arg(long, value_name = "NAME")]
    plan: Option<String>,
    /// Record the current results in that file
    #[arg(long)]
    write: bool,
}

pub(crate) fn main(arguments: &SpeedArguments) -> Result<u8, String> {
    let path = arguments.results.clone().unwrap_or_else(|| source_root().join(RESULTS));
    let mut results = read_results(&path)?;
    if let Some(plan) = arguments.plan.as_ref().filter(|plan| !results.contains_key(*plan)) {
        return Err(format!("{} does not name the plan {plan}; give one of its keys", path.display()));
    }
    let plans = if arguments.plan.is_some() { 1 } else { results.len() };
    let mut exit = EXIT_OK;
    for (name, recorded) in
        results.iter_mut().filter(|(name, _)| arguments.plan.as_ref().is_none_or(|plan| plan == *name))
    {
        let runs = run_all(&path.with_file_name(name))?;
        if let Some((seed, failure)) =
            runs.iter().enumerate().find_map(|(seed, run)| Some((seed, run.failure.as_ref()?)))
        {
            out!("FAILED {name} with the seed {seed}: {}: {}", failure.oracle, failure.what);
            return Ok(failure.kind.exit_code());
        }
        for (figure, measure, noise) in FIGURES {
            let mut values: Vec<u64> = runs.iter().map(measure).collect();
            values.sort_unstable();
            let present = values[values.len() / 2];
            let before = recorded.insert(figure.to_owned(), present).unwrap_or(0);
            if differs(before, present, noise) && !arguments.write {
                out!("FAILED {name}: {figure}: {present}, and {before} is recorded");
                exit = FailureKind::Liveness.exit_code();
            }
        }
    }
    if arguments.write {
        let text = serde_json::to_string_pretty(&results).map_err(|error| error.to_string())?;
        Output::at(&path)?.write(&(text + "\n"))?;
        out!("recorded {plans} plans in {}", path.display());
    } else if exit == EXIT_OK {
        out!("{plans} plans are as fast as recorded");
    } else {
        out!("if these changes are intended, record them with --write");
    }
    Ok(exit)
}

/// The file names of the plans in a copy of the source.
pub(crate) fn plan_names(root: &Path) -> Result<Vec<String>, String> {
    Ok(read_results(&root.join(RESULTS))?.into_keys().collect())
}

fn read_results(path: &Path) -> Result<Results, String> {
    let results: Results = serde_json::from_str(&read(path)?).map_err(|error| {
        format!("{}: {error}; it must name plans, as in {{\"plan.json\": {{}}}}", path.display())
    })?;
    if results.is_empty() {
        return Err(format!("{} names no plan; name one, as in {{\"plan.json\": {{}}}}", path.display()));
    }
    Ok(results)
}

fn run_all(file: &Path) -> Result<Vec<RunReport>, String> {
    let plan = Plan::parse(file, &read(file)?)?;
    let run = |seed| {
        let (mut plan, mut dice) = (plan.walks().clone(), Dice(seed).split());
        for walk in &mut plan.walks {
            walk.settings = Dice(seed);
            walk.steps.iter_mut().for_each(|step| step.dice = dice.split());
        }
        run_built_in(&plan, &RunOptions::default())
    };
    Ok((0..SEEDS).map(run).collect())
}

/// Whether one figure is more than a quarter above the other. An improvement counts too: unless it is recorded, it can be lost unnoticed.
fn differs(one: u64, other: u64, noise: u64) -> bool {
    one.abs_diff(other) > one.min(other) / 4 + noise
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_in_either_direction_is_tolerated() {
        assert_eq!(
            [239, 240, 300, 375, 376].map(|it| differs(300, it, 0)),
            [true, false, false, false, true]
        );
        assert_eq!([2, 3].map(|it| differs(0, it, 2)), [false, true]);
    }
}
