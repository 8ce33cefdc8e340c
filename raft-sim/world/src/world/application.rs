//! A user's state machine and clients, as a walk sees them.

use std::any::Any;

use raft_core::Index;
use raft_core::replica::erased::AnyMachine;
use raft_node::{Answer, Ask};
use raft_sim_oracles::failure::{Breach, Failure};

use crate::draw::Draw;

/// The state machine, the clients and the invariants of a user, for one cluster. All times are microseconds of virtual time.
pub trait Application {
    /// Creates the state machine of a process that starts on this machine.
    fn state_machine(&self, node: usize) -> AnyMachine;

    /// Whether that state machine keeps its state on disk.
    fn has_store(&self) -> bool;

    /// Lets an idle client begin its next operation, which gets the number `id`. None if no client has anything to do.
    fn begin(&mut self, draw: &mut Draw<'_>, now: u64, id: u64, wish: Wish) -> Option<Ask>;

    /// The length of an open command in bytes, if the application knows it.
    fn length(&self, _id: u64) -> Option<u64> {
        None
    }

    /// The client of an open operation, and that operation in words.
    fn describe(&self, id: u64) -> (u32, String);

    /// The key that an open operation is about, if the state machine has keys.
    fn key(&self, _id: u64) -> Option<String> {
        None
    }

    /// Ends an operation. If `is_traced`, returns the operation and its answer in words.
    fn end(&mut self, now: u64, id: u64, result: Result<Answered, Failed>, is_traced: bool) -> String;

    /// The state machine of a node has started, or has done some work.
    ///
    /// # Errors
    /// An invariant does not hold.
    fn worked(&mut self, node: usize, state: &mut dyn Any) -> Result<(), Failure>;

    /// The index and the value of each write that was first applied since the last call. None if the state machine has no such values.
    fn take_applied(&mut self) -> Option<Vec<(u64, i64)>> {
        None
    }

    /// The process of a node has ended.
    fn crashed(&mut self, _node: usize) {}

    /// From now on, the clients send only their final operations.
    fn begin_closing(&mut self);

    /// Whether all final operations were answered.
    fn is_closed(&self) -> bool;

    /// The operations so far, if they have a form that `raft-sim check` reads.
    fn history(&self) -> Option<String> {
        None
    }

    /// If there is no such form: the operations that show why the history is wrong, first the one that fits nowhere.
    fn wrong_operations(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Checks the history of the clients, and the state machine itself.
    ///
    /// # Errors
    /// What is wrong.
    fn verdict(&self) -> Result<(), Failure>;

    /// The mistake of the state machine that has caused a failure, or else that failure itself.
    fn explain(&self, breach: &Breach) -> Breach {
        breach.clone()
    }
}

/// How an operation has ended without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failed {
    /// It has no effect.
    Refused,
    /// It may take effect at any time, or never.
    Unknown,
}

/// The operation that the load would like. A user's clients decide for themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wish {
    Any,
    /// A command of at least this many bytes.
    Write(u64),
    Read,
}

/// How a call has ended with an answer.
pub enum Answered {
    Node(Answer),
    /// A subject has answered from its key-value store, with an `AnswerOf<Kv>`.
    Subject(Box<dyn Any>),
    /// A feed has no page. It names the first index that its node still has, unless that node was removed.
    NoPage(Option<Index>),
}
