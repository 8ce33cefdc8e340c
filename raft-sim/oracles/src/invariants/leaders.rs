//! "At most one leader can be elected in a given term" (Raft figure 3).

use std::collections::BTreeMap;
use std::fmt::Display;

use raft_core::Term;

use super::Violated;

/// The leader of each term that has had one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Leaders<N>(BTreeMap<Term, N>);

impl<N> Default for Leaders<N> {
    fn default() -> Self {
        Leaders(BTreeMap::new())
    }
}

impl<N: Copy + Eq + Display> Leaders<N> {
    /// Records that a server leads in a term.
    ///
    /// # Errors
    /// Another server has led in that term.
    pub fn observe(&mut self, server: N, term: Term) -> Result<(), Violated<N>> {
        let first = *self.0.entry(term).or_insert(server);
        if first == server {
            return Ok(());
        }
        let what = format!("{server} leads in term {}, as {first} did", term.0);
        Err(Violated { rule: "election-safety", what, other: Some(first) })
    }

    /// The leader of a term.
    pub fn of(&self, term: Term) -> Option<N> {
        self.0.get(&term).copied()
    }

    /// All terms with their leaders, in ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (Term, N)> + ExactSizeIterator {
        self.0.iter().map(|(term, leader)| (*term, *leader))
    }

    /// Gives each leader another name.
    pub fn rename(&mut self, name: impl Fn(N) -> N) {
        self.0.values_mut().for_each(|leader| *leader = name(*leader));
    }
}
