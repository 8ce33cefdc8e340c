//! `matrix`: records the first run and the rule that catch each planted bug, and checks that a change loses none of these bugs.
//!
//! The runs are the seeds, and then the regression plans that are recorded for the bug. So a row names a plan only if the seeds before it
//! have missed the bug.
//!
//! Each row is written as soon as it is known. An interrupted recording therefore resumes with the bugs that have no row, and a
//! repeated check needs only one run for each bug that the first check has reached.

mod table;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Mutex;

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, out};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::seeds::cores;

use crate::catalogue::{Bug, Catalogue, Simulator};
use crate::checkout::source_root;
use crate::hunt::{Catch, Hunter, SEEDS_MAX, runs_of};
use crate::regressions::records::Records;
use crate::workspace::{Rejected, Workspace};
use table::{Row, Table};

/// All bugs get the runs of one round before any gets those of the next, so that a few long hunts do not delay most results.
const ROUNDS: [Range<usize>; 4] = [0..5, 5..25, 25..100, 100..usize::MAX];

/// Which rows to record or check.
#[derive(Args, Clone, Debug)]
pub(crate) struct MatrixArguments {
    /// Bugs by name, as in B01, or by simulator: sim, speed, outside, groups [default: all]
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

/// The results so far.
struct Progress<'a> {
    table: &'a mut Table,
    /// The numbers of the bugs that need no further runs.
    finished: BTreeSet<usize>,
    problems: Vec<String>,
}

pub(crate) fn main(arguments: &MatrixArguments) -> Result<u8, String> {
    let catalogue = Catalogue::of_checkout()?;
    let selected = catalogue.select(&arguments.names)?;
    let path = arguments.table.clone().unwrap_or_else(|| source_root().join("raft-sim/bugs/matrix.tsv"));
    let mut table = Table::open(&path)?;
    let mut problems = Vec::new();
    for name in arguments.orphans(&table, &catalogue)? {
        if arguments.check {
            problems
                .push(format!("{name} has a row but no record; delete the row if the bug's code is gone"));
        } else {
            out!("{name} has no record any more, so its row is deleted");
            table.remove(&name)?;
        }
    }
    if arguments.fresh {
        selected.iter().try_for_each(|bug| table.remove(&bug.name))?;
    }
    let is_due = |bug: &&Bug| match table.row(&bug.name) {
        Some(row) => arguments.check && row.catch.is_some(),
        None => !arguments.check,
    };
    let due: Vec<&Bug> = selected.iter().copied().filter(is_due).collect();
    if !due.is_empty() {
        problems.extend(arguments.hunt_all(&catalogue, &due, &mut table)?);
    } else if arguments.check && problems.is_empty() {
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
    /// The rows whose record is gone, unless the names restrict the command to other rows.
    fn orphans(&self, table: &Table, catalogue: &Catalogue) -> Result<Vec<String>, String> {
        let bugs = catalogue.select(&[])?;
        let is_selected =
            |row: &Row| self.names.is_empty() || self.names.contains(&row.simulator.to_string());
        let rows =
            table.rows().filter(|(name, row)| is_selected(row) && bugs.iter().all(|bug| bug.name != *name));
        Ok(rows.map(|(name, _)| name.to_owned()).collect())
    }

    /// Returns a sentence for each bug that is lost or cannot be planted.
    fn hunt_all(
        &self,
        catalogue: &Catalogue,
        bugs: &[&Bug],
        table: &mut Table,
    ) -> Result<Vec<String>, String> {
        let records = Records::of_checkout(catalogue)?;
        let workspace = Workspace::new("bugs")?;
        let programs: Vec<_> = bugs.iter().map(|bug| bug.simulator.program()).collect();
        let build = catalogue.build(&workspace, &programs)?;
        let hunter = Hunter::new(build.control());
        let jobs = self.jobs.map_or_else(cores, NonZeroUsize::get);
        let progress = Mutex::new(Progress { table, finished: BTreeSet::new(), problems: Vec::new() });
        let lock = || progress.lock().expect("no hunt panics");
        for round in ROUNDS {
            // A bug with a build of its own gets all its runs in the last round.
            let is_last = round.end == usize::MAX;
            let is_due = |bug: &&Bug| {
                !lock().finished.contains(&bug.number) && (is_last || build.is_switched(bug.number))
            };
            let due: Vec<&Bug> = bugs.iter().copied().filter(is_due).collect();
            let wanted: Vec<_> = due.iter().map(|bug| (bug.number, vec![bug.simulator.program()])).collect();
            build.for_each(&wanted, jobs, &|place, planted| {
                let bug = due[place];
                let planted = match planted {
                    Ok(planted) => planted,
                    Err(rejected) => {
                        lock().reject(bug, rejected);
                        return Ok(());
                    }
                };
                let known = lock().table.row(&bug.name).and_then(|row| Some(row.catch.as_ref()?.run.clone()));
                let mut runs = runs_of(planted, bug.simulator)?;
                let at = self.plans_after.min(runs.len());
                runs.splice(at..at, records.runs(&bug.name, bug.simulator));
                let positions = if planted.is_switched() { round.clone() } else { 0..usize::MAX };
                let catch = hunter.first_among(planted, bug.simulator, runs, known.as_deref(), positions)?;
                if catch.is_some() || is_last { lock().finish(bug, catch) } else { Ok(()) }
            })?;
        }
        Ok(progress.into_inner().expect("no hunt panics").problems)
    }
}

impl Progress<'_> {
    fn reject(&mut self, bug: &Bug, Rejected(reason): &Rejected) {
        self.finished.insert(bug.number);
        self.problems.push(format!("{} cannot be planted: {}", bug.name, reason.trim_end()));
    }

    fn finish(&mut self, bug: &Bug, catch: Option<Catch>) -> Result<(), String> {
        let row = Row { simulator: bug.simulator, catch };
        out!("{}", row.line(&bug.name));
        self.finished.insert(bug.number);
        self.problems.extend(record(self.table, &bug.name, row)?);
        Ok(())
    }
}

