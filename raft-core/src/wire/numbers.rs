//! The numbers of the messages that an encoder splits.

use alloc::collections::BTreeMap;

/// An encoder remembers at least so many messages, and at most twice as many.
const REMEMBERED: usize = 512;

/// By the checksum of a recent message: its number, and how often it was sent.
#[derive(Clone, Debug, Default)]
pub(super) struct Numbers {
    next: u64,
    newer: BTreeMap<u64, (u64, u32)>,
    older: BTreeMap<u64, (u64, u32)>,
}

impl Numbers {
    /// The number of a message, and how often it was sent before.
    pub(super) fn of(&mut self, checksum: u64) -> (u64, u32) {
        let known = self.newer.get(&checksum).or_else(|| self.older.get(&checksum)).copied();
        let (number, copies) = known.unwrap_or((self.next, 0));
        self.next = self.next.wrapping_add(u64::from(known.is_none()));
        if self.newer.len() == REMEMBERED {
            self.older = core::mem::take(&mut self.newer);
        }
        self.newer.insert(checksum, (number, copies.wrapping_add(1)));
        (number, copies)
    }
}
