//! The operations that simulated clients send, and the answers that they receive.

pub mod kv;

use raft_core::replica::StateMachine;
use raft_sim_oracles::failure::Failure;

use crate::choices::Draw;
use crate::machine::Machine;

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

/// When something happened at a client: virtual time, and the number of the event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct At {
    /// Microseconds of virtual time.
    pub time: u64,
    /// Orders events that have the same `time`.
    pub sequence: u64,
}

/// Statistics of a history that passed its check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Witnessed {
    /// Reads that returned a value written by another client.
    pub reads_of_others: u64,
}

/// The clients of a run: generates their operations, records the outcomes, and checks the resulting history.
pub trait Workload<S: Machine>: Clone {
    /// A client's next operation.
    fn ask(&mut self, draw: &mut Draw<'_>, client: u32) -> AskOf<S>;

    /// Returns a client's final operations, which it sends after the faults have ended. They are numbered from 0, and
    /// `None` ends the list. The simulator retries each one until it is answered, so they should include a read of the
    /// entire state.
    fn closing(&mut self, draw: &mut Draw<'_>, client: u32, clients: u32, step: u32) -> Option<AskOf<S>>;

    /// A process sends an operation for the first time.
    fn invoked(&mut self, process: u64, ask: &AskOf<S>, at: At) -> OperationHandle;

    /// The operation was answered.
    fn answered(&mut self, operation: OperationHandle, answer: &AnswerOf<S>, at: At);

    /// The operation had no effect, and never will.
    fn failed(&mut self, operation: OperationHandle);

    /// The operation may take effect at any time, or never. The process sends no more operations.
    fn unknown(&mut self, operation: OperationHandle);

    /// Commands were applied on a node. `states` has the state of each node that runs, this one included.
    ///
    /// # Errors
    /// The states break a rule.
    fn applied<'a>(
        &mut self,
        _node: usize,
        _states: impl Iterator<Item = (usize, &'a mut S)>,
    ) -> Result<(), Failure>
    where
        S: 'a,
    {
        Ok(())
    }

    /// The run failed. Returns the reason behind the failure, if the clients' side knows more of it.
    fn explain(&self, failure: Failure) -> Failure {
        failure
    }

    /// The key that an operation is about, if the state machine has keys, and the operation in words; with the answer, if there is one.
    fn words(&self, ask: &AskOf<S>, answer: Option<&AnswerOf<S>>) -> (Option<String>, String) {
        let asked = match ask {
            Ask::Command(command) => format!("{command:?}"),
            Ask::Query(query) => format!("{query:?}"),
        };
        let text = match answer {
            None => asked,
            Some(Answer::Response(response)) => format!("{asked} -> {response:?}"),
            Some(Answer::Answer(answer)) => format!("{asked} -> {answer:?}"),
        };
        (None, text)
    }

    /// The history so far, in the format that `raft-sim check` reads, if there is one.
    fn history(&self) -> Option<String> {
        None
    }

    /// Checks the history after the run. `is_whole` is false if the run ended before the cluster was healed, and
    /// therefore had no final operations.
    ///
    /// # Errors
    /// If the history is wrong, or proves nothing.
    fn verdict(&self, is_whole: bool) -> Result<Witnessed, Failure>;
}
