//! Records with correct checksums that no correct node writes. A start may refuse them, but must not panic.

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_core::journal::Files;
use raft_groups::Recovery;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::calls::small;
use crate::cluster::{Cluster, MS, owner};
use crate::stored::version_1;

const SECTOR: usize = 512;
const SECTOR_HEADER: usize = 18;
const RECORD_HEADER: usize = 5;

/// Variants of a sector, each with a description. In each, one number of a record or the end of the batch is replaced.
fn variants(sector: &[u8]) -> Vec<(String, Vec<u8>)> {
    let mut variants =
        vec![("the end of the batch".to_owned(), [&sector[..12], &[0xff; 4], &sector[16..]].concat())];
    let mut record = SECTOR_HEADER + usize::from(u16::from_le_bytes([sector[16], sector[17]]));
    while let Some(&[kind @ 1..=u8::MAX, a, b, c, d]) = sector.get(record..record + RECORD_HEADER) {
        let (body, length) = (record + RECORD_HEADER, u32::from_le_bytes([a, b, c, d]) as usize);
        let Some(bytes) = sector.get(body..body + length) else { break };
        let numbers: Vec<&[u8]> = bytes.split_inclusive(|byte| *byte < 0x80).collect();
        for field in 0..numbers.len().min(48) {
            for value in [0, 1, 2, 100, u32::MAX.into(), (1 << 63) - 9, u64::MAX] {
                let number = postcard::to_allocvec(&value).expect("it is a number");
                let bytes = [numbers[..field].concat(), number, numbers[field + 1..].concat()].concat();
                let new_length = (bytes.len() as u32).to_le_bytes();
                let mut changed =
                    [&sector[..=record], &new_length, &bytes, &sector[body + length..]].concat();
                changed.resize(SECTOR, 0);
                variants.push((format!("{value} as field {field} of kind {kind} at {record}"), changed));
            }
        }
        record = body + length;
    }
    variants
}

/// Starts a node twice, unless it refuses the directory. Each time, it creates a group, and proposes a command in every group.
fn run(files: Files) {
    let mut cluster = Cluster::new(1, small());
    cluster.machines[0].disk.files = files;
    for _ in 0..2 {
        if Recovery::start(small(), owner(0), &cluster.machines[0].disk.files).is_err() {
            return;
        }
        cluster.start(0);
        for _ in 0..3 {
            cluster.now.0 += 700 * MS; // Skips the wait for an election.
            cluster.pass(8 * MS);
        }
        cluster.call(0, |groups, now| {
            for seat in groups.seats().collect::<Vec<_>>() {
                let _ = groups.propose(now, seat.group, None, &String::new());
            }
            let _ = groups.found(now, 9);
        });
        cluster.pass(5 * MS);
    }
}

#[test]
fn no_number_in_an_intact_record_panics_a_start() {
    let (intact, mut panics) = (version_1(), Vec::new());
    let segment_seed =
        xxh3_64([owner(0).id.0, owner(0).incarnation.0, 1].map(u64::to_le_bytes).as_flattened());
    for (prefix, seed) in [("table-", 3), ("log-", segment_seed)] {
        let (_, bytes) = intact.iter().find(|(name, _)| name.starts_with(prefix)).expect("it is there");
        for (number, sector) in bytes.chunks(SECTOR).enumerate().filter(|(_, sector)| **sector != [0; SECTOR])
        {
            for (what, mut changed) in variants(sector) {
                let checksum =
                    xxh3_64(&changed[8..]) ^ xxh3_64_with_seed(&(number as u32).to_le_bytes(), seed);
                changed[..8].copy_from_slice(&checksum.to_le_bytes());
                let mut files = intact.clone();
                for (_, file) in files.iter_mut().filter(|(name, _)| name.starts_with(prefix)) {
                    file[number * SECTOR..][..SECTOR].copy_from_slice(&changed);
                }
                if catch_unwind(AssertUnwindSafe(|| run(files))).is_err() {
                    panics.push(format!("{prefix}, sector {number}: {what}"));
                }
            }
        }
    }
    assert!(panics.is_empty(), "{panics:#?}");
}
