//! The lock of a data directory: one process at a time serves it.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::thread;
use std::time::Duration;

use crate::error::{DirectoryError, failed};

/// The name of the file that is locked.
pub(crate) const NAME: &str = "lock";
/// [`is_held`] takes the lock for a moment only; a server holds it for long. So a few tries tell them apart.
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_millis(10);

/// Held until it is dropped, or the process ends.
#[derive(Debug)]
pub(crate) struct Lock {
    /// A file that people and other programs see. Somebody may remove it.
    _file: Option<File>,
    /// The directory itself, which nobody can replace while it has files. Some network file systems can't lock it.
    _directory: File,
}

/// Locks a directory.
pub(crate) fn take(directory: &Path) -> Result<Lock, DirectoryError> {
    let path = directory.join(NAME);
    let file = File::options().create(true).truncate(false).write(true).mode(0o600).open(&path);
    let file = file.map_err(|error| {
        if error.kind() == ErrorKind::NotFound {
            DirectoryError::NotInitialised(directory.to_path_buf())
        } else {
            failed(&path, "open", error)
        }
    })?;
    let itself = File::open(directory).map_err(|error| failed(directory, "open", error))?;
    match try_lock(&file) {
        Ok(true) if try_lock(&itself).unwrap_or(true) => Ok(Lock { _file: Some(file), _directory: itself }),
        Ok(_) => Err(DirectoryError::Locked(directory.to_path_buf())),
        Err(error) => Err(failed(&path, "lock", error)),
    }
}

/// As [`take`], for a caller that first only reads. A directory that can't be written needs no lock, as long as nobody serves it.
pub(crate) fn take_to_plan(directory: &Path) -> Result<Lock, DirectoryError> {
    let unwritable = [ErrorKind::ReadOnlyFilesystem, ErrorKind::PermissionDenied];
    match take(directory) {
        Err(DirectoryError::Io { error, .. }) if unwritable.contains(&error.kind()) => {
            if is_held(directory)? {
                return Err(DirectoryError::Locked(directory.to_path_buf()));
            }
            let itself = File::open(directory).map_err(|error| failed(directory, "open", error))?;
            Ok(Lock { _file: None, _directory: itself })
        }
        taken => taken,
    }
}

/// Whether a process has locked a directory. It creates nothing, and works on a read-only mount.
pub(crate) fn is_held(directory: &Path) -> Result<bool, DirectoryError> {
    match File::open(directory) {
        Ok(itself) if !try_lock(&itself).unwrap_or(true) => return Ok(true),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(failed(directory, "open", error)),
    }
    let path = directory.join(NAME);
    match File::open(&path) {
        // On NFS, only a shared lock works without the right to write.
        Ok(file) => is_acquired(file.try_lock_shared())
            .map(|free| !free)
            .map_err(|error| failed(&path, "try its lock", error)),
        // It was never served.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(failed(&path, "open", error)),
    }
}

/// Returns false if another process or node has the lock. Closing the file unlocks it.
fn try_lock(file: &File) -> io::Result<bool> {
    for _ in 1..TRIES {
        if is_acquired(file.try_lock())? {
            return Ok(true);
        }
        thread::sleep(PAUSE);
    }
    is_acquired(file.try_lock())
}

/// Tells a lock that somebody else holds from a failure.
pub(crate) fn is_acquired(attempt: Result<(), TryLockError>) -> io::Result<bool> {
    match attempt {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_stays_locked_if_its_lock_file_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        assert!(!is_held(directory.path()).unwrap());
        let lock = take(directory.path()).unwrap();
        std::fs::remove_file(directory.path().join(NAME)).unwrap();
        assert!(is_held(directory.path()).unwrap());
        assert!(matches!(take(directory.path()), Err(DirectoryError::Locked(_))));
        drop(lock);
        assert!(!is_held(directory.path()).unwrap());
        take(directory.path()).unwrap();
    }
}
