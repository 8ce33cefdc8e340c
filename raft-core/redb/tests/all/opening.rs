//! Which databases and files are opened, and which are refused.

use std::fs;

use raft_core::replica::store::DiskMachine;
use raft_redb::redb::{ReadTransaction, TableDefinition, WriteTransaction};
use raft_redb::{Now, Redb, RedbMachine, StateTable, StoreError, Time};

use crate::disk::Disk;
use crate::shelf::{Shelf, TITLES, UNLISTED, check_error, open, put};

const HEAD: TableDefinition<&str, u64> = TableDefinition::new("raft-redb/head");
const OTHER_TITLES: TableDefinition<u32, &str> = TableDefinition::new("titles");
const LISTS: [&[&dyn StateTable]; 4] = [&[&TITLES, &OTHER_TITLES], &[&HEAD], &[&OTHER_TITLES], &[&TITLES]];

/// Has one of several mistakes.
struct Mistaken<const MISTAKE: usize>;

impl<const MISTAKE: usize> RedbMachine for Mistaken<MISTAKE> {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();
    const TABLES: &[&dyn StateTable] = LISTS[MISTAKE];

    fn apply(&self, _: &WriteTransaction, _: Now, (): ()) -> Result<(), StoreError> {
        Ok(())
    }

    fn query(&self, _: &ReadTransaction, (): ()) -> Result<(), StoreError> {
        Ok(())
    }

    fn wake_at(&self, _: &WriteTransaction) -> Result<Option<Time>, StoreError> {
        Ok(Some(Time::default()))
    }
}

fn used_disk() -> Disk {
    let disk = Disk::default();
    let (mut store, _) = open(&disk);
    put(&mut store, 1, 1, "a");
    store.sync().unwrap();
    disk
}

fn changed(disk: Disk, change: impl FnOnce(&WriteTransaction)) -> Redb<Shelf> {
    let database = disk.database();
    let writer = database.begin_write().unwrap();
    change(&writer);
    writer.commit().unwrap();
    Redb::new(database, Shelf)
}

#[test]
fn a_mistake_in_the_machine_is_named_at_the_start() {
    let disk = used_disk();
    check_error(Redb::new(disk.database(), Mistaken::<0>).open(), "two tables named `titles`");
    check_error(Redb::new(disk.database(), Mistaken::<1>).open(), "`raft-redb/`, which is reserved");
    check_error(
        Redb::new(disk.database(), Mistaken::<2>).open(),
        "the table titles<u32, &str> can't be opened",
    );
    check_error(Redb::new(disk.database(), Mistaken::<3>).open(), "set `RedbMachine::KEEPS_TIME`");
}

#[test]
fn a_database_of_another_program_or_version_is_refused() {
    let mut foreign = changed(Disk::default(), |state| drop(state.open_table(TITLES)));
    check_error(foreign.open(), "has the table `titles`, and no replica has written it");
    let mut unlisted = changed(used_disk(), |state| drop(state.open_table(UNLISTED).unwrap().insert(1, 1)));
    check_error(unlisted.open(), "the table `unlisted` is not in");
    let mut later = changed(used_disk(), |state| drop(state.open_table(HEAD).unwrap().insert("version", 3)));
    check_error(later.open(), "has version 3 of raft-redb's tables");
}

#[test]
fn an_interrupted_creation_is_repeated_and_no_other_file_is_overwritten() {
    let root = tempfile::tempdir().unwrap();
    let (path, unfinished) = (root.path().join("state"), root.path().join("state.new"));
    fs::write(&unfinished, [0; 5_000]).unwrap();
    let mut store = Redb::open(&path, Shelf).unwrap();
    assert_eq!(store.open().unwrap(), Default::default());
    assert!(!unfinished.exists());
    check_error(Redb::open(&path, Shelf), "already open");
    drop(store);

    fs::write(&path, "a letter that is no database").unwrap();
    check_error(Redb::open(&path, Shelf), &format!("can't open the store {}", path.display()));
    assert_eq!(fs::read(&path).unwrap(), b"a letter that is no database");
    check_error(Redb::open(root.path().join("absent/state"), Shelf), "an existing directory");
}

#[cfg(unix)]
#[test]
fn only_its_owner_can_read_a_new_file_and_an_old_one_keeps_its_mode() {
    use std::os::unix::fs::PermissionsExt;

    let root = tempfile::tempdir().unwrap();
    let mode_after_opening = |name: &str| {
        drop(Redb::open(root.path().join(name), Shelf).unwrap());
        fs::metadata(root.path().join(name)).unwrap().permissions().mode() & 0o777
    };
    let share = |name: &str| fs::set_permissions(root.path().join(name), PermissionsExt::from_mode(0o640));
    assert_eq!(mode_after_opening("state"), 0o600);
    share("state").unwrap();
    assert_eq!(mode_after_opening("state"), 0o640);
    fs::write(root.path().join("interrupted.new"), []).and_then(|()| share("interrupted.new")).unwrap();
    assert_eq!(mode_after_opening("interrupted"), 0o600);
}

#[cfg(target_os = "linux")]
#[test]
fn a_store_takes_one_descriptor() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().canonicalize().unwrap().join("state.redb");
    let _store = Redb::open(&path, Shelf).unwrap();
    let targets =
        fs::read_dir("/proc/self/fd").unwrap().filter_map(|link| fs::read_link(link.ok()?.path()).ok());
    assert_eq!(targets.filter(|target| *target == path).count(), 1);
}

#[cfg(unix)]
#[test]
fn a_store_whose_file_was_removed_or_replaced_is_not_synced() {
    for is_replaced in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let (path, other) = (directory.path().join("state.redb"), directory.path().join("other"));
        let mut store = Redb::open(&path, Shelf).unwrap();
        store.open().unwrap();
        put(&mut store, 1, 1, "a");
        store.sync().unwrap();
        fs::copy(&path, &other).unwrap();
        if is_replaced { fs::rename(&other, &path) } else { fs::remove_file(&path) }.unwrap();
        put(&mut store, 2, 2, "b");
        let error = store.sync().unwrap_err().to_string();
        assert!(error.contains("removed or replaced"), "{error}");
    }
}
