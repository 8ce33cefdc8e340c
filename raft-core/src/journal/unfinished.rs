//! Marks a directory while a forced bootstrap or a restore changes it. Both take several steps, and a node that started between two
//! of them would use indexes again, or serve an empty state. The mark is an empty file.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::DiskOp;
use crate::error::RestoreError;

/// An operation on a data directory that was started but not finished, as recorded by a marker file. No node starts
/// from such a directory until the operation has been repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unfinished {
    /// A forced bootstrap, from the directory's own data.
    Bootstrap,
    /// The restore of a backup into a new directory.
    Restore,
}

impl Unfinished {
    /// Returns the unfinished operation whose marker file is among these file names, if any.
    #[must_use]
    pub fn among(names: &[String]) -> Option<Unfinished> {
        [Unfinished::Bootstrap, Unfinished::Restore]
            .into_iter()
            .find(|work| names.iter().any(|name| name == work.file()))
    }

    /// Returns the disk operations that create the marker file.
    #[must_use]
    pub fn begin(self) -> Vec<DiskOp> {
        let file = self.file().to_owned();
        vec![DiskOp::Create { file: file.clone(), bytes: 0 }, DiskOp::Sync { file }, DiskOp::SyncDirectory]
    }

    pub(crate) fn end(self) -> [DiskOp; 2] {
        [DiskOp::Remove { file: self.file().to_owned() }, DiskOp::SyncDirectory]
    }

    /// The error for any use of the directory other than repeating this operation.
    #[must_use]
    pub fn refusal(self) -> RestoreError {
        let what = match self {
            Unfinished::Bootstrap => {
                "a forced bootstrap has not ended; repeat it (raft-kv recover, or directory::plan_forced_bootstrap)"
            }
            Unfinished::Restore => {
                "the restore of a backup has not ended; repeat it (raft-kv restore, or directory::restore)"
            }
        };
        RestoreError::Unsupported { file: self.file().to_owned(), what: what.to_owned() }
    }

    pub(super) fn file(self) -> &'static str {
        match self {
            Unfinished::Bootstrap => "unfinished-bootstrap",
            Unfinished::Restore => "unfinished-restore",
        }
    }
}
