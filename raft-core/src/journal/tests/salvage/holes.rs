//! Logs with a hole, which a store covers or an unfinished copy fills.

use super::*;
use crate::journal::segment::{self, HeaderState, SegmentHeader};
use crate::types::{Incarnation, LogId, Member, NodeId};

/// Damages a batch of a log that [`of_terms`] has written: each batch takes one sector, and a segment holds six.
fn damage_batch(files: &mut Files, batch: usize) {
    let file = segment::file_name(1 + (batch as u64 - 1) / 6);
    files.get_mut(&file).expect("the log has it")[(2 + (batch - 1) % 6) * SECTOR + 60] ^= 1;
}

fn segments(disk: &Disk) -> usize {
    disk.cache.keys().filter(|name| name.starts_with("segment-")).count()
}

fn start(disk: &mut Disk) {
    let start = disk.recover(OnDamage::Abstain).expect("it has other voters");
    disk.perform_all(start.ops());
}

fn salvaged(disk: &Disk, store: Option<LogId>) -> Vec<(u64, u64)> {
    let recovery = Recovery::salvage_with(config(), &disk.cache, store, None).expect("it has its identity");
    ids(recovery.restored().entries())
}

/// Makes the log count as longer than a start holds in memory, by the length in the header of its first segment.
fn inflate(files: &mut Files) {
    let (_, file) = files.iter_mut().find(|(name, _)| name.starts_with("segment-")).expect("there is a log");
    let HeaderState::Valid { header, .. } = segment::read_header(file) else { panic!("it is intact") };
    file[..2 * SECTOR].copy_from_slice(&SegmentHeader { bytes: 300 << 20, ..header }.encode());
}

#[test]
fn starts_do_not_lose_the_entries_after_a_hole_that_the_store_covers() {
    let node = of_terms([[1; 6], [2; 6], [3; 6]].concat());
    for hole in 1..=17 {
        let mut files = node.disk.cache.clone();
        damage_batch(&mut files, hole);
        let mut disk = Disk::of(&files);
        for starts in 0..4 {
            for stored in hole..=17 {
                let kept = salvaged(&disk, Some(node.log[stored - 1].id()));
                assert_eq!(kept, ids(&node.log[stored..]), "hole {hole}, {starts} starts");
            }
            assert_eq!(salvaged(&disk, None), ids(&node.log[..hole - 1]));
            assert!(segments(&disk) <= 4, "restarts add no files");
            start(&mut disk);
        }
    }
}

#[test]
fn an_interrupted_start_does_not_lose_the_entries_after_a_hole() {
    let node = of_terms([[1; 6], [2; 6], [3; 6]].concat());
    let mut files = node.disk.cache.clone();
    damage_batch(&mut files, 3);
    let mut disk = Disk::of(&files);
    for op in disk.recover(OnDamage::Abstain).expect("it has other voters").ops() {
        disk.perform(op);
        for is_written in [false, true] {
            let mut left = disk.power_loss(&mut || is_written);
            for _ in 0..2 {
                assert_eq!(salvaged(&left, Some(node.log[3].id())), ids(&node.log[4..]), "after {op:?}");
                start(&mut left);
            }
        }
    }
}

#[test]
fn a_start_does_not_lose_the_entries_of_a_log_that_is_too_long_for_its_memory() {
    let (node, places) = survivor();
    let mut files = node.disk.cache.clone();
    let (file, at) = &places[COVERED - 1][0];
    files.get_mut(file).expect("it has a later entry too")[at + 60] ^= 1;
    inflate(&mut files);
    let mut disk = Disk::of(&files);
    start(&mut disk);
    assert_eq!(ids(&commands(&bootstrapped(disk))), ids(&node.log[COVERED..]));
}

