//! Opens a database on any backend, so that damage is found, and a power loss can't leave a file that redb refuses.
//!
//! redb 2.6 makes its file longer without a sync, and its next commit writes the new length into the header. If only the header
//! reaches the medium, each later start panics.

use std::fmt;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use raft_core::replica::store::StoreError;
use redb::{Builder, Database, StorageBackend};

use crate::adapter::Redb;
use crate::checksums::{Checksums, PAGE_BYTES};
use crate::integrity;
use crate::machine::RedbMachine;

const MAGIC: &[u8] = b"redb\x1a\x0a\xa9\x0d\x0a";
/// The check of a short file takes memory for the length that its header claims. No file grows by more in one transaction.
const MISSING_BYTES_MAX: u64 = 1 << 40;
/// The file is synced after so many written bytes. Otherwise the sync at the end of an installation would write gigabytes at once, and
/// the log on the same disk would wait for it.
const UNSYNCED_BYTES_MAX: u64 = 16 << 20;
/// The most bytes of one step of scrubbing.
const SCRUB_BYTES_MAX: u64 = 256 << 10;

impl<T: RedbMachine> Redb<T> {
    /// Opens the database on your own storage backend, or creates the database if the backend is empty. Like
    /// [`Redb::open`], this function finds damage, and protects the file against a power loss while it grows.
    ///
    /// A power loss while the database is being created can leave a file that cannot be opened. That file contains no
    /// data yet, so remove it.
    ///
    /// # Errors
    /// Fails if the backend fails, or if its content is damaged or is not a redb database.
    pub fn with_backend(
        builder: &Builder,
        backend: impl StorageBackend,
        machine: T,
    ) -> Result<Redb<T>, StoreError> {
        let backend: Arc<dyn StorageBackend> = Arc::new(backend);
        let medium = Arc::clone(&backend);
        Ok(Redb::of_opened(
            open(builder, backend, Box::new(move |offset, count| medium.read(offset, count)))?,
            machine,
        ))
    }
}

/// A database, and its file.
pub(crate) type Opened = (Database, Arc<Checked>);

/// Reads whole pages of the file, past all caches if that is possible.
pub(crate) type ReadMedium = Box<dyn Fn(u64, usize) -> io::Result<Vec<u8>> + Send + Sync>;

pub(crate) fn open(
    builder: &Builder,
    file: Arc<dyn StorageBackend>,
    medium: ReadMedium,
) -> Result<Opened, StoreError> {
    let (length, mut checksums) = (file.len()?, Arc::default());
    if length > 0 {
        let claimed = claimed_length(&*file, length)?;
        // A short file is intact if it has only lost a growth that was never synced. If only some sectors of a growth have reached
        // the medium, no commit uses them, but redb wants whole pages.
        let whole = claimed.max(length.next_multiple_of(PAGE_BYTES));
        checksums = without_panic(|| integrity::check(&file, whole)).map_err(|error| {
            if length < claimed {
                damaged(format_args!("it has {length} of its {claimed} bytes, and lacks data ({error})"))
            } else {
                damaged(error)
            }
        })?;
        if length < whole {
            file.set_len(whole)?;
        }
        // The last process may have ended between a growth and its sync, and redb is about to write this length into the header.
        file.sync_data(false)?;
    }
    let checked = Arc::new(Checked {
        file,
        medium,
        checksums,
        damage: OnceLock::new(),
        length: AtomicU64::new(length),
    });
    let file = Synced { checked: Arc::clone(&checked), unsynced: AtomicU64::new(0) };
    Ok((without_panic(|| Ok(builder.create_with_backend(file)?))?, checked))
}

