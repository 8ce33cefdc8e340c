//! A committed entry is never replaced, and "if a log entry is committed in a given term, then that entry will be present in
//! the logs of the leaders for all higher-numbered terms" (Raft figure 3, §5.4).

use std::fmt::Display;

use raft_core::{Index, Term};

use super::Violated;

/// The entries that are known to be committed, in ascending order. There may be gaps. An `E` tells apart the entries that
/// different logs have at one index.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommittedLog<E>(Vec<Commit<E>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Commit<E> {
    index: Index,
    entry: E,
    /// The entry was committed in this term at the latest.
    term: Term,
}

impl<E> Default for CommittedLog<E> {
    fn default() -> Self {
        CommittedLog(Vec::new())
    }
}

impl<E: Copy + Eq> CommittedLog<E> {
    /// A log whose cluster was created with this entry, so that every leader must have it.
    pub fn beginning_with(index: Index, entry: E) -> Self {
        CommittedLog(vec![Commit { index, entry, term: Term(0) }])
    }

    /// Records that a server in `term` treats an entry as committed.
    ///
    /// # Errors
    /// Another entry was committed at that index.
    pub fn observe<N: Display>(
        &mut self,
        server: N,
        term: Term,
        index: Index,
        entry: E,
    ) -> Result<(), Violated<N>> {
        match self.find(index) {
            Err(place) => self.0.insert(place, Commit { index, entry, term }),
            Ok(place) if self.0[place].entry == entry => {}
            Ok(_) => {
                let what = format!("{server} commits entry {}, and another one was committed there", index.0);
                return Err(Violated { rule: "committed-never-lost", what, other: None });
            }
        }
        Ok(())
    }

    /// Checks the log of a new leader. `has` says whether that log has an entry. By log matching, the last entry that an
    /// earlier term has committed stands for all. An entry that a *later* term committed may be missing, because votes can take
    /// long to arrive.
    ///
    /// # Errors
    /// The leader lacks that entry.
    pub fn check_leader<N: Display>(
        &self,
        leader: N,
        term: Term,
        has: impl FnOnce(Index, E) -> bool,
    ) -> Result<(), Violated<N>> {
        let Some((index, _)) = self.last_before(term).filter(|(index, entry)| !has(*index, *entry)) else {
            return Ok(());
        };
        let what =
            format!("{leader} leads in term {} without the committed log through entry {}", term.0, index.0);
        Err(Violated { rule: "leader-completeness", what, other: None })
    }

    /// The entry that is committed at an index.
    pub fn get(&self, index: Index) -> Option<E> {
        self.find(index).ok().map(|place| self.0[place].entry)
    }

    /// All entries with their indexes.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (Index, E)> + ExactSizeIterator {
        self.0.iter().map(|commit| (commit.index, commit.entry))
    }

    /// The last entry that was committed in a term below `term`.
    pub fn last_before(&self, term: Term) -> Option<(Index, E)> {
        self.0.iter().rfind(|commit| commit.term < term).map(|commit| (commit.index, commit.entry))
    }

    /// The term in which the log was committed through an index.
    pub fn term_of_commit(&self, index: Index) -> Option<Term> {
        let (Ok(place) | Err(place)) = self.find(index);
        self.0.get(place).map(|commit| commit.term)
    }

    fn find(&self, index: Index) -> Result<usize, usize> {
        self.0.binary_search_by_key(&index, |commit| commit.index)
    }
}
