//! Which tables exist.
//!
//! - The machine finds all tables of its list at each call, and no others but the adapter's. So it can't tell where a batch ends, or
//!   whether its state came from a copy.
//! - The file has no empty table of the machine, as a copy has none. So a release can open it unless it has rows that the release
//!   does not know.

use raft_core::replica::store::StoreError;
use redb::{MultimapTableHandle, ReadTransaction, ReadableTableMetadata, TableHandle, WriteTransaction};

use crate::head::{self, PREFIX};
use crate::machine::RedbMachine;
use crate::staging;
use crate::tables::{StateTable, Tables};

pub(crate) struct Catalog {
    /// A function, since a list of tables is not `Send`.
    listed: fn() -> Tables,
    /// The names of the listed tables and the adapter's, in order: first the ordinary ones, then the multimap tables.
    names: [Vec<&'static str>; 2],
    may_hide_moves: bool,
}

impl Catalog {
    pub(crate) fn of<T: RedbMachine>() -> Catalog {
        let mut names = [Vec::new(), Vec::new()];
        for table in T::TABLES.iter().chain(head::TABLES) {
            names[usize::from(table.is_multimap())].push(table.table_name());
        }
        names.iter_mut().for_each(|names| names.sort_unstable());
        Catalog { listed: || T::TABLES, names, may_hide_moves: T::REPLACES_TABLES }
    }

    pub(crate) fn listed(&self) -> Tables {
        (self.listed)()
    }

    /// Prepares the first transaction on the tables that the file has.
    pub(crate) fn admit(&self, file: &ReadTransaction, state: &WriteTransaction) -> Result<(), StoreError> {
        check_names(self.listed())?;
        head::check(file)?;
        // Release 0.1.1 has stored empty tables too. They may be listed no more, or with other types.
        for table in file.list_tables()?.filter(|table| !table.name().starts_with(PREFIX)) {
            if file.open_untyped_table(table.clone())?.is_empty()? {
                state.delete_table(table)?;
            }
        }
        for table in file.list_multimap_tables()? {
            if is_empty(&file.open_untyped_multimap_table(table.clone())?)? {
                state.delete_multimap_table(table)?;
            }
        }
        Ok(())
    }

    /// Creates the listed tables that do not exist, and checks the types of the others.
    pub(crate) fn create(&self, state: &WriteTransaction) -> Result<(), StoreError> {
        self.listed().iter().try_for_each(|table| {
            table
                .create(state)
                .map_err(|error| StoreError::new(format_args!("the table {table} can't be opened: {error}")))
        })
    }

    /// Follows each call of the machine. Returns whether that may have deleted or renamed a table.
    pub(crate) fn restore(&self, state: &WriteTransaction) -> Result<bool, StoreError> {
        let ordinary: Vec<_> = state.list_tables()?.collect();
        let multimaps: Vec<_> = state.list_multimap_tables()?.collect();
        let (ordinary, multimaps) =
            (ordinary.iter().map(TableHandle::name), multimaps.iter().map(MultimapTableHandle::name));
        if ordinary.clone().eq(self.names[0].iter().copied())
            && multimaps.clone().eq(self.names[1].iter().copied())
        {
            return Ok(self.may_hide_moves);
        }
        let mut own = head::TABLES.iter().map(|table| table.table_name());
        if let Some(name) = own.find(|own| ordinary.clone().all(|name| name != *own)) {
            return Err(StoreError::new(format_args!(
                "the adapter's table `{name}` was deleted or renamed; skip the tables whose names begin with `{PREFIX}`"
            )));
        }
        let is_known = |name: &&str| self.names.iter().any(|names| names.contains(name));
        if let Some(name) = ordinary.chain(multimaps).find(|name| !is_known(name)) {
            return Err(unlisted(name));
        }
        self.create(state).map(|()| true)
    }

    /// Precedes each durable commit.
    pub(crate) fn remove_empty(&self, state: &WriteTransaction) -> Result<(), StoreError> {
        for table in self.listed() {
            if table.is_empty(state)? {
                table.delete(state)?;
            }
        }
        Ok(())
    }

    pub(crate) fn is_complete(&self, state: &ReadTransaction) -> Result<bool, StoreError> {
        let names = names_in(state)?;
        Ok(self.listed().iter().all(|table| names.iter().any(|name| name == table.table_name())))
    }
}

/// Without staged tables.
pub(crate) fn names_in(state: &ReadTransaction) -> Result<Vec<String>, StoreError> {
    let mut names: Vec<_> = state.list_tables()?.map(|table| table.name().to_owned()).collect();
    names.extend(state.list_multimap_tables()?.map(|table| table.name().to_owned()));
    names.retain(|name| !staging::is_staged(name));
    Ok(names)
}

/// The names of the machine's tables that have rows, whether they are listed or not.
pub(crate) fn names_with_rows(state: &ReadTransaction) -> Result<Vec<String>, StoreError> {
    let mut names = Vec::new();
    for table in state.list_tables()?.filter(|table| !table.name().starts_with(PREFIX)) {
        if !state.open_untyped_table(table.clone())?.is_empty()? {
            names.push(table.name().to_owned());
        }
    }
    for table in state.list_multimap_tables()?.filter(|table| !table.name().starts_with(PREFIX)) {
        if !is_empty(&state.open_untyped_multimap_table(table.clone())?)? {
            names.push(table.name().to_owned());
        }
    }
    Ok(names)
}

/// After a rename, the `len` of a multimap table may be 0 although it has rows.
fn is_empty(multimap: &impl ReadableTableMetadata) -> Result<bool, StoreError> {
    Ok(multimap.is_empty()? && multimap.stats()?.tree_height() == 0)
}

pub(crate) fn unlisted(name: &str) -> StoreError {
    StoreError::new(format_args!(
        "the table `{name}` is not in `RedbMachine::TABLES`, so other members would not get it; add it there. To drop a table, \
         empty it by a command while it is listed"
    ))
}

fn check_names(tables: &[&dyn StateTable]) -> Result<(), StoreError> {
    for (place, name) in tables.iter().map(|table| table.table_name()).enumerate() {
        if name.starts_with(PREFIX) {
            let what = format!(
                "the name of the table `{name}` begins with `{PREFIX}`, which is reserved; rename it"
            );
            return Err(StoreError::new(what));
        }
        if tables[..place].iter().any(|earlier| earlier.table_name() == name) {
            let what = format!("`RedbMachine::TABLES` has two tables named `{name}`; remove or rename one");
            return Err(StoreError::new(what));
        }
    }
    Ok(())
}
