//! The journal's record of the snapshot files in its directory.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;

use serde::{Deserialize, Serialize};

use super::snapshot::{self, Incoming};
use super::{DiskOp, ReceiveJob};
use crate::invariant::{Checked, check};
use crate::snapshot::{Chunk, Received, SnapshotMeta};
use crate::types::Index;
use crate::write::Identity;

/// The snapshot files of a directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SnapshotFiles {
    /// The highest serial in use.
    pub(super) last_serial: u64,
    /// Complete snapshots, by serial. Boxed, since a node of the tree has room for eleven.
    pub(super) complete: BTreeMap<u64, Box<SnapshotMeta>>,
    /// The serial that a [`SnapshotPlan`] is writing.
    pub(super) planned: Option<u64>,
    /// The incoming snapshot.
    incoming: Option<Box<Incoming>>,
    /// Pieces have arrived since the last job.
    has_news: bool,
    /// Operations of the next job, before it syncs those pieces.
    ops: Vec<DiskOp>,
    /// The job under way.
    under_way: Option<UnderWay>,
}

/// A job that writes an incoming snapshot, or removes files.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct UnderWay {
    /// How much of a snapshot is on the disk after the job, and the serial of its file.
    received: Option<(Received, u64)>,
    /// The operation that creates the snapshot's file, if one does.
    created_by: Option<usize>,
}

impl SnapshotFiles {
    /// The files of a directory whose highest serial is `last_serial`.
    pub(super) fn new(last_serial: u64, incoming: Option<Incoming>) -> SnapshotFiles {
        SnapshotFiles { last_serial, incoming: incoming.map(Box::new), ..SnapshotFiles::default() }
    }

    #[cfg(feature = "groups")]
    pub(super) fn resume(&mut self, incoming: Incoming) {
        self.incoming = Some(Box::new(incoming));
    }

    pub(super) fn next_serial(&mut self) -> u64 {
        self.last_serial += 1;
        self.last_serial
    }

    /// Takes a piece of an incoming snapshot.
    pub(super) fn receive(&mut self, identity: Identity, chunk: &Chunk) {
        if self.incoming.as_ref().is_none_or(|incoming| incoming.transfer != chunk.transfer) {
            assert_eq!(chunk.offset, 0, "a snapshot's first piece comes first");
            if let Some(unfinished) = self.incoming.take() {
                self.remove(unfinished.serial);
            }
            let serial = self.next_serial();
            self.incoming = Some(Incoming::new(identity, serial, chunk, &mut self.ops).into());
        }
        let incoming = self.incoming.as_mut().expect("it was begun");
        incoming.push(chunk.offset, &chunk.bytes, &mut self.ops);
        self.has_news = true;
    }

    /// Removes the file of a snapshot that has not arrived in full, if there is one.
    pub(super) fn drop_incoming(&mut self) {
        // The job under way may fail to create the file.
        if let Some(unfinished) = self.incoming.take_if(|_| self.under_way.is_none()) {
            self.has_news = false;
            self.remove(unfinished.serial);
        }
    }

    /// Removes the other complete snapshots. One that has arrived is not installed if its entries have come meanwhile.
    pub(super) fn keep_only(&mut self, current: u64) {
        while let Some(unused) = self.complete.keys().copied().find(|serial| *serial != current) {
            self.complete.remove(&unused);
            self.remove(unused);
        }
    }

    /// Removes a file that nothing will ever name, and the operations on it that are still pending.
    pub(super) fn remove(&mut self, serial: u64) {
        let file = snapshot::file_name(serial);
        let makes = |op: &DiskOp| matches!(op, DiskOp::Create { file: made, .. } if *made == file);
        let is_made = !self.ops.iter().any(makes);
        self.forget(serial, is_made);
    }

    /// See [`SnapshotFiles::remove`]. `is_made` is true if the file exists already.
    fn forget(&mut self, serial: u64, is_made: bool) {
        assert!(!self.complete.contains_key(&serial), "a file that a record may name stays");
        let gone = snapshot::file_name(serial);
        self.ops.retain(|op| match op {
            DiskOp::Create { file, .. }
            | DiskOp::Write { file, .. }
            | DiskOp::Sync { file }
            | DiskOp::Remove { file } => *file != gone,
            DiskOp::SyncDirectory => true,
        });
        if is_made {
            // It comes first: it makes room, and what follows a write without room is not performed.
            self.ops.splice(..0, [DiskOp::Remove { file: gone }, DiskOp::SyncDirectory]);
        }
    }

