//! Runs that failed once, with a mistake that is fixed or was planted: see `bugs/README.md`. And those that still fail.

use std::fs;
use std::path::{Path, PathBuf};

use raft_sim::Plan;
use raft_sim::run::{RunOptions, RunReport, run_plan};

/// Each plan in a folder of this crate, with its report.
fn run_all(folder: &str) -> Vec<(PathBuf, RunReport)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let files =
        fs::read_dir(folder).expect("the folder is there").map(|entry| entry.expect("it can be read"));
    let mut schedules: Vec<_> = files.map(|entry| entry.path()).collect();
    schedules.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    schedules.sort();
    assert!(!schedules.is_empty());
    let run = |path: PathBuf| {
        let plan = Plan::read(&path).unwrap_or_else(|error| panic!("{error}"));
        (path, run_plan(&plan, &RunOptions::default()))
    };
    schedules.into_iter().map(run).collect()
}

#[test]
fn what_failed_once_does_not_fail_again() {
    for (path, report) in run_all("bugs/regressions") {
        assert_eq!(report.failure_line(), None, "{}", path.display());
    }
}

/// The simulator does not recognize this defect, so a seed that meets it fails.
const UNNAMED: &str = "slow-disks-split-the-vote";

#[test]
fn the_plan_of_a_known_defect_still_shows_it() {
    for (path, report) in run_all("bugs/defects") {
        assert!(
            report.failure.is_some(),
            "{} passes: replace it, or take it out of docs/reference/known-issues.md",
            path.display()
        );
        let name = path.file_stem().and_then(|name| name.to_str()).filter(|name| *name != UNNAMED);
        assert_eq!(report.trace.world.known_defect, name);
    }
}
