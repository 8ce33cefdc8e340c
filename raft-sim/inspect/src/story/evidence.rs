//! Finds the two facts that contradict each other: what a server did, and what happened before that forbids it.

#![allow(clippy::wildcard_enum_match_arm, reason = "a fact is of one kind among many")]

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::trace::{DiskAction, Facts, Record, Role, Trace, What};
use serde::Serialize;

/// A record of the trace that is evidence of the failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Fact {
    /// The index of the record in the trace.
    pub place: usize,
    /// The role that the record plays in the contradiction.
    pub label: &'static str,
}

/// The facts behind a failure: the earlier one, if there is one in the records, and the later one.
pub(super) fn facts(trace: &Trace, kind: FailureKind, oracle: &str) -> Vec<Fact> {
    let Some(end) = trace.records.len().checked_sub(1).filter(|_| kind != FailureKind::Undecided) else {
        return Vec::new();
    };
    let is_act = |record: &Record| match record.what {
        What::Note { about, .. } => about == "read",
        What::Lost { .. } => false,
        _ => record.node.is_some(),
    };
    let event = trace.records[end].event;
    let last_act = trace.records[..end].iter().rposition(is_act);
    // That something did not happen, and what is found at the end of a run, is no single act.
    let is_act = |place: &usize| trace.records[*place].event == event && kind != FailureKind::Liveness;
    let Some(later) = last_act.filter(is_act) else {
        return progress(trace, end);
    };
    let search = Search { trace, later };
    let (label, earlier) = search.earlier(oracle);
    let earlier = earlier.map(|place| Fact { place, label });
    let label = match (&earlier, oracle) {
        (None, _) => "this happened",
        (Some(_), "election-safety" | "paper-election") => "and this is how it leads",
        (Some(_), "panic") => "the last thing before the panic",
        (Some(_), _) => "and yet",
    };
    earlier.into_iter().chain([Fact { place: later, label }]).collect()
}

/// A run that makes no progress: the last thing that was committed, and the end. A run of multi-Raft goes on after a known defect,
/// so its note stands for the end.
fn progress(trace: &Trace, end: usize) -> Vec<Fact> {
    let is_defect = |record: &Record| matches!(record.what, What::Note { about: "known defect", .. });
    let end = trace.world.known_defect.and_then(|_| trace.records.iter().position(is_defect)).unwrap_or(end);
    let commits = |record: &Record| matches!(record.what, What::Committed { .. });
    let last = trace.records[..end].iter().rposition(commits);
    let last = last.map(|place| Fact { place, label: "the last progress" });
    last.into_iter().chain([Fact { place: end, label: "and still" }]).collect()
}

struct Search<'a> {
    trace: &'a Trace,
    /// The later fact.
    later: usize,
}

impl Search<'_> {
    /// What forbids the later fact.
    fn earlier(&self, oracle: &str) -> (&'static str, Option<usize>) {
        let act = &self.trace.records[self.later];
        let facts = match &act.what {
            What::Sent { facts, .. } => *facts,
            _ => Facts::default(),
        };
        let term = facts.term;
        match oracle {
            "election-safety" | "paper-election" => {
                let rival = self.before(false, |what| {
                    matches!(what, What::Role { role: Role::Leader, term: of, .. } if Some(*of) == term)
                });
                let vote = || self.before(true, |what| self.is_vote(what, term));
                match rival {
                    Some(rival) => ("the term had a leader", Some(rival)),
                    None => ("the last vote that it counted", vote()),
                }
            }
            "vote-once" => ("its first vote", self.before(true, |what| matches!(what, What::Voted { .. }))),
            "vote-durable" => ("the last thing on its disk", self.before(true, is_sync)),
            "vote-up-to-date" => ("the log of the candidate", self.request(&act.what, term)),
            "ack-durable" | "committed-never-lost" | "apply-order" => {
                ("what it has on disk", self.before(true, |what| matches!(what, What::Durable { .. })))
            }
            "commit-quorum" => {
                let commit = facts.commit.or(match act.what {
                    What::Committed { through } => Some(through),
                    What::Applied { index, .. } => Some(index),
                    _ => None,
                });
                ("where the entry came from", self.before(true, |what| appends(what, commit)))
            }
            "state-machine-safety" | "state-digest" | "deterministic-apply" => {
                let What::Applied { index, .. } = act.what else { return ("before", None) };
                let is_same =
                    |what: &What| matches!(what, What::Applied { index: other, .. } if *other == index);
                match self.before(false, is_same) {
                    Some(other) => ("another server did this", Some(other)),
                    None => ("it did this before", self.before(true, is_same)),
                }
            }
            "log-matching" => {
                let index = facts.index.map(|index| index + facts.count.unwrap_or(0));
                ("another log", self.before(false, |what| appends(what, index)))
            }
            "leader-completeness" | "stale-read" | "read-round" | "read-index" | "lease" => {
                let commits = |what: &What| matches!(what, What::Committed { .. });
                ("what others had committed", self.before(false, commits))
            }
            "monotonic" => {
                ("what it said before", self.before(true, |what| matches!(what, What::Sent { .. })))
            }
            "configuration" => {
                ("its members", self.before(true, |what| matches!(what, What::Members { .. })))
            }
            "paper-term" | "paper-vote" | "paper-log" | "paper-commit" => (
                "the last message that it took",
                self.before(true, |what| matches!(what, What::Received { .. })),
            ),
            "abstaining" => ("its damage", self.before(true, |what| matches!(what, What::Abstains { .. }))),
            // Nothing in Raft forbids what an invariant of the user forbids.
            _ if super::rule_of(oracle).is_none() => ("before", None),
            _ => {
                let is_change = |what: &What| {
                    matches!(what, What::Role { .. } | What::Committed { .. } | What::Recovered { .. })
                };
                ("before", self.before(true, is_change))
            }
        }
    }

    /// The last record before the later fact that is of the same node, or of another one.
    fn before(&self, is_same_node: bool, is_it: impl Fn(&What) -> bool) -> Option<usize> {
        let node = self.trace.records[self.later].node;
        let fits = |record: &Record| {
            record.node.is_some() && (record.node == node) == is_same_node && is_it(&record.what)
        };
        self.trace.records[..self.later].iter().rposition(fits)
    }

    /// A vote that arrived.
    fn is_vote(&self, what: &What, term: Option<u64>) -> bool {
        let What::Received { message, .. } = what else { return false };
        let facts = self.trace.sent(*message).map(|(_, facts)| *facts);
        facts.is_some_and(|facts| facts.name == "VoteAnswer" && facts.yes == Some(true) && facts.term == term)
    }

    /// The request that a vote answers.
    fn request(&self, vote: &What, term: Option<u64>) -> Option<usize> {
        let What::Sent { to: candidate, .. } = vote else { return None };
        let is_it = |record: &Record| {
            let What::Sent { facts, .. } = &record.what else { return false };
            record.node == Some(*candidate) && facts.name == "RequestVote" && facts.term == term
        };
        self.trace.records[..self.later].iter().rposition(is_it)
    }
}

/// Whether the entry with this index is appended.
fn appends(what: &What, index: Option<u64>) -> bool {
    let What::Appended { from, through, .. } = what else { return false };
    index.is_some_and(|index| (*from..=*through).contains(&index))
}

fn is_sync(what: &What) -> bool {
    matches!(what, What::Disk { action: DiskAction::Sync, failed: false, .. })
}