    /// Whether the removal of a file waits for the job under way.
    pub(super) fn is_removal_late(&self) -> bool {
        self.under_way.is_some() && matches!(self.ops.first(), Some(DiskOp::Remove { .. }))
    }

    /// The next job, unless one is under way, or there is nothing to do.
    pub(super) fn poll_job(&mut self) -> Option<ReceiveJob> {
        if self.under_way.is_some() || (self.ops.is_empty() && !self.has_news) {
            return None;
        }
        let mut ops = mem::take(&mut self.ops);
        let mut received = None;
        if mem::take(&mut self.has_news)
            && let Some(incoming) = &mut self.incoming
        {
            incoming.sync(&mut ops);
            let (transfer, through) = (incoming.transfer, incoming.received);
            received = Some((Received { transfer, through, is_whole: incoming.is_whole() }, incoming.serial));
        }
        let created_by = ops.iter().position(|op| matches!(op, DiskOp::Create { .. }));
        self.under_way = Some(UnderWay { received, created_by });
        Some(ReceiveJob { ops })
    }

    /// The job under way is done.
    pub(super) fn job_done(&mut self) -> Option<Received> {
        let (received, serial) = self.under_way.take()?.received?;
        if received.is_whole
            && let Some(whole) = self.incoming.take_if(|incoming| incoming.serial == serial)
        {
            assert!(
                received.through == whole.snapshot.length,
                "a snapshot is complete once all of it is synced"
            );
            self.complete.insert(serial, whole.snapshot.into());
        }
        Some(received)
    }

    /// The disk had no room for the job under way, of which so many operations were performed. Removes the snapshot's file, and
    /// returns the transfer that this ends.
    pub(super) fn job_failed(&mut self, performed: usize) -> Option<u64> {
        let UnderWay { received, created_by } = self.under_way.take()?;
        let (received, serial) = received?;
        // Another transfer may have begun since then.
        if self.incoming.take_if(|incoming| incoming.serial == serial).is_some() {
            self.has_news = false;
        }
        self.forget(serial, created_by.is_none_or(|created_by| created_by < performed));
        Some(received.transfer)
    }

    /// The serial of a complete snapshot.
    pub(super) fn serial_of(&self, snapshot: &SnapshotMeta) -> Option<u64> {
        self.serials_of(snapshot).next()
    }

    /// The serials of all complete files with the content of a snapshot, the newest first.
    pub(super) fn serials_of(&self, snapshot: &SnapshotMeta) -> impl Iterator<Item = u64> {
        let complete = self.complete.iter().rev();
        complete.filter(|(_, known)| known.same_content(snapshot)).map(|(serial, _)| *serial)
    }

    /// Removes the complete snapshots that the current one has made obsolete, and returns their serials. One of them is the one that was
    /// current before; its file may be newer, if the current one began to arrive earlier. A received snapshot may
    /// cover more than the current one, although its file is older: this node has taken its own snapshot meanwhile. The received
    /// one stays, because it is still to be installed.
    pub(super) fn take_outdated(&mut self, current: u64, before: u64) -> Vec<u64> {
        let covered = self.complete.get(&current).map_or(Index(0), |snapshot| snapshot.last.index);
        let is_outdated = |serial: &u64, snapshot: &SnapshotMeta| {
            (*serial < current || *serial == before) && *serial != current && snapshot.last.index <= covered
        };
        let outdated = self.complete.iter().filter(|(serial, snapshot)| is_outdated(serial, snapshot));
        let outdated: Vec<u64> = outdated.map(|(serial, _)| *serial).collect();
        for serial in &outdated {
            self.complete.remove(serial);
        }
        outdated
    }

    pub(super) fn check_invariants(&self) -> Checked {
        let incoming = self.incoming.as_ref().map(|incoming| incoming.serial);
        let highest = self.complete.keys().next_back().copied().max(self.planned).max(incoming);
        check(highest <= Some(self.last_serial), "the next snapshot gets a new file")?;
        let is_shared = |serial: u64| self.complete.contains_key(&serial);
        check(
            !self.planned.is_some_and(is_shared)
                && !incoming.is_some_and(|serial| is_shared(serial) || self.planned == Some(serial)),
            "a file has one writer, and a complete one has none",
        )?;
        check(!self.has_news || incoming.is_some(), "pieces wait only for the incoming snapshot")
    }
}
