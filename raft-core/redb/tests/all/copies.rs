//! The bytes of a copy, and their installation.

use raft_core::Index;
use raft_core::replica::store::{DiskMachine, Mark};
use raft_core::snapshot::{Sink, Source, SourceError};
use raft_redb::redb::{MultimapTableHandle, ReadableTableMetadata, TableHandle};
use raft_redb::{Now, Redb, RedbMachine, StoreError, Time, View};

use crate::disk::Disk;
use crate::shelf::{NUMBERS, Shelf, check_error, open, put};

/// Version 1: members of other releases send these bytes.
const GOLDEN: &[u8] = b"raftredb\x01\x07\0\0\0\0\0\0\0\
    \x01\x1b\0\0\0multimap numbers<&str, u16>\
    \x02\x01\0\0\0a\x02\0\0\0\x01\0\
    \x02\x01\0\0\0a\x02\0\0\0\x02\x01\
    \x01\x11\0\0\0titles<u16, &str>\
    \x02\x02\0\0\0\x01\0\x01\0\0\0a\
    \x02\x02\0\0\0\x02\x01\x01\0\0\0a\
    \0";

pub(crate) struct Output(pub(crate) Vec<u8>);

impl Sink for Output {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }
}

struct Input<'a> {
    rest: &'a [u8],
    fails_at_end: bool,
}

impl Source for Input<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        assert!(buffer.len() <= 64 << 10, "a claimed length was allocated");
        if self.fails_at_end && buffer.len() > self.rest.len() {
            return Err(SourceError { what: "a wrong checksum".to_owned() });
        }
        Ok(std::io::Read::read(&mut self.rest, buffer).unwrap())
    }
}

pub(crate) fn bytes_of<T: RedbMachine>(view: &View) -> Vec<u8> {
    let mut output = Output(Vec::new());
    Redb::<T>::write(view, &mut output).unwrap();
    output.0
}

pub(crate) fn install<T: RedbMachine>(
    store: &mut Redb<T>,
    rest: &[u8],
    fails_at_end: bool,
) -> Result<(), StoreError> {
    store.install(&mut Input { rest, fails_at_end }, &Mark::at(Index(50)))
}

/// The golden bytes, with the last occurrence of some replaced.
fn golden_with(old: &[u8], new: &[u8]) -> Vec<u8> {
    let place = GOLDEN.windows(old.len()).rposition(|window| window == old).unwrap();
    [&GOLDEN[..place], new, &GOLDEN[place + old.len()..]].concat()
}

#[test]
fn a_view_has_the_golden_bytes_whatever_follows_it() {
    let (mut store, _) = open(&Disk::default());
    store.advance(Now::new(Index(1), Time::from_micros(7))).unwrap();
    put(&mut store, 1, 258, "a");
    put(&mut store, 2, 1, "a");
    let view = store.freeze().unwrap();
    store.advance(Now::new(Index(3), Time::from_micros(9))).unwrap();
    put(&mut store, 3, 1, "b");
    store.sync().unwrap();
    assert_eq!(bytes_of::<Shelf>(&view), GOLDEN);
}

/// `found_with` gets such a store, to restore a backup.
#[test]
fn the_view_of_a_store_that_was_not_opened_has_its_time() {
    let disk = Disk::default();
    install(&mut open(&disk).0, GOLDEN, false).unwrap();
    assert_eq!(bytes_of::<Shelf>(&Redb::new(disk.database(), Shelf).freeze().unwrap()), GOLDEN);
}

#[test]
fn an_installation_replaces_the_state_durably() {
    let disk = Disk::default();
    let (mut store, _) = open(&disk);
    put(&mut store, 1, 9, "old");
    install(&mut store, GOLDEN, false).unwrap();
    assert_eq!(bytes_of::<Shelf>(&store.freeze().unwrap()), GOLDEN);

    let (store, index) = open(&disk.after_power_cut());
    assert_eq!((index, bytes_of::<Shelf>(&store.freeze().unwrap())), (50, GOLDEN.to_vec()));
}

#[test]
fn a_value_of_many_pieces_is_installed() {
    let ((mut sender, _), (mut receiver, _)) = (open(&Disk::default()), open(&Disk::default()));
    put(&mut sender, 1, 1, &"0123456".repeat(20_000));
    install(&mut receiver, &bytes_of::<Shelf>(&sender.freeze().unwrap()), false).unwrap();
    assert!(receiver.query(()) == sender.query(()));
}

