//! What a last survivor keeps.

extern crate std;

mod holes;

use std::boxed::Box;
use std::string::String;
use std::vec::Vec;

use super::disk::{Disk, Node, SECTOR, config, entry, founding, voted};
use crate::entry::Entry;
use crate::error::RestoreError;
use crate::journal::{Directory, DiskOp, Files, OnDamage, ReadFailed, Recovery, found_anew};
use crate::load::{LoadRequest, Loaded, Wanted};
use crate::snapshot::Discard;
use crate::types::Index;
use crate::write::{HardState, Restored, Write};

const COVERED: usize = 4;

/// Eight entries in several segments, and a snapshot of the first four. Returns the sectors of each entry's batch too.
fn survivor() -> (Node, Vec<Vec<(String, usize)>>) {
    let (mut node, mut places) = (Node::start(Disk::initialised()), Vec::new());
    node.submit(Write { hard_state: Some(voted(1)), ..Write::default() });
    node.settle();
    for count in 1..=8 {
        node.append(1, 600);
        let ops = node.journal.poll_batch().expect("a write is queued").ops;
        node.disk.perform_all(&ops);
        let _ = node.journal.handle_batch_done();
        let Some(DiskOp::Write { file, offset, bytes }) = ops.iter().nth_back(1) else { panic!("{ops:?}") };
        places.push(
            (*offset as usize..)
                .step_by(SECTOR)
                .take(bytes.len() / SECTOR)
                .map(|at| (file.clone(), at))
                .collect(),
        );
        if count == COVERED + 1 {
            let (last, plan) = (node.log[COVERED - 1].id(), node.journal.plan_snapshot());
            let mut perform = |op| {
                node.disk.perform(&op);
                Ok::<(), ()>(())
            };
            let written = plan
                .write(last, &founding(), &|out| out.write(b"state"), &mut perform)
                .expect("the disk is well");
            node.journal.handle_snapshot_written(&written);
            let discard = Discard { snapshot: written.meta().clone(), through: last };
            node.submit(Write { discard_through: Some(Box::new(discard)), ..Write::default() });
            node.settle();
        }
    }
    node.journal.seal();
    node.settle();
    (node, places)
}

/// All operations of a forced bootstrap.
fn ops(disk: &Disk) -> Vec<DiskOp> {
    let recovery = Recovery::salvage(config(), &disk.cache).expect("it has its identity");
    let repairs = recovery.ops().to_vec();
    let (journal, restored) = recovery.finish();
    [repairs, found_anew(journal, &restored, 7).expect("it is a member").ops].concat()
}

fn bootstrapped(mut disk: Disk) -> Restored {
    disk.perform_all(&ops(&disk));
    disk.restart().1
}

/// The entries after the snapshot, without those of forced bootstraps.
fn commands(restored: &Restored) -> Vec<Entry> {
    let covered = restored.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
    let is_command = |entry: &&Entry| matches!(entry.payload, crate::entry::Payload::Command(_));
    restored.entries().iter().filter(is_command).filter(|entry| entry.index > covered).cloned().collect()
}

#[test]
fn a_damaged_sector_costs_only_its_own_entry_and_the_later_ones_and_nothing_if_the_snapshot_covers_it() {
    let (node, places) = survivor();
    let segments = node.disk.cache.iter().filter(|(name, _)| name.starts_with("segment-"));
    for (name, at) in
        segments.flat_map(|(name, bytes)| (0..bytes.len()).step_by(SECTOR).map(move |at| (name, at)))
    {
        for damage in [|sector: &mut [u8]| sector[60] ^= 1, |sector: &mut [u8]| sector.fill(0)] {
            let mut files = node.disk.cache.clone();
            damage(&mut files.get_mut(name).expect("it is listed")[at..at + SECTOR]);
            let hit = (COVERED..places.len()).find(|place| places[*place].contains(&(name.clone(), at)));
            // A supervisor may have started the member before anybody knew that it is the last one.
            let mut started = Disk::of(&files);
            let start = started.recover(OnDamage::Abstain).expect("it has other voters");
            started.perform_all(start.ops());
            for restored in [Disk::of(&files), started].map(bootstrapped) {
                assert_eq!(restored.base().index, Index(COVERED as u64), "{name} at {at}");
                assert_eq!(
                    commands(&restored),
                    node.log[COVERED..hit.unwrap_or(places.len())],
                    "{name} at {at}"
                );
            }
        }
    }
}

