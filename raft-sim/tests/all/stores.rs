//! Real stores on the virtual disk: redb, and a store of one file with the mistakes that such stores have had.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_core::Index;
use raft_core::snapshot::{Sink, Source, read_value, write_value};
use raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use raft_redb::{Redb, RedbMachine, StateTable};
use raft_sim::store::{Disk, DiskMachine, Mark, Simulated, StoreError, Stored, open_redb};
use raft_sim::{Ask, Check, Clients, Draw, Now};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::length::short_or_full;

const KEYS: u64 = 8;

fn add(draw: &mut Draw<'_>) -> (u64, u64) {
    (draw.below(KEYS), draw.between(1, 100))
}

const SUMS: TableDefinition<u64, u64> = TableDefinition::new("sums");

struct InRedb;

impl RedbMachine for InRedb {
    type Command = (u64, u64);
    type Response = u64;
    type Query = u64;
    type Answer = u64;
    const TABLES: &[&dyn StateTable] = &[&SUMS];

    fn apply(&self, state: &WriteTransaction, _: Now, (key, more): (u64, u64)) -> Result<u64, StoreError> {
        let mut sums = state.open_table(SUMS)?;
        let sum = sums.get(key)?.map_or(0, |sum| sum.value()) + more;
        sums.insert(key, sum)?;
        Ok(sum)
    }

    fn query(&self, state: &ReadTransaction, key: u64) -> Result<u64, StoreError> {
        Ok(state.open_table(SUMS)?.get(key)?.map_or(0, |sum| sum.value()))
    }
}

#[test]
fn long_redb_survives_the_virtual_disk() {
    let check = Check::on_disk(|disk| open_redb(disk, InRedb), add, |draw| draw.below(KEYS));
    assert!(check.events(3_000).seeds(0..short_or_full(2, 6)).run().crashes > 0);
}

/// Each client writes to a key of its own, and reads all keys.
#[derive(Clone)]
struct Owners;

impl Clients<Simulated<Redb<InRedb>>> for Owners {
    fn next(&mut self, draw: &mut Draw<'_>, client: u32) -> Ask<(u64, u64), u64> {
        let own = u64::from(client) % KEYS;
        if draw.below(2) == 0 { Ask::Query(draw.below(KEYS)) } else { Ask::Command((own, 1)) }
    }
}

#[test]
fn redb_takes_own_clients_and_an_invariant() {
    let store = Simulated::new(|disk| open_redb(disk, InRedb));
    let is_sound = |store: &Redb<InRedb>| store.query(KEYS) == Ok(0);
    Check::with_clients(store, Owners)
        .invariant("no other key has a sum", move |stores| stores.iter().all(|store| is_sound(store)))
        .events(3_000)
        .seeds(0..1)
        .run();
}

#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    None,
    /// The mark is stored before its batch, as etcd 3.5.0 did with its consistent index.
    MarkFirst,
    /// A write or a sync that fails is ignored, and later batches build on it.
    IgnoresFailures,
    NoSync,
    /// An installed state is synced, and its name is not.
    NoDirectorySync,
}

const LOG: &str = "log";
const NEW: &str = "new";

/// The sums that a batch has changed, and its mark.
#[derive(Serialize, Deserialize)]
struct Record(BTreeMap<u64, u64>, Option<Mark>);

/// Sums by key, in a log of records with checksums.
struct InLog {
    disk: Disk,
    flaw: Flaw,
    sums: BTreeMap<u64, u64>,
    batch: BTreeMap<u64, u64>,
}

impl InLog {
    fn append(&self, file: &str, record: &Record) -> Result<(), StoreError> {
        let body = postcard::to_allocvec(record)?;
        let frame = postcard::to_allocvec(&(xxh3_64(&body), body))?;
        self.heed(self.disk.write(file, self.disk.len(file)?, &frame))
    }

    fn heed(&self, result: std::io::Result<()>) -> Result<(), StoreError> {
        if self.flaw == Flaw::IgnoresFailures { Ok(()) } else { Ok(result?) }
    }
}

impl DiskMachine for InLog {
    type Command = (u64, u64);
    type Response = u64;
    type Query = u64;
    type Answer = u64;
    type View = BTreeMap<u64, u64>;

    fn open(&mut self) -> Result<Stored, StoreError> {
        if !self.disk.names()?.iter().any(|name| name == LOG) {
            self.disk.create(LOG)?;
        }
        self.disk.sync_directory()?;
        let (bytes, mut stored) = (self.disk.read(LOG, 0, u64::MAX)?, Stored::default());
        let mut rest = bytes.as_slice();
        while let Ok(((checksum, body), after)) = postcard::take_from_bytes::<(u64, &[u8])>(rest)
            && checksum == xxh3_64(body)
        {
            let Record(sums, mark) = postcard::from_bytes(body)?;
            self.sums.extend(sums);
            mark.iter().for_each(|mark| stored.add(mark));
            rest = after;
        }
        self.disk.set_len(LOG, (bytes.len() - rest.len()) as u64)?;
        self.disk.sync(LOG)?;
        Ok(stored)
    }

