//! The operations that simulated clients send, and the answers that they receive.

use raft_core::replica::StateMachine;

use crate::world::Answered;

/// An operation that a client sends: a command or a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask<C, Q> {
    /// Changes the state.
    Command(C),
    /// Reads the state, linearizably.
    Query(Q),
}

/// The [`Ask`] type for the state machine `S`.
pub type AskOf<S> = Ask<<S as StateMachine>::Command, <S as StateMachine>::Query>;

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer<R, A> {
    /// The response to a command.
    Response(R),
    /// The answer to a query.
    Answer(A),
}

/// The [`Answer`] type for the state machine `S`.
pub type AnswerOf<S> = Answer<<S as StateMachine>::Response, <S as StateMachine>::Answer>;

/// Identifies an operation in the history.
pub type OperationHandle = u64;

impl<R: Clone + 'static, A: Clone + 'static> Answer<R, A> {
    /// What a process has answered to a command or a query.
    #[doc(hidden)]
    #[allow(clippy::wildcard_enum_match_arm, reason = "the other answers are to other calls")]
    #[must_use]
    pub fn opened(answer: Answered) -> Answer<R, A> {
        match answer {
            Answered::Node(raft_node::Answer::Response(response)) => Answer::Response(response.open()),
            Answered::Node(raft_node::Answer::Answer(answer)) => Answer::Answer(answer.open()),
            Answered::Subject(answer) => *answer.downcast().expect("the clients of a subject use its store"),
            _ => unreachable!("a command ends with a response, and a query with an answer"),
        }
    }
}