#[test]
fn a_salvage_that_loses_its_power_anywhere_keeps_the_same_when_it_is_repeated() {
    let (node, places) = survivor();
    let mut files = node.disk.cache.clone();
    // The header of the last segment, and a covered entry before the record that names the snapshot.
    files.get_mut(&places[7][0].0).expect("it is in use")[..2 * SECTOR].fill(0);
    let (file, at) = &places[COVERED - 1][0];
    files.get_mut(file).expect("it has a later entry too")[at + 60] ^= 1;
    let mut disk = Disk::of(&files);
    for op in ops(&disk) {
        disk.perform(&op);
        for pattern in [0u64, u64::MAX, 0x5555_5555_5555_5555, 0x3333_3333_3333_3333] {
            let mut luck = pattern;
            let left = disk.power_loss(&mut || {
                luck = luck.rotate_left(1);
                luck & 1 == 1
            });
            match left.recover(OnDamage::Abstain).map(Recovery::finish) {
                Ok((_, restored)) => {
                    assert!(left.cache == files || restored.configuration().voters.len() == 1, "{op:?}")
                }
                Err(error) => assert!(matches!(error, RestoreError::Unsupported { .. }), "{error}"),
            }
            assert_eq!(commands(&bootstrapped(left)), node.log[COVERED..], "after {op:?}");
        }
    }
}

/// For a while, the hard state of such a start names no segment.
#[test]
fn a_segment_without_headers_is_kept_after_an_interrupted_start_of_a_damaged_log() {
    let (node, places) = survivor();
    let mut files = node.disk.cache.clone();
    let (file, at) = &places[7][0];
    files.get_mut(file).expect("it is in use")[at + 60] ^= 1;
    let mut disk = Disk::of(&files);
    for op in disk.recover(OnDamage::Abstain).expect("it has other voters").ops() {
        disk.perform(op);
        for name in disk.cache.keys().filter(|name| name.starts_with("segment-")) {
            let mut files = disk.cache.clone();
            files.get_mut(name).expect("it is listed")[..2 * SECTOR].fill(0);
            assert_eq!(
                commands(&bootstrapped(Disk::of(&files))),
                node.log[COVERED..7],
                "{name} after {op:?}"
            );
        }
    }
}

/// Entries of different terms count as one log only if nothing is missing between their batches.
#[test]
fn a_lost_header_costs_an_abstaining_member_no_entry_after_a_change_of_the_term() {
    let mut node = Node::start(Disk::initialised());
    node.submit(Write { hard_state: Some(HardState { abstaining: true, ..voted(8) }), ..Write::default() });
    for term in 1..=8 {
        node.append(term, 600);
        node.settle();
    }
    let segments: Vec<_> = node.disk.cache.keys().filter(|name| name.starts_with("segment-")).collect();
    assert!(segments.len() > 2);
    for name in segments {
        let mut files = node.disk.cache.clone();
        files.get_mut(name).expect("it is listed")[..2 * SECTOR].fill(0);
        assert_eq!(commands(&bootstrapped(Disk::of(&files))), node.log, "{name}");
    }
}

#[test]
fn a_batch_is_kept_that_only_the_unfinished_copy_of_its_segment_has() {
    let mut node = Node::start(Disk::initialised());
    node.append(1, 10);
    node.settle();
    let mut disk = Disk::of(&node.disk.cache);
    node.append(1, 10);
    node.settle();
    let start = node.disk.recover(OnDamage::Refuse).expect("it is whole");
    start
        .ops()
        .iter()
        .take_while(|op| !matches!(op, DiskOp::Write { offset: 0, .. }))
        .for_each(|op| disk.perform(op));
    assert_eq!(commands(&bootstrapped(disk)), node.log);
}

