//! Tables that are added, deleted, renamed and dropped. CI runs these tests with redb's debug assertions too.

use raft_core::Index;
use raft_core::replica::store::{DiskMachine, Mark};
use raft_redb::redb::{
    MultimapTableDefinition, MultimapTableHandle, ReadTransaction, ReadableMultimapTable, ReadableTable,
    ReadableTableMetadata, TableDefinition, TableHandle, WriteTransaction,
};
use raft_redb::{Now, Redb, RedbMachine, StateTable, StoreError, Time};
use serde::{Deserialize, Serialize};

use crate::copies::{Output, bytes_of, install};
use crate::disk::Disk;
use crate::shelf::check_error;

use Step::{Delete, DeleteAll, Put, Rename, Savepoint};

const ROWS: [TableDefinition<u16, &[u8]>; 3] =
    [TableDefinition::new("a"), TableDefinition::new("b"), TableDefinition::new("c")];
const SETS: [MultimapTableDefinition<u16, u16>; 3] = [
    MultimapTableDefinition::new("as"),
    MultimapTableDefinition::new("bs"),
    MultimapTableDefinition::new("cs"),
];
const OTHER_ROWS: TableDefinition<&str, u8> = TableDefinition::new("b");
const LISTS: [&[&dyn StateTable]; 3] = [
    &[&ROWS[0], &SETS[0]],
    &[&ROWS[0], &SETS[0], &ROWS[1], &SETS[1]],
    &[&ROWS[0], &SETS[0], &OTHER_ROWS, &SETS[1]],
];

/// Each number names a table and a multimap table.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Step {
    /// Writes so many rows, from a key on. 600 of them need several levels of pages.
    Put(usize, u16, u16),
    Delete(usize),
    Rename(usize, usize),
    DeleteAll,
    Savepoint,
}

/// A release with one of the lists.
struct Steps<const LIST: usize, const REPLACES: bool = false>;

impl<const LIST: usize, const REPLACES: bool> RedbMachine for Steps<LIST, REPLACES> {
    type Command = Vec<Step>;
    /// All that the command has seen.
    type Response = String;
    type Query = usize;
    /// The keys of a table; the length of its multimap table as redb says, and as counted.
    type Answer = (Vec<u16>, u64, usize);
    const TABLES: &[&dyn StateTable] = LISTS[LIST];
    const REPLACES_TABLES: bool = REPLACES;

    fn apply(&self, state: &WriteTransaction, _: Now, steps: Vec<Step>) -> Result<String, StoreError> {
        let mut seen: Vec<_> = state.list_tables()?.map(|table| table.name().to_owned()).collect();
        seen.extend(state.list_multimap_tables()?.map(|table| table.name().to_owned()));
        for step in steps {
            seen.push(take(state, step)?);
        }
        Ok(seen.join(" "))
    }

    fn advance(&self, state: &WriteTransaction, _: Now) -> Result<(), StoreError> {
        take(state, Delete(0)).map(drop)
    }

    fn query(&self, state: &ReadTransaction, one: usize) -> Result<Self::Answer, StoreError> {
        let (rows, sets) = (state.open_table(ROWS[one])?, state.open_multimap_table(SETS[one])?);
        let keys = rows.iter()?.map(|row| row.unwrap().0.value()).collect();
        Ok((keys, sets.len()?, sets.iter()?.map(|row| row.unwrap().1.count()).sum()))
    }
}

fn take(state: &WriteTransaction, step: Step) -> Result<String, StoreError> {
    Ok(match step {
        Put(one, first, count) => {
            let (mut rows, mut sets) = (state.open_table(ROWS[one])?, state.open_multimap_table(SETS[one])?);
            for key in first..first + count {
                rows.insert(key, [7; 20].as_slice())?;
                sets.insert(key / 4_000, key)?;
            }
            format!("{} {}", rows.len()?, sets.len()?)
        }
        Delete(one) => {
            format!("{:?}", (state.delete_table(ROWS[one]), state.delete_multimap_table(SETS[one])))
        }
        Rename(from, to) => {
            let rows = state.rename_table(ROWS[from], ROWS[to]);
            format!("{:?}", (rows, state.rename_multimap_table(SETS[from], SETS[to])))
        }
        DeleteAll => {
            format!("{:?}", state.list_tables()?.map(|it| state.delete_table(it)).collect::<Vec<_>>())
        }
        Savepoint => format!("{:?}", state.ephemeral_savepoint().map(drop)),
    })
}

fn open<T: RedbMachine>(disk: &Disk, machine: T) -> Redb<T> {
    let mut store = Redb::new(disk.database(), machine);
    store.open().unwrap();
    store
}

fn batch<T: RedbMachine<Command = Vec<Step>>>(store: &mut Redb<T>, steps: &[Step]) {
    store.apply(Index(1), steps.to_vec()).unwrap();
    store.commit(&Mark::at(Index(1))).unwrap();
}

/// What may lie between two commands.
#[derive(Clone, Copy, Debug)]
enum Gap {
    Nothing,
    Batch,
    Query,
    Sync,
    Restart,
    Copy,
}

