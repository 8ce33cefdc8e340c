//! The lock of a data directory: one process at a time serves it.

use std::fs::File;
use std::io::{self, ErrorKind};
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
    _file: File,
    /// The directory itself, which nobody can replace while it has files. Some network file systems can't lock it.
    _directory: File,
}

/// Locks a directory.
pub(crate) fn take(directory: &Path) -> Result<Lock, DirectoryError> {
    let path = directory.join(NAME);
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(|error| {
        if error.kind() == ErrorKind::NotFound {
            DirectoryError::NotInitialised(directory.to_path_buf())
        } else {
            failed(&path, "open", error)
        }
    })?;
    let itself = File::open(directory).map_err(|error| failed(directory, "open", error))?;
    match try_lock(&file) {
        Ok(true) if try_lock(&itself).unwrap_or(true) => Ok(Lock { _file: file, _directory: itself }),
        Ok(_) => Err(DirectoryError::Locked(directory.to_path_buf())),
        Err(error) => Err(failed(&path, "lock", error)),
    }
}

/// Whether a process has locked a directory. Creates nothing.
pub(crate) fn is_held(directory: &Path) -> Result<bool, DirectoryError> {
    match File::open(directory) {
        Ok(itself) if !try_lock(&itself).unwrap_or(true) => return Ok(true),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(failed(directory, "open", error)),
    }
    let path = directory.join(NAME);
    match File::options().write(true).open(&path) {
        Ok(file) => {
            let is_free = try_lock(&file);
            is_free.map(|free| !free).map_err(|error| failed(&path, "try its lock", error))
        }
        // It was never served.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(failed(&path, "open", error)),
    }
}

/// Returns false if another process or node has the lock. Closing the file unlocks it.
fn try_lock(file: &File) -> io::Result<bool> {
    for _ in 1..TRIES {
        if fs4::fs_std::FileExt::try_lock_exclusive(file)? {
            return Ok(true);
        }
        thread::sleep(PAUSE);
    }
    fs4::fs_std::FileExt::try_lock_exclusive(file)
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
