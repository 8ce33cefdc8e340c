//! Writes the file of this node's own snapshot, beside the batches.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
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
    pub(in crate::journal) serial: u64,
    pub(in crate::journal) snapshot: SnapshotMeta,
}

impl WrittenSnapshot {
    /// The snapshot of a recording, whose disk had it.
    pub(crate) fn recorded(serial: u64, snapshot: SnapshotMeta) -> WrittenSnapshot {
        WrittenSnapshot { serial, snapshot }
    }

    /// The number of its file.
    pub(crate) fn serial(&self) -> u64 {
        self.serial
    }

    /// The snapshot's metadata.
    #[must_use]
    pub fn meta(&self) -> &SnapshotMeta {
        &self.snapshot
    }
}

/// Why a snapshot was not written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotWriteError<E> {
    /// The disk refused.
    Disk(E),
    /// The content can't be a snapshot, for this reason.
    Content(String),
}

impl<E: fmt::Display> fmt::Display for SnapshotWriteError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SnapshotWriteError::Disk(error) => write!(f, "a snapshot can't be written to the disk: {error}"),
            SnapshotWriteError::Content(what) => write!(f, "this can't be a snapshot: {what}"),
        }
    }
}

impl<E: fmt::Debug + fmt::Display> core::error::Error for SnapshotWriteError<E> {}

impl SnapshotPlan {
    pub(in crate::journal) fn new(identity: Identity, serial: u64) -> SnapshotPlan {
        SnapshotPlan { home: Home::new(identity, serial) }
    }

    /// Writes and syncs the file. Calls `content` twice: first to measure, then to write.
    ///
    /// # Errors
    /// An error of `perform`; or the second call of `content` writes other bytes than the first, or the configuration is too
    /// large for its block.
    pub fn write<E>(
        &self,
        last: LogId,
        configuration: &Configuration,
        content: &dyn Fn(&mut dyn Sink),
        perform: &mut dyn FnMut(DiskOp) -> Result<(), E>,
    ) -> Result<WrittenSnapshot, SnapshotWriteError<E>> {
        let mut measure = Measure::default();
        content(&mut measure);
        let (length, digest) = (measure.length, measure.digest.digest());
        let snapshot = SnapshotMeta { last, configuration: configuration.clone(), length, digest };
        let Some(head) = self.home.head(&snapshot, 0) else {
            let what = String::from("the configuration is too large for the snapshot's first block");
            return Err(SnapshotWriteError::Content(what));
        };
        let file = file_name(self.home.serial);
        let mut blocks = Blocks::new(self.home, head);
        let mut failure = None;
        {
            let mut perform = |op| {
                if failure.is_none() {
                    failure = perform(op).err();
                }
            };
            perform(DiskOp::Create { file: file.clone(), bytes: file_bytes(length) });
            let mut writing =
                Writing { measure: Measure::default(), length, blocks: &mut blocks, perform: &mut perform };
            content(&mut writing);
            measure = mem::take(&mut writing.measure);
            if let Some(op) = blocks.finish() {
                perform(op);
            }
            perform(DiskOp::Sync { file });
            perform(DiskOp::SyncDirectory);
        }
        if let Some(error) = failure {
            return Err(SnapshotWriteError::Disk(error));
        }
        if (measure.length, measure.digest.digest()) != (length, digest) {
            let what = String::from("the state machine wrote other bytes the second time than the first");
            return Err(SnapshotWriteError::Content(what));
        }
        Ok(WrittenSnapshot { serial: self.home.serial, snapshot })
    }
}

/// Measures the length and the digest of content.
#[derive(Clone, Default)]
struct Measure {
    length: u64,
    digest: Xxh3,
}

impl Sink for Measure {
    fn write(&mut self, bytes: &[u8]) {
        self.length += bytes.len() as u64;
        self.digest.update(bytes);
    }
}

/// Measures content and writes it, but not beyond the file's length.
struct Writing<'a> {
    measure: Measure,
    length: u64,
    blocks: &'a mut Blocks,
    perform: &'a mut dyn FnMut(DiskOp),
}

impl Sink for Writing<'_> {
    fn write(&mut self, bytes: &[u8]) {
        self.measure.write(bytes);
        if self.measure.length <= self.length {
            for op in self.blocks.push(bytes) {
                (self.perform)(op);
            }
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
