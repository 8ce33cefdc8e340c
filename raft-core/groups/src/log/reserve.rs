//! Disk space that the log keeps for itself, in files without content.
//!
//! A batch must not fail, and a start must work on a disk that another program has filled. So each operation that creates a segment or a
//! table first removes as many bytes of the reserve. A job then replaces them, and that job may fail harmlessly. Its failure is how the node
//! learns that its disk is full, while the rest of the reserve is still there.

use alloc::string::String;
use alloc::vec::Vec;

use raft_core::journal::{Directory, DiskOp};

use super::Log;
use super::frames::{CONTENT, bytes_of};
use super::layout::{Name, reserve_file};
use super::segments::SEGMENT_BYTES_MIN;

/// The reserve for entries has at least this many files. Together they hold at least two segments, and four batches.
const FILES_FOR_ENTRIES: usize = 8;
/// A short segment is as long as one file, and collection gains nothing from a shorter one than this.
const FILE_BYTES_MIN: u64 = SEGMENT_BYTES_MIN;
/// What a batch needs beside its entries, and what each of its groups adds to that.
const BATCH_OVERHEAD_BYTES: u64 = 8 << 10;
const GROUP_OVERHEAD_BYTES: u64 = 20;

/// Returns an operation that releases more of the log's reserved disk space, or `None` if the reserve is used up.
///
/// A batch frees space before it creates a file, but a snapshot, a store or another program may take that space first.
/// So if a batch's [`DiskOp::Create`] fails because the disk is full, perform the returned operation and retry, before
/// you report a disk failure.
#[must_use]
pub fn free_reserve(directory: &dyn Directory) -> Option<DiskOp> {
    let is_reserve = |name: &String| matches!(Name::parse(name), Some(Name::Reserve(_)));
    // A job may still be creating the newest one.
    directory.names().ok()?.into_iter().filter(is_reserve).min().map(|file| DiskOp::Remove { file })
}

#[derive(Debug, Default)]
pub(super) struct Reserve {
    file_bytes: u64,
    files_for_entries: usize,
    /// The numbers of its files, ascending.
    files: Vec<u64>,
    last_number: u64,
    /// A job is creating the file with the last number.
    is_filling: bool,
    /// The batch under way needs the space that it frees, so no job may refill the reserve yet.
    pub(super) is_in_use: bool,
    /// It was incomplete at the start, or could not be filled since. It has not been complete again.
    is_short: bool,
    /// The same, but only after a failure.
    is_disk_full: bool,
}

impl Reserve {
    pub(super) fn new(segment_bytes: u64, batch_bytes_max: u64) -> Reserve {
        let least = (segment_bytes.max(2 * batch_bytes_max) / 4).max(FILE_BYTES_MIN);
        let file_bytes = least.next_multiple_of(bytes_of(1));
        Reserve { file_bytes, files_for_entries: FILES_FOR_ENTRIES, ..Reserve::default() }
    }

    /// Takes a file that a start has found. One with another length, which a crash or other options have left, is removed.
    pub(super) fn take(&mut self, directory: &dyn Directory, number: u64, ops: &mut Vec<DiskOp>) {
        let file = reserve_file(number);
        self.last_number = self.last_number.max(number);
        if directory.read(&file, self.file_bytes - 1, 2).is_ok_and(|end| end.len() == 1) {
            self.files.insert(self.files.partition_point(|other| *other < number), number);
        } else {
            ops.push(DiskOp::Remove { file });
        }
    }

    /// Frees this many bytes, as far as the reserve has them.
    pub(super) fn release(&mut self, bytes: u64, ops: &mut Vec<DiskOp>) {
        // A job that is under way may take the space of one file.
        let needed = bytes.div_ceil(self.file_bytes) as usize + usize::from(self.is_filling);
        let count = needed.min(self.files.len());
        self.is_in_use = true;
        ops.extend(self.files.drain(..count).map(|number| DiskOp::Remove { file: reserve_file(number) }));
    }
}