#[test]
fn a_start_keeps_all_of_a_long_log_that_has_lost_only_the_headers_of_a_segment() {
    let node = of_terms([[1; 6], [2; 6], [3; 6]].concat());
    let mut files = node.disk.cache;
    files.get_mut(&segment::file_name(2)).expect("the log has it")[..2 * SECTOR].fill(0);
    inflate(&mut files);
    let mut disk = Disk::of(&files);
    start(&mut disk);
    assert_eq!(Node::start(disk).log, node.log);
}

#[test]
fn starts_do_not_lose_the_entries_before_a_checkpoint_that_rebuild_a_lost_store() {
    let mut node = of_terms([1; 5]);
    let mut perform = |op| {
        node.disk.perform(&op);
        Ok::<(), ()>(())
    };
    let last = node.log[2].id();
    let written = node.journal.plan_snapshot().write(last, &founding(), &|_| (), &mut perform).unwrap();
    node.journal.handle_snapshot_written(&written);
    let discard = Discard { snapshot: written.meta().clone(), through: last };
    node.submit(Write { discard_through: Some(Box::new(discard)), ..Write::default() });
    node.settle();
    node.disk.cache.retain(|name, _| !name.starts_with("snapshot-"));
    let mut disk = Disk::of(&node.disk.cache);
    for _ in 0..3 {
        assert_eq!(salvaged(&disk, Some(LogId::default())), ids(&node.log));
        start(&mut disk);
    }
}

#[test]
fn entries_from_a_leader_win_over_those_set_aside_and_the_repair_removes_the_files() {
    let mut files = of_terms([1; 18]).disk.cache;
    damage_batch(&mut files, 3);
    let mut disk = Disk::of(&files);
    start(&mut disk);
    let mut node = Node::start(disk);
    for _ in 0..2 {
        node.append(2, 10);
        node.settle();
        assert_eq!(salvaged(&node.disk, None), ids(&node.log));
    }
    assert_eq!(segments(&node.disk), 4);
    node.submit(Write { hard_state: Some(voted(4)), ..Write::default() });
    node.settle();
    assert_eq!(segments(&node.disk), 1);
}

/// A start has set the log aside because of a damaged batch, and a leader has then sent entries of these terms, which fill more than one
/// segment. Returns the node, and its last two segments.
fn partly_repaired(entries: usize, hole: usize, terms: [u64; 7]) -> (Node, [String; 2]) {
    let mut files = of_terms([1].repeat(entries)).disk.cache;
    damage_batch(&mut files, hole);
    let mut disk = Disk::of(&files);
    start(&mut disk);
    let mut node = Node::start(disk);
    for term in terms {
        node.append(term, 10);
        node.settle();
    }
    let mut names = node.disk.cache.keys().rev().filter(|name| name.starts_with("segment-")).cloned();
    let [last, before] = [(); 2].map(|()| names.next().expect("the repair has begun a segment"));
    (node, [before, last])
}

#[test]
fn a_second_damage_during_a_repair_does_not_lose_the_entries_that_were_set_aside() {
    let (mut node, [_, last]) = partly_repaired(30, 2, [1; 7]);
    node.disk.cache.get_mut(&last).expect("it exists")[2 * SECTOR + 60] ^= 1;
    let mut disk = Disk::of(&node.disk.cache);
    for starts in 0..3 {
        assert_eq!(salvaged(&disk, None).len(), 30, "{starts} starts");
        start(&mut disk);
    }
}

#[test]
fn a_bootstrap_does_not_join_replaced_entries_to_those_of_a_later_leader() {
    let (mut node, [before, _]) = partly_repaired(18, 7, [1, 2, 2, 2, 2, 2, 2]);
    node.disk.cache.remove(&before);
    let kept = salvaged(&node.disk, Some(node.log[6].id()));
    let terms: Vec<u64> = kept.iter().map(|(term, _)| *term).collect();
    assert!(!(terms.contains(&1) && terms.contains(&2)), "no log has had {kept:?}");
}

