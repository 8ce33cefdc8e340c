//! The log of many groups beside a model of each, under crashes and damage. The input is steps of four bytes.

mod crashes;

use std::collections::BTreeMap;

use raft_core::journal::DiskOp;
use raft_core::snapshot::{Discard, SnapshotMeta};
use raft_core::{
    Boot, ClusterId, Configuration, Entry, Epoch, HardState, Heard, Identity, Index, Knowledge, LogId, Nonce,
    Payload, Term, Write,
};
use raft_groups::log::{Log, Reading, Slot};
use raft_sim::disk::VirtualDisk;

use self::crashes::{OWNER, SEGMENT_BYTES, crash, perform, recover, view};
use crate::disk::{Model, SECTOR};

const GROUPS: u64 = 5;
const STEPS_MAX: usize = 256;
const BATCHES_FOR_RECYCLING: u8 = 100;

type Models = BTreeMap<Slot, Model>;

/// What has happened, by name.
pub type Counts = BTreeMap<&'static str, u64>;

/// Runs the input.
pub fn run(input: &[u8]) {
    play(input, false, &mut Counts::new());
}

/// The same. If it `is_thorough`, a copy of the disk also crashes at each operation of each batch and start, in each way.
pub fn play(input: &[u8], is_thorough: bool, counts: &mut Counts) {
    let mut disk = VirtualDisk::default();
    let log = recover(&mut disk).log;
    let (models, replaced, term, reading, tail) = Default::default();
    let mut world = World { disk, log, models, replaced, term, reading, tail, is_thorough, counts };
    for [what, a, b, c] in input.as_chunks().0.iter().copied().take(STEPS_MAX) {
        match what % 32 {
            0 => world.damage([what / 32, a, b, c]),
            1 => world.forge([what / 32, a, b, c]),
            2 => world.log.seal(),
            3 => world.write_until_recycled([a, b, c]),
            4..=9 => world.collect(),
            10 | 11 => world.batch([a, b, c], Some(what / 32 + c % 2 * 8)),
            _ => world.batch([a, b, c], None),
        }
    }
    // No group does anything from here on.
    for _ in 0..4 * STEPS_MAX {
        world.log.remove_spare_files();
        if world.log.file_bytes() <= 2 * world.log.live_bytes() + 6 * SEGMENT_BYTES {
            return assert_eq!(contents(&world.log, &world.disk), world.models);
        }
        world.collect();
        world.batch([0; 3], None);
    }
    panic!("idle groups pin the log");
}

struct World<'a> {
    disk: VirtualDisk,
    log: Log,
    models: Models,
    /// The log of a group before its last truncation. A later leader may bring it back (Raft figure 8).
    replaced: BTreeMap<Slot, Vec<Entry>>,
    /// The last term that any group has used.
    term: Term,
    reading: Option<Reading>,
    tail: Tail,
    is_thorough: bool,
    counts: &'a mut Counts,
}

/// Where the last batch of entries has ended.
#[derive(Default)]
struct Tail {
    file: String,
    end: usize,
    /// The file has held an earlier segment.
    is_recycled: bool,
}

/// The byte that the commands of a group are filled with.
fn letter(slot: Slot) -> u8 {
    0x80 | slot.0 as u8
}

/// The head of a group has its letter too: as a varint, the mark begins with that byte eight times. There are two marks, because the
/// header of a sector may split one.
fn knowledge(slot: Slot) -> Knowledge {
    let mark = (0..8).fold(1, |mark, _| mark << 7 | slot.0 & 0x7f);
    let heard = Heard { boot: Boot(mark), nonce: Nonce(mark), ..Heard::default() };
    Knowledge { has_other_voters: true, heard: vec![(OWNER, heard)], ..Knowledge::default() }
}

