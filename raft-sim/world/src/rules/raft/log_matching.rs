//! If two logs have an entry with the same index and term, they are the same through that entry (Raft figure 3).

use std::collections::BTreeMap;

use raft_sim_oracles::failure::Breach;

use super::view::Entry;
use super::{Fact, Rule, View, contradicts};

/// By index and term.
#[derive(Debug, Default)]
pub(super) struct Entries(BTreeMap<(u64, u64), Known>);

#[derive(Clone, Copy, Debug)]
struct Known {
    entry: Entry,
    /// The term of the entry before it, if a log showed that.
    previous: Option<u64>,
    /// The nodes that have had it, as bits.
    nodes: u16,
}

impl Rule for Entries {
    fn check(&mut self, node: usize, fact: &Fact<'_>, view: &View) -> Result<(), Breach> {
        let Fact::Appended { index, term, content } = *fact else { return Ok(()) };
        let previous = index.checked_sub(1).and_then(|before| view.nodes[node].log.get(&before));
        let own = Known {
            entry: Entry::new(term, content),
            previous: previous.map(|entry| entry.term),
            nodes: 1 << node,
        };
        let known = self.0.entry((index, term)).or_insert(own);
        // A sole voter may lead a term again if it crashed before anything of that term was durable.
        if known.nodes == own.nodes {
            *known = own;
        }
        let follows_another = known.previous.zip(own.previous).is_some_and(|(one, other)| one != other);
        if known.entry != own.entry || follows_another {
            let other = (known.nodes & !own.nodes).trailing_zeros() as usize;
            let does = format!("and n{} differ through entry {index} of term {term}", other + 1);
            return contradicts("log-matching", (node, other), &does);
        }
        (known.previous, known.nodes) = (known.previous.or(own.previous), known.nodes | own.nodes);
        Ok(())
    }
}
