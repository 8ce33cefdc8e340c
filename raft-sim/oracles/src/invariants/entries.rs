//! "If two logs contain an entry with the same index and term, then the logs are identical in all entries up through the given
//! index" (Raft figure 3). The check goes entry by entry: an index and a term determine one content and one predecessor.

use std::collections::BTreeMap;
use std::fmt::Display;

use raft_core::{Index, LogId, Term};

use super::Violated;

/// Every entry that any server has had.
#[derive(Clone, Debug)]
pub struct KnownEntries<N>(BTreeMap<LogId, Known<N>>);

/// What an observer knows about an entry, apart from its index and term.
#[derive(Clone, Copy, Debug)]
pub struct Observed {
    /// A hash of its content.
    pub digest: u64,
    /// The term of the entry before it, if the log shows that entry.
    pub previous: Option<Term>,
}

#[derive(Clone, Debug)]
struct Known<N> {
    entry: Observed,
    /// The first two servers that have had it.
    first: N,
    second: Option<N>,
}

impl<N> Default for KnownEntries<N> {
    fn default() -> Self {
        KnownEntries(BTreeMap::new())
    }
}

impl<N: Copy + Eq + Display> KnownEntries<N> {
    /// Records that a server has an entry.
    ///
    /// # Errors
    /// An entry with the same index and term had another content or another predecessor.
    pub fn observe(&mut self, server: N, id: LogId, entry: Observed) -> Result<(), Violated<N>> {
        let known = self.0.entry(id).or_insert(Known { entry, first: server, second: None });
        let is_first = known.first == server;
        let follows_another = known.entry.previous.zip(entry.previous).is_some_and(|(old, new)| old != new);
        if known.entry.digest != entry.digest || follows_another {
            let other = if is_first { known.second } else { Some(known.first) };
            let whose = other.map_or("its own earlier log".to_owned(), |other| other.to_string());
            let what =
                format!("{server} and {whose} differ through entry {} of term {}", id.index.0, id.term.0);
            return Err(Violated { rule: "log-matching", what, other });
        }
        known.entry.previous = known.entry.previous.or(entry.previous);
        known.second = known.second.or((!is_first).then_some(server));
        Ok(())
    }

    /// Forgets an entry if only this server has had it.
    pub fn forget_unshared(&mut self, server: N, id: LogId) {
        if self.0.get(&id).is_some_and(|known| known.first == server && known.second.is_none()) {
            self.0.remove(&id);
        }
    }

    /// The entry with this index and term.
    pub fn get(&self, id: LogId) -> Option<Observed> {
        self.0.get(&id).map(|known| known.entry)
    }

    /// The lowest index with an entry of this term.
    pub fn first_of(&self, term: Term) -> Option<Index> {
        let (id, _) = self.0.range(LogId { term, index: Index(0) }..).next()?;
        (id.term == term).then_some(id.index)
    }
}
