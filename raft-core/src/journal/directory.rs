//! Reads a data directory piece by piece: no more than one segment is in memory at a time.

use alloc::borrow::{Cow, ToOwned};
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;

use super::{DiskOp, Files, View, read_around_bad_sectors};
use crate::collections::inserted;
use crate::error::RestoreError;

/// The files of a data directory, for reading.
pub trait Directory {
    /// The names of all files.
    ///
    /// # Errors
    /// The directory can't be read.
    fn names(&self) -> Result<Vec<String>, ReadFailed>;
    /// Up to `bytes` bytes of a file from `offset` on; fewer only where it ends.
    ///
    /// # Errors
    /// The file is missing, or can't be read. Never return zeros in place of bytes that can't be read. After a failure,
    /// the library reads the range again in smaller parts, and treats each sector that still fails as damaged. If even
    /// a read of zero bytes fails, as it must when the file can't be opened, nothing counts as damaged and the
    /// operation fails.
    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed>;
    /// The same bytes as [`read`](Directory::read). A directory that has its files in memory can save the copy.
    ///
    /// # Errors
    /// Those of `read`.
    fn read_borrowed(&self, file: &str, offset: u64, bytes: u64) -> Result<Cow<'_, [u8]>, ReadFailed> {
        self.read(file, offset, bytes).map(Cow::Owned)
    }
    /// Whether the disk is known to have space for this many more bytes.
    ///
    /// Recovery keeps a partly received snapshot, so that its transfer can resume, only if this returns `true`.
    /// Otherwise it removes the file, which may be what has filled the disk.
    fn has_room(&self, _bytes: u64) -> bool {
        false
    }
    /// Whether the files are known to be copies of those that the member last ran with, for example because their
    /// creation times have changed.
    ///
    /// A copy may be out of date, so recovery then sets [`HardState::copied`](crate::HardState::copied). Keep returning
    /// `true` until the operations of a recovery have been performed.
    fn is_copy(&self) -> bool {
        false
    }
}

/// Why bytes could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadFailed {
    /// There is no such file.
    #[error("there is no such file")]
    Missing,
    /// The read failed, with this error message.
    #[error("the disk can't read it: {0}")]
    Failed(String),
}

/// A function that reads bytes from a file. Its arguments are the file name, the offset and the length, as for
/// [`Directory::read`].
pub type ReadBytes<'a> = dyn FnMut(&str, u64, u64) -> Result<Vec<u8>, ReadFailed> + 'a;

/// A part of `bytes`. The numbers come from a disk, so they may be beyond the end.
pub(super) fn slice(bytes: &[u8], offset: u64, length: u64) -> &[u8] {
    let start = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
    let length = usize::try_from(length).unwrap_or(usize::MAX).min(bytes.len() - start);
    &bytes[start..start + length]
}

/// Borrows all files.
#[must_use]
pub fn view(files: &Files) -> View<'_> {
    inserted(files.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())))
}

impl Directory for Files {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        Ok(self.keys().cloned().collect())
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.read_borrowed(file, offset, bytes).map(Cow::into_owned)
    }

    fn read_borrowed(&self, file: &str, offset: u64, bytes: u64) -> Result<Cow<'_, [u8]>, ReadFailed> {
        Ok(slice(self.get(file).ok_or(ReadFailed::Missing)?, offset, bytes).into())
    }
}

/// Performs operations on in-memory files, for tests and for hosts that persist nothing.
///
/// A host with a real disk must stop the node at the first error. See
/// [`Journal::handle_failure`](super::Journal::handle_failure).
///
/// # Panics
/// If an operation writes to a file that was never created, which no journal does.
pub fn perform(files: &mut Files, ops: &[DiskOp]) {
    for op in ops {
        match op {
            DiskOp::Create { file, bytes } => {
                files.insert(file.clone(), vec![0; *bytes as usize]);
            }
            DiskOp::Write { file, offset, bytes } => {
                let start = *offset as usize;
                let file = files.get_mut(file).expect("the journal writes to files that it created");
                file.resize(file.len().max(start + bytes.len()), 0);
                file[start..start + bytes.len()].copy_from_slice(bytes);
            }
            DiskOp::Remove { file } => {
                files.remove(file);
            }
            DiskOp::Sync { .. } | DiskOp::SyncDirectory => {}
        }
    }
}

impl Directory for View<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        Ok(self.keys().map(ToString::to_string).collect())
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.read_borrowed(file, offset, bytes).map(Cow::into_owned)
    }

    fn read_borrowed(&self, file: &str, offset: u64, bytes: u64) -> Result<Cow<'_, [u8]>, ReadFailed> {
        Ok(slice(self.get(file).ok_or(ReadFailed::Missing)?, offset, bytes).into())
    }
}

/// Reads a part of a file that the directory has listed.
pub(super) fn read<'a>(
    directory: &'a dyn Directory,
    file: &str,
    offset: u64,
    bytes: u64,
) -> Result<Cow<'a, [u8]>, RestoreError> {
    read_around_bad_sectors(directory, file, offset, bytes).map_err(|failed| unreadable(file, &failed))
}

pub(super) fn unreadable(file: &str, failed: &ReadFailed) -> RestoreError {
    let what = match failed {
        ReadFailed::Missing => "it vanished while it was read".to_owned(),
        ReadFailed::Failed(what) => what.clone(),
    };
    RestoreError::Unreadable { file: file.to_owned(), what }
}
