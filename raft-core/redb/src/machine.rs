//! What the user writes.

use raft_core::replica::store::StoreError;
use raft_core::replica::{Format, Now, Time};
use raft_core::snapshot::Source;
use redb::{ReadTransaction, WriteTransaction};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::tables::StateTable;

/// A state machine whose whole state is in tables of redb. [`Redb`](crate::Redb) runs it.
///
/// `self` is for settings that are the same on all members: nothing in it is stored or copied. One write transaction serves many
/// commands, and only the adapter commits it. Savepoints are refused. The results of `stats` differ from member to
/// member, and tables whose names begin with `raft-redb/` are the adapter's: use neither.
///
/// An error stops the node, so it is for failures of the store. A command that can't be carried out gets a response that says so.
pub trait RedbMachine {
    /// A command, which changes the state.
    type Command: Serialize + DeserializeOwned + Clone;
    /// The response to a command.
    type Response: Serialize + DeserializeOwned + Clone;
    /// A query, which does not change the state.
    type Query: Clone;
    /// The answer to a query.
    type Answer;
    /// All tables of the state, in any order. The adapter creates and copies them.
    ///
    /// Each call finds all of them: one that a call deletes or renames is there again, and empty, at the next. A call that leaves
    /// another table behind is an error. A table can be added to this list at any time, and removed from it when it is empty.
    const TABLES: &'static [&'static dyn StateTable];
    /// Set this if one call deletes or renames a table, and then gives its name to another one or opens it again, so that no name is
    /// missing afterwards. The adapter can't see that, and must work around two defects of redb 2.6: wrong checksums, and a panic in
    /// debug builds.
    ///
    /// Each commit then rewrites the first key of each table; in a debug build, the whole state.
    const REPLACES_TABLES: bool = false;
    /// Whether the machine needs the [replicated time](raft_core::replica::StateMachine::time). The adapter stores it.
    ///
    /// To turn it on later, stop all members, and start none of the old program again. In a rolling upgrade their times would differ.
    const KEEPS_TIME: bool = false;
    /// See [`StateMachine::COMMANDS`](raft_core::replica::StateMachine::COMMANDS).
    const COMMANDS: Format<Self::Command> = Format::FIRST;
    /// See [`StateMachine::RESPONSES`](raft_core::replica::StateMachine::RESPONSES).
    const RESPONSES: Format<Self::Response> = Format::FIRST;

    /// Applies a committed command, deterministically. Without [`KEEPS_TIME`](Self::KEEPS_TIME), `now.time` stands still.
    fn apply(
        &self,
        state: &WriteTransaction,
        now: Now,
        command: Self::Command,
    ) -> Result<Self::Response, StoreError>;

    /// Answers a query.
    fn query(&self, state: &ReadTransaction, query: Self::Query) -> Result<Self::Answer, StoreError>;

    /// Lets expire what is due. With [`KEEPS_TIME`](Self::KEEPS_TIME), it is called before each command and at each wake-up.
    fn advance(&self, _state: &WriteTransaction, _now: Now) -> Result<(), StoreError> {
        Ok(())
    }

    /// When [`advance`](Self::advance) must be called, even if no client writes. It is asked after each batch, and must only read.
    fn wake_at(&self, _state: &WriteTransaction) -> Result<Option<Time>, StoreError> {
        Ok(None)
    }

    /// See [`StateMachine::digest`](raft_core::replica::StateMachine::digest). It must only read, and little: keep the digest up
    /// to date in a table.
    fn digest(&self, _state: &WriteTransaction) -> Result<Option<u64>, StoreError> {
        Ok(None)
    }

    /// See [`StateMachine::frees_room`](raft_core::replica::StateMachine::frees_room).
    fn frees_room(_command: &Self::Command) -> bool {
        false
    }

    /// Fills the empty tables from a snapshot that this adapter has not written: that of an earlier version of the service, whose
    /// state was in memory. Returns the time of that state, or the default if it kept none.
    fn import(&self, _state: &WriteTransaction, _snapshot: &mut dyn Source) -> Result<Time, StoreError> {
        Err(StoreError::new(
            "the snapshot is no copy of redb tables; if a state machine in memory wrote it, implement `RedbMachine::import`",
        ))
    }
}
