//! Writes a frozen state to a backup's file or stream.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use raft_core::LogId;
use raft_core::replica::{Applier, Backup, StateMachine};
use raft_core::snapshot::Sink;

use crate::clock::since_1970;
use crate::disk::lock::is_acquired;
use crate::error::{DirectoryError, ProposeError};

/// The most bytes that are written between two syncs. A single sync at the end would delay the journal's syncs on the same
/// disk until the whole file is flushed.
const UNSYNCED_BYTES_MAX: usize = 4 << 20;

/// Why a backup failed. A failed backup does not stop the node.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The node could not confirm that its state is up to date. Contains the error of the last attempt.
    #[error(
        "no backup, since this node may lack writes ({0}); ask the leader, or without one take what this node has, \
         with `Consistency::Stale`"
    )]
    NotLatest(#[source] ProposeError),
    /// The node has stopped.
    #[error("no backup, since the node has stopped; ask another one")]
    Stopped,
    /// The state can't be read.
    #[error("no backup, since the state can't be read ({0}); ask another node")]
    State(String),
    /// The backup can't be written.
    #[error("the backup can't be written: {0}")]
    Io(#[source] io::Error),
    /// The directory of a stopped node can't be read.
    #[error("no backup: {0}")]
    Directory(#[source] DirectoryError),
}

/// Writes the state of a member that does not run to a new file.
#[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
pub fn save_stored<S: StateMachine>(mut applier: Applier<S>, path: &Path) -> Result<LogId, BackupError> {
    let backup = applier.backup().map_err(|error| BackupError::State(error.to_string()))?;
    let caller = Arc::new(());
    write_file(path, &|out| write(&backup, since_1970(), out, &Arc::downgrade(&caller)))
}

pub(crate) fn write<I>(
    backup: &Backup<I>,
    taken_at: Duration,
    out: &mut dyn Write,
    caller: &Weak<()>,
) -> Result<LogId, BackupError> {
    let mut out = Output { out, caller, result: Ok(()) };
    backup.write(taken_at, &mut out).map_err(|error| BackupError::State(error.to_string()))?;
    out.result.and_then(|()| out.out.flush()).map_err(BackupError::Io)?;
    Ok(backup.last())
}

/// Writes until the first error, or until the caller is gone.
struct Output<'a> {
    out: &'a mut dyn Write,
    caller: &'a Weak<()>,
    result: io::Result<()>,
}

impl Sink for Output<'_> {
    fn write(&mut self, bytes: &[u8]) {
        if self.result.is_ok() {
            let is_wanted = self.caller.strong_count() > 0;
            self.result =
                if is_wanted { self.out.write_all(bytes) } else { Err(io::Error::other("it was given up")) };
        }
    }
}

pub(crate) fn write_file(
    path: &Path,
    write: &dyn Fn(&mut dyn Write) -> Result<LogId, BackupError>,
) -> Result<LogId, BackupError> {
    let named = |error: io::Error| {
        BackupError::Io(io::Error::new(error.kind(), format!("{}: {error}", path.display())))
    };
    let mut part = Part::begin(path).map_err(named)?;
    let last = write(&mut part)
        .map_err(|error| if let BackupError::Io(error) = error { named(error) } else { error })?;
    part.finish(path).map_err(named)?;
    Ok(last)
}

/// The file of a backup before it has its name. It is locked, and is removed if it is dropped before.
struct Part {
    file: File,
    /// None after the file has got its name.
    path: Option<PathBuf>,
    unsynced: usize,
}

impl Part {
    fn begin(path: &Path) -> io::Result<Part> {
        check_absent(path)?;
        let mut name = path.as_os_str().to_owned();
        name.push(".part");
        let busy = || {
            io::Error::new(ErrorKind::ResourceBusy, "another backup is written there; choose another name")
        };
        let lock = |file: &File| is_acquired(file.try_lock())?.ok_or_else(busy);
        // What a crash has left is not locked.
        if let Ok(left) = File::options().write(true).open(&name) {
            lock(&left)?;
            fs::remove_file(&name)?;
        }
        let file = File::options().write(true).create_new(true).mode(0o600).open(&name)?;
        lock(&file)?;
        Ok(Part { file, path: Some(name.into()), unsynced: 0 })
    }

    fn finish(mut self, path: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        check_absent(path)?;
        self.path.iter().try_for_each(|part| fs::rename(part, path))?;
        self.path = None;
        crate::directory::sync_parent(path)
    }
}

fn check_absent(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(_) => Err(io::Error::new(ErrorKind::AlreadyExists, "it exists already; choose another name")),
        Err(_) => Ok(()),
    }
}

impl Write for Part {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= UNSYNCED_BYTES_MAX {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        self.file.write(bytes).inspect(|count| self.unsynced += count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        self.path.iter().for_each(|part| _ = fs::remove_file(part));
    }
}
