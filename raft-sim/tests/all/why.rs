//! The event at which a failing run was lost is found. `walks.rs` has a run in which that event is known.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_sim::Plan;
use raft_sim::run::{RunOptions, run_built_in, run_plan};
use raft_sim_inspect::why::{NoAnswer, Why, why};

fn ask(plan: &Plan, is_over: &(dyn Fn() -> bool + Sync)) -> Result<Why, NoAnswer> {
    why(&run_plan(plan, &RunOptions::default()), 4, &run_built_in, is_over)
}

fn defect() -> Plan {
    serde_json::from_str(include_str!("../../bugs/defects/quiet-cluster-ignores-damage.json"))
        .expect("it is a plan")
}

#[test]
fn more_futures_fail_after_the_event_than_before() {
    let found = ask(&defect(), &|| false).expect("it fails");
    assert!(found.shares.is_sorted_by_key(|share| share.event));
    assert_eq!(found.shares.last().map(|last| (last.event, last.failed)), Some((found.failure.event, 4)));
    let jump = found.jump().expect("the damage decides it");
    assert!(jump.from < jump.to && jump.to <= found.failure.event, "{jump:?}");
    assert!(jump.percent_before < jump.percent_after, "{jump:?}");
}

#[test]
fn what_was_not_measured_in_time_is_no_jump() {
    assert_eq!(ask(&defect(), &|| true).err(), Some(NoAnswer::NoTime));
    let asked = AtomicU64::new(0);
    let cut_off =
        ask(&defect(), &|| asked.fetch_add(1, Ordering::Relaxed) >= 4).expect("one event was tried");
    assert_eq!((cut_off.is_complete, cut_off.jump()), (false, None));
}

#[test]
fn a_run_that_does_not_fail_was_not_lost() {
    assert_eq!(ask(&Plan::of_seed(7), &|| false).err(), Some(NoAnswer::Passes));
}
