//! A simulated disk, which models files, sectors, syncs, and what survives a crash.
//!
//! ```text
//!   write -> cache ----- sync(file) ---------> medium     bytes
//!   create, remove -> names -- sync_directory -> names     directory
//! ```
//!
//! If a process is killed, the cache stays as it is. After a power loss, only the *medium* (the durable storage) is
//! left. Each unsynced sector then has its old or its new content, and each unsynced creation or removal has either
//! happened or not. A file that was never synced may be empty. A sector is written atomically, unless a fault tears it.
//!
//! Architecture Invariant: this file names no Raft type.

mod content;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use self::content::Content;

/// The size of a sector in bytes. A sector is written completely or not at all.
pub const SECTOR: usize = 512;

/// A disk. Cheap to clone: bytes are shared until one side writes.
#[derive(Clone, Debug, Default)]
pub struct VirtualDisk {
    /// The directory as processes see it.
    names: BTreeMap<Arc<str>, u32>,
    /// The directory as it is on the medium.
    durable_names: BTreeMap<Arc<str>, u32>,
    /// The names in which the two may differ.
    unsynced_names: BTreeSet<Arc<str>>,
    files: BTreeMap<u32, File>,
    next: u32,
}

#[derive(Clone, Debug)]
struct File {
    content: Content,
    /// Sectors that are written and not synced, ascending. Invariant: a sector that differs between cache and medium is here, unless a sync
    /// of the sector failed.
    dirty: Vec<u32>,
    /// Whether the file was ever synced. Before the first sync, a power loss can take even its length.
    synced: bool,
}

/// Why an operation is impossible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// No file has that name.
    #[error("no file has that name")]
    NoSuchFile,
    /// A write lies beyond the end of the file, or does not consist of whole sectors.
    #[error("the write is not of whole sectors within the file")]
    OutOfBounds,
}

/// What a power loss destroyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Loss {
    /// Sectors that were written and have their old bytes again.
    pub sectors: u64,
    /// Creations and removals that were undone.
    pub names: u64,
}

impl VirtualDisk {
    /// Creates a file of zeros, replacing one of that name.
    pub fn create(&mut self, name: &str, bytes: u64) {
        let content = Content::zeros(bytes as usize);
        self.files.insert(self.next, File { content, dirty: Vec::new(), synced: false });
        self.set_name(name, self.next);
        self.next += 1;
    }

    /// The bytes of all files that have a name.
    #[doc(hidden)]
    pub fn used(&self) -> u64 {
        self.names
            .values()
            .filter_map(|file| self.files.get(file))
            .map(|file| file.content.cache().len() as u64)
            .sum()
    }