/// The length of the file, as its header has it.
fn claimed_length(file: &dyn StorageBackend, length: u64) -> Result<u64, StoreError> {
    let header = file.read(0, length.min(32) as usize)?;
    if !header.starts_with(MAGIC) {
        return Err(StoreError::new("the file is not a redb database; check its path"));
    }
    if length < PAGE_BYTES {
        return Err(damaged(format_args!("it has only {length} bytes")));
    }
    let [page_bytes, head_pages, data_pages, full_regions, last_pages] = [12, 16, 20, 24, 28]
        .map(|at| u128::from(u32::from_le_bytes(std::array::from_fn(|byte| header[at + byte]))));
    let last_region = if last_pages > 0 { head_pages + last_pages } else { 0 };
    let pages = 1 + full_regions * (head_pages + data_pages) + last_region;
    let is_possible = page_bytes == PAGE_BYTES.into() && pages > 1 && last_pages <= data_pages;
    let claimed = u64::try_from(pages * page_bytes).ok();
    claimed
        .filter(|claimed| is_possible && claimed.saturating_sub(length) <= MISSING_BYTES_MAX)
        .ok_or_else(|| damaged("its header has an impossible layout"))
}

/// redb asserts much of what it reads from a file.
pub(crate) fn without_panic<R>(open: impl FnOnce() -> Result<R, StoreError>) -> Result<R, StoreError> {
    catch_unwind(AssertUnwindSafe(open))
        .unwrap_or_else(|_| Err(StoreError::new("redb panicked while opening it")))
}

pub(crate) fn damaged(how: impl fmt::Display) -> StoreError {
    StoreError::new(format_args!(
        "the file is damaged: {how}; move it away, so that the other members send a snapshot, or restore a backup; redb \
         also writes wrong checksums if a command renames a table and `RedbMachine::REPLACES_TABLES` is not set"
    ))
}

/// A file from which only intact pages are read.
pub(crate) struct Checked {
    file: Arc<dyn StorageBackend>,
    medium: ReadMedium,
    checksums: Arc<Checksums>,
    /// The first damage that a read has found.
    damage: OnceLock<StoreError>,
    length: AtomicU64,
}

impl Checked {
    pub(crate) fn length(&self) -> u64 {
        self.length.load(Ordering::Relaxed)
    }

    /// Fails once a read has found damage. The state machine may have ignored the error of that read.
    pub(crate) fn check_intact(&self) -> Result<(), StoreError> {
        self.damage.get().cloned().map_or(Ok(()), Err)
    }

    /// Checks the next used pages. Call it on the thread that writes, so that none of them changes meanwhile.
    pub(crate) fn scrub(&self, offset: u64) -> Result<Option<u64>, StoreError> {
        self.check_intact()?;
        let Some((offset, bytes)) = self.checksums.next_run(offset, SCRUB_BYTES_MAX) else { return Ok(None) };
        let content = (self.medium)(offset, bytes as usize).map_err(|error| {
            damaged(format_args!("the pages from byte {offset} on can't be read ({error})"))
        })?;
        self.compare(offset, &content).map(|()| Some(offset + bytes))
    }

    fn compare(&self, offset: u64, bytes: &[u8]) -> Result<(), StoreError> {
        self.checksums
            .compare(offset, bytes)
            .map_err(|error| self.damage.get_or_init(|| damaged(error)).clone())
    }
}

impl fmt::Debug for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Checked").field("file", &self.file).finish_non_exhaustive()
    }
}

/// A file whose new length is durable before redb can note it, and of which little is ever unsynced.
#[derive(Debug)]
struct Synced {
    checked: Arc<Checked>,
    unsynced: AtomicU64,
}

impl StorageBackend for Synced {
    fn len(&self) -> io::Result<u64> {
        self.checked.file.len()
    }

    fn read(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let bytes = self.checked.file.read(offset, count)?;
        self.checked.compare(offset, &bytes).map_err(|error| io::Error::other(error.to_string()))?;
        Ok(bytes)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.checked.length.store(length, Ordering::Relaxed);
        self.checked.checksums.truncate(length);
        let grows = length > self.len()?;
        self.checked.file.set_len(length)?;
        if grows { self.sync_data(false) } else { Ok(()) }
    }

    fn sync_data(&self, is_eventual: bool) -> io::Result<()> {
        self.unsynced.store(0, Ordering::Relaxed);
        self.checked.file.sync_data(is_eventual)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.checked.file.write(offset, bytes)?;
        self.checked.checksums.note(offset, bytes);
        let before = self.unsynced.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        if before >= UNSYNCED_BYTES_MAX { self.sync_data(false) } else { Ok(()) }
    }
}
