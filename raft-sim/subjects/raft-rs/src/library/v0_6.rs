//! What 0.6.0 does not share with 0.7.0.

#[path = "since_0_6.rs"]
mod shared;

use raft::eraftpb::{Entry, Snapshot};
use raft::{RaftState, RawNode, Result};
use raft_0_6 as raft;

use super::Reader;
pub(super) use shared::Adapter;

/// The documentation allows any index. The host asks for a state that is not older than its own.
fn request_snapshot(node: &mut RawNode<Reader>, applied: u64) -> Result<()> {
    node.request_snapshot(applied)
}

impl raft::Storage for Reader {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(shared::initial_state(self))
    }

    fn entries(&self, low: u64, high: u64, max: impl Into<Option<u64>>) -> Result<Vec<Entry>> {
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

    fn snapshot(&self, request_index: u64) -> Result<Snapshot> {
        shared::snapshot(self, request_index)
    }
}
