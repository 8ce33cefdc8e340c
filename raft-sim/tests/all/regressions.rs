//! Runs that failed once, with a mistake that is fixed or was planted: see `bugs/README.md`. And those that still fail.

use std::fs;
use std::path::{Path, PathBuf};

use raft_sim::Plan;
use raft_sim::run::{RunOptions, RunReport, run_plan};
use raft_sim_world::lasting::{JUDGED, KNOWN_DEFECTS};
use raft_sim_world::plan::{LastingDraft, Walks};
use raft_sim_world::seeds::{cores, sweep};

use crate::length::short_or_full;

/// Each plan in a folder of this crate, with its report.
fn run_all(folder: &str) -> Vec<(PathBuf, RunReport)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let files =
        fs::read_dir(folder).expect("the folder is there").map(|entry| entry.expect("it can be read"));
    let mut schedules: Vec<_> = files.map(|entry| entry.path()).collect();
    schedules.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    schedules.sort();
    assert!(!schedules.is_empty());
    let run = |place: u64| {
        let path = schedules[place as usize].clone();
        let plan = Plan::read(&path).unwrap_or_else(|error| panic!("{error}"));
        (path, run_plan(&plan, &RunOptions::default()))
    };
    let mut reports = Vec::new();
    sweep(cores(), 0..schedules.len() as u64, &run, &|_| false, &mut |report| reports.push(report));
    reports
}

#[test]
fn what_failed_once_does_not_fail_again() {
    for (path, report) in run_all("bugs/regressions") {
        assert_eq!(report.failure_line(), None, "{}", path.display());
    }
}

#[test]
fn the_plan_of_a_known_defect_still_shows_it() {
    for (path, report) in run_all("bugs/defects") {
        assert!(
            report.failure.is_some(),
            "{} passes: replace it, or take it out of docs/reference/known-issues.md",
            path.display()
        );
        let name = path.file_stem().and_then(|name| name.to_str());
        assert_eq!(report.trace.world.known_defect, name);
    }
}

#[test]
fn what_failed_once_under_lasting_faults_does_not_fail_again() {
    for (path, report) in run_all("bugs/regressions/lasting") {
        assert_eq!(report.failure_line(), None, "{}", path.display());
        let judged = report.counts.get(JUDGED) + report.counts.get("requests judged: under overload");
        assert!(judged > 0, "{}", path.display());
    }
}

#[test]
fn each_open_defect_under_lasting_faults_fails_and_those_that_seeds_meet_are_named_and_documented() {
    let reports = run_all("bugs/defects/lasting");
    for (path, report) in &reports {
        assert_eq!(report.failure.as_ref().map(|it| &*it.oracle), Some("availability"), "{}", path.display());
    }
    for name in KNOWN_DEFECTS.iter().map(|defect| defect.name) {
        let (_, report) = reports.iter().find(|(path, _)| path.file_stem().unwrap() == name).unwrap();
        assert_eq!(report.trace.world.known_defect, Some(name));
        assert!(
            include_str!("../../../docs/reference/known-issues.md").contains(&format!("`{name}`")),
            "{name}"
        );
    }
}

#[test]
fn long_the_first_seeds_of_lasting_faults_pass_or_have_a_known_defect() {
    for seed in 0..short_or_full(2, 30) {
        let report = run_plan(&Walks::from(LastingDraft::of_seed(seed)).into(), &RunOptions::default());
        assert_eq!(report.failure_line().filter(|_| report.trace.world.known_defect.is_none()), None);
    }
}
