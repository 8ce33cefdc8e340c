//! The results as a table in Markdown, in a file of its own or inside of a document.
//!
//! `--shrink` and `--why` fill the last four columns. "events" and "after `shrink`" are the lengths of the failing run and of the shrunk run.
//! "first mistake" is the first event of the shrunk run after which a node's memory or behaviour differs from a run without the bug. "lost
//! at" is the event that `why` names. Beyond 600 events, memory is compared at intervals. For a bug that needs a build of its own, only the
//! traces are compared. The results depend on the speed of the machine, and both commands were developed with many of these bugs.

use std::collections::BTreeMap;

use crate::output::Output;

const HEAD: &str = "| mistake | caught by | seeds | seconds | events | after `shrink` | first mistake | lost at |\n\
                    |---|---|---|---|---|---|---|---|\n";

/// The head of a table without the columns of `--shrink` and `--why`. A file that has such a table keeps its form.
const SHORT_HEAD: &str = "| mistake | caught by | seeds | seconds |\n|---|---|---|---|\n";

/// The cells of a row. The first one begins with the name of a bug and a colon.
pub(super) type Row = [String; 8];

/// Adds the row of a bug, or replaces it. The file is read each time: somebody may edit it during a long measurement.
pub(super) fn put(file: &Output, row: &Row) -> Result<(), String> {
    file.write(&with_row(&file.read()?, row))
}

/// All other rows and all other text stay. A text without the table gets it at its end.
fn with_row(text: &str, row: &Row) -> String {
    let (head, row) = if text.contains(SHORT_HEAD) { (SHORT_HEAD, &row[..4]) } else { (HEAD, &row[..]) };
    let gap = if text.is_empty() || text.contains(head) { "" } else { "\n" };
    let (before, rest) = text.split_once(head).unwrap_or((text, ""));
    let length = rest.split_inclusive('\n').take_while(|line| line.starts_with('|')).map(str::len).sum();
    let (old, after) = rest.split_at(length);
    let new = format!("| {} |", row.join(" | "));
    let mut rows = BTreeMap::new();
    for line in old.lines().chain([&*new]) {
        rows.insert(line.split(':').next(), line);
    }
    format!("{before}{gap}{head}{}\n{after}", Vec::from_iter(rows.into_values()).join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_replaces_only_that_of_its_bug() {
        let row = |name: &str| std::array::from_fn(|cell| if cell == 0 { name } else { "-" }.to_owned());
        let line = |name: &str| format!("| {name} | - | - | - | - | - | - | - |\n");
        let text = with_row("# Title\n", &row("B02: old")) + "\n| another | table |\n";
        let text = with_row(&with_row(&text, &row("B01: one")), &row("B02: new"));
        assert_eq!(
            text,
            format!("# Title\n\n{HEAD}{}{}\n| another | table |\n", line("B01: one"), line("B02: new"))
        );
    }

    #[test]
    fn a_short_table_stays_short() {
        let row = ["B01: new", "seal", "2", "0.5", "900", "40", "7", "9"].map(str::to_owned);
        let text = with_row(&format!("{SHORT_HEAD}| B01: old | seal | 1 | 0.1 |\n"), &row);
        assert_eq!(text, format!("{SHORT_HEAD}| B01: new | seal | 2 | 0.5 |\n"));
    }
}
