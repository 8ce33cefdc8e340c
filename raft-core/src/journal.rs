//! The files of a data directory: how they store a [`Write`](crate::Write), and what recovery accepts after a crash.
//!
//! There is no I/O here. The journal turns writes into [`DiskOp`]s, which the host performs in order, and recovery reads the
//! bytes that the host provides.
//!
//! ```text
//! identity, founding           whose directory it is; written once
//! hard-state-a, hard-state-b   term and vote: a ring of one-sector records, twice
//! segment-<20 digits>          the log: batches of records
//! snapshot-<20 digits>         a snapshot: blocks; it counts once a record or a segment's header names it
//! ```
//!
//! `docs/reference/formats.md` describes every byte. Recovery relies on these rules:
//!
//! - Only one batch is in progress at a time. Each batch stores the number of the last batch that was durable when it
//!   was written (`synced_to`). Damage at or below the highest `synced_to` is an error. Only one batch may follow that
//!   point, and it may be torn, which means that one of its sectors is unwritten.
//! - Live data is never overwritten in place, and no segment is reused.
//! - The loss of a file is detected through a different file: a hard-state record names the segment in use.

mod bad_sectors;
mod directory;
mod epoch;
mod found;
mod found_anew;
mod hard_state;
mod identity;
mod index;
mod layout;
mod log_builder;
mod migration;
mod overlay;
mod possible;
mod queue;
pub mod read;
mod record;
mod recovery;
mod replay;
mod salvage;
mod scrub;
mod sector;
mod segment;
mod snapshot;
mod snapshot_files;
mod stop_marker;
#[cfg(test)]
mod tests;
mod unfinished;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::config::ConfigError;
use crate::error::RestoreError;

#[doc(hidden)]
pub use bad_sectors::BAD_SECTOR;
#[doc(hidden)]
pub use bad_sectors::read_around_bad_sectors;
pub use directory::{Directory, ReadBytes, ReadFailed, perform};
pub(crate) use found_anew::Founding;
pub use found_anew::{FoundedAnew, found_anew};
pub use identity::initialise;
pub use index::LoadPlan;
#[doc(hidden)]
pub use migration::Translate;
pub(crate) use overlay::Overlay;
#[cfg(feature = "groups")]
#[doc(hidden)]
pub use possible::{are_possible, is_possible_base};
pub use queue::Journal;
#[cfg(feature = "groups")]
#[doc(hidden)]
pub use queue::shared::{SharedStart, SharedWrite, snapshot_serial};
pub use recovery::Recovery;
pub(crate) use scrub::Cursor;
pub use scrub::LogFile;
pub use scrub::{DamagedFile, ScrubJob, Scrubbed, repair_copies};
pub(crate) use snapshot::can_hold;
pub use snapshot::{RestorePlan, SnapshotPlan, SnapshotSource, SnapshotWriteError, WrittenSnapshot};
pub use stop_marker::StopMarker;
pub use unfinished::Unfinished;

/// The unit that a disk writes atomically.
pub const SECTOR_BYTES: u64 = 512;

/// An operation on the data directory. The host performs operations in order; the first failure poisons the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskOp {
    /// Creates a zero-filled file of this length, replacing any existing file of that name. A file of length 0 grows as
    /// it is written.
    Create {
        /// The file's name in the data directory.
        file: String,
        /// Its length.
        bytes: u64,
    },
    /// Writes whole sectors inside an existing file, or right at its end.
    Write {
        /// The file.
        file: String,
        /// Where the bytes go: a multiple of [`SECTOR_BYTES`].
        offset: u64,
        /// The bytes; their number is a multiple of [`SECTOR_BYTES`].
        bytes: Vec<u8>,
    },
    /// Makes a file's content durable (fdatasync).
    Sync {
        /// The file.
        file: String,
    },
    /// Removes a file.
    Remove {
        /// The file.
        file: String,
    },
    /// Makes creations and removals durable (fsync of the directory).
    SyncDirectory,
}

/// Sizes of a journal's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalConfig {
    /// The size of each log file, which must be a multiple of 512 bytes.
    ///
    /// 512 is [`SECTOR_BYTES`]. A batch that is larger than a segment gets a segment of its own size.
    pub segment_bytes: u64,
    /// The most bytes of entries that share one fsync, except that a single larger write is not split.
    pub batch_bytes_max: u64,
    /// The bytes of the newest entries that are loaded into memory at startup.
    ///
    /// Sizes are those of [`Entry::size`](crate::Entry::size). Older entries are read when they are needed.
    pub recovered_bytes_max: u64,
}

impl Default for JournalConfig {
    fn default() -> JournalConfig {
        JournalConfig { segment_bytes: 16 << 20, batch_bytes_max: 1 << 20, recovered_bytes_max: 16 << 20 }
    }
}

impl JournalConfig {
    /// Checks the settings.
    ///
    /// # Errors
    /// Returns the first invalid setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let rules = [
            (self.segment_bytes.is_multiple_of(SECTOR_BYTES), "segment_bytes", "must be a multiple of 512"),
            (self.segment_bytes >= 4 * SECTOR_BYTES, "segment_bytes", "must be at least 2048"),
            (self.segment_bytes <= 1 << 40, "segment_bytes", "must be at most 2^40"),
        ];
        match rules.into_iter().find(|(holds, ..)| !holds) {
            Some((_, setting, rule)) => Err(ConfigError { setting, rule }),
            None => Ok(()),
        }
    }
}

/// All files of a data directory, by name.
pub type Files = BTreeMap<String, Vec<u8>>;

/// [`Files`], borrowed.
pub type View<'a> = BTreeMap<&'a str, &'a [u8]>;

/// What recovery does about damage to data that was synced, which is data at or below the `synced_to` mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnDamage {
    /// Return [`RestoreError::Damaged`].
    Refuse,
    /// Durably mark the node as abstaining, and keep the intact data up to the first gap. Peers repair the rest.
    Abstain,
}

/// What recovery found, for logs and for the simulator's counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Torn batches cut off the end.
    pub torn: u64,
    /// Batches above `synced_to` that were rewritten to a fresh segment.
    pub rewritten: u64,
    /// Damaged copies of hard-state slots.
    pub hard_state_copies_damaged: u64,
    /// Damaged copies of the identity, the initial configuration or a segment header, whose second copy was intact.
    pub copies_repaired: u64,
    /// Where the log was cut because of damage: (file, offset). Only with [`OnDamage::Abstain`].
    pub damaged_at: Option<(String, u64)>,
    /// Snapshot files that the log does not refer to, because a crash interrupted their transfer or their writing.
    pub orphans: u64,
}

/// Operations on the files of incoming snapshots, which run in parallel with batches.
///
/// A job writes and syncs chunks, or removes a file that is no longer needed. Only one job is in progress at a time. No
/// batch waits for a job, unless the batch installs that job's snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct ReceiveJob {
    /// The operations, to be performed in order.
    pub ops: Vec<DiskOp>,
}

/// Operations that end in a sync. One batch is under way at a time; all writes that are submitted meanwhile share the next one.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Batch {
    /// The operations, to be performed in order.
    pub ops: Vec<DiskOp>,
}

/// The error for an intact file that another version wrote. `what` is the part that this one can't read.
fn unknown_format(file: &str, what: &str) -> RestoreError {
    let what = alloc::format!(
        "{what} is not known to this version; the data is intact: start the version that wrote it, or a later one; \
         if no later version has used this directory, replace this member"
    );
    RestoreError::Unsupported { file: file.into(), what }
}
