//! Keeps the responses of sessions within their limit of bytes.
//!
//! The length of a response depends on the release of the user's program that applies its command, and two members may apply one entry
//! with different releases. So no member decides by that length. The leader closes the sessions that are too many, with entries like any
//! other, and the table is above its limit until those are applied.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::command::ReplicaCommand;
use super::{Replica, SessionId, StateMachine};
use crate::types::{Index, LogId};

/// The sessions that are to be closed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Expiry {
    /// The least recently used one is the last.
    excess: Vec<SessionId>,
    /// The last entry with which this node has closed one.
    proposed: LogId,
}

impl Expiry {
    pub(super) fn is_due(&self) -> bool {
        !self.excess.is_empty()
    }
}

impl<S: StateMachine> Replica<S> {
    /// The applied table has these sessions above its limit. They count only if no entry that closes sessions for that reason can be
    /// waiting: none of this node, and none of an earlier leader.
    #[inline]
    pub(super) fn note_excess(&mut self, excess: Vec<SessionId>) {
        if excess.is_empty() {
            return self.expiry.excess.clear();
        }
        let settled = self.expiry.proposed.max(LogId { term: self.raft.term(), index: Index(0) });
        let counts = !self.is_damaged && self.raft.id_at(self.applied) >= Some(settled);
        self.expiry.excess = if counts { excess } else { Vec::new() };
    }

    /// Closes as many of them as the log takes now. Returns whether it took one.
    #[cold]
    pub(super) fn close_excess(&mut self) -> bool {
        if !self.raft.is_leader() {
            self.expiry.excess.clear();
        }
        let before = self.expiry.proposed;
        while let Some(&session) = self.expiry.excess.last() {
            let close = self.encode(&ReplicaCommand::Close { session, origin: None });
            let Ok(id) = close.and_then(|close| self.propose_to_core(self.reading, close)) else { break };
            self.expiry.excess.pop();
            self.expiry.proposed = id;
        }
        self.expiry.proposed != before
    }
}
