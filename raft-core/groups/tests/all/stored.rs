//! Directories of format versions 1 and 2 open, and one that can't be used is refused as what it is.

use std::fs;
use std::path::Path;

use raft_core::journal::Files;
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

#[test]
fn a_later_version_is_refused_as_such() {
    let refused = refusal(|name, table| {
        table[18 + 5 + 8] = 3;
        let checksum = xxh3_64(&table[8..512]) ^ xxh3_64_with_seed(&[0; 4], name[6..26].parse().unwrap());
        table[..8].copy_from_slice(&checksum.to_le_bytes());
    });
    assert!(
        matches!(&refused, Some(OpenError::Unsupported { what, .. }) if what == "format version 3"),
        "{refused:?}"
    );
}

#[test]
fn the_table_survives_unless_both_copies_lose_one_sector() {
    assert_eq!(refusal(|name, table| table[if name.ends_with('a') { 30 } else { 600 }] ^= 1), None);
    assert!(matches!(refusal(|_, table| table[30] ^= 1), Some(OpenError::TableLost { offset: 0, .. })));
    assert!(matches!(refusal(|_, table| table.clear()), Some(OpenError::TableLost { .. })));
    assert!(matches!(refusal(|_, table| table.truncate(512)), Some(OpenError::TableLost { .. })));
}

#[test]
fn the_directory_of_another_node_is_refused() {
    assert!(matches!(Recovery::start(small(), owner(1), &version_1()), Err(OpenError::Foreign { .. })));
}