/// The lost batch has replaced entry 2. The old entry 2 and the new entry 3 were never in one log.
#[test]
fn entries_of_two_leaders_are_not_joined_across_a_lost_batch() {
    let mut node = Node::start(Disk::initialised());
    let old = [entry(1, 1, 10), entry(1, 2, 10)];
    for write in [
        Write { hard_state: Some(voted(2)), append: old.clone().into(), ..Write::default() },
        Write { truncate_from: Some(Index(2)), append: [entry(2, 2, 10)].into(), ..Write::default() },
        Write { append: [entry(2, 3, 10)].into(), ..Write::default() },
    ] {
        node.submit(write);
        node.settle();
    }
    let mut files = node.disk.cache;
    files.values_mut().next_back().expect("the segment has the last name")[3 * SECTOR + 60] ^= 1;
    assert_eq!(commands(&bootstrapped(Disk::of(&files))), old);
}

/// No recovery reads there, so none would repair it.
#[test]
fn damage_after_the_last_batch_of_a_segment_does_not_keep_entries_from_being_read() {
    let mut node = Node::start(Disk::initialised());
    for _ in 0..2 {
        node.append(1, 1_600);
        node.settle();
    }
    let (term_starts, through) = ([node.log[0].id()].into(), Index(2));
    let wanted = Wanted::Entries { from: Index(1), through, term_starts, bytes_max: u64::MAX };
    let plan = node.journal.plan_load(&LoadRequest { number: 0, wanted });
    for (sector, due) in [(6, Loaded::Entries(node.log.clone())), (2, Loaded::Damaged)] {
        let mut files = node.disk.cache.clone();
        files.values_mut().nth_back(1).expect("there are two segments")[sector * SECTOR] ^= 1;
        assert_eq!(plan.run(&mut |file, offset, bytes| files.read(file, offset, bytes)), due);
    }
}

#[test]
fn a_snapshot_is_kept_although_no_file_is_left_that_names_it() {
    let mut disk = survivor().0.disk;
    let names = disk.cache.names().expect("the disk is well");
    let lost =
        names.into_iter().filter(|name| name.starts_with("segment-") || name.starts_with("hard-state-"));
    let ops: Vec<DiskOp> = lost.map(|file| DiskOp::Remove { file }).chain([DiskOp::SyncDirectory]).collect();
    disk.perform_all(&ops);
    assert_eq!(
        bootstrapped(disk).snapshot().map(|snapshot| snapshot.last.index),
        Some(Index(COVERED as u64))
    );
}

/// A salvage takes a snapshot for durable if a record names its file.
#[test]
fn a_restart_does_not_take_the_number_of_a_removed_snapshot_again() {
    let write = |node: &mut Node, last| {
        let mut perform = |op| {
            node.disk.perform(&op);
            Ok::<(), ()>(())
        };
        let plan = node.journal.plan_snapshot();
        plan.write(last, &founding(), &|out| out.write(b"state"), &mut perform).expect("the disk is well")
    };
    let mut node = Node::start(Disk::initialised());
    let log = [entry(1, 1, 10), entry(1, 2, 10), entry(1, 3, 10)];
    node.submit(Write { hard_state: Some(voted(1)), append: log.clone().into(), ..Write::default() });
    // The older file covers more, as if it had come from a leader.
    let (older, newer) = (write(&mut node, log[1].id()), write(&mut node, log[0].id()));
    for written in [&newer, &older] {
        node.journal.handle_snapshot_written(written);
        let discard = Discard { snapshot: written.meta().clone(), through: written.meta().last };
        node.submit(Write { discard_through: Some(Box::new(discard)), ..Write::default() });
        node.settle();
    }
    assert_eq!(node.disk.cache.keys().filter(|name| name.starts_with("snapshot-")).count(), 1);
    let next = write(&mut Node::start(node.disk), log[2].id());
    assert!(next.serial > newer.serial);
}

