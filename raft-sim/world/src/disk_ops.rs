//! The virtual disk as a journal uses it: disk operations and reads.

use std::borrow::Cow;
use std::cell::Cell;

use raft_core::journal::{Directory, DiskOp, ReadBytes, ReadFailed};
use raft_sim_oracles::oracle::Medium;

use crate::dice::Dice;
use crate::disk::{DiskError, SECTOR, VirtualDisk};
use crate::steps::Timing;
use crate::trace::{DiskAction, What};
use crate::world::Cost;

/// The names of the log's files begin with this.
pub(crate) const SEGMENTS: &str = "segment-";
/// The names of snapshots begin with this.
pub(crate) const SNAPSHOTS: &str = "snapshot-";

impl Medium for VirtualDisk {
    fn files(&self) -> Vec<&str> {
        self.durable_names().collect()
    }

    fn bytes(&self, file: &str) -> Option<&[u8]> {
        self.durable(file)
    }
}

impl Directory for VirtualDisk {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        Ok(VirtualDisk::names(self).map(str::to_owned).collect())
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.read_borrowed(file, offset, bytes).map(Cow::into_owned)
    }

    fn read_borrowed(&self, file: &str, offset: u64, bytes: u64) -> Result<Cow<'_, [u8]>, ReadFailed> {
        let content = VirtualDisk::read(self, file).ok_or(ReadFailed::Missing)?;
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(content.len());
        let length = usize::try_from(bytes).unwrap_or(usize::MAX).min(content.len() - start);
        Ok(content[start..start + length].into())
    }
}

/// A disk whose reads succeed at first, and fail from some read on.
pub(crate) struct Unreadable<'a> {
    disk: &'a VirtualDisk,
    /// How many more reads succeed.
    left: Cell<u64>,
    has_failed: Cell<bool>,
    /// Only one read fails.
    is_passing: bool,
    /// The free bytes that it admits to.
    room: u64,
    /// The host sees that the files are copies.
    is_copy: bool,
}

impl<'a> Unreadable<'a> {
    /// The first `reads` reads succeed.
    pub(crate) fn after(disk: &'a VirtualDisk, reads: u64) -> Unreadable<'a> {
        Unreadable {
            disk,
            left: Cell::new(reads),
            has_failed: Cell::new(false),
            is_passing: false,
            room: 0,
            is_copy: false,
        }
    }

    /// The reads after the one that fails succeed again.
    pub(crate) fn once(self) -> Unreadable<'a> {
        Unreadable { is_passing: true, ..self }
    }

    pub(crate) fn with_room(self, room: u64) -> Unreadable<'a> {
        Unreadable { room, ..self }
    }

    pub(crate) fn copied(self, is_copy: bool) -> Unreadable<'a> {
        Unreadable { is_copy, ..self }
    }

    /// Whether a read failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.get()
    }

    fn count(&self) -> Result<(), ReadFailed> {
        match self.left.get().checked_sub(1) {
            Some(left) => {
                self.left.set(left);
                Ok(())
            }
            None if self.is_passing && self.has_failed() => Ok(()),
            None => {
                self.has_failed.set(true);
                Err(ReadFailed::Failed("I/O error".to_owned()))
            }
        }
    }
}

impl Directory for Unreadable<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.count()?;
        Directory::names(self.disk)
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.read_borrowed(file, offset, bytes).map(Cow::into_owned)
    }

    fn read_borrowed(&self, file: &str, offset: u64, bytes: u64) -> Result<Cow<'_, [u8]>, ReadFailed> {
        self.count()?;
        self.disk.read_borrowed(file, offset, bytes)
    }

    fn has_room(&self, bytes: u64) -> bool {
        bytes <= self.room
    }

    fn is_copy(&self) -> bool {
        self.is_copy
    }
}

