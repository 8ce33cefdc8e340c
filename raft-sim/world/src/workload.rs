//! The operations of clients, and their answers.

pub mod kv;

use raft_core::replica::StateMachine;
use raft_sim_oracles::failure::Failure;

use crate::choices::Draw;
use crate::machine::Machine;

/// One operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask<C, Q> {
    /// Changes the state.
    Command(C),
    /// Reads the state, linearizably.
    Query(Q),
}

/// The operation of a state machine's client.
pub type AskOf<S> = Ask<<S as StateMachine>::Command, <S as StateMachine>::Query>;

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer<R, A> {
    /// To a command.
    Response(R),
    /// To a query.
    Answer(A),
}

/// The answer that a state machine's client gets.
pub type AnswerOf<S> = Answer<<S as StateMachine>::Response, <S as StateMachine>::Answer>;

/// Identifies an operation in the history.
pub type OperationHandle = u64;

/// When something happened at a client: virtual time, and the number of the event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct At {
    /// Microseconds of virtual time.
    pub time: u64,
    /// Orders the events of one time.
    pub sequence: u64,
}

/// Facts about a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Witnessed {
    /// Reads that returned a value written by another client.
    pub reads_of_others: u64,
}

/// The clients' side of a run.
pub trait Workload<S: Machine>: Clone {
    /// A client's next operation.
    fn ask(&mut self, draw: &mut Draw<'_>, client: u32) -> AskOf<S>;

    /// After the healing, a client's closing operations by number, from 0; none after the last one. The simulator repeats each
    /// operation until it is answered, so they should include a read of everything.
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

    /// Checks the history after the run. `is_whole` is false if the run had no healing, and so no closing operations.
    ///
    /// # Errors
    /// The history is wrong, or proves nothing.
    fn verdict(&self, is_whole: bool) -> Result<Witnessed, Failure>;
}
