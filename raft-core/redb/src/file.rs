//! Opens the file of a database, and creates it so that no crash leaves half of one.

use std::fs::{self, File};
use std::io;
#[cfg(target_os = "linux")]
use std::os::unix::fs::FileExt;
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;

use raft_core::replica::store::StoreError;
use redb::backends::FileBackend;
use redb::{Builder, StorageBackend};
#[cfg(target_os = "linux")]
use rustix::fs::OFlags;

use crate::adapter::Redb;
use crate::backend;
#[cfg(target_os = "linux")]
use crate::checksums::PAGE_BYTES;
use crate::machine::RedbMachine;

/// redb's own default is 1 GiB. The cache of the operating system is below this one.
const CACHE_BYTES: usize = 64 << 20;
/// As the files of the log, which have the same data.
#[cfg(unix)]
const OWNER_ONLY: u32 = 0o600;

impl<T: RedbMachine> Redb<T> {
    /// Opens the database in this file, or creates it, with a cache of 64 MiB. Each member needs a file of its own. On Unix,
    /// only its owner can read a new file. The call reads all data of an existing file, to check it for damage.
    ///
    /// # Errors
    /// Fails if the directory does not exist, or if the file is in use, unreadable, damaged or not a redb database.
    pub fn open(path: impl AsRef<Path>, machine: T) -> Result<Redb<T>, StoreError> {
        Redb::open_with_cache(path, CACHE_BYTES, machine)
    }

    /// Like [`open`](Redb::open), but with the given cache size in bytes.
    ///
    /// # Errors
    /// The same as for `open`.
    pub fn open_with_cache(
        path: impl AsRef<Path>,
        cache_bytes: usize,
        machine: T,
    ) -> Result<Redb<T>, StoreError> {
        let path = path.as_ref();
        let mut builder = Builder::new();
        // Later versions of redb read only this format.
        builder.set_cache_size(cache_bytes).create_with_file_format_v3(true);
        let database = open_or_create(&builder, path).map_err(|error| {
            StoreError::new(format_args!("can't open the store {}: {error}", path.display()))
        })?;
        Ok(Redb::of_opened(database, machine))
    }
}

fn open_or_create(builder: &Builder, path: &Path) -> Result<backend::Opened, StoreError> {
    let database = if path.try_exists()? { open(builder, path)? } else { create(builder, path)? };
    // Also for a file that exists: the process that renamed it may have ended before this sync.
    if cfg!(unix) {
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        File::open(directory.unwrap_or(Path::new(".")))?.sync_all()?;
    }
    Ok(database)
}

fn open(builder: &Builder, path: &Path) -> Result<backend::Opened, StoreError> {
    let locked = lock(File::options().read(true).write(true).open(path))?;
    if locked.len()? == 0 {
        return Err(StoreError::new("the file is empty; remove it to begin with a new store"));
    }
    open_locked(builder, locked)
}

fn open_locked(builder: &Builder, locked: Locked) -> Result<backend::Opened, StoreError> {
    let file = Arc::new(locked);
    let medium = Arc::clone(&file);
    backend::open(builder, file, Box::new(move |offset, count| medium.read_medium(offset, count)))
}

/// redb refuses a file whose creation was interrupted. So the file gets its name only after redb has synced it.
fn create(builder: &Builder, path: &Path) -> Result<backend::Opened, StoreError> {
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(".new");
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    #[cfg(unix)]
    options.mode(OWNER_ONLY);
    let locked = lock(options.open(&unfinished))?;
    if path.try_exists()? {
        return Err(StoreError::new("another process has just created it"));
    }
    locked.set_len(0)?;
    // The file may be left from an earlier release. A file system without modes refuses this, and has its own rule of access.
    #[cfg(unix)]
    let _ = fs::set_permissions(&unfinished, fs::Permissions::from_mode(OWNER_ONLY));
    let database = open_locked(builder, locked)?;
    fs::rename(&unfinished, path)?;
    Ok(database)
}

fn lock(file: io::Result<File>) -> Result<Locked, StoreError> {
    let locked = file.map_err(Into::into).and_then(|file| {
        let handle = Some(Handle::of(&file)?).filter(Handle::has_name);
        Ok::<_, redb::DatabaseError>(Locked { backend: FileBackend::new(file)?, handle })
    });
    locked.map_err(|error| {
        StoreError::new(format_args!(
            "{error}; it must be a file of redb that no other node uses, or a new name in an existing directory"
        ))
    })
}

/// A way to look at a file that redb owns.
#[derive(Debug)]
enum Handle {
    /// The name of its descriptor in `/proc`. A node of many groups has thousands of stores, and can't spend two descriptors on each.
    #[cfg(target_os = "linux")]
    Link(String),
    Clone(File),
}

impl Handle {
    fn of(file: &File) -> io::Result<Handle> {
        #[cfg(target_os = "linux")]
        {
            let link = format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(file));
            if fs::metadata(&link).is_ok() {
                return Ok(Handle::Link(link));
            }
        }
        file.try_clone().map(Handle::Clone)
    }

    fn has_name(&self) -> bool {
        let metadata = match self {
            #[cfg(target_os = "linux")]
            Handle::Link(link) => fs::metadata(link),
            Handle::Clone(file) => file.metadata(),
        };
        !metadata.is_ok_and(|file| is_removed(&file))
    }
}

#[cfg(unix)]
fn is_removed(file: &fs::Metadata) -> bool {
    file.nlink() == 0
}

/// Elsewhere, an open file can't be removed.
#[cfg(not(unix))]
fn is_removed(_: &fs::Metadata) -> bool {
    false
}

/// A file whose syncs fail once it was removed. Otherwise the log would be cut behind a state that no start finds.
#[derive(Debug)]
struct Locked {
    backend: FileBackend,
    /// None if the file system counts no names.
    handle: Option<Handle>,
}

impl Locked {
    /// The cache of the operating system would return what was written, whatever the disk has made of it. It is used only where the file
    /// system has no direct reads, or the process has no free descriptor.
    fn read_medium(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        #[cfg(target_os = "linux")]
        if let Some(Handle::Link(link)) = &self.handle
            && let Ok(file) = File::options().read(true).custom_flags(OFlags::DIRECT.bits() as i32).open(link)
        {
            let mut memory = vec![0; count + PAGE_BYTES as usize];
            let start = memory.as_ptr().align_offset(PAGE_BYTES as usize);
            let aligned = &mut memory[start..start + count];
            match file.read_exact_at(aligned, offset) {
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
                read => return read.map(|()| aligned.to_vec()),
            }
        }
        self.backend.read(offset, count)
    }
}

impl StorageBackend for Locked {
    fn len(&self) -> io::Result<u64> {
        self.backend.len()
    }

    fn read(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        self.backend.read(offset, count)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.backend.set_len(length)
    }

    fn sync_data(&self, is_eventual: bool) -> io::Result<()> {
        self.backend.sync_data(is_eventual)?;
        if self.handle.as_ref().is_none_or(Handle::has_name) {
            return Ok(());
        }
        Err(io::Error::other("the file of the store was removed or replaced while the node ran"))
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.backend.write(offset, bytes)
    }
}
