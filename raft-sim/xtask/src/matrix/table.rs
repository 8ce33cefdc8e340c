//! The file of the matrix: a header, and a row of tab-separated cells for each bug, sorted by name.

use std::collections::BTreeMap;
use std::path::Path;

use raft_sim_cli::shared::{Output, read};

use crate::catalogue::Simulator;
use crate::hunt::Catch;

const HEADER: &str = "bug\tsimulator\trun\tschedule\trule";

/// The result of the hunt for one bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) simulator: Simulator,
    pub(super) catch: Option<Catch>,
}

/// The rows by the name of their bug. Each change rewrites the file atomically.
pub(super) struct Table {
    rows: BTreeMap<String, Row>,
    file: Output,
}

impl Row {
    pub(super) fn line(&self, name: &str) -> String {
        match &self.catch {
            Some(Catch { run, schedule, rule }) => {
                format!("{name}\t{}\t{run}\t{schedule}\t{rule}", self.simulator)
            }
            None => format!("{name}\t{}\t-\t-\tmissed", self.simulator),
        }
    }
}

impl Table {
    /// A file that does not exist has no rows.
    pub(super) fn open(path: &Path) -> Result<Table, String> {
        if path.exists() && !path.is_file() {
            return Err(format!(
                "{} must be a regular file, because it is rewritten after each bug",
                path.display()
            ));
        }
        let text = if path.exists() { read(path)? } else { String::new() };
        let rows = parse(&text).map_err(|error| format!("{}:{error}", path.display()))?;
        Ok(Table { rows, file: Output::at(path)? })
    }

    pub(super) fn row(&self, name: &str) -> Option<&Row> {
        self.rows.get(name)
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (&str, &Row)> {
        self.rows.iter().map(|(name, row)| (name.as_str(), row))
    }

    pub(super) fn put(&mut self, name: &str, row: Row) -> Result<(), String> {
        if self.row(name) == Some(&row) {
            return Ok(());
        }
        self.rows.insert(name.to_owned(), row);
        self.file.write(&print(&self.rows))
    }

    pub(super) fn remove(&mut self, name: &str) -> Result<(), String> {
        self.rows.remove(name).map_or(Ok(()), |_| self.file.write(&print(&self.rows)))
    }
}

/// An error begins with the number of its line.
fn parse(text: &str) -> Result<BTreeMap<String, Row>, String> {
    let mut rows = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        let cells: Vec<&str> = line.split_whitespace().collect();
        if cells.is_empty() || cells.join("\t") == HEADER {
            continue;
        }
        let (name, row) = parse_row(&cells).ok_or_else(|| {
            format!("{number}: this is not a row like `B01 sim 4 walk vote-once`; correct or delete the line")
        })?;
        if rows.insert(name.to_owned(), row).is_some() {
            return Err(format!("{number}: {name} has a second row; delete one of them"));
        }
    }
    Ok(rows)
}

fn parse_row<'a>(cells: &[&'a str]) -> Option<(&'a str, Row)> {
    let [name, simulator, run, schedule, rule] = *cells else { return None };
    let catch = (run != "-").then(|| Catch {
        run: run.to_owned(),
        schedule: schedule.to_owned(),
        rule: rule.to_owned(),
    });
    Some((name, Row { simulator: Simulator::named(simulator)?, catch }))
}

fn print(rows: &BTreeMap<String, Row>) -> String {
    rows.iter().fold(format!("{HEADER}\n"), |text, (name, row)| text + &row.line(name) + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_any_editor_reads_like_a_clean_one() {
        let clean = format!("{HEADER}\nB01\tsim\t4\twalk\tseal\nM02\tgroups\t-\t-\tmissed\n");
        assert_eq!(print(&parse(&clean).unwrap()), clean);
        let edited = format!("{HEADER}\r\nM02  groups - - missed \r\n\r\nB01 sim 4 walk seal");
        assert_eq!(print(&parse(&edited).unwrap()), clean);
    }

    #[test]
    fn other_text_is_refused_with_its_line() {
        let error = |second: &str| parse(&format!("B01 sim 4 walk seal\n{second}")).unwrap_err();
        assert!(error("<<<<<<< HEAD").starts_with("2: this is not a row"));
        assert!(error("B02 other 4 walk seal").starts_with("2: this is not a row"));
        assert!(error("B01 sim 5 walk seal").starts_with("2: B01 has a second row"));
    }
}