/// Checks what a forced bootstrap keeps, also if it is killed after any operation and repeated.
fn assert_bootstrap_keeps(files: &Files, log: &[Entry]) {
    let mut disk = Disk::of(files);
    for op in ops(&disk) {
        disk.perform(&op);
        assert_eq!(ids(&commands(&bootstrapped(disk.clone()))), ids(log));
    }
}

/// Once the hard state abstains, neighbouring segments may belong to different logs, and only equal terms show that they do not. A
/// recovery must not lose entries to the abstention that it has written itself.
#[test]
fn an_interrupted_recovery_does_not_lose_a_term_that_begins_in_a_segment_without_headers() {
    let node = of_terms([[1; 6], [2; 6], [3; 6]].concat());
    for segment in 1..=3 {
        let mut files = node.disk.cache.clone();
        files.get_mut(&segment::file_name(segment)).expect("the log has it")[..2 * SECTOR].fill(0);
        assert_bootstrap_keeps(&files, &node.log);
        let mut disk = Disk::of(&files);
        for op in disk.recover(OnDamage::Abstain).expect("it has other voters").ops() {
            disk.perform(op);
            for is_written in [false, true] {
                let mut left = disk.power_loss(&mut || is_written);
                for starts in 0..3 {
                    let place = std::format!("segment {segment}, {starts} starts after {op:?}");
                    assert_eq!(salvaged(&left, None), ids(&node.log), "{place}");
                    start(&mut left);
                }
            }
        }
    }
}

#[test]
fn a_start_does_not_rely_on_an_abstention_that_is_only_in_the_cache() {
    let mut files = of_terms([1; 9]).disk.cache;
    files.remove(&segment::file_name(2));
    let mut disk = Disk::of(&files);
    let killed = disk.recover(OnDamage::Abstain).expect("it has other voters");
    let is_unsynced = |op: &&DiskOp| !matches!(op, DiskOp::Sync { .. });
    killed.ops().iter().take_while(is_unsynced).for_each(|op| disk.perform(op));
    for op in disk.recover(OnDamage::Abstain).expect("it has other voters").ops() {
        disk.perform(op);
        let left = disk.power_loss(&mut || false).recover(OnDamage::Abstain).expect("it has other voters");
        assert!(left.restored().hard_state.abstaining, "after {op:?}");
    }
}

#[test]
fn a_node_with_a_lost_batch_starts_although_an_unfinished_snapshot_fills_its_disk() {
    let mut node = of_terms([1; 3]);
    node.journal.seal();
    node.settle();
    let mut files = node.disk.cache;
    files.get_mut(&segment::file_name(1)).expect("the log has it")[4 * SECTOR..].fill(0);
    let unfinished = crate::journal::snapshot::file_name(1);
    files.insert(unfinished.clone(), std::vec![0; 64 << 10]);
    let mut disk = Disk::of(&files);
    for _ in 0..2 {
        let start = disk.recover(OnDamage::Abstain).expect("it has other voters");
        let needs_no_room = |op: &&DiskOp| !matches!(op, DiskOp::Create { .. });
        start.ops().iter().take_while(needs_no_room).for_each(|op| disk.perform(op));
    }
    assert!(!disk.cache.contains_key(&unfinished));
}

#[test]
fn starts_do_not_replace_a_snapshot_by_a_checkpoint_that_adds_nothing() {
    for checkpoint in COVERED..=8 {
        let (mut node, places) = survivor();
        let mut perform = |op| {
            node.disk.perform(&op);
            Ok::<(), ()>(())
        };
        let last = node.log[checkpoint - 1].id();
        node.journal.plan_snapshot().write(last, &founding(), &|_| (), &mut perform).unwrap();
        node.disk.cache.get_mut(&places[7][0].0).expect("it is in use")[..2 * SECTOR].fill(0);
        let mut disk = Disk::of(&node.disk.cache);
        for starts in 0..3 {
            // The store is lost, so only the snapshot has the state.
            let kept = salvaged(&disk, Some(LogId::default()));
            assert_eq!(kept, ids(&node.log[COVERED..]), "checkpoint {checkpoint}, {starts} starts");
            start(&mut disk);
        }
    }
}

