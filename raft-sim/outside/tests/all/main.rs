//! The world of lasting faults: its plans, its faults, and each clause of its rule.

mod faults;
mod flaws;
#[path = "../../../tests/all/length.rs"]
mod length;
mod metrics;
mod plans;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use raft_sim_inspect::story::Story;
use raft_sim_oracles::failure::Breach;
use raft_sim_outside::plan::{Fault, Links, Requests, Signs, Surge, Target, Task, Trouble, Work};
use raft_sim_outside::{
    KNOWN_DEFECTS, Operations, Plan, Report, Start, Wish, known_defect, run_recorded, whole_node,
};
use raft_sim_world::choices::Draw;
use raft_sim_world::seeds::{cores, sweep};
use raft_sim_world::subject::{DiskFailed, Io, Reply, Request, Subject};
use raft_sim_world::trace::{Kind, What};

use self::length::short_or_full;

const SECOND: u64 = 1_000_000;

fn read(file: &Path) -> Plan {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bugs").join(file);
    Plan::from_json(&fs::read_to_string(file).expect("the plan is there")).expect("it can be read")
}

/// Three voters on a fast network, with ten requests a second, and without faults.
fn plain() -> Plan {
    Plan { faults: Vec::new(), ..read("regressions/outside/leader-with-a-hung-store.json".as_ref()) }
}

fn run(plan: &Plan, start: &Start<'_>) -> Report {
    run_recorded(plan, start, None, false).1
}

/// The plan that greedy shrinking ends with.
fn shrink(plan: &Plan, start: &Start<'_>) -> Plan {
    let failure_of = |plan: &Plan| run_recorded(plan, start, None, false).0.failure;
    let (mut best, mut failure) = (plan.clone(), failure_of(plan).expect("it fails"));
    let rule = failure.oracle.clone();
    let fails_alike = |other: Plan| failure_of(&other).filter(|it| it.oracle == rule).map(|it| (other, it));
    while let Some(smaller) = best.smaller(&failure).into_iter().find_map(fails_alike) {
        (best, failure) = smaller;
    }
    best
}

fn run_node(plan: &Plan) -> Report {
    run(plan, &whole_node::start)
}

fn failure(report: &Report) -> String {
    report.failure.as_ref().map_or(String::new(), |it| format!("{}: {}", it.oracle, it.what))
}

fn count(report: &Report, what: &str) -> u64 {
    report.counts.get(what)
}

fn task(second: u64, what: Work) -> Task {
    Task { at_ms: second * 1_000, what }
}

fn lasting(at_ms: u64, target: Target, what: Trouble) -> Fault {
    Fault { at_ms, for_ms: None, target, what }
}
