//! Plans, their files, and the runs that they mean.

use raft_sim::Plan;
use raft_sim::run::{RunOptions, run_plan, run_seed};
use raft_sim::trace::{Role, What};
use serde_json::json;

#[test]
fn only_a_plan_that_differs_from_that_of_its_seed_counts_as_edited() {
    let mut plan = json!(Plan::of_seed(2));
    let run = |plan: &serde_json::Value| {
        run_plan(&serde_json::from_value(plan.clone()).unwrap(), &RunOptions::default())
    };
    let whole = run(&plan);
    assert_eq!((whole.plan(), whole.is_edited), (Plan::of_seed(2), false));
    plan["walks"].as_array_mut().unwrap().truncate(1);
    let first = run(&plan);
    assert!(first.is_edited && first.configuration_hash != whole.configuration_hash);
    // The totals of a seed cover the walks that its trace does not show.
    assert!(first.events < whole.events && first.virtual_time < whole.virtual_time);
    assert!(first.operations().0 < whole.operations().0 && first.fingerprint != whole.fingerprint);
}

#[test]
fn an_unknown_version_is_refused_as_such() {
    let mut later = json!(Plan::of_seed(0));
    (later["version"], later["new"]) = (json!(4), json!(1));
    let error = Plan::parse("plan.json".as_ref(), &later.to_string()).unwrap_err();
    assert!(error.starts_with("plan.json has version 4"), "{error}");
}

#[test]
fn seed_0_is_small_enough_to_read_and_each_of_its_faults_costs_a_leader() {
    let report = run_seed(0, &RunOptions::traced());
    assert_eq!((report.failure_line(), report.trace.nodes), (None, 3));
    let (mut leader, mut story) = (None, Vec::new());
    for record in &report.trace.records {
        if matches!(record.what, What::Role { role: Role::Leader, .. }) {
            leader = record.node;
            story.push("elected");
        } else if let What::Fault { name, nodes, .. } = &record.what {
            assert_eq!(nodes.first().copied(), leader);
            story.push(name);
        } else if matches!(record.what, What::Killed | What::PowerLost { .. }) {
            assert_eq!(record.node, leader);
            story.push(if record.what == What::Killed { "killed" } else { "power lost" });
        }
    }
    assert_eq!(story, ["elected", "killed", "elected", "partition", "elected", "power lost", "elected"]);
    let answers = report.trace.records.iter().filter(|it| matches!(it.what, What::Ended { .. })).count();
    assert!(report.trace.records.len() < 5_000 && answers >= 15, "{answers} answers");
}
