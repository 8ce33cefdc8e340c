//! Copies of several pieces, and what an installation that was interrupted leaves.

use raft_core::Index;
use raft_core::replica::store::{DiskMachine, Mark};
use raft_redb::redb::{
    Builder, MultimapTableDefinition, ReadTransaction, ReadableTableMetadata, TableDefinition, TableHandle,
    WriteTransaction,
};
use raft_redb::{Now, Redb, RedbMachine, StateTable, StoreError};

use crate::copies::{bytes_of, install};
use crate::disk::Disk;

const ROWS: TableDefinition<u64, &[u8]> = TableDefinition::new("rows");
const OTHER: TableDefinition<u64, &[u8]> = TableDefinition::new("other");
const SETS: MultimapTableDefinition<u64, &[u8]> = MultimapTableDefinition::new("sets");

struct Store<const REPLACES: bool>;

impl<const REPLACES: bool> RedbMachine for Store<REPLACES> {
    /// So many rows, with this seed. No rows: a rename.
    type Command = (u64, u8);
    type Response = ();
    type Query = ();
    type Answer = [u64; 3];
    const TABLES: &[&dyn StateTable] = &[&ROWS, &OTHER, &SETS];
    const REPLACES_TABLES: bool = REPLACES;

    fn apply(&self, state: &WriteTransaction, _: Now, (rows, seed): (u64, u8)) -> Result<(), StoreError> {
        if rows == 0 {
            state.delete_table(OTHER)?;
            return Ok(state.rename_table(ROWS, OTHER)?);
        }
        let (mut table, mut sets) = (state.open_table(ROWS)?, state.open_multimap_table(SETS)?);
        for row in 0..rows {
            let value = [&row.to_be_bytes()[..], &[seed; 900]].concat();
            table.insert(row, &*value)?;
            sets.insert(if row % 10 == 0 { row } else { 0 }, &*value)?;
        }
        Ok(())
    }

    fn query(&self, state: &ReadTransaction, (): ()) -> Result<[u64; 3], StoreError> {
        Ok([
            state.open_table(ROWS)?.len()?,
            state.open_table(OTHER)?.len()?,
            state.open_multimap_table(SETS)?.len()?,
        ])
    }
}

fn open<const REPLACES: bool>(disk: &Disk) -> Redb<Store<REPLACES>> {
    let mut store = Redb::new(disk.database(), Store);
    store.open().unwrap();
    store
}

fn run<const REPLACES: bool>(store: &mut Redb<Store<REPLACES>>, command: (u64, u8)) {
    store.apply(Index(60), command).unwrap();
    store.commit(&Mark::at(Index(60))).unwrap();
}

fn copy_of<const REPLACES: bool>(store: &Redb<Store<REPLACES>>) -> Vec<u8> {
    bytes_of::<Store<REPLACES>>(&store.freeze().unwrap())
}

fn staged(disk: &Disk) -> usize {
    let database = disk.after_kill().database();
    database.begin_read().unwrap().list_tables().unwrap().filter(|it| it.name().contains("staged")).count()
}

fn pieces<const REPLACES: bool>() {
    let mut sender = open::<REPLACES>(&Disk::default());
    run(&mut sender, (10_000, 1));
    let (copy, disk) = (copy_of(&sender), Disk::default());
    let mut receiver = open::<REPLACES>(&disk);
    run(&mut receiver, (300, 2));
    let (view, old) = (receiver.freeze().unwrap(), copy_of(&receiver));
    assert!(install(&mut receiver, &copy[..copy.len() - 9], false).is_err());
    assert_eq!(receiver.query(()).unwrap(), [300, 0, 300]);
    run(&mut receiver, (0, 0));
    assert_eq!(receiver.query(()).unwrap(), [0, 300, 300]);
    assert!(install(&mut receiver, &copy, true).is_err());
    install(&mut receiver, &copy, false).unwrap();
    assert!(copy_of(&receiver) == copy && bytes_of::<Store<REPLACES>>(&view) == old);
    assert_eq!(receiver.query(()).unwrap(), [10_000, 0, 10_000]);
    assert!(Builder::new().create_with_backend(disk.after_power_cut()).unwrap().check_integrity().unwrap());
    for store in [&mut sender, &mut receiver] {
        run(store, (10, 3));
        run(store, (0, 0));
        store.sync().unwrap();
    }
    assert!(copy_of(&receiver) == copy_of(&sender));
    assert_eq!((receiver.query(()).unwrap(), staged(&disk)), (sender.query(()).unwrap(), 0));
    assert!(Builder::new().create_with_backend(disk.after_power_cut()).unwrap().check_integrity().unwrap());
}

#[test]
#[ignore = "slow; CI runs it"]
fn a_copy_of_two_pieces_follows_failed_ones_beside_a_view_and_renames() {
    pieces::<false>();
}

#[test]
#[ignore = "slow; CI runs it"]
fn a_copy_of_two_pieces_follows_failed_ones_with_tables_that_are_replaced() {
    pieces::<true>();
}

#[test]
fn an_installation_that_is_repeated_needs_no_more_room() {
    let mut sender = open::<false>(&Disk::default());
    run(&mut sender, (5_000, 1));
    let copy = copy_of(&sender);
    let used = [0, 1].map(|failures| {
        let disk = Disk::default();
        let mut store = open::<false>(&disk);
        for _ in 0..failures {
            assert!(install(&mut store, &copy, true).is_err());
            assert_eq!(staged(&disk), 0);
        }
        install(&mut store, &copy, false).unwrap();
        disk.content().chunks(4_096).filter(|page| page.iter().any(|byte| *byte != 0)).count() * 4_096
    });
    assert!(used[1] < used[0] + (4 << 20), "bytes of the file that were written: {used:?}");
}
