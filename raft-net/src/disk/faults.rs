//! Disk faults for tests.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use raft_core::journal::DiskOp;

/// Injects disk delays and disk failures into a running node, for tests. All clones control the same faults. By
/// default, no fault is active.
///
/// # Example
/// ```
/// let faults = raft_net::Faults::default();
/// let mut config = raft_net::DiskConfig { faults: faults.clone(), ..Default::default() };
/// // Later, while the node runs:
/// faults.fail_syncs();
/// ```
#[derive(Clone, Debug, Default)]
pub struct Faults(Arc<Switches>);

#[derive(Debug, Default)]
struct Switches {
    fail_syncs: AtomicBool,
    fail_writes: AtomicBool,
    fail_creations: AtomicBool,
    no_room: AtomicBool,
    hangs: AtomicBool,
    refused: AtomicU64,
    sync_delay_us: AtomicU64,
    /// Operations so far, and the one that fails; 0 for none.
    performed: AtomicU64,
    fails_at: AtomicU64,
    is_full: AtomicBool,
    failed: AtomicU64,
    /// Those of them after which a node may go on: there was no room for a snapshot.
    harmless: AtomicU64,
    /// Operations that were tried after the first other failure. Must stay 0.
    after_failure: AtomicU64,
}

impl Faults {
    /// Makes every sync fail from now on.
    pub fn fail_syncs(&self) {
        self.0.fail_syncs.store(true, Ordering::SeqCst);
    }

    /// Makes every write and every file removal fail from now on.
    pub fn fail_writes(&self) {
        self.0.fail_writes.store(true, Ordering::SeqCst);
    }

    /// Makes every creation of a segment or snapshot file fail from now on.
    pub fn fail_creations(&self) {
        self.0.fail_creations.store(true, Ordering::SeqCst);
    }

    /// Makes the disk operation with this sequence number fail, counting from 1. The operation reports a full disk if
    /// `is_full` is set, and a generic I/O error otherwise.
    pub fn fail_at(&self, number: u64, is_full: bool) {
        self.0.is_full.store(is_full, Ordering::SeqCst);
        self.0.fails_at.store(number, Ordering::SeqCst);
    }

    /// Sets whether creating the file for an incoming snapshot fails with a full disk. Other files are not affected.
    pub fn no_room_for_snapshots(&self, is_full: bool) {
        self.0.no_room.store(is_full, Ordering::SeqCst);
    }

    /// Returns how often [`no_room_for_snapshots`](Faults::no_room_for_snapshots) has rejected an incoming snapshot.
    #[must_use]
    pub fn refusals(&self) -> u64 {
        self.0.refused.load(Ordering::SeqCst)
    }

    /// Makes the creation of the file for an incoming snapshot hang, until you call this again with `false`. Other disk
    /// operations continue.
    pub fn hang_incoming_snapshots(&self, hangs: bool) {
        self.0.hangs.store(hangs, Ordering::SeqCst);
    }

    /// Adds this delay to each sync.
    pub fn delay_syncs(&self, span: Duration) {
        self.0.sync_delay_us.store(crate::clock::micros(span), Ordering::SeqCst);
    }

    /// How many operations failed because of these faults.
    #[must_use]
    pub fn failures(&self) -> u64 {
        self.0.failed.load(Ordering::SeqCst)
    }

    /// Returns how many disk operations were attempted after the first injected failure. A correct node attempts none.
    /// A full disk while writing a snapshot does not count as such a failure.
    #[must_use]
    pub fn tried_after_failure(&self) -> u64 {
        self.0.after_failure.load(Ordering::SeqCst)
    }

    pub(super) fn before(&self, op: &DiskOp) -> io::Result<()> {
        let switches = &self.0;
        if switches.failed.load(Ordering::SeqCst) > switches.harmless.load(Ordering::SeqCst) {
            switches.after_failure.fetch_add(1, Ordering::SeqCst);
        }
        let is_incoming =
            matches!(op, DiskOp::Create { .. }) && thread::current().name() == Some(super::jobs::INCOMING);
        while is_incoming && switches.hangs.load(Ordering::SeqCst) {
            thread::sleep(Duration::from_millis(1));
        }
        if is_incoming && switches.no_room.load(Ordering::SeqCst) {
            switches.refused.fetch_add(1, Ordering::SeqCst);
            return Err(io::ErrorKind::StorageFull.into());
        }
        if switches.performed.fetch_add(1, Ordering::SeqCst) + 1 == switches.fails_at.load(Ordering::SeqCst) {
            let is_full = switches.is_full.load(Ordering::SeqCst);
            let is_of_snapshot = matches!(op, DiskOp::Create { file, .. } | DiskOp::Write { file, .. } | DiskOp::Sync { file } if file.starts_with("snapshot-"));
            switches.harmless.fetch_add(u64::from(is_full && is_of_snapshot), Ordering::SeqCst);
            switches.failed.fetch_add(1, Ordering::SeqCst);
            return Err(if is_full {
                io::ErrorKind::StorageFull.into()
            } else {
                io::Error::other("a fault of a test")
            });
        }
        let fails = match op {
            DiskOp::Sync { .. } | DiskOp::SyncDirectory => {
                let delay = switches.sync_delay_us.load(Ordering::SeqCst);
                if delay > 0 {
                    thread::sleep(Duration::from_micros(delay));
                }
                &switches.fail_syncs
            }
            DiskOp::Create { .. } => &switches.fail_creations,
            DiskOp::Write { .. } | DiskOp::Remove { .. } => &switches.fail_writes,
        };
        if fails.load(Ordering::SeqCst) {
            switches.failed.fetch_add(1, Ordering::SeqCst);
            return Err(io::Error::other("a fault of a test"));
        }
        Ok(())
    }
}