/// The commands have the same responses and lead to the same state, whatever lies between them. The checksums are right.
fn check_gaps<const REPLACES: bool>(commands: &[&[Step]]) -> [(Vec<u16>, u64, usize); 2] {
    let run = |gap: Gap| {
        let mut disk = Disk::default();
        let (mut store, mut responses) = (open(&disk, Steps::<1, REPLACES>), Vec::new());
        for (index, command) in (1..).map(Index).zip(commands) {
            responses.push(store.apply(index, command.to_vec()).unwrap());
            if !matches!(gap, Gap::Nothing) {
                store.commit(&Mark::at(index)).unwrap();
            }
            match gap {
                Gap::Nothing | Gap::Batch => {}
                Gap::Query => drop(store.query(0).unwrap()),
                Gap::Sync => store.sync().unwrap(),
                Gap::Restart => {
                    store.sync().unwrap();
                    disk = disk.after_power_cut();
                    store = open(&disk, Steps);
                }
                Gap::Copy => {
                    let copy = bytes_of::<Steps<1>>(&store.freeze().unwrap());
                    install(&mut store, &copy, false).unwrap();
                }
            }
        }
        store.commit(&Mark::at(Index(99))).unwrap();
        store.sync().unwrap();
        let checked = disk.after_power_cut().database().check_integrity();
        assert!(checked.is_ok(), "{gap:?}, {commands:?}: {checked:?}");
        (responses, [0, 1].map(|one| store.query(one).unwrap()))
    };
    let first = run(Gap::Nothing);
    for gap in [Gap::Batch, Gap::Query, Gap::Sync, Gap::Restart, Gap::Copy] {
        assert_eq!(run(gap), first, "{gap:?}, {commands:?}");
    }
    first.1
}

#[test]
fn a_deleted_table_is_there_again_for_the_next_command() {
    let state = check_gaps::<false>(&[&[Put(0, 0, 600)], &[Delete(0)], &[Delete(0)], &[Put(0, 7, 1)]]);
    assert_eq!(state, [(vec![7], 1, 1), (vec![], 0, 0)]);
    let state = check_gaps::<false>(&[&[Put(0, 0, 1), Put(1, 0, 1), Delete(1)], &[Rename(0, 1)]]);
    assert_eq!(state, [(vec![0], 1, 1), (vec![], 0, 0)], "the new name is taken");
}

#[test]
fn a_renamed_table_keeps_its_rows_and_has_right_checksums() {
    let rotate: &[Step] = &[Delete(1), Rename(0, 1)];
    for count in [1, 600] {
        let state = check_gaps::<false>(&[&[Put(0, 0, count)], rotate, &[Put(1, count, 1)]]);
        assert_eq!(
            state,
            [(vec![], 0, 0), ((0..=count).collect(), u64::from(count) + 1, usize::from(count) + 1)]
        );
    }
    assert_eq!(check_gaps::<false>(&[&[Put(0, 7, 1)], rotate, rotate])[1], (vec![], 0, 0));
}

#[test]
fn a_machine_that_says_so_may_replace_a_table_within_one_command() {
    let swap: &[Step] = &[Rename(0, 2), Rename(1, 0), Rename(2, 1)];
    let stage: &[Step] = &[Put(2, 5, 1), Delete(0), Rename(2, 0)];
    let state = check_gaps::<true>(&[&[Put(0, 1, 2), Put(1, 0, 600)], swap, stage, &[Put(1, 3, 1)]]);
    assert_eq!(state, [(vec![5], 1, 1), (vec![1, 2, 3], 3, 3)]);
}

#[test]
fn a_table_that_one_command_deletes_and_fills_is_committed_or_the_cure_is_named() {
    let disk = Disk::default();
    let mut store = open(&disk, Steps::<1>);
    batch(&mut store, &[Put(0, 0, 1)]);
    batch(&mut store, &[Delete(0), Put(0, 5, 1)]);
    if cfg!(debug_assertions) {
        check_error(store.sync(), "set `RedbMachine::REPLACES_TABLES`");
        drop(store);
        assert_eq!(open(&disk, Steps::<1, true>).query(0).unwrap(), (vec![], 0, 0));
    } else {
        assert_eq!(store.query(0).unwrap(), (vec![5], 1, 1));
    }
}

#[test]
fn a_table_that_advance_deletes_is_there_for_the_command() {
    let mut store = open(&Disk::default(), Steps::<0>);
    let before = store.apply(Index(1), vec![]).unwrap();
    store.advance(Now::new(Index(2), Time::default())).unwrap();
    assert_eq!(store.apply(Index(2), vec![]).unwrap(), before);
}

#[test]
fn a_savepoint_is_refused_to_each_command_alike() {
    check_gaps::<false>(&[&[Savepoint], &[Savepoint]]);
}

