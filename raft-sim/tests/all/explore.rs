//! Searches without gaps: how many states the small worlds have, and how their paths are stored and played.

use std::fmt::Write as _;

use raft_sim::explore::{Bounds, Event, MODELS, Model, Path, Progress, Step, Verdict, explore};

fn search(bounds: &Bounds) -> (Verdict, Progress) {
    explore(bounds, &mut |_| true).expect("the bounds are possible")
}

/// A change of these numbers is no mistake in itself. It says that the core does something else than before: find out what.
#[test]
fn every_order_of_events_in_the_small_worlds_keeps_the_rules() {
    let mut table = String::new();
    for Model { name, bounds, .. } in MODELS.iter().filter(|model| model.is_small) {
        let (verdict, Progress { states, depth, servers, messages, .. }) = search(bounds);
        assert_eq!(verdict, Verdict::Holds, "{name}");
        let _ = writeln!(
            table,
            "{name}: {states} states, {depth} steps deep, {servers} states of servers, {messages} messages"
        );
    }
    insta::assert_snapshot!(table, @r"
    election: 5115 states, 20 steps deep, 101 states of servers, 36 messages
    log: 26708 states, 20 steps deep, 1144 states of servers, 122 messages
    vote: 53106 states, 23 steps deep, 808 states of servers, 103 messages
    restart: 120283 states, 24 steps deep, 2066 states of servers, 228 messages
    read: 25149 states, 20 steps deep, 1360 states of servers, 110 messages
    member: 21829 states, 20 steps deep, 1290 states of servers, 70 messages
    damage: 14722 states, 21 steps deep, 530 states of servers, 56 messages
    rivals: 68058 states, 20 steps deep, 384 states of servers, 90 messages
    ");
}

#[test]
fn a_search_can_be_stopped() {
    let large = Model::named("successor").expect("it is in the list").bounds;
    let (verdict, progress) =
        explore(&large, &mut |progress| progress.states < 10_000).expect("the bounds are possible");
    assert_eq!(verdict, Verdict::Stopped);
    assert!(progress.expanded < progress.states);
}

#[test]
fn bounds_that_can_not_work_are_refused() {
    for bounds in [
        Bounds::default(),
        Bounds { voters: 6, terms: 1, ..Bounds::default() },
        Bounds { voters: 5, terms: 1, changes: 1, ..Bounds::default() },
        Bounds { voters: 1, terms: 1, damages: 1, ..Bounds::default() },
    ] {
        assert!(explore(&bounds, &mut |_| true).is_err(), "{bounds:?}");
    }
}

const ELECTION: &str = r#"{
  "explored": { "voters": 3, "terms": 1, "timeouts": 1 },
  "steps": [
    { "server": 1, "event": "timer" },
    { "server": 2, "event": { "receive": 0 } },
    { "server": 1, "event": { "receive": 2 } },
    { "server": 3, "event": { "receive": 4 } },
    { "server": 1, "event": { "receive": 5 } }
  ]
}"#;

#[test]
fn a_path_is_a_file_that_people_can_write() {
    let path: Path = serde_json::from_str(ELECTION).expect("it is a path");
    let report = path.replay().expect("all steps are possible");
    assert_eq!(report.failure_line(), None);
    let text: Vec<String> = report.trace.records.iter().map(|record| report.trace.line(record)).collect();
    assert!(text.iter().any(|line| line.contains("n1 leads term 1")), "{}", text.join("\n"));
}

#[test]
fn a_step_that_is_not_possible_is_named() {
    let mut path: Path = serde_json::from_str(ELECTION).expect("it is a path");
    path.steps.push(Step { server: 3, event: Event::Receive(2) });
    let error = path.replay().expect_err("that message was for another server");
    assert!(error.starts_with("step 6 is not possible any more: message 2 was not sent to n3"), "{error}");
    // No such server; no batch under way; a follower takes no command.
    for (server, event) in [(4, Event::Timer), (1, Event::Restart(9)), (3, Event::Propose)] {
        path.steps[5] = Step { server, event };
        assert!(path.replay().is_err(), "{event:?}");
    }
}
