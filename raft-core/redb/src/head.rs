//! The adapter's own tables.
//!
//! ```text
//! raft-redb/head   &str -> u64      "version": 1, or 2 beside staged tables; "index": of the last mark; "time": the replicated time, in microseconds
//! raft-redb/notes  &[u8] -> &[u8]   the replica's notes
//! ```

use raft_core::Index;
use raft_core::replica::Time;
use raft_core::replica::store::{Mark, StoreError, Stored};
use redb::{
    MultimapTableHandle, ReadTransaction, ReadableTable, ReadableTableMetadata, TableDefinition, TableHandle,
    WriteTransaction,
};

use crate::tables::Tables;
use crate::{catalog, staging};

/// The names of the adapter's tables begin with this, and no others do.
pub(crate) const PREFIX: &str = "raft-redb/";

const HEAD: TableDefinition<&str, u64> = TableDefinition::new("raft-redb/head");
const NOTES: TableDefinition<&[u8], &[u8]> = TableDefinition::new("raft-redb/notes");
const VERSION: u64 = 1;
/// The version of a file while it has staged tables, during the installation of a snapshot.
const VERSION_WITH_STAGED: u64 = 2;
pub(crate) const TABLES: Tables = &[&HEAD, &NOTES];

/// Refuses a database of another program or version.
pub(crate) fn check(state: &ReadTransaction) -> Result<(), StoreError> {
    match (time(state)?, catalog::names_in(state)?.first()) {
        (None, Some(name)) => Err(StoreError::new(format_args!(
            "the database has the table `{name}`, and no replica has written it; begin with a new file, and load data by commands"
        ))),
        _ => Ok(()),
    }
}

/// The time of the last mark, or `None` if no replica has written the database.
pub(crate) fn time(state: &ReadTransaction) -> Result<Option<Time>, StoreError> {
    if !catalog::names_in(state)?.iter().any(|name| name.starts_with(PREFIX)) {
        return Ok(None);
    }
    let head = state.open_table(HEAD)?;
    let version = number(&head, "version")?;
    if !(VERSION..=VERSION_WITH_STAGED).contains(&version) {
        return Err(StoreError::new(format_args!(
            "the database has version {version} of raft-redb's tables, and this program knows {VERSION} and {VERSION_WITH_STAGED}; run the program that wrote it"
        )));
    }
    Ok(Some(Time::from_micros(number(&head, "time")?)))
}

/// Reads the tables of a database that was checked. In a new one, it makes them first.
pub(crate) fn open(state: &WriteTransaction) -> Result<(Stored, Time), StoreError> {
    if state.open_table(HEAD)?.is_empty()? {
        write(state, &Mark::at(Index(0)), Time::default())?;
    }
    let (head, mut notes) = (state.open_table(HEAD)?, Vec::new());
    for note in state.open_table(NOTES)?.iter()? {
        let (key, value) = note?;
        notes.push((key.value().to_vec(), value.value().to_vec()));
    }
    Ok((Stored::new(Index(number(&head, "index")?), notes), Time::from_micros(number(&head, "time")?)))
}

fn number(head: &impl ReadableTable<&'static str, u64>, key: &str) -> Result<u64, StoreError> {
    head.get(key)?.map(|number| number.value()).ok_or_else(|| {
        StoreError::new(format_args!(
            "the table {HEAD} lacks `{key}`; remove the store, so that the other members send a snapshot"
        ))
    })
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

/// Sets the version by whether a table is staged, unless no replica has written the database.
pub(crate) fn note_staged(state: &WriteTransaction) -> Result<(), StoreError> {
    let has_staged = state.list_tables()?.any(|table| staging::is_staged(table.name()))
        || state.list_multimap_tables()?.any(|table| staging::is_staged(table.name()));
    if state.list_tables()?.any(|table| table.name() == HEAD.name()) {
        state.open_table(HEAD)?.insert("version", if has_staged { VERSION_WITH_STAGED } else { VERSION })?;
    }
    Ok(())
}
