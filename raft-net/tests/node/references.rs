//! The pages of the manual that are generated from the source. `RAFT_DOCS=write` makes these tests
//! write them.

mod metrics;
mod rules;
mod settings;

use std::path::{Path, PathBuf};
use std::{env, fs};

const REGENERATE: &str = "RAFT_DOCS=write cargo test -p raft-net --test node references";

#[test]
fn the_page_of_rules_is_current() {
    keep_current("docs/reference/rules.md", &rules::page());
}

#[test]
fn the_page_of_settings_is_current() {
    keep_current("docs/reference/settings.md", &settings::page());
}

#[test]
fn the_page_of_metrics_is_current() {
    keep_current("docs/reference/metrics.md", &metrics::page());
}

fn keep_current(file: &str, page: &str) {
    let path = in_repository(file);
    let page = format!("<!-- Generated from the source. Do not edit; run: {REGENERATE} -->\n\n{page}");
    if env::var_os("RAFT_DOCS").is_some_and(|value| value == "write") {
        fs::write(&path, &page).unwrap();
    }
    let stored = fs::read_to_string(&path).unwrap_or_default();
    let line = 1 + stored.lines().zip(page.lines()).take_while(|(stored, new)| stored == new).count();
    assert!(stored == page, "{file} is out of date from line {line} on. Run: {REGENERATE}");
}

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// A row of a Markdown table.
fn row(cells: &[&str]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}

/// The first two rows of a Markdown table.
fn header(titles: &[&str]) -> String {
    format!("{}{}|\n", row(titles), "|---".repeat(titles.len()))
}
