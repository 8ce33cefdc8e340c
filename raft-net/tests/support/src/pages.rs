//! Helpers for the pages of the manual that tests generate from the source.

use std::path::{Path, PathBuf};
use std::{env, fs};

const REGENERATE: &str = "RAFT_DOCS=write cargo test references";

/// Fails if the file differs from the page. With `RAFT_DOCS=write`, the page is written first.
pub fn keep_current(file: &str, page: &str) {
    let path = in_repository(file);
    let page = format!("<!-- Generated from the source. Do not edit; run: {REGENERATE} -->\n\n{page}");
    if env::var_os("RAFT_DOCS").is_some_and(|value| value == "write") {
        fs::write(&path, &page).unwrap();
    }
    let stored = fs::read_to_string(&path).unwrap_or_default();
    let line = 1 + stored.lines().zip(page.lines()).take_while(|(stored, new)| stored == new).count();
    assert!(stored == page, "{file} is out of date from line {line} on. Run: {REGENERATE}");
}

pub fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)
}

/// A row of a Markdown table.
pub fn row(cells: &[&str]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}

/// The first two rows of a Markdown table.
pub fn header(titles: &[&str]) -> String {
    format!("{}{}|\n", row(titles), "|---".repeat(titles.len()))
}
