//! The state machine of the whole node, whatever its type is.

use std::any::Any;

use raft_core::replica::erased::{
    AnyAnswer, AnyApplier, AnyCommand, AnyMachine, AnyQuery, AnyResponse, Erased,
};
use raft_core::replica::{DetachError, Replica};
use raft_sim_world::subject::Io;

/// The replica of a process, and what applies its commands.
pub type Detached = Result<(Replica<Erased>, AnyApplier), DetachError>;

/// Starts the replica of a process, and opens the store of its state machine.
pub type Detach<'a> = Box<dyn FnOnce(AnyMachine) -> Detached + 'a>;

/// Makes the state machine of each process, and translates between it and the bytes of the clients' [`Operations`](crate::Operations).
pub trait Service {
    /// Calls `detach` with the state machine of a process that starts.
    ///
    /// # Errors
    /// That of the call.
    fn open(&self, io: &mut Io<'_>, detach: Detach<'_>) -> Detached;
    /// The command in these bytes.
    fn command(&self, bytes: Vec<u8>) -> AnyCommand;
    /// The query in these bytes.
    fn query(&self, bytes: Vec<u8>) -> AnyQuery;
    /// The bytes of a response.
    fn response(&self, response: AnyResponse) -> Vec<u8>;
    /// The bytes of an answer.
    fn answer(&self, answer: AnyAnswer) -> Vec<u8>;
    /// The state machine of a machine has done some work.
    fn news(&self, machine: u64, state: &mut dyn Any) -> News;
}

/// What a state machine has done since it was last asked.
#[derive(Default)]
pub struct News {
    /// The index of each command, and bytes that must be equal on all machines.
    pub applied: Vec<(u64, Vec<u8>)>,
    /// What its store has synced, if the machine keeps that for it.
    pub durable: Option<Vec<u8>>,
}