impl Log {
    /// Makes the reserve hold two entries of this length. A batch takes at least one entry, however long that is.
    pub(crate) fn reserve_for_entries_of(&mut self, bytes: u64) {
        self.reserve.files_for_entries =
            FILES_FOR_ENTRIES.max((2 * bytes).div_ceil(self.reserve.file_bytes) as usize);
    }

    /// The files that are kept for both copies of the next table, which may be twice as long. With them a node can always start and remove
    /// replicas.
    fn files_for_table(&self) -> usize {
        (4 * bytes_of(self.table.sectors)).div_ceil(self.reserve.file_bytes) as usize
    }

    fn is_reserve_complete(&self) -> bool {
        self.reserve.files.len() >= self.reserve.files_for_entries + self.files_for_table()
    }

    /// A start has written its table. If the reserve lacks more than that has taken, the disk may still be full.
    pub(super) fn review_reserve(&mut self) {
        self.reserve.is_in_use = false;
        self.reserve.is_short =
            self.manifest.last_segment > 0 && self.reserve.files.len() < FILES_FOR_ENTRIES;
    }

    /// The length of the next segment. A start after a torn write begins one, so they are short while space is scarce.
    pub(super) fn next_segment_sectors(&self) -> u32 {
        let most = if self.reserve.is_short { self.reserve.file_bytes / bytes_of(1) } else { u64::MAX };
        u64::from(self.segment_sectors).min(most) as u32
    }

    /// The name and the length of a file that the reserve lacks. Create it on any thread, and call [`Log::handle_reserved`].
    pub fn poll_reserve(&mut self) -> Option<(String, u64)> {
        if self.reserve.is_filling || self.reserve.is_in_use {
            return None;
        }
        if self.is_reserve_complete() {
            (self.reserve.is_short, self.reserve.is_disk_full) = (false, false);
            return None;
        }
        self.reserve.is_filling = true;
        self.reserve.last_number += 1;
        Some((reserve_file(self.reserve.last_number), self.reserve.file_bytes))
    }

    /// After a failure, it takes the names in the directory, because the host may have called [`free_reserve`].
    pub fn handle_reserved(&mut self, created: Result<(), Option<Vec<String>>>) {
        let reserve = &mut self.reserve;
        reserve.is_filling = false;
        if let Err(names) = created {
            let is_there = |file| names.as_ref().is_none_or(|names| names.contains(&file));
            reserve.files.retain(|number| is_there(reserve_file(*number)));
            (reserve.is_short, reserve.is_disk_full) = (true, true);
            self.remove_spare_files();
        } else {
            reserve.files.push(reserve.last_number);
        }
    }

    /// Whether the reserve needs the free space. After a start, that is so before a refill has shown whether the disk is full.
    pub(crate) fn is_reserve_short(&self) -> bool {
        self.reserve.is_short
    }

    /// Whether the log lives on its reserve.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.reserve.is_disk_full
    }

    /// Whether the next batch can take this many more bytes of entries without needing space that the disk may lack.
    #[inline]
    pub(crate) fn has_space_for(&self, bytes: impl FnOnce() -> u64) -> bool {
        !self.reserve.is_disk_full || self.fits(bytes())
    }

    #[cold]
    fn fits(&self, bytes: u64) -> bool {
        let open = self.open_segment();
        // A refill may be under way when the table needs its files, and takes the space of one more.
        let files = self.reserve.files.len().saturating_sub(self.files_for_table() + 1);
        let reserved = files as u64 * self.reserve.file_bytes;
        let sectors = open.map_or(0, |open| u64::from(open.sectors - open.used)).max(reserved / bytes_of(1));
        let overhead = BATCH_OVERHEAD_BYTES + GROUP_OVERHEAD_BYTES * self.staged.heads.len() as u64;
        bytes == 0 || self.batch_bytes() as u64 + bytes + overhead <= sectors * CONTENT as u64
    }
}
