//! What the checks of invariants share. They take time linear in the state: tests, fuzzers and the simulator make them, and production
//! does not. The conditions of a single step are assertions at that step.

use alloc::format;
use alloc::string::String;

/// The error is the rule that does not hold.
pub(crate) type Checked = Result<(), &'static str>;

pub(crate) fn check(holds: bool, rule: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(rule) }
}

/// A broken rule, for a person.
pub(crate) fn broken(rule: &str) -> String {
    format!("this does not hold: {rule}")
}

/// Whether each item is above the one before.
pub(crate) fn is_ascending<T: PartialOrd>(items: impl Iterator<Item = T>) -> bool {
    items.is_sorted_by(|earlier, later| earlier < later)
}

/// Whether no two items of a short list have the same key.
pub(crate) fn is_unique<T, K: PartialEq>(items: &[T], key: impl Fn(&T) -> K) -> bool {
    items.iter().enumerate().all(|(place, item)| items[..place].iter().all(|other| key(other) != key(item)))
}
