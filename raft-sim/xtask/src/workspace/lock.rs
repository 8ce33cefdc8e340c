//! A lock on a file, which ends with its process. The standard library has one from Rust 1.89 on.

use std::fs::File;
use std::io;
use std::path::Path;

#[cfg(unix)]
pub(super) type Lock = nix::fcntl::Flock<File>;
#[cfg(windows)]
pub(super) type Lock = File;

/// Creates the file and locks it. None if it is locked already.
#[cfg(unix)]
pub(super) fn try_lock(path: &Path) -> io::Result<Option<Lock>> {
    match Lock::lock(File::create(path)?, nix::fcntl::FlockArg::LockExclusiveNonblock) {
        Ok(lock) => Ok(Some(lock)),
        Err((_, nix::errno::Errno::EWOULDBLOCK)) => Ok(None),
        Err((_, error)) => Err(error.into()),
    }
}

#[cfg(windows)]
pub(super) fn try_lock(path: &Path) -> io::Result<Option<Lock>> {
    use std::os::windows::fs::OpenOptionsExt as _;
    const SHARING_VIOLATION: i32 = 32;
    match File::options().write(true).create(true).truncate(true).share_mode(0).open(path) {
        Err(error) if error.raw_os_error() == Some(SHARING_VIOLATION) => Ok(None),
        opened => opened.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::try_lock;

    #[test]
    fn a_file_has_one_lock_at_a_time() {
        let path = std::env::temp_dir().join(format!("raft-sim-lock-{}", std::process::id()));
        let first = try_lock(&path).unwrap();
        assert!(first.is_some() && try_lock(&path).unwrap().is_none());
        drop(first);
        assert!(try_lock(&path).unwrap().is_some());
        std::fs::remove_file(path).unwrap();
    }
}
