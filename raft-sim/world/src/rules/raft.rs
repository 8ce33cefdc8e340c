//! Checks the [facts](Fact) that a subject reports against the properties of Raft, which all simulations share.
//!
//! A subject may report only some kinds of fact. [`Fact`] says which of them belong together. No check reads the subject's
//! disk, whose format is unknown. Instead, each start is compared with what the earlier processes have promised.

mod fact;
#[cfg(test)]
mod tests;
mod view;

use std::collections::BTreeMap;

use raft_core::{Index, LogId, NodeId, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::invariants::{
    AppliedCommands, CommittedLog, KnownEntries, Leaders, Observed, Violated, Votes,
};
use xxhash_rust::xxh3::xxh3_64;

pub use self::fact::Fact;
use self::view::{Entry, Node};
pub(crate) use self::view::{Members, View};
use crate::trace::Role;

type Checked = Result<(), Violated<NodeId>>;

/// The history of a subject's cluster.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    leaders: Leaders<NodeId>,
    votes: Votes<NodeId>,
    entries: KnownEntries<NodeId>,
    committed: CommittedLog<Entry>,
    applied: AppliedCommands<NodeId>,
    promised: BTreeMap<NodeId, Promised>,
}

#[derive(Debug, Default)]
struct Promised {
    /// The term of its newest acknowledgement, and the highest index in that term.
    acknowledged: (u64, u64),
    /// The highest term that it has reached. A later leader may have shortened its log.
    term: u64,
}

impl Rules {
    /// A node reports a fact. The view does not show it yet.
    pub(crate) fn check(&mut self, node: usize, fact: &Fact<'_>, view: &View) -> Result<(), Breach> {
        self.observe(node, fact, view).map_err(|Violated { rule, what, other }| {
            let mut act = fact.act();
            act.other = other.map(|other| other.0).or(act.other);
            Breach::new(FailureKind::Invariant, rule, what).at(node).by(act)
        })
    }

    fn observe(&mut self, node: usize, fact: &Fact<'_>, view: &View) -> Checked {
        let (id, own) = (NodeId(node as u64 + 1), &view.nodes[node]);
        match *fact {
            Fact::Recovered { term, vote, last } => self.recovered(id, term, vote.map(NodeId), last),
            Fact::Role { role, term } => {
                let promised = self.promised.entry(id).or_default();
                promised.term = promised.term.max(term);
                if role == Role::Leader { self.leads(id, own, Term(term)) } else { Ok(()) }
            }
            Fact::Restored { index, term } => {
                let is_other = self.committed.get(Index(index)).is_some_and(|entry| entry.term != term);
                holds(!is_other, "committed-never-lost", || {
                    format!(
                        "{id} restores a snapshot through entry {index} of term {term}, and another entry was committed"
                    )
                })
            }
            Fact::Appended { index, term, content } => {
                self.appended(id, own, LogId { term: Term(term), index: Index(index) }, content)
            }
            Fact::Voted { term, candidate } => {
                let checked = self.votes.observe(id, Term(term), NodeId(candidate));
                if self.is_leader(Term(term), Some(NodeId(candidate))) { Ok(()) } else { checked }
            }
            Fact::Acknowledged { term, through } => {
                let promised = self.promised.entry(id).or_default();
                promised.acknowledged = promised.acknowledged.max((term, through));
                Ok(())
            }
            Fact::Committed { through } => {
                let mut new = own.log.range(own.commit + 1..).take_while(|(index, _)| **index <= through);
                new.try_for_each(|(index, entry)| {
                    self.committed.observe(id, Term(own.term.max(entry.term)), Index(*index), *entry)
                })
            }
            Fact::Applied { index, content } => {
                self.applied.observe(id, Index(own.applied), Index(index), xxh3_64(content))
            }
            Fact::Members { .. } => Ok(()),
            Fact::Read { id: request, index } => {
                let told = view.asked.get(&request).copied().unwrap_or(0);
                holds(index >= told, "stale-read", || {
                    format!(
                        "{id} answers a read at index {index}, and a client was told of entry {told} before the read came"
                    )
                })
            }
        }
    }

    fn leads(&mut self, id: NodeId, own: &Node, term: Term) -> Checked {
        self.leaders.observe(id, term)?;
        let reports_no_log = own.last() == 0;
        self.committed.check_leader(id, term, |index, entry| {
            reports_no_log || index.0 <= own.restored || own.log.get(&index.0) == Some(&entry)
        })
    }

    fn appended(&mut self, id: NodeId, own: &Node, entry: LogId, content: &[u8]) -> Checked {
        let index = entry.index.0;
        let previous =
            index.checked_sub(1).and_then(|before| own.log.get(&before)).map(|entry| Term(entry.term));
        // A sole voter may lead a term again if it crashed before anything of that term was durable.
        self.entries.forget_unshared(id, entry);
        self.entries.observe(id, entry, Observed { digest: xxh3_64(content), previous })?;
        holds(index > own.commit || !own.log.contains_key(&index), "committed-never-lost", || {
            format!("{id} replaces entry {index}, which it has committed")
        })
    }

    /// A server's term, vote and log are durable before it tells others of them (Raft figure 2).
    fn recovered(&mut self, id: NodeId, term: u64, vote: Option<NodeId>, last: u64) -> Checked {
        if let Some((Term(voted_in), candidate)) = self.votes.latest(id) {
            let is_kept = vote == Some(candidate) || self.is_leader(Term(term), vote);
            holds(term > voted_in || (term == voted_in && is_kept), "vote-durable", || {
                format!("{id} voted for {candidate} in term {voted_in}, and starts without that vote")
            })?;
        }
        let promised = self.promised.entry(id).or_default();
        let (said_in, through) = promised.acknowledged;
        holds(
            term >= said_in && (term.max(promised.term) > said_in || last >= through),
            "ack-durable",
            || {
                format!(
                    "{id} acknowledged entry {through} in term {said_in}, and starts in term {term} with a log through {last}"
                )
            },
        )
    }

    /// Some libraries keep the leader in the place of the vote, which is as safe: nobody else can win that term.
    fn is_leader(&self, term: Term, candidate: Option<NodeId>) -> bool {
        candidate.is_some() && candidate == self.leaders.of(term)
    }
}

fn holds(condition: bool, rule: &'static str, what: impl FnOnce() -> String) -> Checked {
    if condition { Ok(()) } else { Err(Violated { rule, what: what(), other: None }) }
}