#[test]
fn a_copy_that_fails_or_is_malformed_leaves_the_old_state() {
    let disk = Disk::default();
    let (mut store, _) = open(&disk);
    put(&mut store, 1, 9, "old");
    for end in 8..GOLDEN.len() {
        check_error(
            install(&mut store, &GOLDEN[..end], false),
            &format!("after {end} bytes: it ends too early"),
        );
        check_error(install(&mut store, &GOLDEN[..end], true), "a wrong checksum");
    }
    check_error(install(&mut store, GOLDEN, true), "a wrong checksum");
    let malformed = [
        (golden_with(b"raftredb", b"other"), "implement `RedbMachine::import`"),
        (golden_with(b"redb\x01", b"redb\x02"), "the copy has version 2"),
        (golden_with(b"titles<u16", b"titles<u32"), "the table titles<u32, &str>, which is not in"),
        (golden_with(b"\x01\0\0\0a", b"\xff\xff\xff\xffa"), "it ends too early"),
        (
            golden_with(b"\x01\0\0\0a", b"\x01\0\0\0\xff"),
            "1 bytes that are not a valid key or value of the table titles",
        ),
        (golden_with(b"\x02\0\0\0\x02\x01", b"\x01\0\0\0\x02"), "1 bytes that are not a valid key or value"),
        (golden_with(b"\0", b"\x03"), "the tag 3 is not expected"),
        (golden_with(b"\0", b"\0\0"), "bytes follow its end"),
    ];
    for (bytes, error) in malformed {
        check_error(install(&mut store, &bytes, false), error);
    }

    put(&mut store, 2, 10, "next");
    store.sync().unwrap();
    let (store, index) = open(&disk.after_power_cut());
    assert_eq!((index, store.time()), (2, Some(Time::default())));
    assert_eq!(store.query(()).unwrap(), "old,next,");
}

/// Gives a copy, and keeps what a power cut would leave of the receiver's disk after so many bytes.
struct Watched<'a> {
    rest: &'a [u8],
    disk: &'a Disk,
    cut_when_left: usize,
    cut: Option<Disk>,
}

impl Source for Watched<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        if self.rest.len() <= self.cut_when_left {
            self.cut.get_or_insert_with(|| self.disk.after_power_cut());
        }
        Ok(std::io::Read::read(&mut self.rest, buffer).unwrap())
    }
}

fn tables(disk: &Disk) -> Vec<String> {
    let database = disk.after_kill().database();
    let state = database.begin_read().unwrap();
    let multimaps = state.list_multimap_tables().unwrap().map(|table| table.name().to_owned());
    state.list_tables().unwrap().map(|table| table.name().to_owned()).chain(multimaps).collect()
}

/// Each of the two tables has 10 MB, so a transaction ends in the second one.
#[test]
fn a_long_copy_is_written_in_pieces_that_count_only_at_its_end() {
    let (mut sender, _) = open(&Disk::default());
    (1..=20)
        .for_each(|number| put(&mut sender, number.into(), number, &format!("{number:05}").repeat(100_000)));
    let copy = bytes_of::<Shelf>(&sender.freeze().unwrap());
    let disk = Disk::default();
    let (mut receiver, _) = open(&disk);
    put(&mut receiver, 1, 999, "old");
    let mut input = Watched { rest: &copy, disk: &disk, cut_when_left: 1 << 20, cut: None };
    receiver.install(&mut input, &Mark::at(Index(50))).unwrap();
    assert!(bytes_of::<Shelf>(&receiver.freeze().unwrap()) == copy);
    let (database, whole) = (disk.after_power_cut().database(), tables(&disk));
    assert_eq!(database.begin_read().unwrap().open_multimap_table(NUMBERS).unwrap().len().unwrap(), 20);
    assert_eq!(whole, ["raft-redb/head", "raft-redb/notes", "titles", "numbers"]);

    let cut = input.cut.unwrap();
    assert!(tables(&cut).contains(&"raft-redb/staged/titles".to_owned()), "{:?}", tables(&cut));
    assert_eq!([version(&cut), version(&disk)], [2, 1]);
    let mut again = Redb::new(cut.after_kill().database(), Shelf);
    install(&mut again, GOLDEN, false).unwrap();
    assert_eq!(bytes_of::<Shelf>(&again.freeze().unwrap()), GOLDEN, "no staged row gets into another copy");
    let (store, index) = open(&cut);
    assert_eq!((index, store.query(()).unwrap().as_str()), (1, "old,"));
    assert_eq!((tables(&cut), version(&cut)), (whole, 1));
}

fn version(disk: &Disk) -> u64 {
    let (database, head) =
        (disk.after_kill().database(), redb::TableDefinition::<&str, u64>::new("raft-redb/head"));
    database.begin_read().unwrap().open_table(head).unwrap().get("version").unwrap().unwrap().value()
}

/// A restore installs into a store that was never opened.
#[test]
fn a_new_store_whose_installation_has_failed_is_still_new() {
    let disk = Disk::default();
    check_error(install(&mut Redb::new(disk.database(), Shelf), GOLDEN, true), "a wrong checksum");
    let (store, index) = open(&disk.after_power_cut());
    assert_eq!((index, store.query(()).unwrap().as_str()), (0, ""));
}
