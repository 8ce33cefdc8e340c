//! A checksum for each page of the file, kept in memory, so that damage is found while the database is open.
//!
//! redb has checksums of its own, but compares them only in a check of the whole file. That check runs when the file is opened, and
//! each page that it reads is noted here. From then on, each write updates its checksums, and each read compares them.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use xxhash_rust::xxh3::xxh3_64;

pub(crate) const PAGE_BYTES: u64 = 4_096;
/// redb reads and writes only this part of the first page.
const HEADER_BYTES: usize = 320;
/// The checksum of a page that has not been used since the file was opened.
const UNKNOWN: u32 = 0;

#[derive(Debug, Default)]
pub(crate) struct Checksums(Mutex<Vec<u32>>);

impl Checksums {
    /// Notes that the file has these bytes at this offset.
    pub(crate) fn note(&self, offset: u64, bytes: &[u8]) {
        let (first, end) = (offset / PAGE_BYTES, (offset + bytes.len() as u64).div_ceil(PAGE_BYTES));
        let mut known = self.lock();
        let length = known.len().max(end as usize);
        known.resize(length, UNKNOWN);
        known[first as usize..end as usize].fill(UNKNOWN);
        whole_pages(offset, bytes).for_each(|(page, content)| known[page] = checksum(content));
    }

    /// Forgets the pages beyond the file's new length.
    pub(crate) fn truncate(&self, length: u64) {
        self.lock().truncate((length / PAGE_BYTES) as usize);
    }

    /// Fails if the bytes that were read at this offset are not those that were noted.
    pub(crate) fn compare(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        for (page, content) in whole_pages(offset, bytes) {
            let known = self.lock().get(page).copied().unwrap_or(UNKNOWN);
            if known != UNKNOWN && known != checksum(content) {
                let what = format!("the page at byte {} is not what was written", page as u64 * PAGE_BYTES);
                return Err(io::Error::new(io::ErrorKind::InvalidData, what));
            }
        }
        Ok(())
    }

    /// The first run of consecutive pages with a checksum at or after an offset, as its offset and its length.
    pub(crate) fn next_run(&self, offset: u64, bytes_max: u64) -> Option<(u64, u64)> {
        let (known, from) = (self.lock(), (offset / PAGE_BYTES) as usize);
        let first = from + known.get(from..)?.iter().position(|sum| *sum != UNKNOWN)?;
        let run =
            known[first..].iter().take((bytes_max / PAGE_BYTES) as usize).take_while(|sum| **sum != UNKNOWN);
        Some((first as u64 * PAGE_BYTES, run.count() as u64 * PAGE_BYTES))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The pages that these bytes cover completely, each with its number.
fn whole_pages(offset: u64, bytes: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let aligned = bytes.get((offset.next_multiple_of(PAGE_BYTES) - offset) as usize..).unwrap_or_default();
    let pages = (offset.div_ceil(PAGE_BYTES) as usize..).zip(aligned.chunks(PAGE_BYTES as usize));
    pages.filter_map(|(page, content)| {
        Some((page, content.get(..if page == 0 { HEADER_BYTES } else { PAGE_BYTES as usize })?))
    })
}

fn checksum(content: &[u8]) -> u32 {
    (xxh3_64(content) as u32).max(UNKNOWN + 1)
}