/// A failed sync has left it in the cache alone, and a record behind the damage has its number.
#[test]
fn a_snapshot_that_is_salvaged_is_durable_whatever_names_it() {
    let (node, places) = survivor();
    let mut cache = node.disk.cache;
    let (file, at) = &places[COVERED + 2][0];
    cache.get_mut(file).expect("the log has it")[at + SECTOR / 2] ^= 1;
    let mut medium = cache.clone();
    medium.iter_mut().filter(|(name, _)| name.starts_with("snapshot-")).for_each(|(_, bytes)| bytes.fill(0));
    let mut disk = Disk::of(&medium);
    disk.perform_all(&ops(&Disk::of(&cache)));
    let restored = disk.restart().1;
    assert_eq!(restored.snapshot().map(|snapshot| snapshot.last.index), Some(Index(COVERED as u64)));
}

/// Four long entries, of which only an unfinished copy has the last one. Returns the name of that copy too.
fn with_void_end() -> (Disk, Vec<Entry>, String) {
    let mut node = Node::start(Disk::initialised());
    for _ in 0..4 {
        node.append(1, 40_000);
        node.settle();
    }
    let mut files = node.disk.cache.clone();
    files.values_mut().next_back().expect("the segment has the last name")[2 * SECTOR..].fill(0);
    let mut disk = Disk::of(&files);
    perform_until_header(&mut disk, node.disk.recover(OnDamage::Refuse).expect("it is whole").ops());
    let copy = disk.cache.keys().next_back().expect("it has the last name").clone();
    (disk, node.log, copy)
}

fn perform_until_header(disk: &mut Disk, ops: &[DiskOp]) {
    let is_header =
        |op: &DiskOp| matches!(op, DiskOp::Write { file, offset: 0, .. } if file.starts_with("segment-"));
    ops.iter().take_while(|op| !is_header(op)).for_each(|op| disk.perform(op));
}

#[test]
fn a_salvage_of_an_unfinished_copy_keeps_the_same_when_it_is_repeated() {
    let (mut disk, log, _) = with_void_end();
    for op in ops(&disk) {
        disk.perform(&op);
        for lost in [0..0, 0..u32::MAX, 100..101, 200..u32::MAX] {
            let mut count = 0;
            let left = disk.power_loss(&mut || {
                count += 1;
                !lost.contains(&count)
            });
            assert!(commands(&bootstrapped(left)) == log, "without the sectors {lost:?}");
        }
    }
}

/// The first copy was in the cache alone. The power loss takes its batch, and tears the copy that the salvage was writing.
#[test]
fn a_torn_copy_of_the_whole_log_cuts_off_no_whole_entries() {
    let (mut disk, log, copy) = with_void_end();
    let salvage = ops(&disk);
    perform_until_header(&mut disk, &salvage);
    let mut files = disk.cache;
    files.get_mut(&copy).expect("it stays for now").fill(0);
    let (_, torn) = files.iter_mut().rfind(|(name, _)| name.starts_with("segment-")).expect("it was begun");
    torn[100 * SECTOR..101 * SECTOR].fill(0);
    let kept = commands(&bootstrapped(Disk::of(&files)));
    assert!(kept.starts_with(&log[..3]), "{} entries are kept", kept.len());
}

/// The disk can read only the headers of the last segment.
struct BadSector(Files);

impl Directory for BadSector {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.0.names()
    }
    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        if self.0.keys().rfind(|name| name.starts_with("segment-")).is_some_and(|last| last == file)
            && offset.saturating_add(bytes) > 2 * SECTOR as u64
            && offset < self.0[file].len() as u64
        {
            return Err(ReadFailed::Failed("input/output error".into()));
        }
        self.0.read(file, offset, bytes)
    }
}

