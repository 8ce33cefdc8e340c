//! Runs redb's check of all checksums, without changing the file.
//!
//! That check is also a repair: it may write, and may go back to the commit before the last one. So it gets a view of the file that
//! keeps all writes in memory. The adapter commits in two phases, and redb never gives such a commit up, so damage is an error.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_core::replica::store::StoreError;
use redb::{Builder, StorageBackend};

use crate::checksums::{Checksums, PAGE_BYTES};

const CACHE_BYTES: usize = 16 << 20;
/// The place of the header's flags, and the flag that says that the file was not closed.
const FLAGS_AT: usize = 9;
const RECOVERY_REQUIRED: u8 = 2;

/// Reads the whole last commit of a file that should have this length. Returns the checksums of the pages that it has read.
pub(crate) fn check(file: &Arc<dyn StorageBackend>, length: u64) -> Result<Arc<Checksums>, StoreError> {
    let checksums = Arc::<Checksums>::default();
    let changes = Mutex::new(Changes { length, pages: BTreeMap::new() });
    let trial = Trial { file: Arc::clone(file), checksums: Arc::clone(&checksums), changes };
    // The result is false if redb has rebuilt its list of free pages, which loses nothing.
    Builder::new().set_cache_size(CACHE_BYTES).create_with_backend(trial)?.check_integrity()?;
    Ok(checksums)
}

/// A view of a file to which nothing is written. What a short file lacks can't be read.
#[derive(Debug)]
struct Trial {
    file: Arc<dyn StorageBackend>,
    checksums: Arc<Checksums>,
    changes: Mutex<Changes>,
}

#[derive(Debug)]
struct Changes {
    length: u64,
    /// By their offsets. redb begins each read and each write at a page.
    pages: BTreeMap<u64, Vec<u8>>,
}

impl Trial {
    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_file(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        // A damaged page number can ask for more memory than the machine has.
        if offset.saturating_add(count as u64) > self.file.len()? {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "a page is beyond the end"));
        }
        let mut bytes = self.file.read(offset, count)?;
        self.checksums.note(offset, &bytes);
        // Only after a crash does redb compare the checksum of the header.
        if let Some(flags) = bytes.get_mut(FLAGS_AT).filter(|_| offset == 0) {
            *flags |= RECOVERY_REQUIRED;
        }
        Ok(bytes)
    }
}

impl StorageBackend for Trial {
    fn len(&self) -> io::Result<u64> {
        Ok(self.changes().length)
    }

    fn read(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let (changes, end) = (self.changes(), offset.saturating_add(count as u64));
        if changes.pages.range(offset..end).next().is_none() {
            return self.read_file(offset, count);
        }
        let mut bytes = Vec::new();
        for at in (offset..end).step_by(PAGE_BYTES as usize) {
            let wanted = (end - at).min(PAGE_BYTES) as usize;
            match changes.pages.get(&at).and_then(|page| page.get(..wanted)) {
                Some(page) => bytes.extend_from_slice(page),
                None => bytes.extend(self.read_file(at, wanted)?),
            }
        }
        Ok(bytes)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.changes().length = length;
        Ok(())
    }

    fn sync_data(&self, _: bool) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let pages = bytes.chunks(PAGE_BYTES as usize).map(<[u8]>::to_vec);
        self.changes().pages.extend((offset..).step_by(PAGE_BYTES as usize).zip(pages));
        Ok(())
    }
}
