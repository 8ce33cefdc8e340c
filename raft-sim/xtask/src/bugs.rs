//! `bugs`: plants known bugs one by one into a copy of the source, and hunts for each. Unlike `matrix`, it records nothing and fails
//! for every bug that is missed. It can also try the model checker and the shrinker on these bugs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, out, parse_duration};
use raft_sim_oracles::failure::FailureKind;

use crate::catalogue::{Bug, Catalogue, Simulator};
use crate::hunt::{Catch, ENDLESS, Hunter, SEEDS_MAX};
use crate::process::{printed, run};
use crate::workspace::{Planted, Program, Workspace};

/// Which bugs to plant.
#[derive(Args, Clone, Debug)]
pub(crate) struct BugsArguments {
    /// Bugs by name, as in B01, or by simulator: sim, speed, outside, groups [default: all]
    #[arg(value_name = "BUG|SIMULATOR")]
    names: Vec<String>,
    /// List the planted bugs without applying them
    #[arg(long)]
    list: bool,
    /// Hunt with this simulator instead of the one that is meant to catch each bug
    #[arg(long, value_name = "SIMULATOR", conflicts_with = "explore")]
    with: Option<Simulator>,
    /// Use `explore` instead of seeds, for each bug that names a small model. With --shrink, use both
    #[arg(long)]
    explore: bool,
    /// Shrink the failing run of each bug that `cargo sim` catches, for at most this long: 90s, 10m
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    shrink: Option<Duration>,
}

pub(crate) fn main(arguments: &BugsArguments) -> Result<u8, String> {
    let catalogue = Catalogue::of_checkout()?;
    if arguments.list {
        for bug in catalogue.select(&arguments.names)? {
            let Bug { name, title, harm, source, expected, .. } = bug;
            let source = source.as_deref().unwrap_or_default();
            out!("{name}  {title}; harm: {harm}; source: {source}  [{}]", expected.join(", "));
        }
        return Ok(EXIT_OK);
    }
    let mut bugs = catalogue.select(&arguments.names)?;
    bugs.retain(|bug| !arguments.explore || bug.model.is_some());
    if bugs.is_empty() {
        return Err(
            "none of these bugs names a model to check; run `bugs --explore` without names to take all bugs that do".to_owned()
        );
    }
    let wanted: Vec<_> = bugs.iter().map(|bug| (bug.number, arguments.programs(bug))).collect();
    let programs: Vec<_> = wanted.iter().flat_map(|(_, programs)| programs.clone()).collect();
    let workspace = Workspace::new("bugs")?;
    let build = catalogue.build(&workspace, &programs)?;
    let (hunter, is_good) = (Hunter::new(build.control()), AtomicBool::new(true));
    // One bug at a time, because each prints several lines, and `shrink` has a time limit.
    build.for_each(&wanted, 1, &|place, planted| {
        let bug = bugs[place];
        let planted =
            planted.map_err(|rejected| format!("{} cannot be planted: {}", bug.name, rejected.0))?;
        out!("{:<6} {}", bug.name, bug.title);
        is_good.fetch_and(arguments.examine(bug, planted, &hunter)?, Ordering::Relaxed);
        Ok(())
    })?;
    Ok(if is_good.into_inner() { EXIT_OK } else { FailureKind::Gate.exit_code() })
}

impl BugsArguments {
    /// The simulator that hunts for a bug, unless only the model checker looks for it.
    fn simulator(&self, bug: &Bug) -> Option<Simulator> {
        (!self.explore || self.shrink.is_some()).then_some(self.with.unwrap_or(bug.simulator))
    }

    fn programs(&self, bug: &Bug) -> Vec<Program> {
        let hunting = self.simulator(bug).map(Simulator::program);
        hunting.into_iter().chain(self.explore.then_some(Program::Xtask)).collect()
    }

    /// Returns whether the bug is caught, and whether the shrunk run still needs it.
    fn examine(&self, bug: &Bug, planted: &Planted<'_>, hunter: &Hunter<'_>) -> Result<bool, String> {
        let is_caught = !self.explore || explore(bug, planted)?;
        let Some(simulator) = self.simulator(bug) else { return Ok(is_caught) };
        let Some(Catch { run, schedule, rule }) = hunter.first_catch(planted, simulator)? else {
            out!("       NOT CAUGHT by `{simulator}`, which tries at most {SEEDS_MAX} runs");
            return Ok(false);
        };
        let expected = bug.expected.join(" or ");
        let remark = if bug.expected.contains(&rule) {
            String::new()
        } else {
            format!(", but {expected} was expected")
        };
        out!("       caught by {rule} in run {run} of `{simulator}` ({schedule}){remark}");
        // A single run cannot differ from itself.
        let can_shrink = simulator == Simulator::Sim && !["repeatable-run", ENDLESS].contains(&&*rule);
        let Some(time) = self.shrink.filter(|_| can_shrink) else { return Ok(is_caught) };
        let (file, time) =
            (planted.file(&format!("{}.json", bug.name)), format!("--for={}s", time.as_secs()));
        let text = printed(planted.program(Program::Sim).args(["shrink", &run, &time, "--out"]).arg(&file))?;
        // The suggested commands would need the planted simulator.
        let is_command = |line: &str| line.starts_with("see it") || line.starts_with("the time was up");
        text.lines().take_while(|line| !is_command(line)).for_each(|line| out!("       {line}"));
        Ok(hunter.passes(simulator, &file.to_string_lossy())? && is_caught)
    }
}

/// Checks the model of a bug, and prints the result. Returns whether a rule was violated.
fn explore(bug: &Bug, planted: &Planted<'_>) -> Result<bool, String> {
    let model = bug.model.iter().flat_map(|model| model.split(' '));
    let file = planted.file(&format!("{}-explored.json", bug.name));
    let output = run(planted.program(Program::Xtask).arg("explore").args(model).arg("--out").arg(file))?;
    for line in String::from_utf8_lossy(&output.stdout).lines().take_while(|line| !line.is_empty()) {
        out!("       {line}");
    }
    let found = [FailureKind::Invariant, FailureKind::Panic].map(|kind| Some(i32::from(kind.exit_code())));
    Ok(found.contains(&output.status.code()))
}