/// All that a log has, read back from the disk.
fn contents(log: &Log, disk: &VirtualDisk) -> Models {
    assert_eq!(log.check_invariants(), Ok(()));
    let mut models = Models::new();
    for (slot, ..) in log.rows().filter(|(.., is_removed)| !is_removed) {
        let (start, model) = (log.start(slot).expect("it has other voters"), models.entry(slot).or_default());
        (model.hard_state, model.base, model.snapshot) =
            (start.hard_state, start.base, start.snapshot.map(|it| it.1));
        while model.last() != start.last {
            let index = model.last().index.next();
            let first = start.term_starts.iter().rfind(|first| first.index <= index);
            let id = LogId { term: first.expect("each entry has a term").term, index };
            let mut reading = log.plan_load(slot, id, start.last.index, 8_000).expect("it is in the log");
            reading.run(&view(disk));
            model.log.extend(reading.entries(index, start.last.index, 8_000));
            assert!(model.last().index >= index, "a load brings an entry");
        }
        let logged = model.log.iter().filter(|entry| matches!(entry.payload, Payload::Configuration(_)));
        assert!(logged.map(|entry| entry.index).eq(start.configurations.iter().map(|(index, _)| *index)));
    }
    models
}

impl World<'_> {
    fn count(&mut self, name: &'static str, times: usize) {
        *self.counts.entry(name).or_default() += times as u64;
    }

    /// A reading ends some steps after it began, so its runs may be dead by then.
    fn collect(&mut self) {
        if let Some(reading) = self.reading.take() {
            assert_eq!(self.log.handle_read(&reading), []);
            self.log.handle_collected(reading);
            self.count("collections", 1);
        } else {
            self.reading = self.log.poll_collection();
            self.reading.iter_mut().for_each(|reading| reading.run(&view(&self.disk)));
        }
    }

    /// Only the files of the running process are recycled, and random steps restart it too often for that.
    fn write_until_recycled(&mut self, [who, what, size]: [u8; 3]) {
        let is_thorough = std::mem::take(&mut self.is_thorough);
        self.tail.is_recycled = false;
        // A log that lacks its reserve keeps no spare file. This disk is never full, so the files need not exist.
        while self.log.poll_reserve().is_some() {
            self.log.handle_reserved(Ok(()));
        }
        for turn in 0..BATCHES_FOR_RECYCLING {
            self.collect();
            self.batch([who | 3, what.wrapping_add(turn.wrapping_mul(5)), size / 4], None);
            if self.tail.is_recycled {
                break;
            }
        }
        self.is_thorough = is_thorough;
    }

    fn note_tail(&mut self, ops: &[DiskOp]) {
        for op in ops {
            let DiskOp::Write { file, offset, bytes } = op else { continue };
            if file.starts_with("log-") {
                let old = self.disk.read(file).and_then(|old| old.get(*offset as usize..)?.get(..SECTOR));
                let is_recycled = old.is_some_and(|old| old != [0; SECTOR]);
                self.tail =
                    Tail { file: file.clone(), end: (*offset as usize + bytes.len()) / SECTOR, is_recycled };
            }
        }
    }

    /// The groups of the bits in `who` write. The process may end after so many operations.
    fn batch(&mut self, [who, what, size]: [u8; 3], ends_after: Option<u8>) {
        // Only a crash needs the earlier states, and to copy them takes longer than the batch.
        let before = if ends_after.is_some() || self.is_thorough { Some(self.models.clone()) } else { None };
        // What is durable after the table, which is written first.
        let mut between = before.clone().unwrap_or_default();
        let slots = Vec::from_iter(self.models.keys().copied());
        for place in (0..GROUPS).filter(|place| who >> place & 1 == 1) {
            let what = what.wrapping_add(place as u8 * 37);
            let Some((slot, mut model)) =
                slots.get(place as usize).and_then(|slot| self.models.remove_entry(slot))
            else {
                let identity = Identity { cluster: ClusterId(place), epoch: Epoch(0), member: OWNER };
                let slot = self.log.create(identity, 0, None);
                self.models.insert(slot, Model::default());
                between.insert(slot, Model::default());
                continue;
            };
            if what == 255 {
                self.log.remove(slot);
                self.log.forget(slot);
                between.remove(&slot);
                continue;
            }
            // The first group is light and takes no snapshot.
            let (what, size) = if place == 0 { (what | 8, size / 32) } else { (what, size) };
            let write = self.write(slot, &model, what, size);
            if self.log.stage(slot, &write, 1) {
                self.log.stage_head(slot, &knowledge(slot));
            }
            model.apply(&write);
            self.models.insert(slot, model);
            if let Some(model) = between.get_mut(&slot) {
                model.apply(&Write { truncate_from: None, append: Vec::new().into(), ..write });
            }
        }
        let Some(batch) = self.log.poll_batch() else { return };
        self.note_tail(&batch.ops);
        if let Some(before) = before {
            self.count("crashes amid old sectors", usize::from(self.tail.is_recycled));
            let allowed = [before, between, self.models.clone()];
            self.crash_everywhere(&batch.ops, &allowed, size);
            if let Some(done) = ends_after {
                crash(&mut self.disk, &batch.ops, usize::from(done) % (batch.ops.len() + 1), what);
                return self.start(&allowed, size);
            }
        }
        perform(&mut self.disk, &batch.ops);
        self.log.handle_batch_done();
    }

    fn write(&mut self, slot: Slot, model: &Model, what: u8, size: u8) -> Write {
        let snapshot =
            |last| SnapshotMeta { last, configuration: Configuration::default(), length: 0, digest: 0 };
        let covered = model.snapshot.as_ref().map_or(LogId::default(), |snapshot| snapshot.last);
        let open: Vec<&Entry> = model.log.iter().filter(|entry| entry.index > covered.index).collect();
        let late = open.iter().nth_back(usize::from(size % 4)).map(|entry| entry.id());
        let (mut write, mut last, mut entries) = (Write::default(), model.last(), Vec::new());
        match (what % 16, late) {
            (0..=4, Some(last)) => {
                let through = Index(last.index.0.saturating_sub(u64::from(size % 3)));
                let through = model.id_at(through).unwrap_or(model.base);
                self.replaced.remove(&slot);
                let discard = Discard { snapshot: snapshot(last), through };
                return Write { discard_through: Some(Box::new(discard)), ..write };
            }
            (5, _) => {
                self.term = self.term.next();
                self.replaced.remove(&slot);
                let last = LogId { term: self.term, index: Index(covered.index.0 + 1 + u64::from(size % 8)) };
                return Write { install: Some(Box::new(snapshot(last))), ..write };
            }
            (8 | 9, Some(first)) => {
                let old = self
                    .replaced
                    .insert(slot, open.into_iter().cloned().collect())
                    .filter(|_| what % 16 == 9);
                let from = if old.is_some() { covered.index.next() } else { first.index };
                entries = old.unwrap_or_default();
                last =
                    entries.last().map(Entry::id).or(model.id_at(from.previous())).expect("it is in the log");
                write.truncate_from = Some(from);
            }
            _ => {}
        }
        // No term has two entries at one index.
        if write.truncate_from.is_some()
            || model.hard_state.abstaining
            || model.hard_state.term != last.term
            || last.term == Term(0)
        {
            self.term = self.term.next();
            (last.term, write.hard_state) =
                (self.term, Some(HardState { term: self.term, vote: Some(OWNER), ..HardState::default() }));
        }
        for number in 0..=u64::from(what / 64) {
            let command = Payload::Command(vec![letter(slot); 16 + usize::from(size)].into());
            let payload = if number == 2 {
                Payload::Configuration(Box::new(Configuration::of_voters([OWNER])))
            } else {
                command
            };
            entries.push(Entry { term: last.term, index: Index(last.index.0 + 1 + number), payload });
        }
        Write { append: entries.into(), ..write }
    }
}