#[test]
fn a_command_that_leaves_wrong_tables_is_refused_by_name_within_its_batch() {
    let mistakes = [
        (Put(2, 0, 1), "the table `c` is not in `RedbMachine::TABLES`"),
        (Rename(0, 2), "the table `c` is not in `RedbMachine::TABLES`"),
        (DeleteAll, "the adapter's table `raft-redb/head` was deleted"),
    ];
    for (step, error) in mistakes {
        let mut store = open(&Disk::default(), Steps::<1>);
        store.apply(Index(1), vec![step]).unwrap();
        check_error(store.apply(Index(2), vec![Delete(2)]), error);
    }
    let mut store = open(&Disk::default(), Steps::<2>);
    store.apply(Index(1), vec![Delete(1), Rename(0, 1)]).unwrap();
    check_error(store.commit(&Mark::at(Index(1))), "the table b<&str, u8> can't be opened");
}

fn names_in_file(disk: &Disk) -> Vec<String> {
    let database = disk.database();
    let state = database.begin_read().unwrap();
    let mut names: Vec<_> = state.list_tables().unwrap().map(|table| table.name().to_owned()).collect();
    names.extend(state.list_multimap_tables().unwrap().map(|table| table.name().to_owned()));
    names
}

/// Release 0.1.1 refuses a file with a table that it does not list, even an empty one.
#[test]
fn a_table_that_is_only_listed_never_reaches_the_file() {
    let disk = Disk::default();
    let mut store = open(&disk, Steps::<1>);
    batch(&mut store, &[Put(0, 0, 1)]);
    store.sync().unwrap();
    assert_eq!(store.query(1).unwrap(), (vec![], 0, 0));
    let killed = disk.after_power_cut();
    drop(store);
    for disk in [killed, disk] {
        assert_eq!(names_in_file(&disk), ["a", "raft-redb/head", "raft-redb/notes", "as"]);
        assert_eq!(open(&disk, Steps::<0>).query(0).unwrap(), (vec![0], 1, 1));
    }
}

#[test]
fn a_table_is_dropped_or_gets_other_types_once_it_is_empty() {
    let disk = Disk::default();
    let mut store = open(&disk, Steps::<1>);
    batch(&mut store, &[Put(1, 0, 1)]);
    store.sync().unwrap();
    let used = || disk.after_power_cut().database();
    check_error(Redb::new(used(), Steps::<0>).open(), "the table `b` is not in `RedbMachine::TABLES`");
    check_error(Redb::new(used(), Steps::<2>).open(), "the table b<&str, u8> can't be opened");

    batch(&mut store, &[Delete(1)]);
    store.sync().unwrap();
    open(&disk.after_power_cut(), Steps::<0>);
    open(&disk.after_power_cut(), Steps::<2>);
}

#[test]
fn the_empty_tables_that_an_earlier_release_has_stored_are_dropped() {
    let disk = Disk::default();
    open(&disk, Steps::<0>).sync().unwrap();
    let database = disk.database();
    let writer = database.begin_write().unwrap();
    take(&writer, Put(1, 0, 0)).unwrap();
    writer.commit().unwrap();
    drop(database);
    assert_eq!(names_in_file(&disk).len(), 4);

    open(&disk.after_power_cut(), Steps::<2>);
    open(&disk, Steps::<0>).sync().unwrap();
    assert_eq!(names_in_file(&disk), ["raft-redb/head", "raft-redb/notes"]);
}

#[test]
fn a_store_that_was_not_opened_answers_queries_and_copies_no_less_than_it_has() {
    let disk = Disk::default();
    let mut store = open(&disk, Steps::<1>);
    batch(&mut store, &[Put(1, 0, 1)]);
    store.sync().unwrap();
    drop(store);
    assert_eq!(Redb::new(disk.database(), Steps::<1>).query(0).unwrap(), (vec![], 0, 0));

    let write = |disk: &Disk| {
        let view = Redb::new(disk.database(), Steps::<0>).freeze().unwrap();
        Redb::<Steps<0>>::write(&view, &mut Output(Vec::new()))
    };
    check_error(write(&disk), "the table `b` is not in `RedbMachine::TABLES`");
    check_error(write(&Disk::default()), "the store is new");
}

/// redb alone, as release 0.1.1 has used it.
#[test]
fn a_multimap_table_whose_len_is_wrongly_zero_keeps_its_rows() {
    let disk = Disk::default();
    let mut store = open(&disk, Steps::<1>);
    batch(&mut store, &[]);
    store.sync().unwrap();
    drop(store);
    let database = disk.database();
    let state = database.begin_write().unwrap();
    state.open_multimap_table(SETS[0]).unwrap().insert(0, 1).unwrap();
    state.rename_multimap_table(SETS[0], SETS[1]).unwrap();
    for value in [2, 3] {
        state.open_multimap_table(SETS[1]).unwrap().insert(0, value).unwrap();
    }
    state.commit().unwrap();
    let state = database.begin_write().unwrap();
    state.open_multimap_table(SETS[1]).unwrap().remove(0, 1).unwrap();
    state.commit().unwrap();
    drop(database);
    for _ in 0..2 {
        let mut store = open(&disk, Steps::<1>);
        assert_eq!(store.query(1).unwrap(), (vec![], 0, 2));
        batch(&mut store, &[Put(0, 0, 1)]);
        store.sync().unwrap();
    }
}