    /// Writes whole sectors inside a file, or right at its end, which grows it.
    ///
    /// # Errors
    /// If the file does not exist, or the write does not consist of whole sectors inside the file or at its end.
    pub fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.write_prefix(name, offset, bytes, u64::MAX)
    }

    /// Writes the first `sectors` sectors of `bytes` only, as a process does that is killed during the write.
    ///
    /// # Errors
    /// The same as for [`VirtualDisk::write`].
    pub fn write_prefix(
        &mut self,
        name: &str,
        offset: u64,
        bytes: &[u8],
        sectors: u64,
    ) -> Result<(), DiskError> {
        let file = self.file_mut(name)?;
        let start = usize::try_from(offset).map_err(|_| DiskError::OutOfBounds)?;
        let end = start.checked_add(bytes.len()).ok_or(DiskError::OutOfBounds)?;
        let whole = start.is_multiple_of(SECTOR) && bytes.len().is_multiple_of(SECTOR);
        if !whole
            || start > file.content.cache().len()
            || (start < file.content.cache().len() && end > file.content.cache().len())
        {
            return Err(DiskError::OutOfBounds);
        }
        let sectors = (bytes.len() / SECTOR).min(usize::try_from(sectors).unwrap_or(usize::MAX));
        let length = sectors * SECTOR;
        file.content.write(start, &bytes[..length]);
        let first = (start / SECTOR) as u32;
        file.soil(first..first + sectors as u32);
        Ok(())
    }

    /// Writes any bytes at any offset.
    pub(crate) fn write_bytes(&mut self, name: &str, start: usize, bytes: &[u8]) -> Result<(), DiskError> {
        let (file, end) = (self.file_mut(name)?, start + bytes.len());
        file.content.write(start, bytes);
        file.soil((start / SECTOR) as u32..end.div_ceil(SECTOR) as u32);
        Ok(())
    }

    /// Cuts a file, or fills it with zeros. The medium follows in [`settle_length`](VirtualDisk::settle_length).
    pub(crate) fn set_len(&mut self, name: &str, length: usize) -> Result<(), DiskError> {
        let file = self.file_mut(name)?;
        if length < file.content.cache().len() {
            // If the file grows again, these sectors are zeros.
            file.soil((length / SECTOR) as u32..file.content.medium().len().div_ceil(SECTOR) as u32);
        }
        file.content.cache_mut().resize(length, 0);
        Ok(())
    }

    /// The length of a file reaches the medium.
    pub(crate) fn settle_length(&mut self, name: &str) -> Result<(), DiskError> {
        let file = self.file_mut(name)?;
        if file.content.medium().len() != file.content.cache().len() {
            let length = file.content.cache().len();
            file.content.medium_mut().resize(length, 0);
        }
        Ok(())
    }

    /// Gives a file another name, replacing one of that name.
    pub(crate) fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        let file = self.names.remove(from).ok_or(DiskError::NoSuchFile)?;
        self.unsynced_names.insert(from.into());
        self.set_name(to, file);
        Ok(())
    }

    /// Makes a file's bytes durable (fdatasync).
    ///
    /// # Errors
    /// No such file.
    pub fn sync(&mut self, name: &str) -> Result<(), DiskError> {
        let file = self.file_mut(name)?;
        file.synced = true;
        let mut dirty = std::mem::take(&mut file.dirty);
        if !file.content.settle_all() {
            for run in dirty.chunk_by(|sector, next| sector + 1 == *next) {
                file.settle(run[0], run.len());
            }
        }
        dirty.clear();
        file.dirty = dirty;
        Ok(())
    }

    /// Simulates a failed sync. All sectors count as clean afterwards, but a sector for which `written` returns false
    /// has not reached the medium. Reads return its new bytes, and no later sync writes them.
    ///
    /// # Errors
    /// No such file.
    pub fn fail_sync(&mut self, name: &str, written: &mut dyn FnMut() -> bool) -> Result<u64, DiskError> {
        let file = self.file_mut(name)?;
        file.content.split(); // From here on, a sync does not make the two equal.
        let mut lost = 0;
        for sector in std::mem::take(&mut file.dirty) {
            if written() {
                file.settle(sector, 1);
            } else {
                lost += 1;
            }
        }
        Ok(lost)
    }

    /// Removes a file.
    ///
    /// # Errors
    /// No such file.
    pub fn remove(&mut self, name: &str) -> Result<(), DiskError> {
        let file = self.names.remove(name).ok_or(DiskError::NoSuchFile)?;
        self.unsynced_names.insert(name.into());
        self.collect(file);
        Ok(())
    }

    /// Makes creations and removals durable (fsync of the directory).
    pub fn sync_directory(&mut self) {
        for name in std::mem::take(&mut self.unsynced_names) {
            self.settle_name(name).into_iter().for_each(|file| self.collect(file));
        }
    }

    /// The power fails. `survives` is called for each unsynced name and sector, in a fixed order, and returns whether it reached
    /// the medium.
    pub fn power_loss(&mut self, survives: &mut dyn FnMut() -> bool) -> Loss {
        let mut loss = Loss::default();
        for name in std::mem::take(&mut self.unsynced_names) {
            if self.names.get(&name) != self.durable_names.get(&name) {
                if survives() {
                    self.settle_name(name);
                } else {
                    loss.names += 1;
                }
            }
        }
        // A file has one name, also if only a half of its renaming has reached the medium.
        let mut named = BTreeSet::new();
        let twice = |file: &u32| self.durable_names.values().filter(|other| *other == file).count() > 1;
        named.extend(self.durable_names.values().copied().filter(twice));
        self.durable_names.retain(|name, file| !named.contains(file) || self.names.get(name) == Some(file));
        self.names.clone_from(&self.durable_names);
        self.files.retain(|number, _| self.names.values().any(|file| file == number));
        for file in self.files.values_mut() {
            if !std::mem::replace(&mut file.synced, true) && !survives() {
                // Only the name is left: the allocation did not reach the medium.
                loss.sectors += file.dirty.len() as u64;
                file.dirty.clear();
                file.content.medium_mut().clear();
            }
            for sector in std::mem::take(&mut file.dirty) {
                if survives() {
                    file.settle(sector, 1);
                } else {
                    loss.sectors += 1;
                }
            }
            file.content.drop_cache();
        }
        loss
    }

    /// Simulates bit rot: `damage` changes the bytes of a sector, on the medium and in the cache. Returns false if
    /// there is no such sector, or if it has unsynced bytes.
    pub fn rot(&mut self, name: &str, sector: u64, damage: &mut dyn FnMut(&mut [u8])) -> bool {
        let Ok(file) = self.file_mut(name) else { return false };
        let Ok(number) = u32::try_from(sector) else { return false };
        let start = number as usize * SECTOR;
        if start + SECTOR > file.content.medium().len() || file.dirty.contains(&number) {
            return false;
        }
        let medium = &mut file.content.medium_mut()[start..start + SECTOR];
        damage(medium);
        let damaged: [u8; SECTOR] = medium.try_into().expect("a slice of one sector");
        file.content.cache_mut()[start..start + SECTOR].copy_from_slice(&damaged);
        true
    }

    /// A synced file keeps only so many sectors. Returns whether it exists.
    #[doc(hidden)]
    pub fn cut_short(&mut self, name: &str, sectors: u64) -> bool {
        let Ok(file) = self.file_mut(name) else { return false };
        file.content.medium_mut().truncate(sectors as usize * SECTOR);
        file.content.drop_cache();
        true
    }

    /// Only so many bytes of a file's first unsynced sector reach the medium. Returns whether that is neither the old nor the new sector.
    #[doc(hidden)]
    pub fn tear(&mut self, name: &str, bytes: usize) -> bool {
        let Ok(file) = self.file_mut(name) else { return false };
        let Some(sector) = file.dirty.first().copied() else { return false };
        let (start, end) = (sector as usize * SECTOR, (sector as usize + 1) * SECTOR);
        let differs = |range: Range<usize>| {
            file.content
                .medium()
                .get(range.clone())
                .zip(file.content.cache().get(range))
                .is_some_and(|(old, new)| old != new)
        };
        if !differs(start..start + bytes) || !differs(start + bytes..end) {
            return false;
        }
        file.content.settle(start..start + bytes);
        file.dirty.remove(0);
        true
    }

    /// Whether a write at this offset makes the file longer.
    #[must_use]
    pub fn is_end(&self, name: &str, offset: u64) -> bool {
        self.read(name).is_some_and(|bytes| bytes.len() as u64 == offset)
    }

    /// How many bytes of a file a sync would write.
    #[must_use]
    pub fn unsynced_bytes(&self, name: &str) -> u64 {
        let file = self.names.get(name).and_then(|number| self.files.get(number));
        file.map_or(0, |file| (file.dirty.len() * SECTOR) as u64)
    }

    /// The medium loses a file. Returns whether the file existed.
    pub fn lose(&mut self, name: &str) -> bool {
        let files = [self.names.remove(name), self.durable_names.remove(name)];
        files.into_iter().flatten().for_each(|file| self.collect(file));
        files != [None, None]
    }

    /// A file as processes see it.
    #[must_use]
    pub fn read(&self, name: &str) -> Option<&[u8]> {
        let file = self.files.get(self.names.get(name)?)?;
        Some(file.content.cache())
    }

    /// A file as it is on the medium, if its name is durable.
    #[must_use]
    pub fn durable(&self, name: &str) -> Option<&[u8]> {
        let file = self.files.get(self.durable_names.get(name)?)?;
        Some(file.content.medium())
    }

    /// The names that processes see.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.names.keys().map(|name| &**name)
    }

    /// The names on the medium.
    pub fn durable_names(&self) -> impl Iterator<Item = &str> {
        self.durable_names.keys().map(|name| &**name)
    }

    fn file_mut(&mut self, name: &str) -> Result<&mut File, DiskError> {
        let number = self.names.get(name).ok_or(DiskError::NoSuchFile)?;
        self.files.get_mut(number).ok_or(DiskError::NoSuchFile)
    }

    fn set_name(&mut self, name: &str, file: u32) {
        let name = Arc::from(name);
        self.unsynced_names.insert(Arc::clone(&name));
        self.names.insert(name, file).into_iter().for_each(|replaced| self.collect(replaced));
    }

    /// A creation or a removal reaches the medium. Returns the file that had the name there.
    fn settle_name(&mut self, name: Arc<str>) -> Option<u32> {
        match self.names.get(&name) {
            Some(file) => self.durable_names.insert(name, *file),
            None => self.durable_names.remove(&name),
        }
    }

    /// Discards a file if it has no name any more, neither in the cache nor on the medium.
    fn collect(&mut self, file: u32) {
        if !self.names.values().chain(self.durable_names.values()).any(|named| *named == file) {
            self.files.remove(&file);
        }
    }
}

impl File {
    /// These sectors are written.
    fn soil(&mut self, sectors: Range<u32>) {
        let is_in_order = self.dirty.last().is_none_or(|last| *last < sectors.start);
        self.dirty.extend(sectors);
        if !is_in_order {
            self.dirty.sort_unstable();
            self.dirty.dedup();
        }
    }

    /// So many sectors reach the medium.
    fn settle(&mut self, first: u32, sectors: usize) {
        let start = first as usize * SECTOR;
        let range = start..self.content.cache().len().min(start + sectors * SECTOR);
        // The file may have been cut.
        if !range.is_empty() {
            self.content.settle(range);
        }
    }
}

#[cfg(test)]
mod tests;
