//! The state machines of the groups, and where they come from.

use raft_core::replica::StateMachine;
use raft_core::replica::store::StoreError;
use raft_groups::Seat;

/// A state machine that can be sent between threads, as can its commands, queries and their results. It is implemented
/// automatically.
pub trait Machine:
    StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static
{
}

impl<S> Machine for S where
    S: StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static
{
}

/// Creates and removes the state of each replica. The methods may block.
///
/// For in-memory state, pass a closure such as `|_: &Seat| Plain(Counter::default())`, as the [crate's
/// example](crate#example) does. For on-disk state, implement this trait to open and delete one store (the state
/// machine's database) for each [`Seat`].
///
/// The node does not keep a store open if the process would have fewer than 64 file descriptors left. If a method of
/// this trait or of the state machine never returns, `restart` and `force_remove` of that replica wait too.
pub trait States<S>: Send + Sync + 'static {
    /// Returns the empty state of a starting replica, or opens its store. Name a store after both the group and the
    /// member in `seat`, because a node that joins a group again gets a new replica.
    ///
    /// # Errors
    /// An error stops this replica only.
    fn open(&self, seat: &Seat) -> Result<S, StoreError>;

    /// Durably deletes the store of a removed replica. The store may not exist.
    ///
    /// # Errors
    /// After an error, the node calls this method again at the next removal or start.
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
