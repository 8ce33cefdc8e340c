//! The user's tables, without their types.

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_core::replica::store::StoreError;
use redb::{
    Key, MultimapTableDefinition, MultimapTableHandle, ReadTransaction, ReadableMultimapTable, ReadableTable,
    TableDefinition, TableHandle, Value, WriteTransaction,
};

use self::sealed::{Erased, NextRow, TakeRow};
use crate::head::PREFIX;

/// A table of a [`RedbMachine`](crate::RedbMachine): any [`TableDefinition`] or [`MultimapTableDefinition`].
pub trait StateTable: Erased {}

impl<K: Key + 'static, V: Value + 'static> StateTable for TableDefinition<'_, K, V> {}

impl<K: Key + 'static, V: Key + 'static> StateTable for MultimapTableDefinition<'_, K, V> {}

mod sealed {
    use super::{Display, ReadTransaction, StoreError, WriteTransaction};

    /// Takes the key and the value of a row.
    pub(super) type TakeRow<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), StoreError> + 'a;
    /// Fills a key and a value, and returns whether there was another row.
    pub(super) type NextRow<'a> = dyn FnMut(&mut Vec<u8>, &mut Vec<u8>) -> Result<bool, StoreError> + 'a;

    /// `Display` writes the name and the types.
    pub trait Erased: Display {
        fn table_name(&self) -> &str;
        /// Tells a multimap table from another with the same name and types.
        fn is_multimap(&self) -> bool;
        /// Creates the table unless it exists, and checks its types.
        fn create(&self, state: &WriteTransaction) -> Result<(), StoreError>;
        fn delete(&self, state: &WriteTransaction) -> Result<(), StoreError>;
        /// Gives all rows, in their order.
        fn scan(&self, state: &ReadTransaction, take: &mut TakeRow<'_>) -> Result<(), StoreError>;
        fn fill(&self, state: &WriteTransaction, next: &mut NextRow<'_>) -> Result<(), StoreError>;
    }
}

impl<K: Key + 'static, V: Value + 'static> Erased for TableDefinition<'_, K, V> {
    fn table_name(&self) -> &str {
        self.name()
    }

    fn is_multimap(&self) -> bool {
        false
    }

    fn create(&self, state: &WriteTransaction) -> Result<(), StoreError> {
        Ok(state.open_table(*self).map(drop)?)
    }

    fn delete(&self, state: &WriteTransaction) -> Result<(), StoreError> {
        Ok(state.delete_table(*self).map(drop)?)
    }

    fn scan(&self, state: &ReadTransaction, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        for row in state.open_table(*self)?.iter()? {
            let (key, value) = row?;
            take(K::as_bytes(&key.value()).as_ref(), V::as_bytes(&value.value()).as_ref())?;
        }
        Ok(())
    }

    fn fill(&self, state: &WriteTransaction, next: &mut NextRow<'_>) -> Result<(), StoreError> {
        let (mut table, mut key, mut value) = (state.open_table(*self)?, Vec::new(), Vec::new());
        while next(&mut key, &mut value)? {
            table.insert(decode::<K>(&key, self)?, decode::<V>(&value, self)?)?;
        }
        Ok(())
    }
}

impl<K: Key + 'static, V: Key + 'static> Erased for MultimapTableDefinition<'_, K, V> {
    fn table_name(&self) -> &str {
        self.name()
    }

    fn is_multimap(&self) -> bool {
        true
    }

    fn create(&self, state: &WriteTransaction) -> Result<(), StoreError> {
        Ok(state.open_multimap_table(*self).map(drop)?)
    }

    fn delete(&self, state: &WriteTransaction) -> Result<(), StoreError> {
        Ok(state.delete_multimap_table(*self).map(drop)?)
    }

    fn scan(&self, state: &ReadTransaction, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        for row in state.open_multimap_table(*self)?.iter()? {
            let (key, values) = row?;
            for value in values {
                take(K::as_bytes(&key.value()).as_ref(), V::as_bytes(&value?.value()).as_ref())?;
            }
        }
        Ok(())
    }

    fn fill(&self, state: &WriteTransaction, next: &mut NextRow<'_>) -> Result<(), StoreError> {
        let (mut table, mut key, mut value) = (state.open_multimap_table(*self)?, Vec::new(), Vec::new());
        while next(&mut key, &mut value)? {
            table.insert(decode::<K>(&key, self)?, decode::<V>(&value, self)?)?;
        }
        Ok(())
    }
}

/// redb's `from_bytes` has no error: it panics, for example at a string that is no UTF-8.
fn decode<'a, V: Value + 'a>(bytes: &'a [u8], table: &dyn Display) -> Result<V::SelfType<'a>, StoreError> {
    let fits = V::fixed_width().is_none_or(|width| width == bytes.len());
    fits.then(|| catch_unwind(AssertUnwindSafe(|| V::from_bytes(bytes))).ok()).flatten().ok_or_else(|| {
        StoreError::new(format_args!(
            "the copy has {} bytes that are no key or value of the table {table}; all members must encode its types alike",
            bytes.len()
        ))
    })
}

pub(crate) fn check_names(tables: &[&dyn StateTable]) -> Result<(), StoreError> {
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

pub(crate) fn create(state: &WriteTransaction, tables: &[&dyn StateTable]) -> Result<(), StoreError> {
    tables.iter().try_for_each(|table| {
        table
            .create(state)
            .map_err(|error| StoreError::new(format_args!("the table {table} can't be opened: {error}")))
    })
}

/// Leaves all tables empty.
pub(crate) fn clear(state: &WriteTransaction, tables: &[&dyn StateTable]) -> Result<(), StoreError> {
    tables.iter().try_for_each(|table| table.delete(state))?;
    create(state, tables)
}

/// Refuses a table that is not listed, since a copy would lack it. Creates a deleted one again, as an installation would.
pub(crate) fn match_list(state: &WriteTransaction, tables: &[&dyn StateTable]) -> Result<(), StoreError> {
    let mut names = names_in(state)?;
    names.retain(|name| !name.starts_with(PREFIX));
    if let Some(name) = names.iter().find(|name| tables.iter().all(|table| table.table_name() != *name)) {
        return Err(StoreError::new(format_args!(
            "the table `{name}` is not in `RedbMachine::TABLES`, so other members would not get it; add it there"
        )));
    }
    if names.len() < tables.len() { create(state, tables) } else { Ok(()) }
}

pub(crate) fn names_in(state: &WriteTransaction) -> Result<Vec<String>, StoreError> {
    let mut names: Vec<_> = state.list_tables()?.map(|table| table.name().to_owned()).collect();
    names.extend(state.list_multimap_tables()?.map(|table| table.name().to_owned()));
    Ok(names)
}
