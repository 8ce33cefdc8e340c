//! Disk faults for tests.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use raft_core::journal::DiskOp;

/// For tests: makes the disk of a running node slow, or makes it fail. Clones share their switches. By default there are no
/// faults.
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
    /// Makes the next sync fail.
    pub fn fail_syncs(&self) {
        self.0.fail_syncs.store(true, Ordering::SeqCst);
    }

    /// Makes the next write or removal fail.
    pub fn fail_writes(&self) {
        self.0.fail_writes.store(true, Ordering::SeqCst);
    }

    /// Makes the next creation of a segment or snapshot file fail.
    pub fn fail_creations(&self) {
        self.0.fail_creations.store(true, Ordering::SeqCst);
    }

    /// Makes the operation with this number fail, counted from 1: the disk is full, or else it has an error.
    pub fn fail_at(&self, number: u64, is_full: bool) {
        self.0.is_full.store(is_full, Ordering::SeqCst);
        self.0.fails_at.store(number, Ordering::SeqCst);
    }

    /// Sets whether the disk is full for received snapshots. Other files have room.
    pub fn no_room_for_snapshots(&self, is_full: bool) {
        self.0.no_room.store(is_full, Ordering::SeqCst);
    }

    /// How often a received snapshot had no room.
    #[must_use]
    pub fn refusals(&self) -> u64 {
        self.0.refused.load(Ordering::SeqCst)
    }

    /// Makes the creation of a file for a received snapshot hang, until this is called with `false`. Other operations go on.
    pub fn hang_incoming_snapshots(&self, hangs: bool) {
        self.0.hangs.store(hangs, Ordering::SeqCst);
    }

    /// Makes each sync take longer by this span.
    pub fn delay_syncs(&self, span: Duration) {
        self.0.sync_delay_us.store(crate::clock::micros(span), Ordering::SeqCst);
    }

    /// How many operations failed because of these faults.
    #[must_use]
    pub fn failures(&self) -> u64 {
        self.0.failed.load(Ordering::SeqCst)
    }

    /// How many operations were tried after the first failure, unless a snapshot had no room. A correct node tries none.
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