    fn apply(&mut self, _: Index, (key, more): (u64, u64)) -> Result<u64, StoreError> {
        let sum = self.sums.entry(key).or_default();
        *sum += more;
        self.batch.insert(key, *sum);
        Ok(*sum)
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        let mut record = Record(std::mem::take(&mut self.batch), Some(mark.clone()));
        if self.flaw == Flaw::MarkFirst {
            self.append(LOG, &Record(BTreeMap::new(), record.1.take()))?;
        }
        self.append(LOG, &record)
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        if self.flaw == Flaw::NoSync { Ok(()) } else { self.heed(self.disk.sync(LOG)) }
    }

    fn query(&self, key: u64) -> Result<u64, StoreError> {
        Ok(self.sums.get(&key).copied().unwrap_or(0))
    }

    fn freeze(&self) -> Result<Self::View, StoreError> {
        Ok(self.sums.clone())
    }

    fn write(view: &Self::View, out: &mut dyn Sink) -> Result<(), StoreError> {
        write_value(view, out);
        Ok(())
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        let record = Record(read_value(input)?, Some(mark.clone()));
        self.disk.create(NEW)?;
        self.append(NEW, &record)?;
        self.disk.sync(NEW)?;
        self.disk.rename(NEW, LOG)?;
        if self.flaw != Flaw::NoDirectorySync {
            self.disk.sync_directory()?;
        }
        self.sums = record.0;
        Ok(())
    }
}

fn check(flaw: Flaw) -> Check<Simulated<InLog>, impl Clients<Simulated<InLog>>> {
    let open = move |disk: &Disk| {
        Ok(InLog { disk: disk.clone(), flaw, sums: BTreeMap::new(), batch: BTreeMap::new() })
    };
    Check::on_disk(open, add, |draw| draw.below(KEYS)).events(5_000)
}

#[test]
fn a_careful_store_passes() {
    let is_bounded =
        |stores: &[&Simulated<InLog>]| stores.iter().all(|store| store.sums.len() as u64 <= KEYS);
    check(Flaw::None).invariant("no other keys", is_bounded).seeds(0..6).run();
}

#[test]
fn each_flaw_of_a_store_is_caught() {
    let flaws = [
        (Flaw::MarkFirst, "must be stored atomically"),
        (Flaw::IgnoresFailures, "as if it were durable"),
        (Flaw::NoSync, "as if it were durable"),
        (Flaw::NoDirectorySync, "as if it were durable"),
    ];
    for (flaw, words) in flaws {
        let check = check(flaw);
        let (seed, failure) =
            (0..200).find_map(|seed| Some((seed, check.run_one(seed).failure?))).expect(words);
        println!("seed {seed}: {}", failure.what);
        // A sole voter finds by itself that its store has lost what was synced.
        let is_refused = words.contains("durable") && failure.what.contains("and was synced through");
        assert!(failure.what.contains(words) || is_refused, "{}", failure.what);
    }
}

#[test]
fn long_only_a_careful_store_passes_under_faults_that_last() {
    check(Flaw::None).seeds(0..short_or_full(1, 20)).lasting().run();
    if short_or_full(false, true) {
        let found =
            check(Flaw::NoSync).nodes(1).seeds(0..100).lasting().first_failure().expect("it is wrong");
        assert!(found.story.iter().any(|line| line.contains("PowerLoss")), "{found}");
    }
}

#[test]
fn an_invariant_sees_the_state_of_a_store() {
    let check =
        check(Flaw::None).invariant("empty", |stores| stores.iter().all(|store| store.sums.is_empty()));
    assert_eq!(check.run_one(0).failure.map(|failure| failure.oracle).as_deref(), Some("empty"));
}

#[test]
fn long_a_failure_of_a_store_is_shrunk_and_shown() {
    if short_or_full(true, false) {
        return;
    }
    let panic = catch_unwind(AssertUnwindSafe(|| check(Flaw::MarkFirst).seeds(0..200).run()))
        .expect_err("it is wrong");
    let message = *panic.downcast::<String>().expect("a message");
    println!("{message}");
    assert!(message.contains("must be stored atomically") && message.contains(".html"), "{message}");
}

#[test]
fn long_only_a_careful_store_passes_in_groups() {
    check(Flaw::None).seeds(0..short_or_full(1, 20)).in_groups().run();
    if short_or_full(false, true) {
        assert!(check(Flaw::NoSync).seeds(0..40).in_groups().first_failure().is_some());
    }
}
