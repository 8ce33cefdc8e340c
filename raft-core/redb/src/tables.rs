//! The user's tables, without their types.

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_core::replica::store::StoreError;
use redb::{
    AccessGuard, Key, MultimapTableDefinition, MultimapTableHandle, ReadTransaction, ReadableMultimapTable,
    ReadableTable, ReadableTableMetadata, TableDefinition, TableHandle, Value, WriteTransaction,
};

use self::sealed::{Erased, NextRow, TakeRow};
use crate::moves::Row;

pub(crate) type Tables = &'static [&'static dyn StateTable];

/// A table has this name between two renames.
const ASIDE: &str = "raft-redb/aside";

/// A table of a [`RedbMachine`](crate::RedbMachine): any [`TableDefinition`] or [`MultimapTableDefinition`].
pub trait StateTable: Erased {}

impl<K: Key + 'static, V: Value + 'static> StateTable for TableDefinition<'_, K, V> {}

impl<K: Key + 'static, V: Key + 'static> StateTable for MultimapTableDefinition<'_, K, V> {}

mod sealed {
    use super::{Display, ReadTransaction, Row, StoreError, WriteTransaction};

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
        /// Adds rows to the table with these types and that name.
        fn fill(
            &self,
            name: &str,
            state: &WriteTransaction,
            next: &mut NextRow<'_>,
        ) -> Result<(), StoreError>;
        fn is_empty(&self, state: &WriteTransaction) -> Result<bool, StoreError>;
        fn rows(&self, state: &WriteTransaction) -> Result<Vec<Row>, StoreError>;
        /// Removes the rows of the first key.
        fn take_first(&self, state: &WriteTransaction) -> Result<Vec<Row>, StoreError>;
        /// Renames the table and back, which makes redb store its present root.
        fn store_root(&self, state: &WriteTransaction) -> Result<(), StoreError>;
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

    fn fill(&self, name: &str, state: &WriteTransaction, next: &mut NextRow<'_>) -> Result<(), StoreError> {
        let mut table = state.open_table(TableDefinition::<K, V>::new(name))?;
        let (mut key, mut value) = (Vec::new(), Vec::new());
        while next(&mut key, &mut value)? {
            table.insert(decode::<K>(&key, self)?, decode::<V>(&value, self)?)?;
        }
        Ok(())
    }

    fn is_empty(&self, state: &WriteTransaction) -> Result<bool, StoreError> {
        Ok(state.open_table(*self)?.is_empty()?)
    }

    fn rows(&self, state: &WriteTransaction) -> Result<Vec<Row>, StoreError> {
        let table = state.open_table(*self)?;
        let rows = table.iter()?.map(|row| row.map(|(key, value)| (bytes_of(&key), bytes_of(&value))));
        Ok(rows.collect::<Result<_, _>>()?)
    }

    fn take_first(&self, state: &WriteTransaction) -> Result<Vec<Row>, StoreError> {
        let mut table = state.open_table(*self)?;
        Ok(table.pop_first()?.iter().map(|(key, value)| (bytes_of(key), bytes_of(value))).collect())
    }

    fn store_root(&self, state: &WriteTransaction) -> Result<(), StoreError> {
        let aside = TableDefinition::<K, V>::new(ASIDE);
        state.rename_table(*self, aside)?;
        Ok(state.rename_table(aside, *self)?)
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

    fn fill(&self, name: &str, state: &WriteTransaction, next: &mut NextRow<'_>) -> Result<(), StoreError> {
        let mut table = state.open_multimap_table(MultimapTableDefinition::<K, V>::new(name))?;
        let (mut key, mut value) = (Vec::new(), Vec::new());
        while next(&mut key, &mut value)? {
            table.insert(decode::<K>(&key, self)?, decode::<V>(&value, self)?)?;
        }
        Ok(())
    }

    fn is_empty(&self, state: &WriteTransaction) -> Result<bool, StoreError> {
        Ok(state.open_multimap_table(*self)?.iter()?.next().is_none()) // Its `len` may be wrong.
    }

    fn rows(&self, state: &WriteTransaction) -> Result<Vec<Row>, StoreError> {
        let (table, mut rows) = (state.open_multimap_table(*self)?, Vec::new());
        for row in table.iter()? {
            let (key, values) = row?;
            for value in values {
                rows.push((bytes_of(&key), bytes_of(&value?)));
            }
        }
        Ok(rows)
    }

    fn take_first(&self, state: &WriteTransaction) -> Result<Vec<Row>, StoreError> {
        let mut table = state.open_multimap_table(*self)?;
        let Some(key) = table.iter()?.next().transpose()?.map(|(key, _)| bytes_of(&key)) else {
            return Ok(Vec::new());
        };
        let values = table.remove_all(K::from_bytes(&key))?;
        values.map(|value| Ok((key.clone(), bytes_of(&value?)))).collect()
    }

    fn store_root(&self, state: &WriteTransaction) -> Result<(), StoreError> {
        let aside = MultimapTableDefinition::<K, V>::new(ASIDE);
        state.rename_multimap_table(*self, aside)?;
        Ok(state.rename_multimap_table(aside, *self)?)
    }
}

fn bytes_of<V: Value + 'static>(guard: &AccessGuard<'_, V>) -> Vec<u8> {
    V::as_bytes(&guard.value()).as_ref().to_vec()
}

/// redb's `from_bytes` has no error: it panics, for example at a string that is no UTF-8.
fn decode<'a, V: Value + 'a>(bytes: &'a [u8], table: &dyn Display) -> Result<V::SelfType<'a>, StoreError> {
    let fits = V::fixed_width().is_none_or(|width| width == bytes.len());
    fits.then(|| catch_unwind(AssertUnwindSafe(|| V::from_bytes(bytes))).ok()).flatten().ok_or_else(|| {
        StoreError::new(format_args!(
            "the copy has {} bytes that are not a valid key or value of the table {table}; all members must encode its types alike",
            bytes.len()
        ))
    })
}
