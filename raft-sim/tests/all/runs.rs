//! Whole runs: the same seed is the same run, and a user's state machine fits in.

use raft_sim::run::{RunOptions, run_seed};
use raft_sim::story::Story;
use raft_sim::trace::What;
use raft_sim::{Answer, Ask, Draw};

use crate::sum::{self, Flaw};

#[test]
fn seeds_pass_and_their_first_walk_has_a_history() {
    for seed in 1..5 {
        let report = run_seed(seed, &RunOptions::traced());
        assert_eq!(report.failure_line(), None);
        let (history, _) = raft_sim::check::read_history(&report.history.expect("it was recorded")).unwrap();
        let answered = history.records().iter().filter(|record| record.outcome.answer().is_some()).count();
        assert!(answered > 20, "seed {seed}: {answered} operations");
    }
}

#[test]
#[should_panic(expected = "deterministic-apply")]
fn a_state_machine_that_is_not_deterministic_is_caught() {
    sum::check(Flaw::CountsItsClones, add).seeds(0..5).events(4_000).run();
}

#[test]
fn a_state_machine_that_is_not_deterministic_is_named_with_its_rule() {
    let found = sum::check(Flaw::CountsItsClones, add).events(4_000).run_one(0);
    let text = Story::of(&found).expect("a recorded failure has a story").to_string();
    for words in ["State machine is not deterministic", "raft-sim/src/user/replay.rs", " applies entry "] {
        assert!(text.contains(words), "no `{words}` in: {text}");
    }
}

#[test]
fn the_evidence_of_a_wrong_answer_is_the_end_of_its_operation() {
    let is_small = |_: &mut (), _: &_, answer: Option<&_>| !matches!(answer, Some(Answer::Response(100..)));
    let report = sum::check(Flaw::None, add).specification((), is_small).events(4_000).run_one(0);
    let story = Story::of(&report).expect("the sum grows");
    let record = &report.trace.records[story.facts.last().expect("there is evidence").place];
    let What::Ended { answer, .. } = &record.what else { panic!("{record:?} is no answer") };
    let (command, sum) = answer.split_once(" -> ").expect("it has an answer");
    let what = &report.failure.as_ref().expect("it fails").what;
    assert!(
        what.starts_with(&format!("the command {command} ")) && what.contains(&format!("answered {sum};")),
        "{what}"
    );
}

fn add(draw: &mut Draw<'_>, _client: u32) -> Ask<u64, ()> {
    Ask::Command(draw.below(10))
}
