//! Finds a data directory, or a file of it, that was taken away under a running node. Writes and syncs of an open file go on to succeed
//! then, although no restart would find them.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::names::{self, COPY};

/// The files of a directory that the next start needs.
#[derive(Debug)]
pub(super) struct Inventory {
    directory: PathBuf,
    /// Invariant: a name is added after its file is created, and taken out before its file is removed.
    needed: Mutex<BTreeSet<String>>,
}

impl Inventory {
    pub(super) fn take(directory: &Path) -> io::Result<Inventory> {
        let present = list(directory)?;
        let has_copy = |name: &&str| present.contains(*name) || present.contains(&format!("{name}{COPY}"));
        let small = names::TWICE.into_iter().filter(has_copy).map(String::from);
        let needed = present.iter().filter(|name| names::is_of_journal(name)).cloned().chain(small).collect();
        Ok(Inventory { directory: directory.to_path_buf(), needed: Mutex::new(needed) })
    }

    pub(super) fn note_created(&self, name: &str) {
        self.needed().insert(name.to_owned());
    }

    pub(super) fn note_removing(&self, name: &str) {
        self.needed().remove(name);
    }

    /// Fails if a needed file is missing.
    pub(super) fn check(&self) -> io::Result<()> {
        // A listing may fail for a reason that passes, such as a lack of file descriptors.
        let Ok(present) = list(&self.directory) else { return Ok(()) };
        let is_missing =
            |name: &str| fs::symlink_metadata(self.directory.join(name)).is_err_and(|error| is_gone(&error));
        // Another thread may have created a file since the listing. Under the lock, a second look is certain.
        let needed = self.needed();
        let lost =
            needed.difference(&present).find(|name| is_missing(name) && is_missing(&format!("{name}{COPY}")));
        lost.map_or(Ok(()), |name| Err(taken(&self.directory.join(name), REMOVED)))
    }

    /// Fails if a name no longer leads to its open file, unless a thread of this node has removed it.
    pub(super) fn check_open(&self, name: &str, open: &File) -> io::Result<()> {
        // A removal is noted before it begins, so the inventory is asked after the file system.
        check_same(&self.directory.join(name), open)
            .or_else(|error| if self.needed().contains(name) { Err(error) } else { Ok(()) })
    }

    fn needed(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.needed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

const REMOVED: &str = "removed or moved";

/// Fails if a path no longer leads to an open file or directory. Only open ones are compared: on FAT, SMB and some FUSE file systems,
/// a closed file may get another inode number at any time.
pub(super) fn check_same(path: &Path, open: &File) -> io::Result<()> {
    match (fs::metadata(path), open.metadata()) {
        (Err(error), _) if is_gone(&error) => Err(taken(path, REMOVED)),
        (_, Err(error)) if is_gone(&error) => Err(taken(path, "replaced")),
        (Ok(named), Ok(open)) if (named.dev(), named.ino()) != (open.dev(), open.ino()) => {
            Err(taken(path, "replaced"))
        }
        // Other errors prove nothing. If the disk has failed, its next operation fails too.
        _ => Ok(()),
    }
}

fn list(directory: &Path) -> io::Result<BTreeSet<String>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

fn is_gone(error: &io::Error) -> bool {
    [ErrorKind::NotFound, ErrorKind::NotADirectory, ErrorKind::StaleNetworkFileHandle].contains(&error.kind())
}

fn taken(path: &Path, how: &str) -> io::Error {
    io::Error::other(format!("{} was {how} while the node ran", path.display()))
}
