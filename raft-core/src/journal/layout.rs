//! The layouts of a data directory that this version reads. They differ in how values are encoded, and in
//! nothing else.

mod early;

use alloc::vec::Vec;

use self::early::{EarlyConfiguration, EarlyRecord, EarlySnapshot};
use super::record::{self, Record};
use crate::encode::decode_all;
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;

/// A layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// Version 1, which this version writes.
    Current,
    /// Early version 1, of commit b2acc02. Recovery [migrates](super::migration) it.
    Early,
}

impl Layout {
    /// The founding configuration; none if the bytes hold anything else.
    pub(super) fn founding(self, bytes: &[u8]) -> Option<Configuration> {
        match self {
            Layout::Current => decode_all(bytes).ok(),
            Layout::Early => decode_all::<EarlyConfiguration>(bytes).map(Into::into).ok(),
        }
    }

    /// All records of a batch's payload; none if it holds anything else.
    pub(super) fn records(self, payload: &[u8]) -> Option<Vec<Record>> {
        let records = match self {
            Layout::Current => record::decode(payload),
            Layout::Early => record::decode_as::<EarlyRecord>(payload),
        };
        records.filter(|records| records.iter().all(Record::is_possible))
    }

    /// The metadata in the head of a snapshot; none if the bytes hold anything else.
    pub(super) fn snapshot(self, bytes: &[u8]) -> Option<SnapshotMeta> {
        let snapshot: Option<SnapshotMeta> = match self {
            Layout::Current => decode_all(bytes).ok(),
            // A migration that was interrupted may have replaced the snapshot. The current layout has two
            // more numbers, so no bytes are whole in both.
            Layout::Early => {
                decode_all::<EarlySnapshot>(bytes).map(Into::into).or_else(|_| decode_all(bytes)).ok()
            }
        };
        snapshot.filter(|snapshot| snapshot.last.is_possible())
    }
}