/// Performs an operation as a healthy disk does.
#[doc(hidden)]
pub fn perform(disk: &mut VirtualDisk, op: &DiskOp) -> Result<(), DiskError> {
    match op {
        DiskOp::Create { file, bytes } => {
            disk.create(file, *bytes);
            Ok(())
        }
        DiskOp::Write { file, offset, bytes } => disk.write(file, *offset, bytes),
        DiskOp::Sync { file } => disk.sync(file),
        DiskOp::Remove { file } => disk.remove(file),
        DiskOp::SyncDirectory => {
            disk.sync_directory();
            Ok(())
        }
    }
}

/// What a process leaves if it ends during an operation, or if that operation fails: some sectors of a write have reached the cache, in
/// order, and a creation or a removal has happened or not. If the power fails, chance decides later which sectors a sync had written.
pub fn interrupt(disk: &mut VirtualDisk, op: &DiskOp, d: &mut Dice) {
    match op {
        DiskOp::Write { file, offset, bytes } => {
            _ = disk.write_prefix(file, *offset, bytes, d.below((bytes.len() / SECTOR) as u64 + 1));
        }
        DiskOp::Create { .. } | DiskOp::Remove { .. } if d.one_in(2) => _ = perform(disk, op),
        DiskOp::Create { .. } | DiskOp::Remove { .. } | DiskOp::Sync { .. } | DiskOp::SyncDirectory => {}
    }
}

/// What a disk needs for these operations.
pub(crate) fn cost_of(ops: &[DiskOp], timing: &Timing) -> Cost {
    let written = |op: &DiskOp| if let DiskOp::Write { bytes, .. } = op { bytes.len() as u64 } else { 0 };
    let syncs = ops.iter().filter(|op| is_sync(op)).count() as u64;
    Cost { usual_us: syncs * timing.sync_us, bytes: ops.iter().map(written).sum() }
}

/// Runs a job that reads. Returns its result, and how many bytes it has read.
pub(crate) fn reading<T>(disk: &VirtualDisk, job: impl FnOnce(&mut ReadBytes<'_>) -> T) -> (T, u64) {
    let mut sum = 0;
    let result = job(&mut |file, offset, bytes| {
        Directory::read(disk, file, offset, bytes).inspect(|read| sum += read.len() as u64)
    });
    (result, sum)
}

/// The bytes of the files whose names begin with `prefix`.
pub fn bytes_of(disk: &VirtualDisk, prefix: &str) -> u64 {
    let names = disk.names().filter(|file| file.starts_with(prefix));
    names.filter_map(|file| disk.read(file)).map(|bytes| bytes.len() as u64).sum()
}

/// The record of an operation that ended.
pub fn recorded(op: &DiskOp, failed: bool) -> What {
    let (action, file, bytes) = match op {
        DiskOp::Create { file, bytes } => (DiskAction::Create, file.clone(), *bytes),
        DiskOp::Write { file, bytes, .. } => (DiskAction::Write, file.clone(), bytes.len() as u64),
        DiskOp::Sync { file } => (DiskAction::Sync, file.clone(), 0),
        DiskOp::Remove { file } => (DiskAction::Remove, file.clone(), 0),
        DiskOp::SyncDirectory => (DiskAction::SyncDirectory, String::new(), 0),
    };
    What::Disk { action, file, bytes, failed }
}

/// Whether an operation makes something durable.
pub fn is_sync(op: &DiskOp) -> bool {
    match op {
        DiskOp::Sync { .. } | DiskOp::SyncDirectory => true,
        DiskOp::Create { .. } | DiskOp::Write { .. } | DiskOp::Remove { .. } => false,
    }
}

/// An operation in words.
pub fn describe(op: &DiskOp) -> String {
    match op {
        DiskOp::Create { file, bytes } => format!("create {file} of {bytes}"),
        DiskOp::Write { file, offset, bytes } => format!("write {file} {offset}+{}", bytes.len()),
        DiskOp::Sync { file } => format!("sync {file}"),
        DiskOp::Remove { file } => format!("remove {file}"),
        DiskOp::SyncDirectory => "sync directory".to_owned(),
    }
}
