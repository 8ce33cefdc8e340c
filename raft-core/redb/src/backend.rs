//! Opens a database on any backend, so that a power loss can't leave a file that redb refuses.
//!
//! redb 2.6 makes its file longer without a sync, and its next commit writes the new length into the header. If only the header
//! reaches the medium, each later start panics.

use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_core::replica::store::StoreError;
use redb::{Builder, Database, StorageBackend};

use crate::adapter::Redb;
use crate::machine::RedbMachine;

const MAGIC: &[u8] = b"redb\x1a\x0a\xa9\x0d\x0a";
const PAGE_BYTES: u64 = 4_096;
/// The check of a short file takes memory for the length that its header claims. No file grows by more in one transaction.
const MISSING_BYTES_MAX: u64 = 1 << 40;
/// The file is synced after so many written bytes. Otherwise the sync at the end of an installation would write gigabytes at once, and
/// the log on the same disk would wait for it.
const UNSYNCED_BYTES_MAX: u64 = 16 << 20;
const CHECK_CACHE_BYTES: usize = 16 << 20;

impl<T: RedbMachine> Redb<T> {
    /// Opens the database on your own storage backend, or creates the database if the backend is empty. Like
    /// [`Redb::open`], this function protects the file against a power loss while it grows.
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
        Ok(Redb::of_opened(open(builder, Arc::new(backend))?, machine))
    }
}

/// A database, and the length that its file has at any time.
pub(crate) type Opened = (Database, Arc<AtomicU64>);

pub(crate) fn open(builder: &Builder, file: Arc<dyn StorageBackend>) -> Result<Opened, StoreError> {
    let length = file.len()?;
    if length > 0 {
        let claimed = claimed_length(&*file, length)?;
        if length < claimed {
            check_end_is_unused(&file, claimed).map_err(|error| {
                damaged(format_args!("it has {length} of its {claimed} bytes, and lacks data ({error})"))
            })?;
            file.set_len(claimed)?;
        } else if !length.is_multiple_of(PAGE_BYTES) {
            // Only some sectors of a growth have reached the medium. No commit uses them, and redb wants whole pages.
            file.set_len(length.next_multiple_of(PAGE_BYTES))?;
        }
        // The last process may have ended between a growth and its sync, and redb is about to write this length into the header.
        file.sync_data(false)?;
    }
    let length = Arc::new(AtomicU64::new(length));
    let file = Synced { file, length: Arc::clone(&length), unsynced: AtomicU64::new(0) };
    without_panic(|| Ok((builder.create_with_backend(file)?, length)))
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

/// Reads the whole last commit, and compares its checksums. It is whole if the file has only lost a growth that was never synced.
fn check_end_is_unused(file: &Arc<dyn StorageBackend>, claimed: u64) -> Result<(), StoreError> {
    without_panic(|| {
        let trial = Trial { file: Arc::clone(file), claimed };
        Builder::new().set_cache_size(CHECK_CACHE_BYTES).create_with_backend(trial)?.check_integrity()?;
        Ok(())
    })
}

/// redb asserts much of what it reads from a file.
fn without_panic<R>(open: impl FnOnce() -> Result<R, StoreError>) -> Result<R, StoreError> {
    catch_unwind(AssertUnwindSafe(open)).unwrap_or_else(|_| Err(damaged("redb panicked while opening it")))
}

fn damaged(how: impl std::fmt::Display) -> StoreError {
    StoreError::new(format_args!(
        "the file is damaged: {how}; move it away, so that the other members send a snapshot, or restore a backup"
    ))
}

/// A file whose new length is durable before redb can note it, and of which little is ever unsynced.
#[derive(Debug)]
struct Synced {
    file: Arc<dyn StorageBackend>,
    length: Arc<AtomicU64>,
    unsynced: AtomicU64,
}

impl StorageBackend for Synced {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        self.file.read(offset, count)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.length.store(length, Ordering::Relaxed);
        let grows = length > self.file.len()?;
        self.file.set_len(length)?;
        if grows { self.sync_data(false) } else { Ok(()) }
    }

    fn sync_data(&self, is_eventual: bool) -> io::Result<()> {
        self.unsynced.store(0, Ordering::Relaxed);
        self.file.sync_data(is_eventual)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write(offset, bytes)?;
        let before = self.unsynced.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        if before >= UNSYNCED_BYTES_MAX { self.sync_data(false) } else { Ok(()) }
    }
}

/// A short file that seems to have its whole length. What it lacks can't be read, and nothing is written to it.
#[derive(Debug)]
struct Trial {
    file: Arc<dyn StorageBackend>,
    claimed: u64,
}

impl StorageBackend for Trial {
    fn len(&self) -> io::Result<u64> {
        Ok(self.claimed)
    }

    fn read(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        if offset.saturating_add(count as u64) > self.file.len()? {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "a page is beyond the end"));
        }
        self.file.read(offset, count)
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync_data(&self, _: bool) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }
}
