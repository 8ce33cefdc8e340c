//! A failing run becomes small, and fails in the same way.

use std::cell::Cell;

use raft_sim::Plan;
use raft_sim::choices::{Choices, Decisions};
use raft_sim::run::{RunOptions, RunReport, run_seed};
use raft_sim::schedule::{Deception, FaultKind};
use raft_sim::shrink::{Size, shrink};
use raft_sim::swarm::{self, Setup};

/// A leader with a lease answers stale reads if its clock slows down: see `leases.rs`.
#[test]
fn what_does_not_matter_is_left_away() {
    let slows = |what: &FaultKind| matches!(what, FaultKind::StaleLeader(Deception::SlowClock(_)));
    let failing = crate::leases::slow_clocks().find_map(|setup| {
        let (seed, options) =
            (setup.seed, RunOptions { setup: Some(setup.clone()), ..RunOptions::default() });
        run_seed(seed, &options).failure.map(|failure| (setup, failure))
    });
    let (setup, failure) = failing.expect("these seeds have many slow clocks");
    let mut sizes = Vec::new();
    let (tries, is_small) = (Cell::new(0), Cell::new(false));
    let is_over = || is_small.get() || tries.replace(tries.get() + 1) > 10_000;
    let mut on_progress = |RunReport { setup, events, .. }: &RunReport| {
        sizes.push(setup.faults.len());
        is_small.set(setup.decisions.is_some() && setup.faults.len() == 1 && *events < 300);
    };
    let shrunk = shrink(&Plan::implied_by(&setup), &is_over, &mut on_progress);
    let shrunk = shrunk.expect("it fails");
    println!("{}", shrunk.paragraph());
    let left = &shrunk.report.setup;
    assert_eq!(shrunk.report.failure.as_ref().map(|now| &now.oracle), Some(&failure.oracle));
    // A step may trade faults for fewer events.
    assert!(
        sizes.iter().all(|faults| *faults <= setup.faults.len()) && sizes.last() == sizes.iter().min(),
        "{sizes:?}"
    );
    // The slow clock of a leader is all that it takes.
    assert!(left.faults.len() <= 2 && left.faults.iter().any(|fault| slows(&fault.what)));
    let size = Size::of(&shrunk.report);
    assert!(left.decisions.is_some() && size.events < 300, "{size}");
    assert!(left.to_text().lines().count() <= 40, "it fits on a screen");

    // What is left fails again, also after it was written and read.
    let text = left.to_text();
    let again = serde_json::from_str(&text).expect("it was written so");
    let report = run_seed(left.seed, &RunOptions { setup: Some(again), ..RunOptions::default() });
    assert_eq!(report.fingerprint, shrunk.report.fingerprint);
}

#[test]
fn a_run_that_does_not_fail_is_not_shrunk() {
    let setup = swarm::draw(7, &mut Choices::seeded(7));
    assert!(shrink(&Plan::implied_by(&setup), &|| false, &mut |_| {}).is_none());
}

fn run(setup: &Setup) -> RunReport {
    let options = RunOptions {
        setup: Some(setup.clone()),
        trace: true,
        lists_decisions: true,
        ..RunOptions::default()
    };
    run_seed(setup.seed, &options)
}

fn short(seed: u64) -> Setup {
    Setup { events: 2_000, ..swarm::draw(seed, &mut Choices::seeded(seed)) }
}

#[test]
fn the_list_of_its_decisions_gives_the_same_run_as_the_seed() {
    for seed in 0..12 {
        let drawn = run(&short(seed));
        assert!(drawn.decisions.as_ref().is_some_and(|all| !all.is_empty()));
        let listed = run(&Setup { decisions: drawn.decisions, ..drawn.setup });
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
        assert!(report.events <= report.setup.events, "seed {seed} went on to event {}", report.events);
    }
}
