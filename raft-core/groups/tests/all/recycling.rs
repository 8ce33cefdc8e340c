//! Segments that reuse the files of earlier ones.

use std::assert_matches;
use std::collections::BTreeSet;

use raft_core::journal::Files;
use raft_groups::{Event, GroupId, OpenError, Recovery};

use crate::calls::small;
use crate::cluster::{Cluster, MS, owner};

const COMMAND_BYTES: u64 = 3_000;

fn log_files(cluster: &Cluster) -> BTreeSet<String> {
    cluster.machines[0].disk.files.keys().filter(|name| name.starts_with("log-")).cloned().collect()
}

fn write(cluster: &mut Cluster, id: GroupId) -> u64 {
    cluster.commit(0, &[id], &"x".repeat(COMMAND_BYTES as usize))[0].0
}

/// A sole voter that has filled about ten segments.
fn busy() -> (Cluster, GroupId) {
    let mut cluster = Cluster::new(1, small());
    let id = cluster.call(0, |groups, now| groups.found(now, 0)).expect("there is room");
    (0..70).for_each(|_| _ = write(&mut cluster, id));
    (cluster, id)
}

/// Writes until a batch begins a segment. Returns the files before that batch, the name of its file, and the sum after it.
fn begin_segment(cluster: &mut Cluster, id: GroupId) -> (Files, String, u64) {
    for _ in 0..20 {
        let before = cluster.machines[0].disk.files.clone();
        let sum = write(cluster, id);
        let after = &cluster.machines[0].disk.files;
        let is_begun = |name: &String| before[name][..512] != after[name][..512];
        if let Some(name) = log_files(cluster).into_iter().find(is_begun) {
            return (before, name, sum);
        }
    }
    panic!("no segment begins");
}

#[test]
fn a_busy_log_creates_no_file_and_an_idle_one_keeps_no_spare() {
    let (mut cluster, id) = busy();
    let files = log_files(&cluster);
    (0..70).for_each(|_| _ = write(&mut cluster, id));
    assert!(files.len() > 1 && log_files(&cluster) == files, "{files:?}");
    cluster.call(0, |groups, now| groups.take_snapshot(now, id)).unwrap();
    cluster.pass(2_000 * MS);
    assert_eq!(log_files(&cluster).len(), 1);
    cluster.start(0);
    assert_eq!(write(&mut cluster, id), 141 * COMMAND_BYTES);
}

#[test]
fn a_low_disk_keeps_no_spare() {
    let (mut cluster, id) = busy();
    assert!(log_files(&cluster).len() > 1);
    cluster.call(0, |groups, _| groups.handle_disk_low(true));
    cluster.call(0, |groups, now| groups.take_snapshot(now, id)).unwrap();
    cluster.pass(50 * MS);
    assert_eq!(log_files(&cluster).len(), 1);
}

/// A crash leaves a sector as it was, and damage leaves anything else.
#[test]
fn an_old_sector_in_the_last_batch_is_a_torn_write_and_a_changed_one_is_damage() {
    let (mut cluster, id) = busy();
    let (before, name, _) = begin_segment(&mut cluster, id);
    let written = cluster.machines[0].disk.files.clone();
    for sector in 0..9 {
        let at = sector * 512..(sector + 1) * 512;
        let damage = |change: &dyn Fn(&mut [u8])| {
            let mut files = written.clone();
            change(&mut files.get_mut(&name).unwrap()[at.clone()]);
            Recovery::start(small(), owner(0), &files).unwrap().damage().to_vec()
        };
        assert_eq!(damage(&|bytes| bytes.copy_from_slice(&before[&name][at.clone()])), []);
        assert_eq!(damage(&|bytes| bytes[0] ^= 1), [(name.clone(), at.start as u64)]);
    }
}

#[test]
fn a_start_continues_a_recycled_file() {
    let (mut cluster, id) = busy();
    let (.., sum) = begin_segment(&mut cluster, id);
    for more in 1..=10 {
        cluster.start(0);
        assert_eq!(write(&mut cluster, id), sum + more * COMMAND_BYTES);
        assert!(!cluster.machines[0].events.iter().any(|(_, event)| matches!(event, Event::Damaged(_))));
    }
}

#[test]
fn a_lap_that_the_table_has_forgotten_shows_its_loss() {
    let (mut cluster, id) = busy();
    let (mut before, name, _) = begin_segment(&mut cluster, id);
    before.insert(name.clone(), cluster.machines[0].disk.files[&name].clone());
    assert_matches!(Recovery::start(small(), owner(0), &before), Err(OpenError::TableLost { .. }));
}
