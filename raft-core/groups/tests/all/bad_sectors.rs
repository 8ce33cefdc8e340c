//! Sectors that the disk can't read, and damage at the end of the log.

use std::assert_matches;

use raft_core::Span;
use raft_groups::{Event, GroupId, OpenError, Options, Recovery};

use crate::calls::small;
use crate::cluster::{Cluster, MS, owner};
use crate::disks::FIRST_SEGMENT;

/// The last file of a node whose name has this part, and the end of its written sectors.
fn end_of(cluster: &Cluster, at: usize, part: &str) -> (String, u64) {
    let mut files = cluster.machines[at].disk.files.iter();
    let (name, bytes) = files.rfind(|(name, _)| name.contains(part)).expect("there is one");
    let last = bytes.chunks(512).rposition(|sector| sector != [0; 512]).expect("it is written");
    (name.clone(), 512 * (last as u64 + 1))
}

fn has_damage(cluster: &Cluster, at: usize) -> bool {
    cluster.machines[at].events.iter().any(|(_, event)| matches!(event, Event::Damaged(_)))
}

/// Only the nodes 0 and 1 have the write. If node 1 took the sector for a torn write, it would elect node 2.
#[test]
fn an_unreadable_sector_in_the_last_batch_loses_no_acknowledged_write() {
    for (before_end, bytes) in [(512, 512), (1_024, 512), (1_024, 4_096)] {
        let mut cluster = Cluster::new(3, small());
        let id = cluster.found(1)[0];
        cluster.machines[2].groups = None;
        cluster.pass(2_000 * MS);
        cluster.commit(0, &[id], "abc");
        cluster.machines[0].groups = None;
        let (file, end) = end_of(&cluster, 1, "log-");
        cluster.machines[1].disk.bad_sectors = Some((file, end - before_end..end - before_end + bytes));
        (1..3).for_each(|at| cluster.start(at));
        cluster.pass(3_000 * MS);
        cluster.start(0);
        assert_eq!(cluster.commit(2, &[id], "")[0].0, 3);
    }
}

#[test]
fn an_unreadable_sector_in_a_table_or_a_snapshot_is_repaired() {
    for (part, is_hit) in [("-a", false), ("-b", false), ("snapshot", true)] {
        let mut cluster = Cluster::new(3, small());
        let ids = cluster.found(1);
        cluster.commit(0, &ids, &"x".repeat(9_000));
        cluster.rest();
        let (file, end) = end_of(&cluster, 2, part);
        cluster.machines[2].disk.bad_sectors = Some((file.clone(), end - 512..end));
        cluster.start(2);
        assert_eq!(cluster.commit(2, &ids, "")[0].0, 9_000);
        assert_eq!(has_damage(&cluster, 2), is_hit, "{file}");
    }
}

/// The last batch has its entries in one block, and only its second list of groups in the next.
#[test]
fn a_bad_block_at_the_end_of_the_log_hits_only_the_groups_that_have_written_there() {
    for (blocks_before_end, hit) in [(1, 0), (2, 1)] {
        let mut cluster = Cluster::new(3, Options::default());
        let ids = cluster.found(6);
        cluster.commit(0, &ids[..1], "abc");
        cluster.commit(0, &ids[..1], "abc");
        let (file, end) = end_of(&cluster, 1, "log-");
        let start = end.next_multiple_of(4_096) - blocks_before_end * 4_096;
        cluster.machines[1].disk.bad_sectors = Some((file, start..start + 4_096));
        cluster.start(1);
        cluster.pass(MS);
        let damaged =
            cluster.machines[1].events.iter().filter(|(_, event)| matches!(event, Event::Damaged(_)));
        assert_eq!(Vec::from_iter(damaged.map(|(id, _)| *id)), ids[..hit]);
    }
}

#[test]
fn a_file_that_cannot_be_opened_is_no_damage() {
    let mut cluster = Cluster::new(3, small());
    cluster.found(1);
    cluster.machines[0].disk.unreadable = Some(FIRST_SEGMENT.into());
    let error = Recovery::start(small(), owner(0), &cluster.machines[0].disk).err();
    assert_matches!(error, Some(OpenError::Unreadable { .. }));
}

/// Two idle groups with a sole voter, whose node scrubs.
fn scrubbing_alone() -> (Cluster, Vec<GroupId>) {
    let mut options = Options::default();
    (options.segment_bytes, options.scrub_pause) = (256 << 10, Span::from_millis(500));
    let mut cluster = Cluster::new(1, options);
    let ids = Vec::from_iter(
        (0..2).map(|tag| cluster.call(0, |groups, now| groups.found(now, tag)).expect("it is new")),
    );
    (0..5).for_each(|_| _ = cluster.commit(0, &ids, "abc"));
    cluster.rest();
    (cluster, ids)
}

#[track_caller]
fn check_survives_restart(mut cluster: Cluster, ids: &[GroupId]) {
    cluster.pass(2_000 * MS);
    cluster.start(0);
    assert!(cluster.commit(0, ids, "").iter().all(|(sum, _)| *sum == 15));
    assert!(!has_damage(&cluster, 0));
}

#[test]
fn scrubbing_repairs_damage_around_the_end_of_the_log() {
    for (offset, is_unreadable) in [(-2_048, false), (0, false), (8_192, false), (-2_048, true), (0, true)] {
        let (mut cluster, ids) = scrubbing_alone();
        let (file, end) = end_of(&cluster, 0, "log-");
        let (disk, start) = (&mut cluster.machines[0].disk, end.saturating_add_signed(offset));
        if is_unreadable {
            disk.bad_sectors = Some((file, start..start + 4_096));
        } else {
            disk.files.get_mut(&file).unwrap()[start as usize..][..4_096].fill(0xA5);
        }
        check_survives_restart(cluster, &ids);
    }
}

#[test]
fn scrubbing_repairs_an_open_segment_that_has_lost_its_free_space() {
    let (mut cluster, ids) = scrubbing_alone();
    let (file, end) = end_of(&cluster, 0, "log-");
    cluster.machines[0].disk.files.get_mut(&file).unwrap().truncate(end as usize + (100 << 10));
    check_survives_restart(cluster, &ids);
}

#[test]
fn scrubbing_repairs_the_sector_after_the_end_of_the_table() {
    let (mut cluster, ids) = scrubbing_alone();
    for copy in ["-a", "-b"] {
        let (file, end) = end_of(&cluster, 0, copy);
        cluster.machines[0].disk.files.get_mut(&file).unwrap()[end as usize] = 1;
    }
    check_survives_restart(cluster, &ids);
}
