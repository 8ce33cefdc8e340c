//! What 0.7.0 does not share with 0.6.0.

#[path = "since_0_6.rs"]
#[allow(clippy::duplicate_mod, reason = "one source, compiled against two versions")]
mod shared;

use raft::eraftpb::{Entry, Snapshot};
use raft::{GetEntriesContext, RaftState, RawNode, Result};
use raft_0_7 as raft;

use super::Reader;
pub(super) use shared::Adapter;

/// This version chooses the index itself.
fn request_snapshot(node: &mut RawNode<Reader>, _applied: u64) -> Result<()> {
    node.request_snapshot()
}

impl raft::Storage for Reader {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(shared::initial_state(self))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        shared::entries(self, low..high, max.into())
    }

    fn term(&self, index: u64) -> Result<u64> {
        shared::term(self, index)
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.0.borrow().base.0 + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.0.borrow().last())
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> Result<Snapshot> {
        shared::snapshot(self, request_index)
    }
}
