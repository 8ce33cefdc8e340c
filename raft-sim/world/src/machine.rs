//! The state machines that the simulator can run, and their snapshots in memory.

pub(crate) mod notes;

use std::fmt::Debug;

use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError};

/// A state machine that the simulator can run.
///
/// This trait is implemented automatically if the state machine can be cloned, its commands and answers can be printed,
/// and its answers can be compared. It is enough to add `#[derive(Clone, Debug, PartialEq)]` to your types. They must
/// also be `Send`, as in a real node, because the simulator runs that node.
pub trait Machine:
    StateMachine<
        Command: Debug + Send,
        Response: Debug + PartialEq + Send,
        Query: Debug + Send,
        Answer: Clone + Debug + PartialEq + Send,
        Image: Debug,
    > + Clone
    + Debug
    + Send
    + 'static
{
}

impl<S> Machine for S where
    S: StateMachine<
            Command: Debug + Send,
            Response: Debug + PartialEq + Send,
            Query: Debug + Send,
            Answer: Clone + Debug + PartialEq + Send,
            Image: Debug,
        > + Clone
        + Debug
        + Send
        + 'static
{
}

/// What a state writes into its snapshot.
pub(crate) fn snapshot_of<S: StateMachine>(machine: &S) -> Vec<u8> {
    let mut bytes = Written(Vec::new());
    S::write(&machine.freeze(), &mut bytes);
    bytes.0
}

/// The bytes of a snapshot so far.
#[doc(hidden)]
pub struct Written(pub Vec<u8>);

impl Sink for Written {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }
}

/// The rest of the bytes of a snapshot.
#[doc(hidden)]
pub struct Unread<'a>(pub &'a [u8]);

impl Source for Unread<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let (now, rest) = self.0.split_at(buffer.len().min(self.0.len()));
        buffer[..now.len()].copy_from_slice(now);
        self.0 = rest;
        Ok(now.len())
    }
}
