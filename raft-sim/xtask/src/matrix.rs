//! `matrix`: records the first run and the rule that catch each planted bug, and checks that a change loses none of these bugs.
//!
//! The runs are the seeds, and then the regression plans that are recorded for the bug. So a row names a plan only if the seeds before it
//! have missed the bug.
//!
//! Each row is written as soon as it is known. An interrupted recording therefore resumes with the bugs that have no row, and a
//! repeated check needs only one run for each bug that the first check has reached.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Mutex;

use clap::{Args, ValueEnum as _};
use raft_sim_cli::shared::{EXIT_OK, out};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::seeds::cores;

use crate::catalogue::{Bug, Catalogue, Simulator};
use crate::checkout::in_bugs;
use crate::hunt::{Catch, Hunter, SEEDS_MAX, runs_of};
use crate::regressions::records::Records;
use crate::table::Table;
use crate::workspace::Workspace;

const HEADER: [&str; 5] = ["bug", "simulator", "run", "schedule", "rule"];
/// The run and the schedule in the row of a bug that is missed.
const NONE: &str = "-";

type Matrix = Table<{ HEADER.len() }>;

/// Which rows to record or check.
#[derive(Args, Clone, Debug)]
pub(crate) struct MatrixArguments {
    /// Bugs by name, as in B01, or by simulator: sim, speed, lasting, groups [default: all]
    #[arg(value_name = "BUG|SIMULATOR")]
    names: Vec<String>,
    /// Fail if a bug that was caught no longer is. Tries the recorded run first, and updates the row if another run or rule catches the bug
    #[arg(long)]
    check: bool,
    /// Delete the rows of these bugs first. Without this flag, only bugs without a row are recorded
    #[arg(long, conflicts_with = "check")]
    fresh: bool,
    /// Try the regression plans of a bug after this many seeds, which spares a long search for a rare bug
    #[arg(long, value_name = "N", default_value_t = SEEDS_MAX)]
    plans_after: usize,
    /// The table [default: raft-sim/bugs/matrix.tsv]
    #[arg(long, value_name = "FILE")]
    table: Option<PathBuf>,
    /// Number of bugs to hunt in parallel [default: the number of cores]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
}

pub(crate) fn main(arguments: &MatrixArguments) -> Result<u8, String> {
    let MatrixArguments { names, check, fresh, .. } = arguments;
    let catalogue = Catalogue::of_checkout()?;
    let selected = catalogue.select(names)?;
    let path = arguments.table.clone().unwrap_or_else(|| in_bugs("matrix.tsv"));
    let (mut table, mut problems) = (Matrix::open(&path, HEADER)?, Vec::new());
    for [name, simulator, ..] in table.rows().to_vec() {
        let is_orphan = catalogue.named(&name).is_err() && (names.is_empty() || names.contains(&simulator));
        if is_orphan && *check {
            problems
                .push(format!("{name} has a row but no record; delete the row if the bug's code is gone"));
        } else if is_orphan {
            out!("{name} has no record any more, so its row is deleted");
            table.remove(&name)?;
        }
    }
    if *fresh {
        selected.iter().try_for_each(|bug| table.remove(&bug.name))?;
    }
    let is_due = |bug: &&Bug| {
        if *check { catching_run(&table, bug).is_some() } else { table.row(&bug.name).is_none() }
    };
    let due: Vec<&Bug> = selected.iter().copied().filter(is_due).collect();
    if !due.is_empty() {
        problems.extend(arguments.hunt_all(&catalogue, &due, &mut table)?);
    } else if *check && problems.is_empty() {
        return Err(format!(
            "{} records no catch of these bugs, so nothing would be checked; record them without --check",
            path.display()
        ));
    }
    problems.sort();
    problems.iter().for_each(|problem| out!("FAILED {problem}"));
    if !problems.is_empty() {
        return Ok(FailureKind::Gate.exit_code());
    }
    print_summary(&selected, &table);
    Ok(EXIT_OK)
}

