//! Shows a walk to the [safety oracles](raft_sim_oracles::oracle), which read each message and each synced byte.
//!
//! They make an input much more expensive, so only some walks have them. A walk loses them with its first loss of data, because the
//! walk's own rules know which promises a loss excuses.
//!
//! The oracles do not see the reads or the applied commands of a walk.

use raft_core::Raft;
use raft_core::journal::DiskOp;
use raft_sim_oracles::oracle::{self, Oracles};

use super::rules::{End, Verdict};
use crate::disk::VirtualDisk;

/// The oracles, if the walk has them.
pub(super) struct Watch(pub(super) Option<Box<Oracles>>);

impl Watch {
    /// Asks the oracles about an act of a node.
    pub(super) fn ask(
        &mut self,
        node: usize,
        question: impl FnOnce(&mut Oracles) -> Result<(), oracle::Failure>,
    ) -> Verdict {
        let verdict = self.0.as_deref_mut().map_or(Ok(()), question);
        verdict.map_err(|failure| End::at(node, failure.into()))
    }

    pub(super) fn tell(&mut self, news: impl FnOnce(&mut Oracles)) {
        if let Some(oracles) = &mut self.0 {
            news(oracles);
        }
    }

    /// Compares a core with the model of the paper, after an input or a poll.
    pub(super) fn compare(&mut self, node: usize, raft: &Raft) -> Verdict {
        self.tell(|oracles| oracles.handled(node, raft));
        self.ask(node, |oracles| oracles.check_paper(node))
    }

    pub(super) fn performed(&mut self, node: usize, op: &DiskOp, disk: &VirtualDisk) -> Verdict {
        match op {
            DiskOp::Sync { file } => self.ask(node, |oracles| oracles.synced(node, file, disk)),
            DiskOp::SyncDirectory => self.ask(node, |oracles| oracles.directory_synced(node, disk)),
            DiskOp::Create { .. } | DiskOp::Write { .. } | DiskOp::Remove { .. } => Ok(()),
        }
    }
}
