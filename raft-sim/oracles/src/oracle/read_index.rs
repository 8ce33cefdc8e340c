//! "The leader saves its current commit index in a local variable readIndex ... and must ensure that it has not been
//! superseded by a newer leader of which it is unaware" (thesis §6.4).
//!
//! Every answer to a question covers all entries that were committed when the question was first sent. A leader that committed an
//! entry of its own term, and was confirmed after the question, has all of them.

use raft_core::Index;
use raft_core::message::{Envelope, ReadIndex, ReadIndexAnswer};

use super::ghost::Ghost;
use super::{Failure, holds};

/// A follower sends a read-index question.
pub(crate) fn note_question(ghost: &mut Ghost, envelope: &Envelope, question: &ReadIndex) {
    let end = ghost.committed.end();
    ghost.questions.entry((envelope.from, envelope.from_boot, question.round)).or_insert(end);
}

/// A leader answers a read-index question.
pub(crate) fn check_answer(
    ghost: &Ghost,
    envelope: &Envelope,
    answer: &ReadIndexAnswer,
) -> Result<(), Failure> {
    let question = (envelope.to, envelope.to_boot, answer.round);
    let due = ghost.questions.get(&question).copied().unwrap_or(Index(0));
    holds(answer.index >= due, "read-index", || {
        let (from, ReadIndexAnswer { term, index, .. }) = (envelope.from, answer);
        format!("{from} in {term} answers a read with {index}; {due} was committed when asked")
    })
}
