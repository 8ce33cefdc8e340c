//! `raft-sim/bugs/regressions.tsv`: a header, and a row of tab-separated cells for each regression plan.
//!
//! A plan without a bug has `-` in that column, and a reason in place of the rule:
//!
//! - `false alarm:` The simulator once failed a correct core in this run.
//! - `documented limit:` The run shows a limit that the manual lists, and that the rules therefore excuse.
//! - `unverified:` The plan passes even with its defect put back, and a short search found no replacement.

use std::path::Path;

use crate::catalogue::{Catalogue, Simulator};
use crate::checkout::{files, in_bugs};
use crate::table::Table;

const HEADER: [&str; 3] = ["plan", "bug", "rule or reason"];

/// What makes one plan fail.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    /// Its path below `regressions/`.
    pub(crate) plan: String,
    /// The name of its bug, or `-`.
    pub(crate) bug: String,
}

/// One record for each plan.
pub(crate) struct Records(Table<{ HEADER.len() }>);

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
        let path = in_bugs("regressions.tsv");
        let records = Records(Table::open(&path, HEADER)?);
        let mut plans = files(&in_bugs("regressions"), "", &[])?;
        plans.retain(|plan| plan.ends_with(".json"));
        let checked = records.check(plans, catalogue);
        checked.map(|()| records).map_err(|error| format!("{}: {error}", path.display()))
    }

    /// Checks that the rows and the `plans` correspond one to one, and that each bug exists.
    fn check(&self, mut plans: Vec<String>, catalogue: &Catalogue) -> Result<(), String> {
        for Record { plan, bug } in self.all() {
            if plans.extract_if(.., |other| *other == plan).count() == 0 {
                return Err(format!("{plan} does not exist; delete its row"));
            }
            if bug != "-" && catalogue.named(&bug).is_err() {
                return Err(format!("{plan} names the bug {bug}, which planted.toml lacks"));
            }
        }
        plans
            .first()
            .map_or(Ok(()), |plan| Err(format!("add a row for {plan}; see README.md beside this file")))
    }

    fn all(&self) -> impl Iterator<Item = Record> {
        self.0.rows().iter().cloned().map(|[plan, bug, _]| Record { plan, bug })
    }

    /// The records that these file names, bugs or simulators name. No names select all records.
    pub(crate) fn select(&self, names: &[String]) -> Result<Vec<Record>, String> {
        let is_named = |record: &Record, name: &String| {
            Path::new(&record.plan).file_stem() == Path::new(name).file_stem()
                || record.bug == *name
                || Simulator::named(name) == Some(record.simulator())
        };
        if let Some(unknown) = names.iter().find(|name| !self.all().any(|record| is_named(&record, name))) {
            return Err(format!("no row of regressions.tsv has the plan, bug or simulator {unknown}"));
        }
        Ok(self
            .all()
            .filter(|record| names.is_empty() || names.iter().any(|it| is_named(record, it)))
            .collect())
    }

    /// The plans of this simulator that fail with this bug, named as by [`Record::run`].
    pub(crate) fn runs(&self, bug: &str, simulator: Simulator) -> impl Iterator<Item = String> {
        self.all().filter(move |it| it.bug == bug && it.simulator() == simulator).map(|it| it.run())
    }

    /// Records the rule that a plan violates with its bug.
    pub(super) fn set_rule(&mut self, record: &Record, rule: &str) -> Result<(), String> {
        self.0.put([&record.plan, &record.bug, rule].map(str::to_owned))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const ROWS: &str = "a.json\tB01\tseal\r\n\nlasting/b.json\tB01\tfeed\nc.json\t-\ta false alarm\n";

    /// Each test has a file of its own, with this name.
    fn parse(name: &str, text: &str) -> Result<Records, String> {
        let path = std::env::temp_dir().join(format!("xtask-{name}-{}.tsv", std::process::id()));
        fs::write(&path, text).unwrap();
        let records = Table::open(&path, HEADER).map(Records);
        fs::remove_file(path).unwrap();
        let plans = ["a.json", "lasting/b.json", "c.json"].map(str::to_owned).to_vec();
        records.and_then(|records| records.check(plans, &Catalogue::of_checkout()?).map(|()| records))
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
            (ROWS.repeat(2), "a.json has a second row"),
            (ROWS.replace("B01", "B00"), "B00, which planted.toml lacks"),
            (ROWS.replace("a false alarm", ""), "this is not a row"),
        ] {
            let error = parse("refused", &text).err().unwrap();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn plans_are_selected_by_file_name_bug_or_simulator() {
        let records = parse("selected", ROWS).unwrap();
        let select = |name: &str| -> Vec<String> {
            records.select(&[name.to_owned()]).unwrap().into_iter().map(|record| record.plan).collect()
        };
        assert_eq!([select("b"), select("regressions/lasting/b.json")], [["lasting/b.json"]; 2]);
        assert_eq!(select("B01"), ["a.json", "lasting/b.json"]);
        assert_eq!(select("sim"), ["a.json", "c.json"]);
        assert_eq!(Vec::from_iter(records.runs("B01", Simulator::Lasting)), ["regressions/lasting/b.json"]);
    }
}