#[test]
fn the_unfinished_copy_of_a_start_fills_a_hole() {
    let mut node = of_terms([1, 1]);
    node.submit(Write {
        truncate_from: Some(Index(2)),
        append: [entry(2, 2, 10)].into(),
        ..Write::default()
    });
    for term in [3, 4] {
        node.settle();
        node.append(term, 10);
    }
    node.settle();
    let start = node.disk.recover(OnDamage::Refuse).expect("it is intact");
    perform_until_header(&mut node.disk, start.ops());
    for hole in 1..=5 {
        let mut files = node.disk.cache.clone();
        damage_batch(&mut files, hole);
        assert_bootstrap_keeps(&files, &node.log);
    }
}

#[test]
fn the_unfinished_copy_of_a_bootstrap_fills_a_hole_between_two_terms() {
    let mut node = of_terms([1, 1, 2, 3, 3, 3]);
    damage_batch(&mut node.disk.cache, 6);
    let bootstrap = ops(&node.disk);
    perform_until_header(&mut node.disk, &bootstrap);
    for hole in 1..=5 {
        let mut files = node.disk.cache.clone();
        damage_batch(&mut files, hole);
        assert_bootstrap_keeps(&files, &node.log[..5]);
    }
}

#[test]
fn a_bootstrap_keeps_the_end_of_a_long_log_from_a_segment_without_headers() {
    let (mut disk, log, _) = with_void_end();
    inflate(&mut disk.cache);
    assert_eq!(salvaged(&disk, None), ids(&log));
}

#[test]
fn an_unreadable_copy_that_may_fill_a_hole_is_not_removed() {
    let mut disk = of_terms([1; 4]).disk;
    let start = disk.recover(OnDamage::Refuse).expect("it is intact");
    perform_until_header(&mut disk, start.ops());
    damage_batch(&mut disk.cache, 2);
    let directory = BadSector(disk.cache.clone());
    let (_, without_copy) =
        Recovery::salvage(config(), &directory).expect("it keeps what it can read").finish();
    assert!(without_copy.hard_state.abstaining && without_copy.last.index < Index(4));
    disk.perform_all(Recovery::start(config(), &directory, OnDamage::Abstain).expect("it abstains").ops());
    assert_eq!(salvaged(&disk, None).len(), 4);
}

/// Once the entry of a membership change is compacted, only the checkpoint and its record have the members.
#[test]
fn starts_do_not_lose_the_members_of_a_checkpoint() {
    let mut members = founding();
    members.learners = [Member { id: NodeId(9), incarnation: Incarnation(9) }].into_iter().collect();
    let mut node = of_terms([1; 5]);
    let mut perform = |op| {
        node.disk.perform(&op);
        Ok::<(), ()>(())
    };
    let (last, store) = (node.log[1].id(), node.log[3].id());
    let written = node.journal.plan_snapshot().write(last, &members, &|_| (), &mut perform).unwrap();
    node.journal.handle_snapshot_written(&written);
    let discard = Discard { snapshot: written.meta().clone(), through: last };
    node.submit(Write { discard_through: Some(Box::new(discard)), ..Write::default() });
    node.settle();
    for hole in [4, 3, 2, 1] {
        let mut files = node.disk.cache.clone();
        damage_batch(&mut files, hole);
        let mut disk = Disk::of(&files);
        for starts in 0..3 {
            let recovery = Recovery::salvage_with(config(), &disk.cache, Some(store), None).unwrap();
            let kept = recovery.restored().snapshot().map(|snapshot| &snapshot.configuration);
            assert_eq!(kept, Some(&members), "hole {hole}, {starts} starts");
            start(&mut disk);
        }
    }
}
