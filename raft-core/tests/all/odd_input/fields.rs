//! Finds the numbers in the files of a journal, and changes them with their checksums.

use raft_core::journal::Files;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;

/// A number in a sealed sector, a batch of one sector, or the head of a snapshot. Those begin at `start`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Field<'a> {
    pub(super) file: &'a str,
    pub(super) start: usize,
    pub(super) at: usize,
}

/// Of a part with two copies, only the first is named. Of the hard state, only the newest record.
pub(super) fn all(files: &Files) -> Vec<Field<'_>> {
    let mut fields = Vec::new();
    for (file, bytes) in files {
        let mut add =
            |start, places: Vec<usize>| fields.extend(places.into_iter().map(|at| Field { file, start, at }));
        let words = |from, to| (from..to).step_by(8).collect();
        let varints = |part: &[u8], from, length| {
            (from..from + usize::from(part[length])).filter(|at| *at == from || part[at - 1] < 128).collect()
        };
        let written = (0..bytes.len()).step_by(512).filter(|start| get(bytes, *start) != 0);
        if file == "identity" {
            add(0, words(8, 56));
        } else if file == "hard-state-a" {
            add(written.max().expect("it has a record"), words(8, 80));
        } else if file.starts_with("segment") {
            add(0, words(8, 136));
            written
                .skip(2)
                .for_each(|start| add(start, [words(8, 32), varints(&bytes[start..], 48, 24)].concat()));
        } else if file.starts_with("snapshot") {
            add(0, [words(16, 40), varints(bytes, 40, 20), vec![40 + usize::from(bytes[20])]].concat());
        }
    }
    fields
}

impl Field<'_> {
    /// The files with another number here.
    pub(super) fn changed(&self, files: &Files, change: &dyn Fn(u64) -> u64) -> Files {
        let (Field { file, start, at }, mut files) = (*self, files.clone());
        let number: u64 = file.split_once('-').and_then(|(_, digits)| digits.parse().ok()).unwrap_or(0);
        let seed = xxh3_64(&files["identity"][12..40]) ^ number.wrapping_mul(SPREAD).rotate_left(17);
        let bytes = files.get_mut(file).expect("the file exists");
        // Postcard begins at `from`, and the byte at `length` counts its bytes.
        let edit = |size, from: usize, length: usize| {
            let mut part = bytes[start..][..size].to_vec();
            if (from..from + usize::from(part[length])).contains(&at) {
                let (old, rest) = postcard::take_from_bytes(&part[at..]).expect("it is a number");
                part = [&part[..at], &postcard::to_allocvec(&change(old)).expect("it is a number"), rest]
                    .concat();
                part[length] = (usize::from(part[length]) + part.len() - size) as u8;
                part.resize(size, 0);
            } else {
                put(change(get(&part, at)), &mut part, at);
            }
            part
        };
        if file.starts_with("snapshot") {
            let mut head = edit(4_096, 40, 20);
            put(xxh3_64_with_seed(&head[8..], seed), &mut head, 0);
            bytes[..4_096].copy_from_slice(&head);
        } else if file.starts_with("segment") && start > 0 {
            let mut batch = edit(512, 48, 24);
            let seed = seed ^ (start as u64).wrapping_mul(0xC2B2_AE3D_27D4_EB4F);
            put(get(&batch, 8).wrapping_mul(SPREAD) >> 33 | 1 << 31, &mut batch, 0);
            put(xxh3_64(&batch[48..]), &mut batch, 32);
            put(xxh3_64_with_seed(&batch[..40], seed), &mut batch, 40);
            bytes[start..][..512].copy_from_slice(&batch);
        } else {
            let mut sector = edit(512, 512, 0);
            put(xxh3_64(&sector[..504]), &mut sector, 504);
            let slot = (get(&sector, 24) % 64) as usize * 512;
            let copies =
                if start == 0 { [(file, 0), (file, 512)] } else { [(file, slot), ("hard-state-b", slot)] };
            for (file, start) in copies {
                files.get_mut(file).expect("the file exists")[start..][..512].copy_from_slice(&sector);
            }
        }
        files
    }
}

fn get(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(std::array::from_fn(|byte| bytes[at + byte]))
}

fn put(value: u64, bytes: &mut [u8], at: usize) {
    bytes[at..at + 8].copy_from_slice(&value.to_le_bytes());
}
