//! A server votes once in a term, and its term, its vote and its log are durable before it tells of them (Raft figure 2).
//!
//! The rule does not read the disk, whose format it does not know. It compares each start with what earlier processes promised.

use std::collections::BTreeMap;

use super::{Fact, Rule, View, broken};
use crate::failure::Breach;

/// By node.
#[derive(Debug, Default)]
pub(super) struct Promises(BTreeMap<usize, Promised>);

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
        let own = self.0.entry(node).or_default();
        match *fact {
            Fact::Role { term, .. } => own.term = own.term.max(term),
            Fact::Acknowledged { term, through } => own.acknowledged = own.acknowledged.max((term, through)),
            Fact::Voted { term, candidate } => {
                let first = *own.votes.entry(term).or_insert(candidate);
                if first != candidate {
                    return broken(
                        "vote-once",
                        node,
                        &format!("votes for n{first} and n{candidate} in term {term}"),
                    );
                }
            }
            Fact::Recovered { term, vote, last } => {
                if let Some((voted_in, candidate)) = own.votes.last_key_value()
                    && (term < *voted_in || (term == *voted_in && vote != Some(*candidate)))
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