#[test]
fn an_unfinished_copy_that_is_unreadable_costs_nothing() {
    let (Node { mut disk, .. }, places) = survivor();
    let start = disk.recover(OnDamage::Refuse).expect("it is whole");
    perform_until_header(&mut disk, start.ops());
    let last = |recovery: Recovery| recovery.finish().1.last.index;
    let mut directory = BadSector(disk.cache);
    let salvaged = Recovery::salvage(config(), &directory).map(last);
    let (file, at) = &places[COVERED - 1][0];
    directory.0.get_mut(file).expect("it has a later entry too")[at + 60] ^= 1;
    let started = Recovery::start(config(), &directory, OnDamage::Abstain).map(last);
    assert_eq!([salvaged, started], [Ok(Index(8)), Ok(Index(8))]);
}

fn ids(entries: &[Entry]) -> Vec<(u64, u64)> {
    entries.iter().map(|entry| (entry.term.0, entry.index.0)).collect()
}

/// The batch that discards the log through this entry. It is not performed.
fn discard(node: &mut Node, through: usize) -> Vec<DiskOp> {
    let (last, plan) = (node.log[through - 1].id(), node.journal.plan_snapshot());
    let mut perform = |op| {
        node.disk.perform(&op);
        Ok::<(), ()>(())
    };
    let written = plan.write(last, &founding(), &|out| out.write(b"state"), &mut perform).unwrap();
    node.journal.handle_snapshot_written(&written);
    let discard = Discard { snapshot: written.meta().clone(), through: last };
    node.submit(Write { discard_through: Some(Box::new(discard)), ..Write::default() });
    node.journal.poll_batch().unwrap().ops
}

fn of_terms(terms: impl IntoIterator<Item = u64>) -> Node {
    let mut node = Node::start(Disk::initialised());
    node.submit(Write { hard_state: Some(voted(4)), ..Write::default() });
    for term in terms {
        node.append(term, 10);
        node.settle();
    }
    node
}

/// Raft figure 8: the leader of term 4 replaces entries of term 3 by those of term 2. No byte is damaged.
#[test]
fn left_over_segments_bring_no_replaced_entries_back() {
    let mut node = of_terms([1].into_iter().chain([3; 22]));
    let append: Vec<Entry> = (2..=6).map(|index| entry(2, index, 10)).collect();
    node.submit(Write { truncate_from: Some(Index(2)), append: append.into(), ..Write::default() });
    node.settle();
    for op in discard(&mut node, 6) {
        node.disk.perform(&op);
        if matches!(op, DiskOp::Remove { .. }) {
            let mut killed = node.disk.clone();
            let start = killed.recover(OnDamage::Refuse).expect("it is whole");
            perform_until_header(&mut killed, start.ops());
            assert_eq!(start.finish().1.last, node.log[5].id());
            assert_eq!(ids(&commands(&bootstrapped(killed))), [], "after {op:?}");
        }
    }
}

#[test]
fn a_start_keeps_a_snapshot_rather_than_a_longer_log_that_it_contradicts() {
    let mut node = of_terms([1; 23]);
    let append: Vec<Entry> = (2..=6).map(|index| entry(2, index, 10)).collect();
    node.submit(Write { truncate_from: Some(Index(2)), append: append.into(), ..Write::default() });
    node.settle();
    let ops = discard(&mut node, 4);
    node.disk.perform_all(&ops);
    let mut files = node.disk.cache;
    let (_, third) = files.iter_mut().filter(|(name, _)| name.starts_with("segment-")).nth(2).unwrap();
    third[3 * SECTOR + 60] ^= 1;
    let mut started = Disk::of(&files);
    let start = started.recover(OnDamage::Abstain).unwrap();
    started.perform_all(start.ops());
    let [direct, after_start] =
        [Disk::of(&files), started].map(bootstrapped).map(|it| (it.base(), ids(&commands(&it))));
    assert_eq!(after_start, direct);
}
