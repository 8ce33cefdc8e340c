//! Backups of a running node. [`directory::restore`](crate::directory::restore) reads them.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use raft_core::replica::{Backup, SessionId, StateMachine};
use raft_core::snapshot::Sink;
use raft_core::{LogId, Refused};

use crate::clock::since_1970;
use crate::error::{ProposeError, Stopped};
use crate::handle::{Boxed, Handle};
use crate::node::{Consistency, Node};

/// A file is synced after so many bytes. One late sync would make the journal on the same disk wait for all of them.
const UNSYNCED_BYTES_MAX: usize = 4 << 20;
/// Between two tries to reach the leader.
const PAUSE: Duration = Duration::from_millis(50);

/// Why there is no backup. The node goes on, unless it has stopped.
#[derive(Debug)]
#[non_exhaustive]
pub enum BackupError {
    /// The node could not learn that its state is the latest. This was its last try.
    NotLatest(ProposeError),
    /// The node has stopped.
    Stopped,
    /// The state can't be read.
    State(String),
    /// The backup can't be written.
    Io(io::Error),
}

impl fmt::Display for BackupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackupError::NotLatest(error) => write!(
                f,
                "no backup, since this node may lack writes ({error}); ask the leader, or without one take what this node has, with \
                 `Consistency::Stale`"
            ),
            BackupError::Stopped => f.write_str("no backup, since the node has stopped; ask another one"),
            BackupError::State(what) => {
                write!(f, "no backup, since the state can't be read ({what}); ask another node")
            }
            BackupError::Io(error) => write!(f, "the backup can't be written: {error}"),
        }
    }
}

impl std::error::Error for BackupError {}

impl<S: StateMachine> Node<S> {
    /// Writes a backup of the state to a new file, while the node serves. Returns the last entry that it has. Any member can do this.
    ///
    /// A linearizable backup has each command that was acknowledged before the call, and costs one entry of the log. A stale one needs no
    /// other member. The state is frozen as for a snapshot, and streamed by a thread of its own. `docs/backups.md` has the procedure.
    ///
    /// Only its owner may read the file. It gets its name when it is whole and durable; until then the name ends in `.part`. After a
    /// crash, the next call with this path replaces that file. Dropping the future gives the backup up.
    ///
    /// # Errors
    /// [`BackupError`]; also if the file exists.
    pub async fn back_up(
        &self,
        file: impl AsRef<Path>,
        consistency: Consistency,
    ) -> Result<LogId, BackupError> {
        back_up(&self.handle, Place::File(file.as_ref().to_path_buf()), consistency).await
    }

    /// As [`back_up`](Node::back_up), to a pipe, a socket or an upload. `out` may block. It is flushed and dropped at the end.
    ///
    /// # Errors
    /// [`BackupError`]. What was written until then is refused by a restore.
    pub async fn back_up_to(
        &self,
        out: impl Write + Send + 'static,
        consistency: Consistency,
    ) -> Result<LogId, BackupError> {
        back_up(&self.handle, Place::Stream(Box::new(out)), consistency).await
    }
}

#[doc(hidden)]
#[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
pub enum Place {
    File(PathBuf),
    Stream(Box<dyn Write + Send>),
}

fn back_up(node: &Handle, place: Place, consistency: Consistency) -> Boxed<'_, Result<LogId, BackupError>> {
    Boxed::new(async move {
        // Before the entry that brings the replicated time up to date. So the age of a backup is never too low.
        let taken_at = since_1970();
        match consistency {
            Consistency::Linearizable => apply_an_entry(node).await?,
            Consistency::Stale => apply_known_entries(node).await,
        }
        let backup = node.backup().await.map_err(|Stopped| BackupError::Stopped)?;
        let backup =
            backup.ok_or_else(|| BackupError::State(String::from("this node waits for a copy of it")))?;
        save(backup, taken_at, place).await
    })
}

/// Writes a frozen state on a thread that may block. Dropping the future gives that up.
#[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
pub async fn save<I: Send + 'static>(
    backup: Backup<I>,
    taken_at: Duration,
    place: Place,
) -> Result<LogId, BackupError> {
    let caller = Arc::new(());
    let waits = Arc::downgrade(&caller);
    let writing = tokio::task::spawn_blocking(move || {
        let write = |out: &mut dyn Write| write(&backup, taken_at, out, &waits);
        match place {
            Place::File(path) => write_file(&path, &write),
            Place::Stream(mut out) => write(&mut out),
        }
    });
    writing.await.unwrap_or_else(|error| Err(BackupError::State(error.to_string())))
}

/// Waits until this node has applied an entry that is later than the call, and changes nothing.
async fn apply_an_entry(node: &Handle) -> Result<(), BackupError> {
    let deadline = tokio::time::Instant::now() + node.patience();
    loop {
        // No session has this id, and a disk that is low still takes the entry.
        let applied = match node.close_session(SessionId(0)).await {
            Err(ProposeError::Refused(Refused::FeatureLevel(_))) => node.open_session().await.map(|_| ()),
            applied => applied,
        };
        match applied {
            Ok(()) => return Ok(()),
            Err(ProposeError::Stopped) => return Err(BackupError::Stopped),
            Err(error) if tokio::time::Instant::now() >= deadline => {
                return Err(BackupError::NotLatest(error));
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// A node that has just started has not read its snapshot and its log yet.
async fn apply_known_entries(node: &Handle) {
    let (mut status, known) = (node.watch_status(), node.status().raft);
    let through = known.commit.min(known.durable);
    // If it fails, the node has stopped, and the next request says so.
    let _ = status.wait_for(|now| now.raft.applied >= through || now.stopped.is_some()).await;
}

fn write<I>(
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

fn write_file(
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
        let lock =
            |file: &File| fs4::fs_std::FileExt::try_lock_exclusive(file)?.then_some(()).ok_or_else(busy);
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
