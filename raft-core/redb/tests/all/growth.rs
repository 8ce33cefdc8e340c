//! A file that grows, and files that are too short.

use std::fs;

use raft_core::replica::store::DiskMachine;
use raft_redb::redb::StorageBackend;
use raft_redb::{Redb, StoreError};

use crate::disk::Disk;
use crate::shelf::{Shelf, check_error, put};

/// Adds long titles until the file has grown.
fn grow(store: &mut Redb<Shelf>, disk: &Disk, first: u64) {
    let length = disk.len().unwrap();
    let grown = (first..1_000).any(|index| {
        put(store, index, index as u16, &format!("{index:08}").repeat(2_000));
        disk.len().unwrap() > length
    });
    assert!(grown);
}

/// Syncs one batch, and then more than the file has room for. Returns what a power cut in each sync of the second step may leave.
fn cuts(open: impl Fn(&Disk) -> Redb<Shelf>) -> Vec<Disk> {
    let disk = Disk::default();
    let mut store = open(&disk);
    store.open().unwrap();
    put(&mut store, 1, 1, "a");
    store.sync().unwrap();
    disk.take_cuts();
    grow(&mut store, &disk, 2);
    store.sync().unwrap();
    disk.take_cuts()
}

fn guarded(disk: &Disk) -> Result<Redb<Shelf>, StoreError> {
    Redb::with_backend(&disk.builder(), disk.clone(), Shelf)
}

fn check_has_first_batch(mut store: Redb<Shelf>) {
    assert!(store.open().unwrap().index().0 >= 1);
    assert!(store.query(()).unwrap().starts_with("a,"));
}

#[test]
fn redb_itself_opens_what_a_power_cut_leaves_of_a_growth() {
    let cuts = cuts(|disk| guarded(disk).unwrap());
    assert!(!cuts.is_empty());
    cuts.iter().for_each(|cut| check_has_first_batch(Redb::new(cut.database(), Shelf)));
}

#[test]
fn a_growth_that_a_killed_process_has_not_synced_is_synced_before_the_header() {
    let disk = Disk::default();
    let mut store = Redb::new(disk.database(), Shelf);
    store.open().unwrap();
    put(&mut store, 1, 1, "a");
    store.sync().unwrap();
    grow(&mut store, &disk, 2);
    let killed = disk.after_kill();
    drop(guarded(&killed).unwrap());
    let cuts = killed.take_cuts();
    assert!(!cuts.is_empty());
    cuts.iter().for_each(|cut| check_has_first_batch(Redb::new(cut.database(), Shelf)));
}

#[test]
fn a_file_that_ends_within_a_page_of_a_growth_opens() {
    let cut = &cuts(|disk| guarded(disk).unwrap())[0];
    cut.set_len(cut.len().unwrap() + 512).unwrap();
    check_has_first_batch(guarded(cut).unwrap());
}

/// Release 0.1.1 has left such files, and `Redb::new` still may.
#[test]
fn a_file_that_has_lost_only_a_growth_opens_with_all_that_was_synced() {
    let cut = &cuts(|disk| Redb::new(disk.database(), Shelf))[0];
    assert!(std::panic::catch_unwind(|| cut.after_power_cut().database()).is_err(), "redb has mended it");
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("state");
    fs::write(&path, cut.content()).unwrap();
    check_has_first_batch(Redb::open(&path, Shelf).unwrap());
    check_has_first_batch(guarded(cut).unwrap());
}

#[test]
fn a_file_that_lacks_data_or_has_a_wrong_layout_is_refused_and_left_as_it_is() {
    let disk = Disk::default();
    let mut store = guarded(&disk).unwrap();
    store.open().unwrap();
    grow(&mut store, &disk, 1);
    store.sync().unwrap();
    let killed = disk.content();
    drop(store);

    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("state");
    for whole in [killed, disk.content()] {
        let with = |at: usize, bytes: &[u8]| [&whole[..at], bytes, &whole[at + bytes.len()..]].concat();
        let cases = [
            (Vec::new(), "the file is empty"),
            (whole[..5].to_vec(), "not a redb database"),
            (whole[..20].to_vec(), "it has only 20 bytes"),
            (whole[..4_096].to_vec(), "it has 4096 of its"),
            (whole[..whole.len() / 3].to_vec(), "lacks data"),
            (with(12, &[1]), "an impossible layout"),
            (with(24, &[0; 8]), "an impossible layout"),
            (with(24, &[255; 4]), "an impossible layout"),
        ];
        for (bytes, error) in cases {
            fs::write(&path, &bytes).unwrap();
            check_error(Redb::open(&path, Shelf), error);
            assert!(fs::read(&path).unwrap() == bytes, "{error}");
        }
    }
}
