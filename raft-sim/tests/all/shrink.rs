//! A failing run becomes small, and fails in the same way.

use raft_sim::run::{RunOptions, RunReport, run_plan};
use raft_sim::shrink::{Size, shrink};
use raft_sim::swarm::Setup;
use raft_sim::{Decisions, Plan};

use crate::subjects::{Mistake, hunt, start};

#[test]
fn of_a_seed_only_the_steps_are_left_that_its_failure_needs() {
    let defect = Plan::read(
        concat!(env!("CARGO_MANIFEST_DIR"), "/bugs/defects/quiet-cluster-ignores-damage.json").as_ref(),
    )
    .unwrap();
    let (needed, mut plan) =
        (defect.walks().unwrap().walks[0].clone(), Plan::of_seed(0).walks().unwrap().clone());
    plan.walks.insert(1, needed.clone());
    let shrunk = shrink(&plan.into(), &|| false, &mut |_| {}).expect("it fails");
    let left = shrunk.report.plan();
    let [walk] = &left.walks().unwrap().walks[..] else { panic!("{}", left.to_text()) };
    assert!(walk.length() <= needed.length() && shrunk.paragraph().contains("the shuffled walk has "));
    let again = run_plan(&serde_json::from_str(&left.to_text()).unwrap(), &RunOptions::default());
    assert_eq!((again.fingerprint, again.failure), (shrunk.report.fingerprint, shrunk.report.failure));
}

#[test]
fn a_run_that_does_not_fail_is_not_shrunk() {
    assert!(shrink(&Plan::of_seed(7), &|| false, &mut |_| {}).is_none());
}

fn run(setup: &Setup) -> RunReport {
    let options = RunOptions { lists_decisions: true, ..RunOptions::traced() };
    raft_sim::run::run_subject(
        &|io| Ok(Box::new(start(io, Mistake::None)?)),
        &Default::default(),
        setup,
        &options,
    )
}

fn short(seed: u64) -> Setup {
    hunt(Mistake::None).plan(seed).setup().expect("a hunt has a setup")
}

#[test]
fn the_list_of_its_decisions_gives_the_same_run_as_the_seed() {
    for seed in 0..12 {
        let drawn = run(&short(seed));
        assert!(drawn.decisions.as_ref().is_some_and(|all| !all.is_empty()));
        let listed = run(&Setup { decisions: drawn.decisions, ..short(seed) });
        assert_eq!(listed.fingerprint, drawn.fingerprint, "seed {seed}");
    }
}

/// Otherwise a small run would go on failing after the mistake is fixed.
#[test]
fn default_answers_break_no_rule() {
    for seed in 0..24 {
        let report = run(&Setup { decisions: Some(Decisions::new()), ..short(seed) });
        assert_eq!(report.failure_line(), None, "seed {seed}");
    }
}

#[test]
fn a_crash_by_chance_can_be_written_by_hand_and_is_counted() {
    let mut setup = Setup { faults: Vec::new(), lives: 1, ..short(1) };
    setup.crash.action_ppm = 1;
    let crashes = |decisions: &str| {
        let decisions = serde_json::from_str(decisions).expect("these are decisions");
        Size::of(&run(&Setup { decisions, ..setup.clone() })).crashes
    };
    assert_eq!(crashes(r#"{"crash 0 0": {"30": 1}}"#), crashes("{}") + 1);
}

/// Operations are still open when such a run ends.
#[test]
fn a_healthy_run_may_end_at_any_event() {
    for seed in 0..48 {
        let report = run(&Setup { skips_healing: true, lives: 1, events: 50 * seed + 1, ..short(seed) });
        assert_eq!(report.failure_line(), None, "seed {seed}");
        assert!(report.events <= 50 * seed + 1, "seed {seed} went on to event {}", report.events);
    }
}
