//! The state machines of the groups, and where they come from.

use raft_core::replica::StateMachine;
use raft_core::replica::store::StoreError;
use raft_groups::Seat;

/// Any state machine that can move between threads, with its values.
pub trait Machine:
    StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static
{
}

impl<S> Machine for S where
    S: StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static
{
}

/// Makes the state of each replica. Its methods may block.
///
/// For states in memory, a closure is enough: `|_: &Seat| Counter(0)`.
pub trait States<S>: Send + Sync + 'static {
    /// The empty state of a replica that starts, or its store. Name a store by the group and the member of the seat.
    ///
    /// # Errors
    /// That replica stops.
    fn open(&self, seat: &Seat) -> Result<S, StoreError>;

    /// Removes the store of a removed replica durably. It may be missing.
    ///
    /// # Errors
    /// The removal fails. This is called again at the next removal or start.
    fn remove(&self, seat: &Seat) -> Result<(), StoreError>;
}

impl<S, F: Fn(&Seat) -> S + Send + Sync + 'static> States<S> for F {
    fn open(&self, seat: &Seat) -> Result<S, StoreError> {
        Ok(self(seat))
    }

    fn remove(&self, _: &Seat) -> Result<(), StoreError> {
        Ok(())
    }
}
