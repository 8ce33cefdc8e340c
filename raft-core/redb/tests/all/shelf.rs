//! The state machine of these tests: titles by number, and numbers by title.

use raft_core::Index;
use raft_core::replica::store::{DiskMachine, Mark};
use raft_redb::redb::{
    MultimapTableDefinition, ReadTransaction, ReadableTable, TableDefinition, WriteTransaction,
};
use raft_redb::{Now, Redb, RedbMachine, StateTable, StoreError};

use crate::disk::Disk;

pub(crate) const TITLES: TableDefinition<u16, &str> = TableDefinition::new("titles");
pub(crate) const UNLISTED: TableDefinition<u8, u8> = TableDefinition::new("unlisted");
pub(crate) const NUMBERS: MultimapTableDefinition<&str, u16> = MultimapTableDefinition::new("numbers");
const UNUSED: TableDefinition<u8, u8> = TableDefinition::new("unused");

pub(crate) struct Shelf;

impl RedbMachine for Shelf {
    type Command = (u16, String);
    type Response = ();
    type Query = ();
    /// The titles, with commas.
    type Answer = String;
    const TABLES: &[&dyn StateTable] = &[&TITLES, &UNUSED, &NUMBERS];
    const KEEPS_TIME: bool = true;

    fn apply(
        &self,
        state: &WriteTransaction,
        _: Now,
        (number, title): (u16, String),
    ) -> Result<(), StoreError> {
        state.open_table(TITLES)?.insert(number, &*title)?;
        state.open_multimap_table(NUMBERS)?.insert(&*title, number)?;
        match title.as_str() {
            "fail" => Err(StoreError::new("it is told to fail")),
            "unlisted" => Ok(state.open_table(UNLISTED).map(drop)?),
            _ => Ok(()),
        }
    }

    fn query(&self, state: &ReadTransaction, (): ()) -> Result<String, StoreError> {
        let titles = state.open_table(TITLES)?;
        titles.iter()?.map(|row| Ok(format!("{},", row?.1.value()))).collect()
    }
}

/// An open store, and its index.
pub(crate) fn open(disk: &Disk) -> (Redb<Shelf>, u64) {
    let mut store = Redb::new(disk.database(), Shelf);
    let index = store.open().unwrap().index().0;
    (store, index)
}

/// A batch of one command.
pub(crate) fn put(store: &mut Redb<Shelf>, index: u64, number: u16, title: &str) {
    store.apply(Index(index), (number, title.to_owned())).unwrap();
    store.commit(&Mark::at(Index(index))).unwrap();
}

#[track_caller]
pub(crate) fn check_error<T>(result: Result<T, StoreError>, part: &str) {
    let error = result.err().expect("an error").to_string();
    assert!(error.contains(part), "{error}");
}
