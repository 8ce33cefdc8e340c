//! Explains why a run failed: the violated rule, the two facts that contradict each other, and the events that led
//! there.

mod evidence;
mod page;
mod rules;

use std::collections::BTreeSet;
use std::fmt;

use raft_check::{Budget, Counterexample, check, read_history};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::{FailureReport, RunReport};
use raft_sim_world::trace::{Trace, What, plain};

pub use evidence::Fact;
pub(crate) use page::StoryOfPage;
pub use rules::{RULES, Rule, rule_of};

/// How many records before the failure are printed.
const LAST_RECORDS: usize = 40;

/// The explanation of a failed run, derived from its trace.
#[derive(Clone, Debug)]
pub struct Story<'a> {
    trace: &'a Trace,
    failure: &'a FailureReport,
    /// The rule that was broken.
    pub rule: Option<&'static Rule>,
    /// The facts that contradict each other.
    pub facts: Vec<Fact>,
    /// If the history is not linearizable, the numbers of the operations that cannot be ordered. The first one is the
    /// operation that fits nowhere among the others.
    pub operations: Vec<u64>,
}

impl<'a> Story<'a> {
    /// Explains the failure in a report. Returns `None` if the run passed or has no trace.
    #[must_use]
    pub fn of(report: &'a RunReport) -> Option<Story<'a>> {
        let failure = report.failure.as_ref()?;
        let trace = &report.trace;
        if trace.records.is_empty() {
            return None;
        }
        let (mut facts, mut operations) = (evidence::facts(trace, failure.kind, &failure.oracle), Vec::new());
        if failure.kind == FailureKind::Linearizability {
            operations = report.history.as_deref().map_or_else(|| trace.operations.clone(), contradiction);
            facts = Some(ends_of(trace, &operations)).filter(|ends| !ends.is_empty()).unwrap_or(facts);
        } else if trace.group.is_some() && trace.world.group.is_none() {
            // A multi-Raft node has failed as a whole, so the records of the group that is shown are no evidence.
            facts = vec![Fact { place: trace.records.len() - 1, label: "the node breaks the rule" }];
        }
        let rule = rule_of(&failure.oracle);
        Some(Story { trace, failure, rule, facts, operations })
    }

    /// A rule, with the file that checks it in this run.
    fn as_checked(&self, rule: &Rule) -> Rule {
        let file = match rule.file.split('/').next() {
            Some("walk" | "lasting") if self.trace.group.is_some() => "groups/judge.rs",
            Some("oracle") if self.trace.is_of_subject => "rules/raft.rs",
            Some("walk") if self.trace.is_of_subject => "subject.rs",
            Some(_) | None => rule.file,
        };
        Rule { file, ..*rule }
    }

    /// The nodes that the facts name.
    fn members(&self) -> BTreeSet<u8> {
        let mut members = BTreeSet::new();
        for fact in &self.facts {
            let record = &self.trace.records[fact.place];
            members.extend(record.node);
            if let What::Sent { to, .. } | What::Received { from: to, .. } = &record.what {
                members.insert(*to);
            }
        }
        members
    }
}

/// The operations of a run's history that have no order.
fn contradiction(history: &str) -> Vec<u64> {
    let Ok((history, model)) = read_history(history) else { return Vec::new() };
    check(model, &history, Budget::default()).verdict.violation().map(operations_of).unwrap_or_default()
}

/// The operations of a counterexample. The one that shows the contradiction comes first.
fn operations_of(found: &Counterexample) -> Vec<u64> {
    let others = found.operations.iter().filter(|shown| Some(*shown) != found.earliest());
    found.earliest().into_iter().chain(others).map(|shown| shown.id.index() as u64).collect()
}

/// The end of the operation that has no place, which is the first one, and of the last one before it that contradicts it.
fn ends_of(trace: &Trace, operations: &[u64]) -> Vec<Fact> {
    let end = |wanted: &u64| {
        let is_it = |what: &What| matches!(what, What::Ended { operation, .. } if operation == wanted);
        trace.records.iter().position(|record| is_it(&record.what))
    };
    let mut places = operations.iter().filter_map(end);
    let Some(last) = places.next() else { return Vec::new() };
    let before = places.filter(|place| *place < last).max();
    let before = before.map(|place| Fact { place, label: "this was answered" });
    before.into_iter().chain([Fact { place: last, label: "and this answer fits no order" }]).collect()
}

/// For a terminal.
impl fmt::Display for Story<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Story { trace, failure, rule, facts, .. } = self;
        if let Some(rule) = rule {
            writeln!(f, "{}", rule.broken)?;
            writeln!(f, "  rule:  {} ({}; {})", rule.sentence, rule.source, self.as_checked(rule).path())?;
        }
        writeln!(f, "  found: {} [{}]\n", plain(&failure.what), failure.oracle)?;
        for Fact { place, label } in facts {
            writeln!(f, "  {label}:\n{}", trace.line(&trace.records[*place]))?;
        }
        // What is found at the end of a run may have happened long before.
        let end = facts.last().map_or(trace.records.len(), |fact| fact.place + 1);
        let members = self.members();
        let is_near = |place: &usize| {
            let record = &trace.records[*place];
            members.is_empty() || record.node.is_some_and(|node| members.contains(&node))
        };
        let mut last: Vec<usize> = (0..end).rev().filter(is_near).take(LAST_RECORDS).collect();
        last.reverse();
        let of = if members.is_empty() {
            String::new()
        } else {
            let members: Vec<u8> = members.iter().copied().collect();
            format!(" at {}", raft_sim_world::trace::names(&members))
        };
        writeln!(f, "\n  what happened{of} before")?;
        for place in last {
            writeln!(f, "{}", trace.line(&trace.records[place]))?;
        }
        Ok(())
    }
}
