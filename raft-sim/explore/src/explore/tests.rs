//! Searches without gaps: how many states the small worlds have, and what the scripted ones find.

use super::{Bounds, Model, Progress, Verdict, models, scripted};

use crate::length::short_or_full;

/// The small worlds, each with its states, its depth in steps, its states of servers, and its messages.
///
/// A change of these numbers is no mistake in itself. It says that the core does something else than before:
/// find out what.
const SIZES: [(&str, [usize; 4]); 8] = [
    ("election", [1_647, 18, 77, 36]),
    ("log", [13_655, 21, 1_082, 130]),
    ("vote", [26_917, 28, 1_387, 106]),
    ("restart", [51_481, 26, 2_388, 237]),
    ("read", [9_681, 18, 880, 112]),
    ("member", [21_125, 28, 1_604, 71]),
    ("damage", [8_286, 22, 538, 56]),
    ("rivals", [21_922, 20, 269, 94]),
];

/// The short form takes only the two smallest.
#[test]
fn long_every_order_of_events_in_the_small_worlds_keeps_the_rules() {
    let small = || models::all().into_iter().filter(|model| !model.is_large);
    assert_eq!(Vec::from_iter(small().map(|model| model.name)), SIZES.map(|(name, _)| name));
    let states_max = short_or_full(9_000, usize::MAX);
    let (mut found, mut expected) = (Vec::new(), Vec::new());
    for (model, (name, size)) in small().zip(SIZES).filter(|(_, (_, size))| size[0] < states_max) {
        let (verdict, Progress { states, depth, servers, messages, .. }) =
            model.search(&mut |_| true).expect("it opens");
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
    for world in scripted::all().iter().filter(|world| world.must_break.is_none()) {
        let (verdict, _) = world.search(&mut |progress| progress.states < states_max).expect("it opens");
        assert!(matches!(verdict, Verdict::Holds | Verdict::Stopped), "{}: {verdict:#?}", world.name);
    }
}

#[test]
fn each_control_breaks_its_rule() {
    for world in scripted::all().iter().filter(|world| world.must_break.is_some()) {
        let (verdict, _) = world.search(&mut |_| true).expect("it opens");
        assert!(matches!(verdict, Verdict::BreaksAsItMust(_)), "{}: {verdict:#?}", world.name);
    }
}

#[test]
fn the_table_of_mechanisms_names_each_scripted_world() {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/explore/scripted/worlds.rs");
    let source = std::fs::read_to_string(source).expect("the file is there");
    let table: String = source.lines().filter(|line| line.starts_with("//! |")).collect();
    for name in scripted::all().iter().map(|model| model.name) {
        assert!(table.contains(&format!("`{name}`")), "{name}");
        assert!(models::all().iter().all(|model| model.name != name), "two worlds are called {name}");
    }
}

#[test]
fn a_search_can_be_stopped() {
    let large = Model::named("successor").expect("it is in the list");
    let (verdict, progress) =
        large.search(&mut |progress| progress.states < 10_000).expect("the bounds are possible");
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
        assert!(Model::bounded("", "", bounds).search(&mut |_| true).is_err(), "{bounds:?}");
    }
}

#[test]
fn a_counterexample_lists_its_steps_and_its_rule() {
    let control = Model::named("rollback-unheard").expect("it is in the list");
    let (Verdict::BreaksAsItMust(example), _) = control.search(&mut |_| true).expect("it opens") else {
        panic!("it is a control");
    };
    let text = example.to_string();
    for words in
        ["   1  n1  its data directory is copied\n", "  n2  from n1: ", "\n      leader-completeness: "]
    {
        assert!(text.contains(words), "no `{words}` in: {text}");
    }
}
