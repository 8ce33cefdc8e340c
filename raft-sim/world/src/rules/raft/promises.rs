//! A server votes once in a term, and its term, its vote and its log are durable before it tells of them (Raft figure 2).
//!
//! The rule does not read the disk, whose format it does not know. It compares each start with what earlier processes promised.

use std::collections::BTreeMap;

use raft_sim_oracles::failure::Breach;

use super::{Fact, Rule, View, broken};
use crate::trace::Role;

#[derive(Debug, Default)]
pub(super) struct Promises {
    /// By node.
    nodes: BTreeMap<usize, Promised>,
    /// By term. Some libraries keep the leader in the place of the vote, which is as safe: nobody else can win that term.
    leaders: BTreeMap<u64, u64>,
}

#[derive(Debug, Default)]
struct Promised {
    /// By term: the candidate.
    votes: BTreeMap<u64, u64>,
    /// The term of its newest acknowledgement, and the highest index in that term.
    acknowledged: (u64, u64),
    /// The highest term that it has reached. A later leader may have shortened its log.
    term: u64,
}

impl Rule for Promises {
    fn check(&mut self, node: usize, fact: &Fact<'_>, _: &View) -> Result<(), Breach> {
        let own = self.nodes.entry(node).or_default();
        match *fact {
            Fact::Role { role, term } => {
                own.term = own.term.max(term);
                if role == Role::Leader {
                    self.leaders.insert(term, node as u64 + 1);
                }
            }
            Fact::Acknowledged { term, through } => own.acknowledged = own.acknowledged.max((term, through)),
            Fact::Voted { term, candidate } => {
                let first = *own.votes.entry(term).or_insert(candidate);
                if first != candidate && self.leaders.get(&term) != Some(&candidate) {
                    let does = format!("votes for n{first} and n{candidate} in term {term}");
                    return broken("vote-once", node, &does);
                }
            }
            Fact::Recovered { term, vote, last } => {
                let is_for_leader = vote.is_some() && vote.as_ref() == self.leaders.get(&term);
                if let Some((voted_in, candidate)) = own.votes.last_key_value()
                    && (term < *voted_in || (term == *voted_in && vote != Some(*candidate) && !is_for_leader))
                {
                    let does =
                        format!("voted for n{candidate} in term {voted_in}, and starts without that vote");
                    return broken("vote-durable", node, &does);
                }
                let (said_in, through) = own.acknowledged;
                if term < said_in || (term.max(own.term) == said_in && last < through) {
                    let does = format!(
                        "acknowledged entry {through} in term {said_in}, and starts in term {term} with a log through {last}"
                    );
                    return broken("ack-durable", node, &does);
                }
            }
            _ => {}
        }
        Ok(())
    }
}
