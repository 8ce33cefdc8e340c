//! Directories of format versions 1 to 4 open, and one that can't be used is refused as what it is.

use std::assert_matches;
use std::fs;
use std::path::Path;

use raft_core::journal::{DiskOp, Files};
use raft_core::{
    Boot, ClusterId, Epoch, Heard, Identity, Incarnation, Index, Knowledge, LogId, Member, NodeId, Nonce,
    Term,
};
use raft_groups::log::Log;
use raft_groups::{OpenError, Recovery};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::calls::small;
use crate::cluster::{Cluster, MS, owner};

/// Three sole voters with the sums 9,005, 5 and 0. The first has a snapshot, the last batch is not sealed, and a fourth group was removed.
pub(crate) fn version_1() -> Files {
    stored("tests/version-1")
}

fn stored(folder: &str) -> Files {
    let folder = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).expect("it is there");
    let read = |file: fs::DirEntry| {
        (file.file_name().display().to_string(), fs::read(file.path()).expect("it is there"))
    };
    folder.flatten().map(read).collect()
}

fn refusal(change: impl Fn(&str, &mut Vec<u8>)) -> Option<OpenError> {
    let mut files = version_1();
    files
        .iter_mut()
        .filter(|(name, _)| name.starts_with("table-"))
        .for_each(|(name, bytes)| change(name, bytes));
    Recovery::start(small(), owner(0), &files).err()
}

#[test]
fn version_1_opens_whole() {
    let mut cluster = Cluster::new(1, small());
    cluster.machines[0].disk.files = version_1();
    cluster.machines[0].disk.files.insert("log-notes.txt".into(), b"of the operator".into());
    cluster.start(0);
    let mut sums = [None; 4];
    for seat in cluster.call(0, |groups, _| groups.seats().collect::<Vec<_>>()) {
        sums[seat.tag as usize] = Some(cluster.commit(0, &[seat.group], "")[0].0);
    }
    assert_eq!(sums, [Some(9_005), Some(5), Some(0), None]);
    assert!(cluster.machines[0].disk.files.contains_key("log-notes.txt"));
}

/// A sole voter with the sum 5, whose row has a lease grant of two seconds. It now starts with a timeout of 300 ms.
#[test]
fn version_2_opens_with_its_lease_grant() {
    let mut cluster = Cluster::new(1, small());
    cluster.machines[0].disk.files = stored("tests/version-2");
    cluster.start(0);
    let group = cluster.call(0, |groups, _| groups.seats().next().unwrap().group);
    let (sum, waited) = cluster.commit(0, &[group], "")[0];
    assert_eq!(sum, 5);
    assert!((2_000 * MS..2_500 * MS).contains(&waited), "{waited} µs");
}

/// The directory of version 2, after a start that has found it to be a copy.
#[test]
fn version_3_opens_with_the_flag_of_a_copy() {
    let mut cluster = Cluster::new(1, small());
    cluster.machines[0].disk.files = stored("tests/version-3");
    cluster.start(0);
    let group = cluster.call(0, |groups, _| groups.seats().next().unwrap().group);
    let is_copy = |cluster: &Cluster| {
        let replica = cluster.running().next().unwrap().replica(group);
        replica.is_ok_and(|replica| replica.raft().status().copied)
    };
    cluster.until(&is_copy);
    assert_eq!(cluster.commit(0, &[group], "")[0].0, 5);
    assert!(!is_copy(&cluster), "its election clears the flag");
}

/// One of two founders with an empty log, and a sole voter whose last commands are in a recycled file. The other log file is a spare.
#[test]
fn version_4_opens_with_its_founders_and_a_recycled_file() {
    let mut cluster = Cluster::new(1, small());
    cluster.machines[0].disk.files = stored("tests/version-4");
    cluster.start(0);
    let seats = cluster.call(0, |groups, _| groups.seats().collect::<Vec<_>>());
    assert_eq!(cluster.commit(0, &[seats[1].group], "")[0].0, 60_000);
    assert_eq!(cluster.voters(0, seats[0].group), [0, 1]);
}

