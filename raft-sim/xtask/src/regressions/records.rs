//! `raft-sim/bugs/regressions.tsv`: a header, and a row of tab-separated cells for each regression plan.
//!
//! A plan without a bug has `-` in that column, and a reason in place of the rule:
//!
//! - `false alarm:` The simulator once failed a correct core in this run.
//! - `documented limit:` The run shows a limit that the manual lists, and that the rules therefore excuse.
//! - `unverified:` The plan passes even with its defect put back, and a short search found no replacement.

use std::fs;
use std::path::{Path, PathBuf};

use raft_sim_cli::shared::{Output, read};

use crate::catalogue::{Catalogue, Simulator};
use crate::checkout::source_root;

const HEADER: &str = "plan\tbug\trule or reason";

/// What makes one plan fail.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    /// Its path below `regressions/`.
    pub(crate) plan: String,
    pub(crate) bug: Option<String>,
    /// The rule that the plan violates with its bug, or the reason why it has no bug.
    note: String,
}

/// One record for each plan.
pub(crate) struct Records(Vec<Record>);

/// The path of a file in `raft-sim/bugs` of the checkout.
pub(super) fn in_checkout(name: &str) -> PathBuf {
    source_root().join("raft-sim/bugs").join(name)
}

impl Record {
    pub(crate) fn simulator(&self) -> Simulator {
        self.plan.split_once('/').and_then(|(folder, _)| Simulator::named(folder)).unwrap_or(Simulator::Sim)
    }

    /// The name of the plan as a run, in the form `regressions/<plan>`.
    pub(crate) fn run(&self) -> String {
        format!("regressions/{}", self.plan)
    }
}

impl Records {
    pub(crate) fn of_checkout(catalogue: &Catalogue) -> Result<Records, String> {
        let (path, bugs) = (in_checkout("regressions.tsv"), catalogue.select(&[])?);
        let is_bug = |name: &str| bugs.iter().any(|bug| bug.name == name);
        Records::parse(&read(&path)?, plans_in(&in_checkout("regressions"))?, &is_bug)
            .map_err(|error| format!("{}: {error}", path.display()))
    }

    /// Also checks that the rows and the `plans` correspond one to one, and that each bug exists.
    fn parse(text: &str, mut plans: Vec<String>, is_bug: &dyn Fn(&str) -> bool) -> Result<Records, String> {
        let mut records = Vec::new();
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && *line != HEADER) {
            let [plan, bug, note] = line.split('\t').collect::<Vec<_>>()[..] else {
                return Err(format!("`{line}` needs three cells with tabs between them: {HEADER}"));
            };
            if plans.extract_if(.., |other| other == plan).count() == 0 {
                return Err(format!("{plan} does not exist, or has a second row; delete the row"));
            }
            if bug != "-" && !is_bug(bug) {
                return Err(format!("{plan} names the bug {bug}, which planted.toml lacks"));
            }
            let bug = (bug != "-").then(|| bug.to_owned());
            records.push(Record { plan: plan.to_owned(), bug, note: note.to_owned() });
        }
        if !plans.is_empty() {
            return Err(format!("add a row for {}; see README.md beside this file", plans.join(", ")));
        }
        Ok(Records(records))
    }

    /// The records that these file names, bugs or simulators name. No names select all records.
    pub(crate) fn select(&self, names: &[String]) -> Result<Vec<Record>, String> {
        let is_named = |record: &Record, name: &String| {
            Path::new(&record.plan).file_stem() == Path::new(name).file_stem()
                || record.bug.as_ref() == Some(name)
                || Simulator::named(name) == Some(record.simulator())
        };
        if let Some(unknown) = names.iter().find(|name| !self.0.iter().any(|record| is_named(record, name))) {
            return Err(format!("no row of regressions.tsv has the plan, bug or simulator {unknown}"));
        }
        let is_selected = |record: &&Record| names.is_empty() || names.iter().any(|it| is_named(record, it));
        Ok(self.0.iter().filter(is_selected).cloned().collect())
    }

    /// The plans of this simulator that fail with this bug, named as by [`Record::run`].
    pub(crate) fn runs(&self, bug: &str, simulator: Simulator) -> impl Iterator<Item = String> {
        let is_for_bug = move |it: &&Record| it.bug.as_deref() == Some(bug) && it.simulator() == simulator;
        self.0.iter().filter(is_for_bug).map(Record::run)
    }

    /// Rewrites the file, unless it already has this rule.
    pub(super) fn set_rule(&mut self, plan: &str, rule: String) -> Result<(), String> {
        let Some(record) = self.0.iter_mut().find(|it| it.plan == plan && it.note != rule) else {
            return Ok(());
        };
        record.note = rule;
        let text = self.0.iter().fold(format!("{HEADER}\n"), |text, Record { plan, bug, note }| {
            format!("{text}{plan}\t{}\t{note}\n", bug.as_deref().unwrap_or("-"))
        });
        Output::at(&in_checkout("regressions.tsv"))?.write(&text)
    }
}

/// The paths of all plans below a folder.
fn plans_in(folder: &Path) -> Result<Vec<String>, String> {
    let failed = |error| format!("can't read {}: {error}", folder.display());
    let mut plans = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let name = path.file_name().unwrap_or_default().display();
        if path.is_dir() {
            plans.extend(plans_in(&path)?.iter().map(|plan| format!("{name}/{plan}")));
        } else if path.extension().is_some_and(|extension| extension == "json") {
            plans.push(name.to_string());
        }
    }
    Ok(plans)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: &str = "a.json\tB01\tseal\r\n\noutside/b.json\tB01\tfeed\nc.json\t-\ta false alarm\n";

    fn parse(text: &str) -> Result<Records, String> {
        let plans = ["a.json", "outside/b.json", "c.json"].map(str::to_owned);
        Records::parse(text, plans.to_vec(), &|bug| bug == "B01")
    }

    #[test]
    fn each_plan_has_a_record_and_each_record_has_a_plan_and_a_bug() {
        assert_eq!(Records::of_checkout(&Catalogue::of_checkout().unwrap()).err(), None);
    }

    #[test]
    fn rows_that_do_not_match_the_plans_or_the_bugs_are_refused() {
        for (text, words) in [
            (ROWS.replace("a.json\tB01\tseal", ""), "add a row for a.json"),
            (ROWS.replace("a.json", "d.json"), "d.json does not exist"),
            (ROWS.repeat(2), "a.json does not exist, or has a second row"),
            (ROWS.replace("B01", "B02"), "B02, which planted.toml lacks"),
            (ROWS.replace("a false alarm", ""), "needs three cells"),
        ] {
            let error = parse(&text).err().unwrap();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn plans_are_selected_by_file_name_bug_or_simulator() {
        let records = parse(ROWS).unwrap();
        let select = |name: &str| -> Vec<String> {
            records.select(&[name.to_owned()]).unwrap().into_iter().map(|record| record.plan).collect()
        };
        assert_eq!([select("b"), select("regressions/outside/b.json")], [["outside/b.json"]; 2]);
        assert_eq!(select("B01"), ["a.json", "outside/b.json"]);
        assert_eq!(select("sim"), ["a.json", "c.json"]);
        assert_eq!(Vec::from_iter(records.runs("B01", Simulator::Outside)), ["regressions/outside/b.json"]);
    }
}
