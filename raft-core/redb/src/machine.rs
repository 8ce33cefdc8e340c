//! What the user writes.

use raft_core::replica::store::StoreError;
use raft_core::replica::{Format, Now, Time};
use raft_core::snapshot::Source;
use redb::{ReadTransaction, WriteTransaction};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::tables::StateTable;

/// A state machine that keeps its entire state in redb tables. [`Redb`](crate::Redb) runs it.
///
/// The [front page](crate) has an example. Use `self` only for settings that are the same on all members, because
/// nothing in it is stored or copied.
///
/// One write transaction serves many commands, and only the adapter commits it. Savepoints are refused. Do not let
/// `apply` depend on `stats`, whose results differ between members, or on `list_tables`, which shows each member the
/// tables of its own release. Tables whose names begin with `raft-redb/` belong to the adapter.
///
/// # Errors
///
/// An error stops the node, so return errors only for failures of the database. Reject an invalid command in its
/// response. Pass on every error of redb with `?`, and catch no panic.
///
/// # Changing tables
///
/// - **To add a table,** list it in [`TABLES`](Self::TABLES), and write to it only when all members know it. Until the
///   table has rows, earlier releases of your program can still open the store.
/// - **To empty a table,** call `delete_table` in `apply` or `advance`. The next call finds the table empty.
/// - **To rename a table,** list both names. In a command, call `delete_table` on the new table and `rename_table` on
///   the old table.
/// - **To swap two tables,** or to open a table in the call that deleted or renamed it, set
///   [`REPLACES_TABLES`](Self::REPLACES_TABLES).
/// - **To drop a table or change its types,** empty it with a command. When all members have applied that command,
///   shut each member down and start it with the new list. A store that still has rows in that table is refused, with
///   the table's name; run the old release once more.
///
/// # Migrating rows
///
/// There is no migration step at startup, because members on different releases must hold the same rows. Migrate with
/// commands instead:
///
/// 1. List a new table with the new types, next to the old table.
/// 2. Add a command that records in a table that the migration has begun, and moves a bounded number of rows. Before
///    the first such command, `apply` uses only the old table. Afterwards it writes to the new table and reads both.
/// 3. Upgrade all members. You can roll back until the first such command.
/// 4. Propose the command until the old table is empty. A later release can drop that table.
///
/// To test a release against the data of the previous release, keep the data directory and the store of a stopped
/// single-member cluster. Let the test copy both to a temporary directory, start a node on the copy, and compare its
/// answers with those of the old release. The data directory contains a private key, so create this cluster only for
/// the test.
///
/// # Replicated time
///
/// Set [`KEEPS_TIME`](Self::KEEPS_TIME), and read `now.time` in `apply`. For timers, keep the deadlines as the keys of
/// a table, return the first key from [`wake_at`](Self::wake_at), and remove the due rows in
/// [`advance`](Self::advance). `examples/redb_store.rs` of raft-net does this.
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
    /// Every listed table exists at the start of each call of your state machine. If a call deletes or renames a listed
    /// table, the next call finds an empty table under that name. It is an error for a call to leave behind a table
    /// that is not listed. You can add a table to this list at any time, and remove a table once it is empty.
    const TABLES: &'static [&'static dyn StateTable];
    /// Set this to `true` if a single call deletes or renames a table, and then reuses its name, either by renaming
    /// another table or by opening the table again.
    ///
    /// No table is missing after such a call, so the adapter can't detect the replacement. It needs to know, in order
    /// to work around two defects of redb 2.6: wrong checksums, and a panic in debug builds. With this setting, each
    /// commit rewrites the first key of each table. In a debug build, each commit rewrites the entire state.
    const REPLACES_TABLES: bool = false;
    /// Whether the machine needs the [replicated time](raft_core::replica::StateMachine::time). The adapter stores it.
    ///
    /// To turn this on in an existing cluster, stop all members, and restart them only with the new program. In a
    /// rolling upgrade, the members' replicated times would diverge.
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

    /// Processes timers that are due, such as expired leases. With [`KEEPS_TIME`](Self::KEEPS_TIME), the adapter calls
    /// it before each command, and at the time that [`wake_at`](Self::wake_at) requests.
    fn advance(&self, _state: &WriteTransaction, _now: Now) -> Result<(), StoreError> {
        Ok(())
    }

    /// Returns the time at which [`advance`](Self::advance) must be called even if no client writes. The adapter calls
    /// this method after each batch. It must not modify the tables.
    fn wake_at(&self, _state: &WriteTransaction) -> Result<Option<Time>, StoreError> {
        Ok(None)
    }

    /// See [`StateMachine::digest`](raft_core::replica::StateMachine::digest). This method must not modify the tables,
    /// and must read only a little data. So maintain the digest incrementally in a table, instead of scanning the
    /// state. Without a digest, the library hashes all tables in the background.
    fn digest(&self, _state: &WriteTransaction) -> Result<Option<u64>, StoreError> {
        Ok(None)
    }

    /// See [`StateMachine::frees_room`](raft_core::replica::StateMachine::frees_room).
    fn frees_room(_command: &Self::Command) -> bool {
        false
    }

    /// Migrates from an in-memory state machine: fills the empty tables from a snapshot that it has written.
    ///
    /// Return the time of that state, or the default if it kept no time. Start the new program on the old data directory.
    /// Upgrade all members before any member needs a snapshot, because the old program cannot read the adapter's
    /// snapshots. You cannot roll back.
    fn import(&self, _state: &WriteTransaction, _snapshot: &mut dyn Source) -> Result<Time, StoreError> {
        Err(StoreError::new(
            "the snapshot is not a copy of redb tables; if an in-memory state machine wrote it, implement `RedbMachine::import`",
        ))
    }
}
