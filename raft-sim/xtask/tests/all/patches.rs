//! The catalogue of planted bugs, without building one: each patch still fits the source, says what it breaks, and
//! expects oracles that exist. (`cargo xtask matrix` builds and hunts them.)

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use raft_sim_inspect::story::rule_of;

/// The lines that each header has.
const KEYS: [&str; 3] = ["title", "breaks", "source"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Files of a folder and the folders in it, in order.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("the folder is part of the source") {
        let path = entry.expect("the folder can be read").path();
        if path.is_dir() {
            found.append(&mut files(&path, extension));
        } else if path.extension().is_some_and(|other| other == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

pub(crate) struct Patch {
    pub(crate) name: String,
    header: String,
    /// Beginning with `diff --git`.
    diff: String,
}

pub(crate) fn catalogue() -> Vec<Patch> {
    let paths = files(&root().join("raft-sim/bugs"), "patch");
    assert!(paths.len() >= 20, "the catalogue has lost patches: {}", paths.len());
    let read = |path: &PathBuf| {
        let text = fs::read_to_string(path).expect("the patch can be read");
        let (header, diff) = text.split_at(text.find("diff --git").unwrap_or(text.len()));
        let name = path.file_stem().expect("a patch has a name").to_string_lossy().into_owned();
        Patch { name, header: header.to_owned(), diff: diff.to_owned() }
    };
    paths.iter().map(read).collect()
}

impl Patch {
    /// A bug that the design excludes has the reason in place of a diff.
    fn is_impossible(&self) -> bool {
        self.field("impossible").is_some_and(|reason| !reason.trim().is_empty())
    }

    pub(crate) fn field(&self, key: &str) -> Option<&str> {
        self.header.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))
    }
}

#[test]
fn every_patch_fits_the_source() {
    for Patch { name, diff, .. } in catalogue().iter().filter(|patch| !patch.is_impossible()) {
        let mut changed = 0;
        for file_diff in diff.split("diff --git ").skip(1) {
            let start = file_diff.find("--- ").unwrap_or_else(|| panic!("{name}: a diff without ---"));
            let patch = diffy::Patch::from_str(&file_diff[start..])
                .unwrap_or_else(|error| panic!("{name}: the patch can't be read: {error}"));
            let path = patch.modified().and_then(|path| path.strip_prefix("b/"));
            let path = path.unwrap_or_else(|| panic!("{name}: a diff without +++ b/..."));
            // Into the core, or into a host that misbehaves; an oracle that is patched away proves nothing.
            let is_code =
                ["raft-core/src/", "raft-core/groups/src/", "raft-core/node/src/", "raft-sim/world/src/"]
                    .iter()
                    .any(|it| path.starts_with(it));
            assert!(is_code && !path.contains("/oracle"), "{name} patches {path}");
            let text = fs::read_to_string(root().join(path))
                .unwrap_or_else(|error| panic!("{name}: {path} is gone ({error}); make the patch anew"));
            let patched = diffy::apply(&text, &patch)
                .unwrap_or_else(|error| panic!("{name}: {path} has changed ({error}); make the patch anew"));
            assert_ne!(text, patched, "{name} changes nothing in {path}");
            changed += 1;
        }
        assert!(changed > 0, "{name} has no diff");
    }
}

#[test]
fn every_header_says_what_who_and_where_from() {
    let mut titles = BTreeSet::new();
    for patch in catalogue() {
        for key in KEYS {
            // In a sample, `harm` takes the place of `breaks`.
            let value = patch.field(key).or(patch.field("harm").filter(|_| key == "breaks"));
            assert!(value.is_some_and(|value| !value.trim().is_empty()), "{}: no `{key}: ...`", patch.name);
        }
        // The writer of a sample knows no rule.
        let is_expected =
            patch.field("expect").or(patch.field("harm")).is_some_and(|it| !it.trim().is_empty());
        let (has_diff, is_planted) = (!patch.diff.is_empty(), !patch.is_impossible());
        assert!(
            is_expected == is_planted && has_diff == is_planted,
            "{}: planted or impossible?",
            patch.name
        );
        let title = patch.field("title").expect("checked above").to_owned();
        // The writers of two samples may make the same mistake.
        assert!(
            patch.field("harm").is_some() || titles.insert(title),
            "{}: another patch has the same title",
            patch.name
        );
    }
}

#[test]
fn every_expected_oracle_exists() {
    for patch in catalogue() {
        for oracle in patch.field("expect").into_iter().flat_map(|expected| expected.split(", ")) {
            assert!(rule_of(oracle).is_some(), "{} expects {oracle}, which is no rule", patch.name);
        }
    }
}
