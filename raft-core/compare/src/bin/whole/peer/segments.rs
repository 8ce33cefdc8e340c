//! Files in memory for openraft's log, as long as those of the journal. A batch is one frame, without padding.

use std::collections::VecDeque;

use openraft::alias::EntryOf;
use raft_compare::frame;
use raft_core::journal::JournalConfig;

use super::Types;

pub struct Segments {
    /// The oldest first, each with its last index.
    full: VecDeque<(u64, Vec<u8>)>,
    open: Vec<u8>,
    batch: Vec<u8>,
}

impl Segments {
    pub fn new() -> Segments {
        Segments { full: VecDeque::new(), open: segment(), batch: Vec::new() }
    }

    pub fn write(&mut self, entries: &[&EntryOf<Types>]) {
        let Some(first) = entries.first() else { return };
        frame::write(&entries, &mut self.batch);
        if self.open.len() + self.batch.len() > self.open.capacity() {
            self.full.push_back((first.log_id.index - 1, std::mem::replace(&mut self.open, segment())));
        }
        self.open.extend_from_slice(&self.batch);
    }

    pub fn purge(&mut self, through: u64) {
        self.full.retain(|(last, _)| *last > through);
    }
}

fn segment() -> Vec<u8> {
    Vec::with_capacity(JournalConfig::default().segment_bytes as usize)
}
