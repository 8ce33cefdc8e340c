//! The tables in which a copy is put together beside the old state.
//!
//! redb keeps a list of all pages that a transaction has written. So a copy is written in many transactions, under other names, and one
//! last transaction renames its tables. Until then they count for nothing: after a failure or a crash they are deleted.

use raft_core::replica::store::StoreError;
use redb::{
    MultimapTableDefinition, MultimapTableHandle, ReadTransaction, TableDefinition, TableHandle,
    WriteTransaction,
};

const PREFIX: &str = "raft-redb/staged/";

/// A transaction ends after about so many bytes of the copy.
pub(crate) const PIECE_BYTES: u64 = 16 << 20;

/// The name under which a table is staged.
pub(crate) fn name_of(table: &str) -> String {
    format!("{PREFIX}{table}")
}

pub(crate) fn is_staged(name: &str) -> bool {
    name.starts_with(PREFIX)
}

pub(crate) fn is_any(state: &ReadTransaction) -> Result<bool, StoreError> {
    Ok(state.list_tables()?.any(|table| is_staged(table.name()))
        || state.list_multimap_tables()?.any(|table| is_staged(table.name())))
}

pub(crate) fn clear(state: &WriteTransaction) -> Result<(), StoreError> {
    for table in state.list_tables()?.filter(|table| is_staged(table.name())) {
        state.delete_table(table)?;
    }
    for table in state.list_multimap_tables()?.filter(|table| is_staged(table.name())) {
        state.delete_multimap_table(table)?;
    }
    Ok(())
}

/// Gives the staged tables their real names. The transaction has written to none of them, so the defects in `moves.rs` do not apply.
pub(crate) fn adopt(state: &WriteTransaction) -> Result<(), StoreError> {
    // Deleting and renaming ignore the types.
    for table in state.list_tables()? {
        if let Some(real) = table.name().strip_prefix(PREFIX).map(TableDefinition::<(), ()>::new) {
            state.delete_table(real)?;
            state.rename_table(table.clone(), real)?;
        }
    }
    for table in state.list_multimap_tables()? {
        if let Some(real) = table.name().strip_prefix(PREFIX).map(MultimapTableDefinition::<(), ()>::new) {
            state.delete_multimap_table(real)?;
            state.rename_multimap_table(table.clone(), real)?;
        }
    }
    Ok(())
}