/// Writes the result of a hunt. A miss never replaces a catch, so that the next check fails too; it is returned as a sentence.
fn record(table: &mut Table, name: &str, row: Row) -> Result<Option<String>, String> {
    match (table.row(name).and_then(|old| old.catch.as_ref()), &row.catch) {
        (Some(Catch { run, rule, .. }), None) => {
            Ok(Some(format!("{name} is no longer caught; the rule {rule} caught it in run {run}")))
        }
        (Some(_), Some(_)) | (None, _) => table.put(name, row).map(|()| None),
    }
}

fn print_summary(bugs: &[&Bug], table: &Table) {
    for simulator in Simulator::ALL {
        let (mut caught, mut by_plan, mut missed, mut unrecorded) = (0, Vec::new(), Vec::new(), Vec::new());
        for bug in bugs.iter().filter(|bug| bug.simulator == simulator) {
            match table.row(&bug.name) {
                Some(Row { catch: Some(Catch { run, .. }), .. }) => {
                    caught += 1;
                    by_plan.extend(run.starts_with("regressions/").then_some(&*bug.name));
                }
                Some(Row { catch: None, .. }) => missed.push(&*bug.name),
                None => unrecorded.push(&*bug.name),
            }
        }
        let list = |title: &str, names: &[&str]| {
            if names.is_empty() { String::new() } else { format!("; {title}: {}", names.join(" ")) }
        };
        let all = caught + missed.len() + unrecorded.len();
        if all > 0 {
            out!(
                "{simulator}: {caught} of {all} caught{}{}{}",
                list("by a regression plan", &by_plan),
                list("missed", &missed),
                list("no row", &unrecorded)
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_catch_replaces_a_catch_but_a_miss_does_not() {
        let path = std::env::temp_dir().join(format!("xtask-matrix-{}.tsv", std::process::id()));
        let mut table = Table::open(&path).unwrap();
        let row = |run: Option<&str>| Row {
            simulator: Simulator::Sim,
            catch: run.map(|run| Catch { run: run.into(), schedule: "walk".into(), rule: "seal".into() }),
        };
        for run in [None, Some("3"), Some("7")] {
            assert_eq!(record(&mut table, "B01", row(run)), Ok(None));
            assert_eq!(Table::open(&path).unwrap().row("B01"), Some(&row(run)));
        }
        let lost = record(&mut table, "B01", row(None)).unwrap();
        assert_eq!(lost.unwrap(), "B01 is no longer caught; the rule seal caught it in run 7");
        assert_eq!(Table::open(&path).unwrap().row("B01"), Some(&row(Some("7"))));
        std::fs::remove_file(path).unwrap();
    }
}
