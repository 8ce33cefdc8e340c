//! Segments whose entries were replaced.

use super::*;

/// Entries through 40 fill several segments, and all but the first are replaced by one.
fn with_replaced_segments() -> Node {
    let mut node = Node::start(Disk::initialised());
    node.submit(Write { hard_state: Some(voted(2)), ..Write::default() });
    for _ in 0..40 {
        node.append(1, 10);
        node.settle();
    }
    node.submit(Write {
        truncate_from: Some(Index(2)),
        append: [entry(2, 2, 10)].into(),
        ..Write::default()
    });
    node.settle();
    assert!(segments(&node) > 5);
    node
}

fn segments(node: &Node) -> usize {
    node.disk.cache.keys().filter(|name| name.starts_with("segment")).count()
}

#[test]
fn segments_of_replaced_entries_go_before_the_log_is_as_long_again_and_no_crash_makes_that_damage() {
    let (mut node, mut dice) = (with_replaced_segments(), 0x5EED);
    node.append(2, 3_000);
    node.settle();
    let snapshot = Step::Own { last: id(2, 3), content: content(100, 1), through: id(2, 3) };
    carry_out(&mut node, vec![snapshot], &mut |disk, op, _| {
        for crashed in crashes(disk, op, &mut dice) {
            assert_eq!(
                crashed.recover(OnDamage::Refuse).expect("a crash is not damage").finish().1.last(),
                id(2, 3)
            );
        }
    });
    assert_eq!(segments(&node), 1);
}

#[test]
fn the_repair_of_a_segment_of_replaced_entries_waits_for_no_further_entry() {
    let mut node = with_replaced_segments();
    assert_eq!(node.journal.retire_segment(3), Some(Index(2)));
    let snapshot = Step::Own { last: id(2, 2), content: content(100, 1), through: id(2, 2) };
    carry_out(&mut node, vec![snapshot], &mut |_, _, _| {});
    assert_eq!(segments(&node), 1);
}

#[test]
fn random_truncations_installs_and_repairs_survive_crashes() {
    let mut cuts = 0;
    for seed in 0..25u64 {
        let (mut node, mut dice, mut term, mut count) =
            (Node::start(Disk::initialised()), seed, 1, seed << 32);
        let mut below = |bound: u64| {
            count += 1;
            xxh3_64(&count.to_le_bytes()) % bound
        };
        node.submit(Write { hard_state: Some(voted(99)), ..Write::default() });
        for _ in 0..5 {
            for _ in 0..3 + below(12) {
                node.append(term, below(1_500) as usize);
                node.settle();
            }
            term += 1;
            let from = node.state.base.index.0 + 1 + below(3);
            let mut steps = Vec::new();
            if below(3) == 0 {
                let snapshot = meta(id(term, from), &content(100, term as u8));
                steps.extend(chunks(&snapshot, &content(100, term as u8), 100).into_iter().map(Step::Piece));
                steps
                    .push(Step::Batch(vec![Write { install: Some(Box::new(snapshot)), ..Write::default() }]));
            } else {
                let append = [entry(term, from, 10)].into();
                node.submit(Write { truncate_from: Some(Index(from)), append, ..Write::default() });
                let more = below(5);
                for _ in 0..more {
                    node.settle();
                    node.append(term, below(2_500) as usize);
                }
                node.settle();
                let _ = node.journal.retire_segment(below(12));
                let last = id(term, from + below(more + 1));
                steps.push(Step::Own { last, content: content(100, 1), through: last });
            }
            let mut before = std::string::String::new();
            carry_out(&mut node, steps, &mut |disk, op, legal| {
                let DiskOp::Remove { file } = op else { return };
                cuts += u32::from(*file < core::mem::replace(&mut before, file.clone()));
                for mut crashed in crashes(disk, op, &mut dice).into_iter().skip(1).step_by(4) {
                    for _ in 0..2 {
                        let (journal, restored, _) = crashed.restart();
                        journal.check_invariants().unwrap();
                        let due = legal.last().unwrap();
                        assert!((restored.base, &restored.entries) == (due.base, &due.log), "{seed}");
                    }
                }
            });
            node.journal.check_invariants().unwrap();
        }
    }
    assert!(cuts > 10);
}

/// The header of the last segment says that it was begun after entry 36. In this format, that is all that tells a start whether the
/// segments before it were discarded or lost.
#[test]
fn segments_of_replaced_entries_stay_until_a_later_header_proves_that_they_are_discarded() {
    let mut node = with_replaced_segments();
    let snapshot = |last| vec![Step::Own { last, content: content(100, 1), through: last }];
    carry_out(&mut node, snapshot(id(2, 2)), &mut |_, _, _| {});
    assert_eq!(segments(&node), 7);
    let mut files = node.disk.cache.clone();
    (1..7).for_each(|number| _ = files.remove(&crate::journal::segment::file_name(number)));
    assert!(matches!(Disk::of(&files).recover(OnDamage::Refuse), Err(RestoreError::Damaged { .. })));
    node.append(2, 10);
    node.settle();
    carry_out(&mut node, snapshot(id(2, 3)), &mut |_, _, _| {});
    assert_eq!(segments(&node), 1);
}
