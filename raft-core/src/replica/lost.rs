//! Records the log indexes that restores and forced bootstraps have skipped.
//!
//! Such a recovery continues far above the last entry that it keeps. A client may still hold an index from in between, and the state
//! lacks the write with that index, although its applied index is higher. The record is stored with the session table and in backups.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::Index;

/// For each recovery, the last index that it kept and the index at which it continued.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LostIndexes(Vec<(Index, Index)>);

impl LostIndexes {
    pub(super) fn add(&mut self, kept: Index, ahead: Index) {
        self.0.push((kept, ahead));
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        crate::encode::to_vec(self).expect("numbers can be encoded")
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// If a recovery has skipped this index, returns the last index that it kept.
    pub(super) fn kept_before(&self, index: Index) -> Option<Index> {
        self.0.iter().find(|(kept, ahead)| *kept < index && index < *ahead).map(|(kept, _)| *kept)
    }
}
