//! Lets a recovery run on a directory that must not change: the files that it writes are kept in memory.

use alloc::string::String;
use alloc::vec::Vec;
use core::slice;

use super::directory::unreadable;
use super::{Directory, DiskOp, Files, ReadFailed, StopMarker, perform};
use crate::error::RestoreError;

/// A directory without its [`StopMarker`], and with the changes that were performed on this view.
pub(crate) struct Overlay<'a> {
    directory: &'a dyn Directory,
    changed: Files,
}

impl<'a> Overlay<'a> {
    pub(crate) fn new(directory: &'a dyn Directory) -> Overlay<'a> {
        Overlay { directory, changed: Files::new() }
    }

    /// Performs the operations of a recovery. The files that it removes stay visible, but its journal never reads them.
    pub(crate) fn perform(&mut self, ops: &[DiskOp]) -> Result<(), RestoreError> {
        for op in ops {
            if let DiskOp::Write { file, .. } = op
                && !self.changed.contains_key(file)
            {
                let bytes =
                    self.directory.read(file, 0, u64::MAX).map_err(|failed| unreadable(file, &failed))?;
                self.changed.insert(file.clone(), bytes);
            }
            perform(&mut self.changed, slice::from_ref(op));
        }
        Ok(())
    }
}

impl Directory for Overlay<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        let mut names = self.directory.names()?;
        names.retain(|name| name != StopMarker::FILE && !self.changed.contains_key(name));
        names.extend(self.changed.keys().cloned());
        Ok(names)
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        let source = if self.changed.contains_key(file) { &self.changed } else { self.directory };
        source.read(file, offset, bytes)
    }
}
