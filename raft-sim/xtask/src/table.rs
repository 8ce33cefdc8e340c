//! A file of tab-separated values: a header, and rows that are named by their first cell.

use std::path::Path;

use raft_sim_cli::shared::{Output, read};

/// The rows of a file with `N` columns. Each change rewrites the file atomically.
pub(crate) struct Table<const N: usize> {
    header: [&'static str; N],
    rows: Vec<[String; N]>,
    file: Output,
}

impl<const N: usize> Table<N> {
    /// A file that does not exist has no rows.
    pub(crate) fn open(path: &Path, header: [&'static str; N]) -> Result<Table<N>, String> {
        let name = path.display();
        if path.exists() && !path.is_file() {
            return Err(format!("{name} must be a regular file, because it is rewritten after each change"));
        }
        let text = if path.exists() { read(path)? } else { String::new() };
        let rows = parse(&text, header).map_err(|error| format!("{name}:{error}"))?;
        Ok(Table { header, rows, file: Output::at(path)? })
    }

    pub(crate) fn rows(&self) -> &[[String; N]] {
        &self.rows
    }

    pub(crate) fn row(&self, name: &str) -> Option<&[String; N]> {
        self.rows.iter().find(|row| row[0] == name)
    }

    /// Replaces the row of the same name, or else inserts it so that sorted rows stay sorted.
    pub(crate) fn put(&mut self, row: [String; N]) -> Result<(), String> {
        match self.rows.iter_mut().find(|old| old[0] == row[0]) {
            Some(old) if *old == row => return Ok(()),
            Some(old) => *old = row,
            None => self.rows.insert(self.rows.partition_point(|old| old[0] < row[0]), row),
        }
        self.write()
    }

    pub(crate) fn remove(&mut self, name: &str) -> Result<(), String> {
        self.rows.retain(|row| row[0] != name);
        self.write()
    }

    fn write(&self) -> Result<(), String> {
        let lines = self.rows.iter().map(|row| row.join("\t") + "\n");
        self.file.write(&format!("{}\n{}", self.header.join("\t"), String::from_iter(lines)))
    }
}

/// An error begins with the number of its line.
fn parse<const N: usize>(text: &str, header: [&str; N]) -> Result<Vec<[String; N]>, String> {
    let mut rows: Vec<[String; N]> = Vec::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)).filter(|(_, line)| !line.is_empty()) {
        let row: [String; N] = Vec::from_iter(line.split('\t').map(str::to_owned))
            .try_into()
            .map_err(|_| format!("{number}: this is not a row of {header:?} with tabs between the cells"))?;
        if rows.iter().any(|old| old[0] == row[0]) {
            return Err(format!("{number}: {} has a second row; delete one of them", row[0]));
        }
        rows.extend((row != header).then_some(row));
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: [&str; 2] = ["bug", "rule"];

    #[test]
    fn blank_lines_and_line_ends_do_not_matter() {
        let rows = parse("bug\trule\r\nM02\tno rule \r\n\r\nB01\tseal", HEADER).unwrap();
        assert_eq!(rows, [["M02", "no rule"], ["B01", "seal"]]);
    }

    #[test]
    fn other_text_is_refused_with_its_line() {
        let error = |second: &str| parse(&format!("B01\tseal\n{second}"), HEADER).unwrap_err();
        assert!(error("<<<<<<< HEAD").starts_with("2: this is not a row"));
        assert!(error("B02\t").starts_with("2: this is not a row"));
        assert!(error("B01\tfeed").starts_with("2: B01 has a second row"));
    }
}
