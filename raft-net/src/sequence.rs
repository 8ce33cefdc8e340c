//! Commands that are under way together, and still take effect in their order.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_core::Term;

/// Commands for [`Node::propose_next`](crate::Node::propose_next). It serves raft-kv, and is no part of the API.
///
/// The commands enter the log of one leader in one term, in their order, until one is refused. All later ones are
/// refused too. An entry is committed only with all entries before it (Raft §5.3), so after a command that had no
/// effect, no later one has any.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Sequence(Arc<Mutex<State>>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Empty,
    AppendedIn(Term),
    Ended,
}

impl Sequence {
    /// Whether the leader of this term may append the next command.
    pub(crate) fn goes_on_in(&self, term: Term) -> bool {
        let mut state = self.state();
        if *state == State::Empty {
            *state = State::AppendedIn(term);
        }
        *state == State::AppendedIn(term)
    }

    /// A command did not enter the log.
    pub(crate) fn end(&self) {
        *self.state() = State::Ended;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Between two terms of one leader, another one may have replaced the earlier commands.
    #[test]
    fn a_sequence_stays_in_the_term_of_its_first_command() {
        let sequence = Sequence::default();
        assert_eq!([3, 3, 5].map(|term| sequence.goes_on_in(Term(term))), [true, true, false]);
    }
}
