//! Whole runs: the same seed is the same run, and a user's state machine fits in.

use raft_sim::run::{RunOptions, RunReport, run_seed};
use raft_sim::story::Story;
use raft_sim::trace::What;
use raft_sim::{Ask, Draw};
use raft_sim_world::exemptions::Exemption;

use crate::sum::{self, Flaw};

fn short() -> RunOptions {
    RunOptions { events: Some(4_000), ..RunOptions::default() }
}

fn assert_passes(report: &RunReport) {
    assert_eq!(report.failure_line(), None);
}

#[test]
fn seeds_pass_and_do_something() {
    let (mut operations, mut idle) = (Vec::new(), 0);
    // Seed 0 is the small example.
    for seed in 1..41 {
        let report = run_seed(seed, &short());
        assert_passes(&report);
        let (answered, ..) = report.operations();
        // Where everything goes wrong at once, so short a run is hardly more than its end.
        let has_quorum = report.counts.get(Exemption::QuorumLost.counter()) == 0;
        assert!(report.events > 4_000, "{report}");
        idle += u32::from(answered < 5 && has_quorum);
        operations.push(answered);
    }
    // A few percent of such short runs spend all their events on faults.
    assert!(idle <= 4, "{operations:?}");
    operations.sort_unstable();
    // The median is about 40, and differs much from sample to sample.
    assert!(operations[20] > 20, "{operations:?}");
}

#[test]
fn a_seed_is_one_execution_whether_it_is_watched_or_not() {
    for seed in 20..24 {
        let blind = run_seed(seed, &short());
        let watched = run_seed(seed, &RunOptions { trace: true, ..short() });
        assert_eq!(blind.fingerprint, watched.fingerprint);
        assert_eq!(blind.counts, watched.counts);
        assert!(blind.trace.records.is_empty() && watched.trace.records.len() > 1_000);
    }
}

#[test]
fn a_setup_survives_a_file_and_runs_the_same() {
    for seed in 30..33 {
        let drawn = run_seed(seed, &short());
        let file = serde_json::to_string_pretty(&drawn.setup).expect("a setup is JSON");
        let setup = serde_json::from_str(&file).expect("and back");
        let again = run_seed(0, &RunOptions { setup: Some(setup), ..RunOptions::default() });
        assert_eq!(drawn.fingerprint, again.fingerprint);
    }
}

#[test]
#[should_panic(expected = "deterministic-apply")]
fn a_state_machine_that_is_not_deterministic_is_caught() {
    sum::check(Flaw::CountsItsClones, add).seeds(0..5).events(4_000).run();
}

#[test]
fn a_failure_is_told_by_the_two_facts_that_contradict_each_other() {
    let check = sum::check(Flaw::CountsItsClones, add).events(4_000);
    let reports = (0..5).map(|seed| check.run_one(seed));
    let report = reports.into_iter().find(|report| report.failure.is_some()).expect("it was caught above");
    let story = Story::of(&report).expect("a recorded failure has a story");
    assert_eq!(story.rule.map(|rule| rule.oracle), Some("deterministic-apply"));
    // Two servers, or one after a restart, applied the same entry.
    let [earlier, later] = &story.facts[..] else { panic!("two facts, not {:?}", story.facts) };
    let applied = |place: usize| {
        let What::Applied { index, .. } = report.trace.records[place].what else {
            panic!("{:?} contradicts no state", report.trace.records[place]);
        };
        index
    };
    assert!(earlier.place < later.place && applied(earlier.place) == applied(later.place));
    let text = story.to_string();
    for words in ["State machine is not deterministic", "raft-sim/src/user/replay.rs", " applies entry "] {
        assert!(text.contains(words), "no `{words}` in: {text}");
    }
}

fn add(draw: &mut Draw<'_>, _client: u32) -> Ask<u64, ()> {
    Ask::Command(draw.below(10))
}
