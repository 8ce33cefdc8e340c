//! A failure, as the page shows it.

use raft_check::Counterexample;
use raft_sim_world::trace::{Trace, plain};
use serde::Serialize;

use super::{Fact, Rule, Story, ends_of, operations_of, rule_of};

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
    fn new(title: &'static str, found: String, rule: Option<&Rule>) -> StoryOfPage {
        let file = rule.map_or_else(String::new, Rule::path);
        let (rule, source) = rule.map_or(("", ""), |rule| (rule.sentence, rule.source));
        StoryOfPage { title, found, rule, source, file, facts: Vec::new(), operations: Vec::new() }
    }

    /// The failure of a run.
    pub(crate) fn of(story: Story<'_>) -> StoryOfPage {
        let rule = story.rule.map(|rule| story.as_checked(rule));
        let Story { failure, facts, operations, .. } = story;
        let title = rule.map_or("The run failed", |rule| rule.broken);
        // An invariant of the user has no entry among the rules, so only its name says what it is about.
        let name = if rule.is_none() { format!("{}: ", failure.oracle) } else { String::new() };
        let found = name + &plain(&failure.what);
        StoryOfPage { facts, operations, ..StoryOfPage::new(title, found, rule.as_ref()) }
    }

    /// A history that has no order.
    pub(crate) fn of_history(found: &Counterexample, trace: &Trace) -> StoryOfPage {
        let operations = operations_of(found);
        let sentence = format!("Key {}: {}", found.part, found.sentence);
        let rule = rule_of("linearizability");
        let title = rule.map_or("", |rule| rule.broken);
        StoryOfPage {
            facts: ends_of(trace, &operations),
            operations,
            ..StoryOfPage::new(title, sentence, rule)
        }
    }

    /// A history that is too hard to check.
    pub(crate) fn undecided() -> StoryOfPage {
        let found = "The check spent its budget before it found an order, or that there is none.".to_owned();
        StoryOfPage::new("Undecided", found, rule_of("linearizability"))
    }
}
