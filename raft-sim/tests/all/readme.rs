//! The manual's code is code that runs, and the files and sections that it names are there.

use std::fs;
use std::path::{Path, PathBuf};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate is in the workspace")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("can't read {}: {error}", path.display()))
}

/// The Markdown files in and below a folder, without hidden folders and build output.
fn pages(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder of the repository") {
        let entry = entry.expect("an entry of the folder");
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        if name.starts_with('.') || name == "target" || name.starts_with("mutants.out") {
            continue;
        }
        if entry.file_type().expect("the type of an entry").is_dir() {
            found.extend(pages(&path));
        } else if name.ends_with(".md") {
            found.push(path);
        }
    }
    found
}

/// The lines of a page that are not in a block of code.
fn prose(text: &str) -> Vec<&str> {
    let lines: Vec<&str> = text.lines().collect();
    lines.split(|line| line.trim_start().starts_with("```")).step_by(2).flatten().copied().collect()
}

/// The targets of a page's links and pictures, without those on the web.
fn links(text: &str) -> Vec<String> {
    let outside_of_code: String = prose(text).join("\n").split('`').step_by(2).collect();
    let targets = outside_of_code.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
    targets.map(|(target, _)| target.to_owned()).filter(|target| !target.contains("://")).collect()
}

/// The anchors of a page's headings, as GitHub makes them.
fn anchors(text: &str) -> Vec<String> {
    let is_kept = |c: &char| c.is_alphanumeric() || matches!(c, '-' | '_');
    let anchor = |line: &str| {
        let title = line.trim_start_matches('#').trim().to_lowercase();
        title.replace(' ', "-").chars().filter(is_kept).collect()
    };
    prose(text).into_iter().filter(|line| line.starts_with('#')).map(anchor).collect()
}

/// What is wrong with a link of a page, if anything.
fn check_link(page: &Path, link: &str) -> Result<(), &'static str> {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    if !target.exists() {
        return Err("no such file");
    }
    let is_page = target.extension().is_some_and(|extension| extension == "md");
    if is_page && !anchor.is_empty() && !anchors(&read(&target)).iter().any(|known| known == anchor) {
        return Err("no such heading");
    }
    Ok(())
}

/// Such a listing follows a line `<!-- From FILE -->`. Its indentation may differ, and it may be part of a doc comment.
#[test]
fn each_excerpt_is_in_its_file() {
    let flat = |text: &str| {
        let lines =
            text.lines().map(|line| line.trim().trim_start_matches("///").trim_start_matches("//!").trim());
        lines.collect::<Vec<_>>().join("\n")
    };
    let mut checked = 0;
    for page in pages(root()) {
        for rest in read(&page).split("<!-- From ").skip(1) {
            let (file, rest) = rest.split_once(" -->\n```rust\n").expect("a listing follows");
            let (listing, _) = rest.split_once("```").expect("the listing ends");
            let is_there = flat(&read(&root().join(file))).contains(&flat(listing));
            assert!(is_there, "{}: {file} does not have this:\n{listing}", page.display());
            checked += 1;
        }
    }
    assert!(checked > 0, "no excerpt was found");
}

#[test]
fn each_link_of_each_page_leads_to_a_file_and_a_heading() {
    let (mut checked, mut broken) = (0, Vec::new());
    for page in pages(root()) {
        for link in links(&read(&page)) {
            checked += 1;
            if let Err(what) = check_link(&page, &link) {
                broken.push(format!("{}: {link}: {what}", page.display()));
            }
        }
    }
    assert!(checked > 100, "only {checked} links were found");
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn a_broken_link_is_noticed() {
    let text = "# `why`, p50\n[a\nb](#gone) `[c](code)` [d](https://e)\n```sh\n# [f](g)\n```\n![`h`](h.png)";
    assert_eq!(links(text), ["#gone", "h.png"]);
    assert_eq!(anchors(text), ["why-p50"]);

    let page = root().join("docs/README.md");
    assert_eq!(check_link(&page, "../README.md#limits"), Ok(()));
    assert_eq!(check_link(&page, "../README.md#gone"), Err("no such heading"));
    assert_eq!(check_link(&page, "#gone"), Err("no such heading"));
    assert_eq!(check_link(&page, "CHANGELOG.md"), Err("no such file"));
}

/// The lines of a page that install or depend on this repository. A shell command may go on after a backslash.
fn install_lines(text: &str) -> Vec<String> {
    let is_install = |line: &&str| ["git = ", "--git"].iter().any(|form| line.contains(form));
    text.replace("\\\n", " ").lines().filter(is_install).map(str::to_owned).collect()
}

fn names_a_revision(line: &str) -> bool {
    let line = line.split('#').next().unwrap_or(line);
    line.split(|c: char| !c.is_alphanumeric()).any(|word| matches!(word, "rev" | "tag" | "branch"))
}

/// The pages describe the newest commit, so a pinned one would lack features and fixes. `.ci/install` runs these lines.
#[test]
fn no_install_line_names_a_revision() {
    let mut checked = 0;
    for page in pages(root()) {
        for line in install_lines(&read(&page)) {
            assert!(!names_a_revision(&line), "{} pins a revision: {line}", page.display());
            checked += 1;
        }
    }
    assert!(checked > 10, "only {checked} install lines were found");
}

#[test]
fn a_revision_in_an_install_line_is_noticed() {
    let text = "a = { git = \"U\", rev=\"1\" }\ncargo install --git U \\\n  --tag v1 a\ngit rev-parse\n\
                cargo add --git U --branch b a\na = { git = \"U\" } # no rev";
    let verdicts: Vec<bool> = install_lines(text).iter().map(|line| names_a_revision(line)).collect();
    assert_eq!(verdicts, [true, true, true, false]);
}

/// Other tests compare a listing with the file that its label names.
#[test]
fn each_listing_of_the_manual_names_its_file() {
    for page in pages(&root().join("docs")).into_iter().chain([root().join("README.md")]) {
        let text = read(&page);
        for (at, _) in text.match_indices("\n```rust") {
            let label = text[..at].trim_end().lines().next_back().unwrap_or_default();
            let is_named = label.starts_with("<!-- From ") || label.starts_with("**`");
            assert!(is_named, "{}: nothing compiles the listing after: {label}", page.display());
        }
    }
}

#[test]
fn the_manual_stays_within_its_budgets() {
    const ADVICE: &str = "move reference material to the rustdoc, or cut a topic";
    let all: usize = pages(root()).iter().map(|page| read(page).len()).sum();
    assert!(all <= 330_000, "all Markdown has {all} bytes: {ADVICE}");

    let learn =
        ["tutorial", "production-checklist", "guarantees"].map(|name| format!("docs/learn/{name}.md"));
    let bytes = |page: &str| read(&root().join(page)).len();
    let first = bytes("README.md") + learn.iter().map(|page| bytes(page)).sum::<usize>();
    assert!(first <= 35_000, "a user reads {first} bytes before shipping one group: {ADVICE}");

    let glossary = read(&root().join("docs/reference/glossary.md"));
    let terms = glossary.lines().filter(|line| line.starts_with("- **")).count();
    assert!((1..=20).contains(&terms), "the glossary has {terms} terms: use the field's words instead");
}
