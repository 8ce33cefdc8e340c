//! A user's state machine in many groups.

use crate::length::short_or_full;
use crate::sum::{Flaw, add_or_ask, check};

#[test]
fn long_a_correct_machine_passes_in_groups() {
    check(Flaw::None, add_or_ask).seeds(0..short_or_full(2, 40)).in_groups().run();
}

#[test]
fn wrong_machines_and_broken_invariants_are_found_in_groups() {
    let few = check(Flaw::None, add_or_ask).invariant("few", |sums| sums.len() < 3);
    for (check, words) in [
        (check(Flaw::ForgetsTheCount, add_or_ask), "snapshot"),
        (check(Flaw::DividesByZero, add_or_ask), "`apply` of your code panicked"),
        (few, "few"),
    ] {
        let found = check.seeds(0..2).in_groups().first_failure().expect("it is wrong");
        assert!(found.rule.contains(words) || found.what.contains(words), "{found}");
    }
}

#[test]
fn each_rule_in_the_manual_of_groups_can_be_turned_off() {
    let page = include_str!("../../groups/src/lib.rs");
    let section = page.split("//! # ").find(|section| section.starts_with("Rules")).expect("a list of rules");
    let items = section.lines().filter_map(|line| line.strip_prefix("//! - "));
    let names: Vec<&str> =
        items.flat_map(|item| item.split(':').next().unwrap().split('`').skip(1).step_by(2)).collect();
    assert!(names.contains(&"moves"));
    names.into_iter().for_each(|name| drop(check(Flaw::None, add_or_ask).without_rule(name)));
}
