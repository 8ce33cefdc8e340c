//! The virtual disk as a journal uses it: disk operations and reads.

use std::borrow::Cow;
use std::cell::Cell;

use raft_core::journal::{Directory, DiskOp, ReadFailed};
use raft_sim_oracles::oracle::Medium;

use crate::counts::{self, Counter};
use crate::disk::{DiskError, VirtualDisk};
use crate::env::Env;
use crate::trace::{DiskAction, What};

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

/// By how many bytes a full disk is too small for an operation; 0 if it has room.
pub(crate) fn shortfall(env: &Env, node: usize, op: &DiskOp) -> u64 {
    let added = match op {
        DiskOp::Create { bytes, .. } => *bytes,
        DiskOp::Write { file, offset, bytes } if env.machines[node].disk.is_end(file, *offset) => {
            bytes.len() as u64
        }
        DiskOp::Write { .. } | DiskOp::Sync { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => 0,
    };
    env.shortfall(node, added)
}

/// The fault that makes an operation fail, if there is one. The operation may then have had a part of its effect.
pub(crate) fn fault_of(env: &mut Env, node: usize, op: &DiskOp) -> Option<Counter> {
    match op {
        _ if shortfall(env, node, op) > 0 => Some(counts::FULL_DISKS),
        DiskOp::Write { file, offset, bytes } => {
            env.fails_write(node, file, *offset, bytes).then_some(counts::WRITE_ERRORS)
        }
        DiskOp::Sync { file } => env.fails_sync(node, file).then_some("failed syncs that stopped a node"),
        DiskOp::Create { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => None,
    }
}

/// The state that a process leaves if it ends during an operation: some sectors of a write have reached the cache, in order, or a creation
/// or removal has happened or not.
pub(crate) fn interrupt(env: &mut Env, node: usize, op: &DiskOp) {
    match op {
        DiskOp::Write { file, offset, bytes } => {
            let is_torn = env.write_part(node, file, *offset, bytes);
            env.counts.sometimes("processes killed inside a write", is_torn);
        }
        DiskOp::Create { .. } | DiskOp::Remove { .. } => {
            if env.choices.below(env.machines[node].disk_stream, 2) == 1 {
                let _ = perform(&mut env.machines[node].disk, op);
            }
        }
        // If the power fails, it is drawn for each sector whether the sync had written it.
        DiskOp::Sync { .. } | DiskOp::SyncDirectory => {}
    }
}

/// Records that an operation ended.
pub(crate) fn record(env: &mut Env, node: usize, op: &DiskOp, failed: bool) {
    env.record(Some(node), || recorded(op, failed));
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

/// The end of an operation that begins now.
pub(crate) fn end_of(env: &mut Env, node: usize, op: Option<&DiskOp>) -> u64 {
    env.disk_time(node, op.is_some_and(is_sync))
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
