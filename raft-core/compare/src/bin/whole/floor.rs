//! What a library with a journal does to the bytes of a command, without any Raft: no entries, requests, replies or snapshots.

use std::hint::black_box;
use std::time::Duration;

use raft_compare::cpu_time;
use raft_compare::tally::{Command, Tally};
use raft_core::journal::JournalConfig;
use xxhash_rust::xxh3::xxh3_64;

use crate::Load;

/// The CPU time to encode each command once. Each node checksums it, copies it into a file in memory, decodes it and applies it.
pub fn run(load: &Load) -> Duration {
    let segment_bytes = JournalConfig::default().segment_bytes as usize;
    // The files are used again and again, so they have no page faults.
    let mut nodes = vec![(vec![1; segment_bytes], Tally::default()); load.nodes];
    let (mut batch, mut message, start) = (Vec::new(), Vec::new(), cpu_time());
    for first in (0..load.commands).step_by(load.window as usize) {
        batch.clear();
        for number in first..first + load.window {
            let command = Command { number, payload: load.payload.clone() };
            postcard::to_io(&command, &mut batch).expect("a command has an encoding");
        }
        for (place, (file, tally)) in nodes.iter_mut().enumerate() {
            if load.is_encoded && place > 0 {
                message.clone_from(&batch);
                assert_eq!(xxh3_64(&batch), xxh3_64(black_box(&message)), "both ends checksum a message");
            }
            if file.len() + batch.len() + 8 > segment_bytes {
                file.clear();
            }
            file.extend_from_slice(&batch);
            file.extend(xxh3_64(&batch).to_le_bytes());
            let mut rest = &batch[..];
            while let Ok((command, after)) = postcard::take_from_bytes(rest) {
                tally.add(&command);
                rest = after;
            }
        }
    }
    let spent = cpu_time() - start;
    assert!(black_box(nodes).iter().all(|(_, tally)| *tally == Tally::after(load.commands, &load.payload)));
    spent
}
