//! Commands that are under way together, and still take effect in their order.

use raft_core::Term;

/// The commands enter the log of one leader in one term, in their order, until one is refused. All later ones are
/// refused too. An entry is committed only with all entries before it (Raft §5.3), so after a command that had no
/// effect, no later one has any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sequence {
    /// It has no command yet.
    #[default]
    Empty,
    /// All its commands are in the log, with this term.
    AppendedIn(Term),
    /// A command did not enter the log.
    Ended,
}

impl Sequence {
    /// Whether the leader of this term may append the next command.
    pub(crate) fn goes_on_in(&mut self, term: Term) -> bool {
        if *self == Sequence::Empty {
            *self = Sequence::AppendedIn(term);
        }
        *self == Sequence::AppendedIn(term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Between two terms of one leader, another one may have replaced the earlier commands.
    #[test]
    fn a_sequence_stays_in_the_term_of_its_first_command() {
        let mut sequence = Sequence::default();
        assert_eq!([3, 3, 5].map(|term| sequence.goes_on_in(Term(term))), [true, true, false]);
    }
}
