//! The adapter for redb on the virtual disk, with machines whose file grows and whose tables come and go.

use raft_core::Index;
use raft_redb::redb::{
    MultimapTableDefinition, MultimapTableHandle, ReadTransaction, ReadableTableMetadata, TableDefinition,
    TableError, TableHandle, WriteTransaction,
};
use raft_redb::{RedbMachine, StateTable};
use raft_sim::store::{Disk, DiskMachine, Mark, StoreError, open_redb};
use raft_sim::{Check, Draw, Faults, Now};
use serde::{Deserialize, Serialize};

use crate::length::short_or_full;

const PAGES: TableDefinition<u64, &[u8]> = TableDefinition::new("pages");

/// Each command adds a row of the length that it names.
struct Archive;

impl RedbMachine for Archive {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;
    const TABLES: &[&dyn StateTable] = &[&PAGES];

    fn apply(&self, state: &WriteTransaction, now: Now, length: u64) -> Result<u64, StoreError> {
        let mut pages = state.open_table(PAGES)?;
        pages.insert(now.index.0, vec![length as u8; length as usize].as_slice())?;
        Ok(pages.len()?)
    }

    fn query(&self, state: &ReadTransaction, (): ()) -> Result<u64, StoreError> {
        Ok(state.open_table(PAGES)?.len()?)
    }
}

#[test]
fn long_a_file_that_grows_survives_the_virtual_disk() {
    let check = Check::on_disk(|disk| open_redb(disk, Archive), |draw| draw.below(3_000), |_| ());
    assert!(check.faults(Faults::All).events(3_000).seeds(0..short_or_full(1, 40)).run().crashes > 0);
}

const ROWS: [TableDefinition<u64, u64>; 3] =
    [TableDefinition::new("left"), TableDefinition::new("right"), TableDefinition::new("rows aside")];
const SETS: [MultimapTableDefinition<u64, u64>; 3] = [
    MultimapTableDefinition::new("left sets"),
    MultimapTableDefinition::new("right sets"),
    MultimapTableDefinition::new("sets aside"),
];

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Move {
    Put(u64, u64),
    Delete,
    /// It takes the place of the other table.
    Rename,
    /// The two tables change their names. No name is missing afterwards.
    Swap,
}

/// Two tables and two multimap tables. A command names one of each kind.
struct Shuffle<const SWAPS: bool>;

impl<const SWAPS: bool> RedbMachine for Shuffle<SWAPS> {
    type Command = (usize, Move);
    /// The tables that the command has found, and whether those that it has deleted were there.
    type Response = (Vec<String>, Vec<bool>);
    type Query = usize;
    type Answer = (u64, u64, usize);
    const TABLES: &[&dyn StateTable] = &[&ROWS[0], &ROWS[1], &SETS[0], &SETS[1]];
    const REPLACES_TABLES: bool = SWAPS;

    fn apply(
        &self,
        state: &WriteTransaction,
        _: Now,
        (one, what): (usize, Move),
    ) -> Result<Self::Response, StoreError> {
        let mut names: Vec<_> = state.list_tables()?.map(|table| table.name().to_owned()).collect();
        names.extend(state.list_multimap_tables()?.map(|table| table.name().to_owned()));
        let delete = |place: usize| -> Result<_, TableError> {
            Ok(vec![state.delete_table(ROWS[place])?, state.delete_multimap_table(SETS[place])?])
        };
        let rename = |from: usize, to: usize| {
            state.rename_table(ROWS[from], ROWS[to])?;
            state.rename_multimap_table(SETS[from], SETS[to])
        };
        let (other, mut deleted) = (1 - one, Vec::new());
        match what {
            Move::Put(key, value) => {
                state.open_table(ROWS[one])?.insert(key, value)?;
                state.open_multimap_table(SETS[one])?.insert(key, value)?;
            }
            Move::Delete => deleted = delete(one)?,
            Move::Rename => {
                deleted = delete(other)?;
                rename(one, other)?;
            }
            Move::Swap => rename(one, 2).and_then(|()| rename(other, one)).and_then(|()| rename(2, other))?,
        }
        Ok((names, deleted))
    }

    fn query(&self, state: &ReadTransaction, one: usize) -> Result<Self::Answer, StoreError> {
        let (rows, sets) = (state.open_table(ROWS[one])?, state.open_multimap_table(SETS[one])?);
        Ok((rows.len()?, sets.len()?, state.list_tables()?.count()))
    }
}

fn side(draw: &mut Draw<'_>) -> usize {
    draw.below(2) as usize
}

/// Mostly writes, and now and then one of these moves.
fn moves(rare: &'static [Move]) -> impl FnMut(&mut Draw<'_>) -> (usize, Move) + Clone + Send {
    move |draw| {
        let what = rare.get(draw.below(8) as usize).cloned();
        (side(draw), what.unwrap_or_else(|| Move::Put(draw.below(4), draw.below(1_000))))
    }
}

#[test]
fn long_tables_are_deleted_and_renamed_wherever_batches_end() {
    let open = |disk: &_| open_redb(disk, Shuffle::<false>);
    let check = Check::on_disk(open, moves(&[Move::Delete, Move::Rename]), side);
    check.events(3_000).seeds(0..short_or_full(1, 20)).run();
}

#[test]
fn long_tables_change_their_names_in_one_command() {
    let check = Check::on_disk(|disk| open_redb(disk, Shuffle::<true>), moves(&[Move::Swap]), side);
    check.events(3_000).seeds(0..short_or_full(1, 20)).run();
}

#[test]
fn the_wrong_checksums_of_a_machine_that_does_not_say_that_it_replaces_tables_are_found()
-> Result<(), StoreError> {
    let disk = Disk::default();
    let mut store = open_redb(&disk, Shuffle::<false>)?;
    store.open()?;
    store.apply(Index(1), (0, Move::Put(1, 1)))?;
    store.apply(Index(2), (0, Move::Swap))?;
    store.commit(&Mark::at(Index(2)))?;
    store.sync()?;
    drop(store);
    let error = open_redb(&disk, Shuffle::<false>).expect_err("redb has the defect").to_string();
    assert!(error.contains("wrong checksums") && error.contains("REPLACES_TABLES"), "{error}");
    Ok(())
}
