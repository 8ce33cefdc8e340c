//! A failing run becomes small, and fails in the same way.

use raft_sim::Plan;
use raft_sim::run::{RunOptions, run_plan};
use raft_sim::shrink::shrink;

#[test]
fn of_a_seed_only_the_steps_are_left_that_its_failure_needs() {
    let defect = Plan::read(
        concat!(env!("CARGO_MANIFEST_DIR"), "/bugs/defects/quiet-cluster-ignores-damage.json").as_ref(),
    )
    .unwrap();
    let (needed, mut plan) = (defect.walks().walks[0].clone(), Plan::of_seed(0).walks().clone());
    plan.walks.insert(1, needed.clone());
    let shrunk = shrink(&plan.into(), &|| false, &mut |_| {}).expect("it fails");
    let left = shrunk.report.plan();
    let [walk] = &left.walks().walks[..] else { panic!("{}", left.to_text()) };
    assert!(walk.length() <= needed.length() && shrunk.paragraph().contains("the shuffled walk has "));
    let again = run_plan(&serde_json::from_str(&left.to_text()).unwrap(), &RunOptions::default());
    assert_eq!((again.fingerprint, again.failure), (shrunk.report.fingerprint, shrunk.report.failure));
}

#[test]
fn a_run_that_does_not_fail_is_not_shrunk() {
    assert!(shrink(&Plan::of_seed(7), &|| false, &mut |_| {}).is_none());
}
