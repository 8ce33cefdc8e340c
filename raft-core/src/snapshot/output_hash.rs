//! A sink that hashes a state instead of storing it, for the comparison of states.

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use super::Sink;
use crate::hash::{Hashed, Order, hash_unordered_bytes};

/// A hash of the output of `write` that does not depend on its order. It is no part of the API.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct OutputHash {
    /// The sum of the hashes of the records that have ended.
    records: u64,
    /// The sum of the hashes of all bytes and values since then.
    record: u64,
    pub(crate) bytes: u64,
}

impl OutputHash {
    pub(crate) fn add_value<T: Serialize>(&mut self, value: &T) {
        let Hashed { hash, bytes } = Hashed::of(value, Order::Ignored);
        self.record = self.record.wrapping_add(hash);
        self.bytes += bytes;
    }

    pub(crate) fn finish(&mut self) -> u64 {
        self.end_record();
        self.records
    }

    /// Binds the output since the last call together, such as a key and its value. Otherwise two keys could swap their values unnoticed.
    pub fn end_record(&mut self) {
        let record = core::mem::take(&mut self.record);
        self.records = self.records.wrapping_add(xxh3_64(&record.to_le_bytes()));
    }
}

impl Sink for OutputHash {
    fn write(&mut self, bytes: &[u8]) {
        self.record = self.record.wrapping_add(hash_unordered_bytes(bytes));
        self.bytes += bytes.len() as u64;
    }

    fn as_hash(&mut self) -> Option<&mut OutputHash> {
        Some(self)
    }
}
