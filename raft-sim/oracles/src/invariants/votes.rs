//! "Each server will vote for at most one candidate in a given term" (Raft §5.2).

use std::collections::BTreeMap;
use std::fmt::Display;

use raft_core::Term;

use super::Violated;

/// The candidate of each voter in each term.
#[derive(Clone, Debug)]
pub struct Votes<N>(BTreeMap<(N, Term), N>);

impl<N> Default for Votes<N> {
    fn default() -> Self {
        Votes(BTreeMap::new())
    }
}

impl<N: Copy + Ord + Display> Votes<N> {
    /// Records a vote. A candidate that requests votes votes for itself.
    ///
    /// # Errors
    /// The voter has voted for another candidate in that term. Its first vote stays in the record.
    pub fn observe(&mut self, voter: N, term: Term, candidate: N) -> Result<(), Violated<N>> {
        let first = *self.0.entry((voter, term)).or_insert(candidate);
        if first == candidate {
            return Ok(());
        }
        let what = format!("{voter} votes for {first} and {candidate} in term {}", term.0);
        Err(Violated { rule: "vote-once", what, other: None })
    }

    /// The candidate of a voter in a term.
    pub fn of(&self, voter: N, term: Term) -> Option<N> {
        self.0.get(&(voter, term)).copied()
    }

    /// The last term in which a server has voted, and its candidate.
    pub fn latest(&self, voter: N) -> Option<(Term, N)> {
        let ((_, term), candidate) = self.0.range((voter, Term(0))..=(voter, Term::MAX)).next_back()?;
        Some((*term, *candidate))
    }

    /// Forgets the votes that a rollback of a disk excuses. `is_excused` gets the voter, the term and the candidate.
    pub fn forget(&mut self, is_excused: impl Fn(N, Term, N) -> bool) {
        self.0.retain(|(voter, term), candidate| !is_excused(*voter, *term, *candidate));
    }
}
