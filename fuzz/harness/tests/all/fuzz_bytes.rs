//! A fuzzer's bytes are the steps of a run, so a changed byte changes nothing that has happened before its step.

use fuzz_harness::cluster::simulate;
use raft_sim::run::{RunOptions, RunReport, run_plan};
use raft_sim::trace::What;

fn input() -> Vec<u8> {
    std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../seeds/cluster/00")).expect("the seed is there")
}

fn run(input: &[u8]) -> RunReport {
    let report = simulate(input, true);
    assert_eq!(report.failure_line(), None);
    report
}

#[test]
fn a_changed_step_leaves_the_trace_before_it_as_it_was() {
    // The record of a partition says when it ends, which a later step decides.
    let events = |input: &[u8]| {
        let mut records = run(input).trace.records;
        records.retain(|record| !matches!(record.what, What::Fault { .. }));
        records
    };
    let (first, mut latest) = (events(&input()), 0);
    for step in [10, 30, 50, 70] {
        let mut changed = input();
        changed[4 * step] ^= 1;
        let same = first.iter().zip(events(&changed)).take_while(|(one, other)| *one == other).count();
        assert!(latest < same && same < first.len(), "step {step} leaves {same} records of {}", first.len());
        latest = same;
    }
}

#[test]
fn the_plan_of_an_input_repeats_its_run_from_a_file() {
    let report = run(&input());
    let plan = serde_json::from_str(&report.plan().to_text()).expect("it is a plan");
    let again = run_plan(&plan, &RunOptions::traced());
    assert_eq!((report.fingerprint, report.trace.records), (again.fingerprint, again.trace.records));
}

#[test]
fn no_bytes_are_a_cluster_that_serves() {
    let counts = run(&[]).counts;
    assert!(counts.get("operations answered") >= 4, "{counts:?}");
}
