//! The borders between folders, which the compiler does not keep.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The counters that have a coverage minimum.
pub(crate) fn measured_counters() -> impl Iterator<Item = &'static str> {
    include_str!("../../cli/src/shares.txt").lines().filter_map(|line| Some(line.split_once(' ')?.1))
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The code of a module and of all below it, without comments and tests.
fn code(module: &Path) -> String {
    let own = fs::read_to_string(module.with_extension("rs")).unwrap_or_default();
    let own = own.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().lines();
    let own = own.filter(|line| !line.trim_start().starts_with("//")).map(|line| format!("{line}\n"));
    own.chain(
        children(module).iter().filter(|child| *child != "tests").map(|child| code(&module.join(child))),
    )
    .collect()
}

fn children(folder: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| Some(entry.path().file_stem()?.to_str()?.to_owned())).collect()
}

/// The children of a folder that the code of one of them names after `prefix`.
fn imports(folder: &Path, name: &str, prefix: &str) -> BTreeSet<String> {
    let code = code(&folder.join(name));
    // In a module's own file, `super` is the folder.
    let own = fs::read_to_string(folder.join(name).with_extension("rs")).unwrap_or_default();
    let paths = code.split(prefix).skip(1).chain(own.split("\nuse super::").skip(1));
    let first = |path: &str| path.chars().take_while(|it| it.is_alphanumeric() || *it == '_').collect();
    paths.map(first).filter(|other| other != name).collect()
}

#[test]
fn no_folder_imports_itself_by_way_of_others() {
    for (source, prefix) in [
        ("raft-core/src", "crate::"),
        ("raft-sim/cli/src", "crate::"),
        ("raft-sim/inspect/src", "crate::"),
        ("raft-sim/oracles/src", "crate::"),
        ("raft-sim/world/src", "crate::"),
        ("raft-sim/check/src", "crate::"),
        ("raft-net/src", "crate::"),
        ("raft-net/kv/src", "crate::"),
        ("fuzz/harness/src", "crate::"),
    ] {
        let source = root().join(source);
        let modules = children(&source).into_iter().filter(|name| !["lib", "main"].contains(&&**name));
        let imports: BTreeMap<String, BTreeSet<String>> =
            modules.map(|name| (name.clone(), imports(&source, &name, prefix))).collect();
        let reached = |from: &String| {
            let (mut seen, mut next) = (BTreeSet::new(), vec![from.clone()]);
            while let Some(module) = next.pop() {
                let others = imports.get(&module).into_iter().flatten();
                next.extend(others.filter(|other| seen.insert(String::clone(other))).cloned());
            }
            seen
        };
        let folders: Vec<&String> = imports.keys().filter(|name| source.join(name).is_dir()).collect();
        assert!(folders.len() > 1, "{folders:?}");
        for one in &folders {
            let circle = |other: &&&String| {
                *other != one && reached(one).contains(**other) && reached(other).contains(*one)
            };
            assert_eq!(folders.iter().find(circle), None, "{one} imports it, and is imported by it");
        }
    }
}

#[test]
fn the_environment_and_what_is_for_any_raft_name_no_type_of_the_core() {
    for module in ["draw", "disk", "world/inputs", "world/hardware", "rules/raft"] {
        let code = code(&root().join("raft-sim/world/src").join(module));
        // These types are only the numbers of the Raft paper.
        let code = code.replace("use raft_core::{Index, LogId, NodeId, Term};", "");
        assert!(!code.is_empty() && !code.contains("raft_core"), "{module}");
    }
}

#[test]
fn no_rule_can_change_the_world() {
    let code =
        ["rules", "walk/rules"].map(|module| code(&root().join("raft-sim/world/src").join(module))).concat();
    for mutable in ["mut World", "mut Cluster", "Cell<"] {
        assert!(!code.contains(mutable), "{mutable}");
    }
}

/// A line of `shares.txt` without a counter would fail each long seed sweep, and is found sooner here.
#[test]
fn each_measured_counter_is_named_in_the_source() {
    let code = code(&root().join("raft-sim/world/src"));
    let missing: Vec<_> = measured_counters().filter(|name| !code.contains(&format!("{name:?}"))).collect();
    assert_eq!(missing, [""; 0], "rename or delete these in raft-sim/cli/src/shares.txt");
}
