//! Records a stop that needs an operator. The member may hold the only correct copy of the data, and after a restart
//! a leader's snapshot could replace that copy. So no member starts from a directory that has the marker.
//!
//! The file's existence is what counts. Its text is written last, because the disk may be full.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::directory::unreadable;
use super::sector::SECTOR;
use super::{Directory, DiskOp, ReadFailed};
use crate::error::RestoreError;
use crate::stop::NEXT_STEPS;
use crate::types::Index;

/// The first line of the text is this prefix and an index.
const COMMITTED: &str = "committed through ";
/// No more of the file is read.
const BYTES_MAX: u64 = 4 << 10;

/// The content of the file that keeps a stopped member from starting again.
///
/// A [`Replica`](crate::replica::Replica) writes it before it reports a stop that
/// [needs an operator](crate::replica::StopReason::needs_operator). The operator clears the stop by removing the file,
/// and a forced bootstrap removes it too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopMarker {
    /// The member's commit index when it stopped, or zero if that could not be written.
    pub commit: Index,
    /// Why the member stopped, and what to do.
    pub reason: String,
}

impl StopMarker {
    /// The name of the file in the data directory.
    pub const FILE: &str = "stopped";

    /// Reads the marker of a directory, if it has one.
    ///
    /// # Errors
    /// [`RestoreError::Unreadable`].
    pub fn read(directory: &dyn Directory) -> Result<Option<StopMarker>, RestoreError> {
        let bytes = match directory.read(StopMarker::FILE, 0, BYTES_MAX) {
            Ok(bytes) => bytes,
            Err(ReadFailed::Missing) => return Ok(None),
            Err(failed) => return Err(unreadable(StopMarker::FILE, &failed)),
        };
        let without_text =
            || StopMarker { commit: Index(0), reason: format!("the reason was not recorded; {NEXT_STEPS}") };
        Ok(Some(StopMarker::parse(&bytes).unwrap_or_else(without_text)))
    }

    fn parse(bytes: &[u8]) -> Option<StopMarker> {
        let mut lines = str::from_utf8(bytes).ok()?.split('\n');
        let commit = Index(lines.next()?.strip_prefix(COMMITTED)?.parse().ok()?);
        let reason = lines.next()?.to_owned();
        // A crash may have left only the beginning of the reason.
        lines.next().map(|_padding| StopMarker { commit, reason })
    }

    /// The operations that make the marker durable.
    #[must_use]
    pub fn ops(&self) -> Vec<DiskOp> {
        let mut bytes = format!("{COMMITTED}{}\n{}\n", self.commit.0, self.reason).into_bytes();
        bytes.resize(bytes.len().next_multiple_of(SECTOR), 0);
        let file = || StopMarker::FILE.to_owned();
        Vec::from([
            DiskOp::Create { file: file(), bytes: 0 },
            DiskOp::Sync { file: file() },
            DiskOp::SyncDirectory,
            DiskOp::Write { file: file(), offset: 0, bytes },
            DiskOp::Sync { file: file() },
        ])
    }

    pub(super) fn is_among(names: &[String]) -> bool {
        names.iter().any(|name| name == StopMarker::FILE)
    }

    pub(super) fn removal() -> [DiskOp; 2] {
        [DiskOp::Remove { file: StopMarker::FILE.to_owned() }, DiskOp::SyncDirectory]
    }
}
