//! Reads of data that is not in memory any more: old entries, and pieces of a snapshot to send.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::entry::Entry;
use crate::snapshot::SnapshotMeta;
use crate::types::{Index, LogId};

/// A request to read data back from disk. Pass every result to `handle_loaded`, including failures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRequest {
    /// Numbers the requests of this boot.
    pub(crate) number: u64,
    /// The data to read.
    pub wanted: Wanted,
}

/// The data to read back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wanted {
    /// Entries, from an index on.
    Entries {
        /// The first entry.
        from: Index,
        /// The last entry.
        through: Index,
        /// The first entry of each term in the range; the first of them is at or before `from`. An entry with another term at
        /// one of these indexes was overwritten later: leave it out.
        term_starts: Vec<LogId>,
        /// The maximum total size of the entries, in bytes ([`Entry::size`]). At least one entry is read, whatever its
        /// size.
        bytes_max: u64,
    },
    /// A chunk of a snapshot.
    Chunk {
        /// The snapshot that the chunk belongs to.
        snapshot: SnapshotMeta,
        /// The byte offset of the chunk in the snapshot's content.
        offset: u64,
        /// The maximum length of the chunk. The last chunk of a snapshot may be shorter.
        bytes_max: u64,
    },
}

/// The result of a [`LoadRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Loaded {
    /// One or more consecutive entries, starting with the first requested entry.
    Entries(Vec<Entry>),
    /// The requested chunk, or a prefix of it with at least one byte.
    Chunk(Bytes),
    /// The data is not there any more: a newer snapshot replaced it.
    Gone,
    /// The data is there, but can't be read, or differs from the data that was written. The node stops; a restart repairs it.
    Damaged,
}
