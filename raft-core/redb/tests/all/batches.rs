//! What a store has after a crash, an error or a drop.

use raft_core::Index;
use raft_core::replica::store::{DiskMachine, Mark};
use raft_redb::redb::StorageBackend;
use raft_redb::{Now, Time};

use crate::disk::Disk;
use crate::shelf::{check_error, open, put};

#[test]
fn a_power_cut_keeps_what_was_synced_and_needs_no_repair() {
    let disk = Disk::default();
    let (mut store, _) = open(&disk);
    store.advance(Now::new(Index(1), Time::from_micros(7))).unwrap();
    put(&mut store, 1, 1, "a");
    assert_eq!(store.query(()).unwrap(), "a,");
    store.sync().unwrap();
    store.advance(Now::new(Index(2), Time::from_micros(9))).unwrap();
    put(&mut store, 2, 2, "b");
    assert_eq!(store.query(()).unwrap(), "a,b,");

    let (store, index) = open(&disk.after_power_cut());
    assert_eq!((index, store.time()), (1, Some(Time::from_micros(7))));
    assert_eq!(store.query(()).unwrap(), "a,");
}

#[test]
fn a_part_of_a_batch_is_never_committed() {
    for title in ["b", "fail"] {
        let disk = Disk::default();
        let (mut store, _) = open(&disk);
        put(&mut store, 1, 1, "a");
        store.query(()).unwrap();
        let error =
            store.apply(Index(2), (2, title.to_owned())).map_or("told to fail", |()| "a batch is open");
        check_error(store.query(()), error);
        check_error(store.commit(&Mark::at(Index(2))), error);
        check_error(store.sync(), error);
        drop(store);

        let (store, index) = open(&disk);
        assert_eq!((index, store.query(()).unwrap()), (1, "a,".to_owned()));
    }
}

#[test]
fn a_failed_sync_is_not_tried_again() {
    let disk = Disk::default();
    let (mut store, _) = open(&disk);
    put(&mut store, 1, 1, "a");
    disk.fail_syncs(true);
    check_error(store.sync(), "a bad sector");
    disk.fail_syncs(false);
    check_error(store.sync(), "a bad sector");
}

#[test]
fn a_table_that_is_not_listed_fails_its_batch_by_name() {
    let (mut store, _) = open(&Disk::default());
    store.apply(Index(1), (1, "unlisted".to_owned())).unwrap();
    check_error(store.commit(&Mark::at(Index(1))), "the table `unlisted` is not in `RedbMachine::TABLES`");
}

#[test]
fn a_query_after_each_batch_does_not_make_the_file_grow_for_ever() {
    let disk = Disk::default();
    let (mut store, _) = open(&disk);
    let lengths = [0, 1].map(|half| {
        let lengths = (1..=800).map(|step| {
            put(&mut store, 800 * half + step, 1, "a");
            store.query(()).unwrap();
            disk.len().unwrap()
        });
        lengths.max().unwrap()
    });
    assert!(lengths[1] <= lengths[0], "{lengths:?}");
}

#[test]
fn many_changes_are_synced_at_the_end_of_their_batch_without_a_checkpoint() {
    let disk = Disk::default();
    let (mut store, _) = open(&disk);
    store.sync().unwrap();
    for index in 1..=20_000 {
        store.advance(Now::new(Index(index), Time::from_micros(index))).unwrap();
    }
    assert_eq!(open(&disk.after_power_cut()).1, 0);
    store.commit(&Mark::at(Index(20_000))).unwrap();
    put(&mut store, 20_001, 1, "a");
    assert_eq!(open(&disk.after_power_cut()).1, 20_000);
}
