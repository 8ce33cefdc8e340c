//! Searches without gaps: how many states the small worlds have, and how their paths are stored and played.

use super::{Bounds, Event, Finding, MODELS, Model, Path, Progress, Scripted, Step, Verdict, explore};

use crate::length::short_or_full;

fn search(bounds: &Bounds) -> (Verdict, Progress) {
    explore(bounds, &mut |_| true).expect("the bounds are possible")
}

/// The small worlds, each with its states, its depth in steps, its states of servers, and its messages.
///
/// A change of these numbers is no mistake in itself. It says that the core does something else than before:
/// find out what.
const SIZES: [(&str, [usize; 4]); 8] = [
    ("election", [5_115, 20, 101, 36]),
    ("log", [37_146, 23, 1_406, 130]),
    ("vote", [119_455, 29, 2_107, 106]),
    ("restart", [213_911, 29, 3_624, 237]),
    ("read", [24_413, 20, 1_331, 112]),
    ("member", [53_659, 29, 2_451, 71]),
    ("damage", [22_584, 23, 779, 56]),
    ("rivals", [89_997, 22, 389, 94]),
];

/// The short form takes only the two smallest.
#[test]
fn long_every_order_of_events_in_the_small_worlds_keeps_the_rules() {
    let small = || MODELS.iter().filter(|model| model.is_small);
    assert_eq!(Vec::from_iter(small().map(|model| model.name)), SIZES.map(|(name, _)| name));
    let states_max = short_or_full(23_000, usize::MAX);
    let (mut found, mut expected) = (Vec::new(), Vec::new());
    for (model, (name, size)) in small().zip(SIZES).filter(|(_, (_, size))| size[0] < states_max) {
        let (verdict, Progress { states, depth, servers, messages, .. }) = search(&model.bounds);
        assert_eq!(verdict, Verdict::Holds, "{name}");
        found.push((name, [states, depth as usize, servers, messages]));
        expected.push((name, size));
    }
    assert_eq!(found, expected);
}

/// The short form ends each search early.
#[test]
fn long_each_scripted_world_reaches_its_situations_and_keeps_the_rules() {
    let states_max = short_or_full(2_500, usize::MAX);
    for world in Scripted::all().iter().filter(|world| world.must_break().is_none()) {
        let (finding, _) = world.search(&mut |progress| progress.states < states_max).expect("it opens");
        assert!(matches!(finding, Finding::Holds | Finding::Stopped), "{}: {finding:#?}", world.name());
    }
}

#[test]
fn each_control_breaks_its_rule() {
    for world in Scripted::all().iter().filter(|world| world.must_break().is_some()) {
        let (finding, _) = world.search(&mut |_| true).expect("it opens");
        assert!(matches!(finding, Finding::BreaksAsItMust(_)), "{}: {finding:#?}", world.name());
    }
}

#[test]
fn the_table_of_mechanisms_names_each_scripted_world() {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/explore/scripted/worlds.rs");
    let source = std::fs::read_to_string(source).expect("the file is there");
    let table: String = source.lines().filter(|line| line.starts_with("//! |")).collect();
    for name in Scripted::all().iter().map(Scripted::name) {
        assert!(table.contains(&format!("`{name}`")), "{name}");
        assert!(Model::named(name).is_none(), "two worlds are called {name}");
    }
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
