//! Commits a transaction in which a table was deleted or renamed.
//!
//! redb 2.6 has two defects if the transaction has written to that table before. One transaction serves many commands, so no machine
//! could avoid them.
//!
//! - A rename stores the table's root before that has its checksums. The commit takes an equal root as unchanged, and leaves them
//!   wrong. [`renew_roots`] makes the two differ.
//! - A deletion frees new pages as if they were old ones. That does no harm without savepoints, but a debug assertion fails at the
//!   commit. Nothing takes a deletion back, so such a build makes the transaction again, from its [`Rows`].

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use raft_core::replica::store::StoreError;
use redb::{Database, WriteTransaction};

use crate::head;
use crate::tables::{StateTable, Tables};

/// Rewrites the first key of each table. The root that redb has stored for a table then has one key less than its real root.
pub(crate) fn renew_roots(state: &WriteTransaction, tables: Tables) -> Result<(), StoreError> {
    for table in tables {
        let rows = table.take_first(state)?;
        table.store_root(state)?;
        fill(*table, state, rows)?;
    }
    Ok(())
}

/// All that a transaction sees, in memory.
pub(crate) struct Rows(Vec<(&'static dyn StateTable, Vec<Row>)>);

pub(crate) type Row = (Vec<u8>, Vec<u8>);

impl Rows {
    pub(crate) fn read(state: &WriteTransaction, tables: Tables) -> Result<Rows, StoreError> {
        let tables = tables.iter().chain(head::TABLES);
        tables.map(|table| Ok((*table, table.rows(state)?))).collect::<Result<_, _>>().map(Rows)
    }

    /// Replaces the rows of a transaction that has written none yet.
    pub(crate) fn write(self, state: &WriteTransaction) -> Result<(), StoreError> {
        self.0.into_iter().try_for_each(|(table, rows)| {
            table.delete(state)?;
            fill(table, state, rows)
        })
    }
}

fn fill(table: &dyn StateTable, state: &WriteTransaction, rows: Vec<Row>) -> Result<(), StoreError> {
    let mut rows = rows.into_iter();
    table.fill(table.table_name(), state, &mut |key, value| {
        Ok(rows.next().map(|row| (*key, *value) = row).is_some())
    })
}

/// The adapter can't see a deletion if the same call opens the table again. Then the assertion fails, and this names the cure.
pub(crate) fn commit(database: &Database, writer: WriteTransaction) -> Result<(), StoreError> {
    match catch_unwind(AssertUnwindSafe(|| writer.commit())) {
        Ok(result) => Ok(result?),
        Err(panic)
            if panic.downcast_ref::<String>().is_some_and(|it| it.starts_with("Page is uncommitted")) =>
        {
            database.begin_write()?.abort()?; // This frees the pages of the lost transaction.
            Err(StoreError::new(
                "a command has deleted a table and made another one of that name, which a debug build of redb 2.6 can't commit; set \
                 `RedbMachine::REPLACES_TABLES`",
            ))
        }
        Err(panic) => resume_unwind(panic),
    }
}