impl MatrixArguments {
    /// Returns a sentence for each bug that is lost or cannot be planted.
    fn hunt_all(
        &self,
        catalogue: &Catalogue,
        bugs: &[&Bug],
        table: &mut Matrix,
    ) -> Result<Vec<String>, String> {
        let (records, workspace) = (Records::of_checkout(catalogue)?, Workspace::new("bugs")?);
        let wanted = Vec::from_iter(bugs.iter().map(|bug| (bug.number, bug.simulator.program())));
        let build = catalogue.build(&workspace, &wanted)?;
        let (hunter, table) = (Hunter::new(build.control()), Mutex::new(table));
        let table = || table.lock().expect("no hunt panics");
        let problems =
            build.map(&wanted, self.jobs.map_or_else(cores, NonZeroUsize::get), &|place, planted| {
                let bug = bugs[place];
                let planted = match planted {
                    Ok(planted) => planted,
                    Err(reason) => return Ok(Some(format!("{} cannot be planted: {reason}", bug.name))),
                };
                let mut runs = runs_of(planted, bug.simulator)?;
                let at = self.plans_after.min(runs.len());
                runs.splice(at..at, records.runs(&bug.name, bug.simulator));
                let known = catching_run(&table(), bug).map(str::to_owned);
                runs.sort_by_key(|run| Some(run) != known.as_ref());
                let catch = hunter.first_catch(planted, bug.simulator, &runs)?;
                record(&mut table(), bug, catch)
            })?;
        Ok(problems.into_iter().flatten().collect())
    }
}

/// The recorded run that catches a bug.
fn catching_run<'a>(table: &'a Matrix, bug: &Bug) -> Option<&'a str> {
    table.row(&bug.name).map(|[_, _, run, ..]| run.as_str()).filter(|run| *run != NONE)
}

/// Writes the result of a hunt. A miss never replaces a catch, so that the next check fails too; it is returned as a sentence.
fn record(table: &mut Matrix, bug: &Bug, catch: Option<Catch>) -> Result<Option<String>, String> {
    let (name, simulator) = (bug.name.clone(), bug.simulator.to_string());
    let row = match (catch, table.row(&name)) {
        (Some(Catch { run, schedule, rule }), _) => [name, simulator, run, schedule, rule],
        (None, Some([_, _, run, _, rule])) if run != NONE => {
            return Ok(Some(format!("{name} is no longer caught; the rule {rule} caught it in run {run}")));
        }
        (None, _) => [name, simulator, NONE.to_owned(), NONE.to_owned(), "missed".to_owned()],
    };
    out!("{}", row.join("\t"));
    table.put(row).map(|()| None)
}

fn print_summary(bugs: &[&Bug], table: &Matrix) {
    for simulator in Simulator::value_variants() {
        let bugs = Vec::from_iter(bugs.iter().filter(|bug| bug.simulator == *simulator));
        // Lists the bugs by the run in their row, which is None without a row.
        let list = |title: &str, is_listed: fn(Option<&str>) -> bool| {
            let listed =
                bugs.iter().filter(|bug| is_listed(table.row(&bug.name).map(|[_, _, run, ..]| &**run)));
            let names = Vec::from_iter(listed.map(|bug| &*bug.name)).join(" ");
            if names.is_empty() { names } else { format!("; {title}: {names}") }
        };
        let by_plan =
            list("by a regression plan", |run| run.is_some_and(|run| run.starts_with("regressions/")));
        let (missed, unrecorded) =
            (list("missed", |run| run == Some(NONE)), list("no row", |run| run.is_none()));
        let caught = bugs.iter().filter_map(|bug| catching_run(table, bug)).count();
        if !bugs.is_empty() {
            out!("{simulator}: {caught} of {} caught{by_plan}{missed}{unrecorded}", bugs.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_catch_replaces_a_catch_but_a_miss_does_not() {
        let path = std::env::temp_dir().join(format!("xtask-matrix-{}.tsv", std::process::id()));
        let (mut table, catalogue) =
            (Matrix::open(&path, HEADER).unwrap(), Catalogue::of_checkout().unwrap());
        let bug = catalogue.named("B01").unwrap();
        let catch = |run: &str| Catch { run: run.into(), schedule: "timed".into(), rule: "seal".into() };
        let stored = || Matrix::open(&path, HEADER).unwrap().row("B01").unwrap()[2].clone();
        for run in [None, Some("3"), Some("7")] {
            assert_eq!(record(&mut table, bug, run.map(catch)), Ok(None));
            assert_eq!(stored(), run.unwrap_or(NONE));
        }
        let lost = record(&mut table, bug, None).unwrap();
        assert_eq!(lost.unwrap(), "B01 is no longer caught; the rule seal caught it in run 7");
        assert_eq!(stored(), "7");
        std::fs::remove_file(path).unwrap();
    }
}
