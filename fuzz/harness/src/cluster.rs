//! A simulated cluster of complete nodes, whose steps are the bytes of the input. Coverage then guides the search among faults and
//! schedules. `raft-sim/world/src/steps/bytes.rs` has the layout of the input.

use raft_sim::Plan;
use raft_sim::run::{RunOptions, RunReport, run_plan};

/// Runs the cluster that the input describes.
///
/// # Panics
/// If an invariant is violated, unless a known defect explains that. The message has the plan of the run.
pub fn run(input: &[u8]) {
    let report = simulate(input, false);
    if let Some(failure) = report.failure.as_ref().filter(|_| report.trace.world.known_defect.is_none()) {
        let (kind, plan) = (failure.kind.name(), report.plan().to_text());
        panic!(
            "FAILED [{kind}] {}: {}\nSave this plan, and pass the file to `cargo sim shrink`:\n{plan}",
            failure.oracle, failure.what
        );
    }
}

/// Runs the cluster that the input describes, and reports the result. `trace` says whether the events are recorded.
#[must_use]
pub fn simulate(input: &[u8], trace: bool) -> RunReport {
    run_plan(&Plan::of_bytes(input), &RunOptions { trace })
}
