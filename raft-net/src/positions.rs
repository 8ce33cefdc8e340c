//! The indexes that the handles of a node read without asking its event loop.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_core::Index;

#[derive(Debug, Default)]
pub(crate) struct Positions {
    /// The index of the state. It is set before any answer from that state leaves.
    pub(crate) applied: SharedIndex,
    /// The last entry of the snapshot that has last replaced the state. It is set as early.
    pub(crate) restored: SharedIndex,
}

#[derive(Debug, Default)]
pub(crate) struct SharedIndex(AtomicU64);

impl SharedIndex {
    pub(crate) fn load(&self) -> Index {
        Index(self.0.load(Ordering::Acquire))
    }

    pub(crate) fn store(&self, index: Index) {
        self.0.store(index.0, Ordering::Release);
    }
}
