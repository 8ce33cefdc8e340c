//! Writes the file of this node's own snapshot, beside the batches.

use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::{BLOCK, BLOCKS_AT_ONCE, BODY, Home, file_bytes, file_name};
use crate::journal::DiskOp;
use crate::membership::Configuration;
use crate::snapshot::{Sink, SnapshotMeta};
use crate::types::LogId;
use crate::write::Identity;

/// A plan to write a snapshot of this node's state machine. It can run on any thread.
#[derive(Clone, Debug)]
pub struct SnapshotPlan {
    home: Home,
}

/// A snapshot that is complete and synced, and so is its directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WrittenSnapshot {
    /// The number of its file.
    pub(crate) serial: u64,
    pub(crate) snapshot: SnapshotMeta,
}

impl WrittenSnapshot {
    /// The snapshot's metadata.
    #[must_use]
    pub fn meta(&self) -> &SnapshotMeta {
        &self.snapshot
    }
}

/// Why a snapshot was not written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotWriteError<E> {
    /// A disk operation failed.
    #[error("a snapshot can't be written to the disk: {0}")]
    Disk(#[source] E),
    /// The content can't be a snapshot, for this reason.
    #[error("this can't be a snapshot: {0}")]
    Content(String),
}

impl SnapshotPlan {
    pub(crate) fn new(identity: Identity, serial: u64) -> SnapshotPlan {
        SnapshotPlan { home: Home::new(identity, serial) }
    }

    /// Writes and syncs the file. Calls `content` twice: first to measure, then to write.
    ///
    /// # Errors
    /// `perform` failed, the second call of `content` wrote different bytes than the first, or the configuration is too
    /// large for the snapshot's metadata block.
    pub fn write<E>(
        &self,
        last: LogId,
        configuration: &Configuration,
        content: &dyn Fn(&mut dyn Sink),
        perform: &mut dyn FnMut(DiskOp) -> Result<(), E>,
    ) -> Result<WrittenSnapshot, SnapshotWriteError<E>> {
        self.write_within(0, last, configuration, content, perform)
    }

    /// The same file. While it fits in so many bytes, the first call of `content` writes too: the file grows, and its head comes last.
    pub(crate) fn write_within<E>(
        &self,
        room_bytes: u64,
        last: LogId,
        configuration: &Configuration,
        content: &dyn Fn(&mut dyn Sink),
        perform: &mut dyn FnMut(DiskOp) -> Result<(), E>,
    ) -> Result<WrittenSnapshot, SnapshotWriteError<E>> {
        let mut failure = None;
        let written = self.write_file(room_bytes, last, configuration, content, &mut |op| {
            if failure.is_none() {
                failure = perform(op).err();
            }
        });
        if let Some(error) = failure {
            return Err(SnapshotWriteError::Disk(error));
        }
        let snapshot = written.map_err(|what| SnapshotWriteError::Content(String::from(what)))?;
        Ok(WrittenSnapshot { serial: self.home.serial, snapshot })
    }

    fn write_file(
        &self,
        room_bytes: u64,
        last: LogId,
        configuration: &Configuration,
        content: &dyn Fn(&mut dyn Sink),
        perform: &mut dyn FnMut(DiskOp),
    ) -> Result<SnapshotMeta, &'static str> {
        let file = file_name(self.home.serial);
        let create = |bytes| DiskOp::Create { file: file.clone(), bytes };
        let length_max = (room_bytes / BLOCK as u64).checked_sub(1).map(|blocks| blocks * BODY as u64);
        if length_max.is_some() {
            perform(create(0));
        }
        let (length, digest) = self.pass(alloc::vec![0; BLOCK], length_max, content, perform);
        let snapshot = SnapshotMeta { last, configuration: configuration.clone(), length, digest };
        let head = self
            .home
            .head(&snapshot, 0)
            .ok_or("the configuration is too large for the snapshot's first block")?;
        if Some(length) <= length_max {
            perform(DiskOp::Write { file: file.clone(), offset: 0, bytes: head });
        } else {
            if length_max.is_some() {
                perform(create(0)); // The host looks for room before the next operation.
            }
            perform(create(file_bytes(length)));
            if self.pass(head, Some(length), content, perform) != (length, digest) {
                return Err("the state machine wrote other bytes the second time than the first");
            }
        }
        perform(DiskOp::Sync { file });
        perform(DiskOp::SyncDirectory);
        Ok(snapshot)
    }

    /// Returns the length and the digest of the content. Writes it after this head, as far as it is no longer than `length_max`.
    fn pass(
        &self,
        head: Vec<u8>,
        length_max: Option<u64>,
        content: &dyn Fn(&mut dyn Sink),
        perform: &mut dyn FnMut(DiskOp),
    ) -> (u64, u64) {
        let blocks = Blocks::new(self.home, head);
        let mut pass = Pass { length: 0, digest: Xxh3::new(), length_max, blocks, perform };
        content(&mut pass);
        if Some(pass.length) <= length_max {
            pass.blocks.finish().into_iter().for_each(pass.perform);
        }
        (pass.length, pass.digest.digest())
    }
}

/// Measures content, and writes it up to a length.
struct Pass<'a> {
    length: u64,
    digest: Xxh3,
    length_max: Option<u64>,
    blocks: Blocks,
    perform: &'a mut dyn FnMut(DiskOp),
}

impl Sink for Pass<'_> {
    fn write(&mut self, bytes: &[u8]) {
        self.length += bytes.len() as u64;
        self.digest.update(bytes);
        if Some(self.length) <= self.length_max {
            self.blocks.push(bytes).into_iter().for_each(&mut *self.perform);
        }
    }
}

/// Turns content into blocks, and blocks into writes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Blocks {
    pub(super) home: Home,
    pub(super) file: String,
    /// The number of the block that is being filled.
    next: u64,
    body: Vec<u8>,
    /// Whole blocks to be written at `offset`.
    out: Vec<u8>,
    pub(super) offset: u64,
}

impl Blocks {
    pub(super) fn new(home: Home, head: Vec<u8>) -> Blocks {
        Blocks { out: head, offset: 0, ..Blocks::after(home, 0) }
    }

    /// Goes on in a file that has its head, and so many blocks of content.
    pub(super) fn after(home: Home, blocks: u64) -> Blocks {
        let (file, next) = (file_name(home.serial), 1 + blocks);
        Blocks { home, file, next, body: Vec::new(), out: Vec::new(), offset: next * BLOCK as u64 }
    }

    /// Takes content. Returns writes once enough whole blocks are there.
    pub(super) fn push(&mut self, mut bytes: &[u8]) -> Vec<DiskOp> {
        let mut ops = Vec::new();
        while !bytes.is_empty() {
            let room = BODY - self.body.len();
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            self.body.extend_from_slice(now);
            bytes = later;
            if self.body.len() == BODY {
                self.seal();
                if self.out.len() >= BLOCKS_AT_ONCE * BLOCK {
                    ops.extend(self.flush());
                }
            }
        }
        ops
    }

    fn seal(&mut self) {
        self.home.seal(self.next, &self.body, &mut self.out);
        self.body.clear();
        self.next += 1;
    }

    pub(super) fn flush(&mut self) -> Option<DiskOp> {
        let bytes = mem::take(&mut self.out);
        let offset = self.offset;
        self.offset += bytes.len() as u64;
        (!bytes.is_empty()).then(|| DiskOp::Write { file: self.file.clone(), offset, bytes })
    }

    /// Writes the rest.
    pub(super) fn finish(&mut self) -> Option<DiskOp> {
        if !self.body.is_empty() {
            self.seal();
        }
        self.flush()
    }
}
