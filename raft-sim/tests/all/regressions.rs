//! Runs that failed once, with a mistake that is fixed or was planted: see `regressions/README.md`.

use std::fs;
use std::path::Path;

use raft_sim::Plan;
use raft_sim::run::{RunOptions, run_plan};

#[test]
fn what_failed_once_does_not_fail_again() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    let files =
        fs::read_dir(folder).expect("the folder is there").map(|entry| entry.expect("it can be read"));
    let mut schedules: Vec<_> = files.map(|entry| entry.path()).collect();
    schedules.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    schedules.sort();
    assert!(!schedules.is_empty());
    for path in schedules {
        let plan = Plan::read(&path).unwrap_or_else(|error| panic!("{error}"));
        let report = run_plan(&plan, &RunOptions::default());
        assert_eq!(report.failure_line(), None, "{}", path.display());
    }
}