/// Before version 4, a batch could lie within one block, so two damaged sectors anywhere after the last batch may have been a later one.
#[test]
fn damage_within_one_block_after_the_end_of_an_old_log_may_be_a_lost_batch() {
    let mut files = version_1();
    let log = files.get_mut(crate::disks::FIRST_SEGMENT).unwrap();
    let end = log.chunks(512).position(|sector| sector == [0; 512]).unwrap();
    log[end.next_multiple_of(2) * 512..][..1_024].fill(7);
    let replicas = Recovery::start(small(), owner(0), &files).unwrap().verify(&files);
    assert!(replicas.iter().all(|(_, damage)| damage.is_some()));
}

#[test]
fn a_later_version_is_refused_as_such() {
    let refused = refusal(|name, table| {
        table[18 + 5 + 8] = 5;
        let checksum = xxh3_64(&table[8..512]) ^ xxh3_64_with_seed(&[0; 4], name[6..26].parse().unwrap());
        table[..8].copy_from_slice(&checksum.to_le_bytes());
    });
    assert_matches!(&refused, Some(OpenError::Unsupported { what, .. }) if what == "format version 5");
}

#[test]
fn the_table_survives_unless_both_copies_lose_one_sector() {
    assert_eq!(refusal(|name, table| table[if name.ends_with('a') { 30 } else { 600 }] ^= 1), None);
    assert_matches!(refusal(|_, table| table[30] ^= 1), Some(OpenError::TableLost { offset: 0, .. }));
    assert_matches!(refusal(|_, table| table.clear()), Some(OpenError::TableLost { .. }));
    assert_matches!(refusal(|_, table| table.truncate(512)), Some(OpenError::TableLost { .. }));
}

#[test]
fn the_directory_of_another_node_is_refused() {
    assert_matches!(Recovery::start(small(), owner(1), &version_1()), Err(OpenError::Foreign { .. }));
}

/// A head is encoded by hand and decoded by postcard, so the two must agree on each field and each length of a number.
#[test]
fn a_head_reads_back_with_numbers_of_every_length() {
    fn perform(files: &mut Files, ops: &[DiskOp]) {
        for op in ops {
            match op {
                DiskOp::Create { file, bytes } => _ = files.insert(file.clone(), vec![0; *bytes as usize]),
                DiskOp::Write { file, offset, bytes } => {
                    let (file, start) = (files.get_mut(file).unwrap(), *offset as usize);
                    file.resize(file.len().max(start + bytes.len()), 0);
                    file[start..start + bytes.len()].copy_from_slice(bytes);
                }
                DiskOp::Remove { file } => _ = files.remove(file),
                DiskOp::Sync { .. } | DiskOp::SyncDirectory => {}
            }
        }
    }
    let recover = |files: &mut Files| {
        let found = Log::recover(files, owner(0), 64 << 10, 16 << 10).unwrap();
        perform(files, &found.ops);
        found.log
    };
    let flush = |log: &mut Log, files: &mut Files| {
        while let Some(batch) = log.poll_batch() {
            perform(files, &batch.ops);
            log.handle_batch_done();
        }
    };
    for bits in 0..60 {
        let number = |field: u64| (1 << bits) + field;
        let heard = |peer: u64| {
            let member = Member { id: NodeId(number(peer)), incarnation: Incarnation(u64::MAX >> bits) };
            let acknowledged = LogId { term: Term(number(4)), index: Index(number(5)) };
            let (boot, nonce, term) = (Boot(number(6)), Nonce(number(7)), Term(number(8)));
            (member, Heard { boot, nonce, term, acknowledged, voted: peer == 1 })
        };
        let heard = (0..bits % 4).map(heard).collect();
        let knowledge = Knowledge { commit: Index(0), has_other_voters: bits % 2 == 0, heard };

        let mut files = Files::new();
        let mut log = recover(&mut files);
        let slot = log.create(Identity { cluster: ClusterId(1), epoch: Epoch(0), member: owner(0) }, 0, None);
        flush(&mut log, &mut files);
        log.stage_head(slot, &knowledge);
        flush(&mut log, &mut files);
        assert_eq!(recover(&mut files).start(slot).unwrap().knowledge, knowledge, "{bits} bits");
    }
}
