//! Commands that are under way together, and still take effect in their order.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Commands for [`Node::propose_next`](crate::Node::propose_next). It serves raft-kv, and is no part of the API.
///
/// The commands enter the log in their order, until one is refused. After a command that had no effect, no later one has any.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Sequence(Arc<Mutex<raft_node::Sequence>>);

impl Sequence {
    pub(crate) fn state(&self) -> MutexGuard<'_, raft_node::Sequence> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
