//! The state machine: numbered rows of one size.

use raft_net::raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use raft_net::raft_redb::{Now, RedbMachine, StateTable, StoreError};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A row nearly fills a page of redb.
pub(crate) const ROW_BYTES: u64 = 4_000;

const ROWS: TableDefinition<u64, (u64, &[u8])> = TableDefinition::new("rows");

pub(crate) struct Rows;

/// The stamp tells which write a row has.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Put {
    key: u64,
    stamp: u64,
    text: String,
}

impl Put {
    pub(crate) fn new(key: u64, stamp: u64) -> Put {
        Put { key, stamp, text: format!("{stamp:020}").repeat(ROW_BYTES as usize / 20) }
    }
}

#[derive(Clone)]
pub(crate) enum Query {
    /// The stamp of a row.
    Stamp(u64),
    /// A hash of all rows.
    Hash,
}

impl RedbMachine for Rows {
    type Command = Put;
    type Response = ();
    type Query = Query;
    type Answer = Option<u64>;
    const TABLES: &[&dyn StateTable] = &[&ROWS];

    fn apply(&self, state: &WriteTransaction, _: Now, put: Put) -> Result<(), StoreError> {
        state.open_table(ROWS)?.insert(put.key, (put.stamp, put.text.as_bytes()))?;
        Ok(())
    }

    fn query(&self, state: &ReadTransaction, query: Query) -> Result<Option<u64>, StoreError> {
        let rows = state.open_table(ROWS)?;
        match query {
            Query::Stamp(key) => Ok(rows.get(key)?.map(|row| row.value().0)),
            Query::Hash => rows.iter()?.try_fold(None, |hash, row| {
                let (key, row) = row?;
                Ok(Some(xxh3_64_with_seed(row.value().1, hash.unwrap_or(0) ^ key.value())))
            }),
        }
    }
}
