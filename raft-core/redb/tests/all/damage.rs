//! Bits of the file that change, while it is closed and while it is open.

use std::fs;
use std::path::Path;

use raft_core::replica::store::DiskMachine;
use raft_core::snapshot::Sink;
use raft_redb::redb::Database;
use raft_redb::{Redb, StoreError};

use crate::shelf::{Shelf, check_error, put};

const TITLE: &str = "balance=1000";

struct Discard;

impl Sink for Discard {
    fn write(&mut self, _: &[u8]) {}
}

/// An open store without a cache, whose file has [`TITLE`].
fn written(path: &Path) -> Redb<Shelf> {
    let mut store = Redb::open_with_cache(path, 0, Shelf).unwrap();
    store.open().unwrap();
    put(&mut store, 1, 1, TITLE);
    store.sync().unwrap();
    store
}

fn change_title(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    let places = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at..].starts_with(TITLE.as_bytes())));
    places.into_iter().for_each(|at| bytes[at + 8] ^= 8);
    fs::write(path, bytes).unwrap();
}

fn scrub(store: &mut Redb<Shelf>) -> Result<(), StoreError> {
    let mut offset = Some(0);
    while let Some(at) = offset {
        offset = store.scrub(at)?;
    }
    Ok(())
}

#[test]
fn a_damaged_file_is_refused_and_stays_as_it_is() {
    for has_crashed in [false, true] {
        let root = tempfile::tempdir().unwrap();
        let (path, copy) = (root.path().join("state"), root.path().join("copy"));
        let store = written(&path);
        fs::copy(&path, &copy).unwrap();
        drop(store);
        let path = if has_crashed { copy } else { path };
        change_title(&path);
        let before = fs::read(&path).unwrap();
        check_error(Redb::open(&path, Shelf), "the file is damaged");
        assert!(fs::read(&path).unwrap() == before);
        check_error(Redb::new(Database::open(&path).unwrap(), Shelf).open(), "the file is damaged");
    }
}

#[test]
fn no_bit_of_the_header_gives_a_wrong_state() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("state");
    drop(written(&path));
    let intact = fs::read(&path).unwrap();
    // The flags, and in both commit slots whether there are tables, their root, and their number.
    for at in [9, 65, 72, 96, 193, 200, 224] {
        let mut bytes = intact.clone();
        bytes[at] ^= 1;
        fs::write(&path, bytes).unwrap();
        if let Ok(mut store) = Redb::open(&path, Shelf) {
            // The flags can select the previous commit, as a crash can. The replica then applies the log again.
            let found = (store.open().unwrap().index().0, store.query(()).unwrap());
            assert!(
                found == (1, format!("{TITLE},")) || (at == 9 && found == (0, String::new())),
                "byte {at}"
            );
        }
    }
}

#[test]
fn damage_to_an_open_file_reaches_no_query_and_no_copy_and_scrubbing_finds_it() {
    type Use = fn(&mut Redb<Shelf>) -> Result<(), StoreError>;
    let uses: [Use; 4] = [
        |store| store.query(()).map(drop),
        |store| Redb::<Shelf>::write(&store.freeze()?, &mut Discard),
        |store| store.apply(raft_core::Index(2), (2, "b".into())),
        scrub,
    ];
    for (is_reopened, use_store) in [false, true].into_iter().flat_map(|it| uses.map(|using| (it, using))) {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("state");
        let mut store = written(&path);
        if is_reopened {
            drop(store);
            store = Redb::open_with_cache(&path, 0, Shelf).unwrap();
            store.open().unwrap();
        }
        scrub(&mut store).unwrap();
        change_title(&path);
        check_error(use_store(&mut store), "the file is damaged");
    }
}
