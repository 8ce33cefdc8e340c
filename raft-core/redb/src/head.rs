//! The adapter's own tables.
//!
//! ```text
//! raft-redb/head   &str -> u64      "version": 1; "index": of the last mark; "time": the replicated time, in microseconds
//! raft-redb/notes  &[u8] -> &[u8]   the replica's notes
//! ```

use raft_core::Index;
use raft_core::replica::Time;
use raft_core::replica::store::{Mark, StoreError, Stored};
use redb::{ReadableTable, TableDefinition, WriteTransaction};

use crate::tables;

/// The names of the adapter's tables begin with this, and no others do.
pub(crate) const PREFIX: &str = "raft-redb/";

const HEAD: TableDefinition<&str, u64> = TableDefinition::new("raft-redb/head");
const NOTES: TableDefinition<&[u8], &[u8]> = TableDefinition::new("raft-redb/notes");
const VERSION: u64 = 1;

/// Reads the tables. In a new database, it makes them first.
pub(crate) fn open(state: &WriteTransaction) -> Result<(Stored, Time), StoreError> {
    let names = tables::names_in(state)?;
    match names.first() {
        None => write(state, &Mark::at(Index(0)), Time::default())?,
        Some(name) if !names.iter().any(|name| name.starts_with(PREFIX)) => {
            return Err(StoreError::new(format_args!(
                "the database has the table `{name}`, and no replica has written it; begin with a new file, and load data by commands"
            )));
        }
        Some(_) => {}
    }
    let head = state.open_table(HEAD)?;
    let number = |key: &str| match head.get(key)? {
        Some(number) => Ok(number.value()),
        None => Err(StoreError::new(format_args!(
            "the table {HEAD} lacks `{key}`; remove the store, so that the other members send a state"
        ))),
    };
    let version = number("version")?;
    if version != VERSION {
        return Err(StoreError::new(format_args!(
            "the database has version {version} of raft-redb's tables, and this program knows {VERSION}; run the program that wrote it"
        )));
    }
    let mut notes = Vec::new();
    for note in state.open_table(NOTES)?.iter()? {
        let (key, value) = note?;
        notes.push((key.value().to_vec(), value.value().to_vec()));
    }
    Ok((Stored::new(Index(number("index")?), notes), Time::from_micros(number("time")?)))
}

pub(crate) fn write(state: &WriteTransaction, mark: &Mark, time: Time) -> Result<(), StoreError> {
    let mut head = state.open_table(HEAD)?;
    for (key, number) in [("version", VERSION), ("index", mark.index().0), ("time", time.as_micros())] {
        head.insert(key, number)?;
    }
    let mut notes = state.open_table(NOTES)?;
    for (key, value) in mark.notes() {
        match value {
            Some(value) => notes.insert(key, value)?,
            None => notes.remove(key)?,
        };
    }
    Ok(())
}

pub(crate) fn clear_notes(state: &WriteTransaction) -> Result<(), StoreError> {
    state.delete_table(NOTES)?;
    Ok(())
}
