//! Writes the file of an incoming snapshot piece by piece, and goes on with it after a restart.
//!
//! A block's checksum proves that the block was written, so the file need not be filled with zeros before. It does not prove that the
//! block is on the disk: after a failed sync, reads come from a cache that no later sync writes. So the head says how many blocks
//! earlier syncs have covered, and a restart keeps only these.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::reading::digest_through;
use super::writing::Blocks;
use super::{BLOCK, BLOCKS_AT_ONCE, BODY, Home, file_bytes, file_name};
use crate::journal::layout::Layout;
use crate::journal::sector::SECTOR;
use crate::journal::{Directory, DiskOp};
use crate::snapshot::{Chunk, Resumed, SnapshotMeta};
use crate::types::Index;
use crate::write::Identity;

/// How often the head is written again at most. A restart loses about this fraction of the snapshot.
const MARKS: u64 = 64;

/// An incoming snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::journal) struct Incoming {
    pub(in crate::journal) transfer: u64,
    pub(in crate::journal) serial: u64,
    pub(in crate::journal) snapshot: SnapshotMeta,
    pub(in crate::journal) received: u64,
    blocks: Blocks,
    /// The blocks of content that are on the disk when the last job has ended.
    synced: u64,
    /// That number, as the head has it.
    marked: u64,
    /// Where the file ended at the restart. No write may cross the end of a file.
    old_end: u64,
}

impl Incoming {
    /// Creates the file.
    pub(in crate::journal) fn new(
        identity: Identity,
        serial: u64,
        first: &Chunk,
        ops: &mut Vec<DiskOp>,
    ) -> Incoming {
        let (home, snapshot) = (Home::new(identity, serial), first.snapshot.clone());
        ops.push(DiskOp::Create { file: file_name(serial), bytes: 0 });
        let blocks = Blocks::new(home, head(home, &snapshot, 0));
        Incoming {
            transfer: first.transfer,
            serial,
            snapshot,
            received: 0,
            blocks,
            synced: 0,
            marked: 0,
            old_end: 0,
        }
    }

    /// Goes on with a file that no record names, if it has a part of a snapshot through `least` or beyond. Reads that part.
    pub(in crate::journal) fn resume(
        home: Home,
        directory: &dyn Directory,
        least: Index,
    ) -> Option<(Incoming, Resumed)> {
        let file = file_name(home.serial);
        let read = |offset, bytes: usize| directory.read_borrowed(&file, offset, bytes as u64).ok();
        let (snapshot, synced) = home.read_head(&read(0, BLOCK)?, Layout::Current).ok()?;
        let received =
            synced.checked_mul(BODY as u64).filter(|bytes| (1..snapshot.length).contains(bytes))?;
        if snapshot.last.index < least {
            return None;
        }
        let digest = digest_through(home, directory, received).ok()?;
        let blocks = Blocks::after(home, synced);
        let mut old_end = blocks.offset;
        while let more @ 1.. = read(old_end, BLOCKS_AT_ONCE * BLOCK)?.len() / SECTOR {
            old_end += (more * SECTOR) as u64;
        }
        let resumed = Resumed { snapshot: snapshot.clone(), received, digest };
        let (transfer, serial) = (Resumed::TRANSFER, home.serial);
        Some((
            Incoming { transfer, serial, snapshot, received, blocks, synced, marked: synced, old_end },
            resumed,
        ))
    }

    /// A recovery clears the mark before it needs room, and sets it again at its end. So if it fails, the next one removes the file.
    pub(in crate::journal) fn clear_and_set_mark(&self) -> [DiskOp; 2] {
        [0, self.marked].map(|synced| self.write_head(synced))
    }

    fn write_head(&self, synced: u64) -> DiskOp {
        let bytes = head(self.blocks.home, &self.snapshot, synced);
        DiskOp::Write { file: self.blocks.file.clone(), offset: 0, bytes }
    }

    /// Takes the next piece.
    pub(in crate::journal) fn push(&mut self, offset: u64, bytes: &[u8], ops: &mut Vec<DiskOp>) {
        assert_eq!(offset, self.received, "pieces come in order");
        self.received += bytes.len() as u64;
        assert!(self.received <= self.snapshot.length, "no piece reaches beyond its snapshot");
        self.blocks.push(bytes).into_iter().for_each(|write| self.add(write, ops));
    }

    /// Whether the whole snapshot has arrived.
    pub(in crate::journal) fn is_whole(&self) -> bool {
        self.received == self.snapshot.length
    }

    /// Ends a job, which follows only a job that has succeeded. It writes and syncs the whole blocks that have arrived. If the snapshot
    /// is whole, this includes the last block, and the directory is synced too.
    pub(in crate::journal) fn sync(&mut self, ops: &mut Vec<DiskOp>) {
        let rest = if self.is_whole() { self.blocks.finish() } else { self.blocks.flush() };
        rest.into_iter().for_each(|write| self.add(write, ops));
        if ops.is_empty() && !self.is_whole() {
            return;
        }
        let (file, before) = (self.blocks.file.clone(), self.marked);
        if self.is_whole() {
            self.marked = 0;
        } else if self.synced > before + file_bytes(self.snapshot.length) / BLOCK as u64 / MARKS {
            self.marked = self.synced;
        }
        if self.marked != before {
            ops.push(self.write_head(self.marked));
        }
        ops.push(DiskOp::Sync { file });
        if self.is_whole() || (before == 0 && self.marked > 0) {
            ops.push(DiskOp::SyncDirectory);
        }
        self.synced = (self.blocks.offset / BLOCK as u64).saturating_sub(1);
    }

    fn add(&self, mut write: DiskOp, ops: &mut Vec<DiskOp>) {
        let mut beyond = None;
        if let DiskOp::Write { file, offset, bytes } = &mut write
            && (*offset + 1..*offset + bytes.len() as u64).contains(&self.old_end)
        {
            let bytes = bytes.split_off((self.old_end - *offset) as usize);
            beyond = Some(DiskOp::Write { file: file.clone(), offset: self.old_end, bytes });
        }
        ops.push(write);
        ops.extend(beyond);
    }
}

fn head(home: Home, snapshot: &SnapshotMeta, synced: u64) -> Vec<u8> {
    home.head(snapshot, synced).expect("the core refuses a message that names more than fits")
}
