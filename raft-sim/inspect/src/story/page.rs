//! A failure, as the page shows it.

use raft_check::Counterexample;
use serde::Serialize;

use super::{Fact, Rule, rule_of};

/// Title, rule and facts.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct StoryOfPage {
    title: &'static str,
    found: String,
    rule: &'static str,
    source: &'static str,
    file: String,
    facts: Vec<Fact>,
    /// The operations that have no order.
    operations: Vec<u64>,
}

impl StoryOfPage {
    pub(super) fn new(
        title: &'static str,
        found: String,
        rule: Option<&Rule>,
        facts: Vec<Fact>,
        operations: Vec<u64>,
    ) -> StoryOfPage {
        let file = rule.map_or_else(String::new, Rule::path);
        let (rule, source) = rule.map_or(("", ""), |rule| (rule.sentence, rule.source));
        StoryOfPage { title, found, rule, source, file, facts, operations }
    }

    /// A history that has no order.
    pub(crate) fn of_history(found: &Counterexample, facts: Vec<Fact>, operations: Vec<u64>) -> StoryOfPage {
        let sentence = format!("Key {}: {}", found.part, found.sentence);
        let rule = rule_of("linearizability");
        StoryOfPage::new(rule.map_or("", |rule| rule.broken), sentence, rule, facts, operations)
    }

    /// A history that is too hard to check.
    pub(crate) fn undecided() -> StoryOfPage {
        let found = "The check spent its budget before it found an order, or that there is none.".to_owned();
        StoryOfPage::new("Undecided", found, rule_of("linearizability"), Vec::new(), Vec::new())
    }
}
