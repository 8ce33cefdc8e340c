//! Shows a walk to the [safety oracles](raft_sim_oracles::oracle), which read each message and each synced byte.
//!
//! They make an input much more expensive, so only some walks have them. A walk loses them with its first rollback or restore, because
//! the walk's own rules know which promises those excuse.

use super::host::{Cluster, Machine};
use super::inputs::Input;
use super::ledger::{Balance, Receipt};
use std::collections::BTreeSet;

use raft_core::Raft;
use raft_core::journal::DiskOp;
use raft_core::replica::erased::Erased;
use raft_core::replica::{Outcome, Ticket, Worked};
use raft_sim_oracles::oracle::{self, Oracles};

use super::rules::{End, Verdict};
use crate::disk::VirtualDisk;

/// The oracles, if the walk has them.
pub(super) struct Watch(pub(super) Option<Box<Oracles>>);

impl Cluster<'_> {
    /// The cluster is at rest. A quorum has each committed entry on its disks, and no directory has a file that no record refers to.
    pub(super) fn survey_disks(&mut self) -> Verdict {
        if !self.rules.is_whole() {
            return Ok(());
        }
        self.oracles.ask(0, |oracles| oracles.survey())?;
        for (node, Machine { disk, .. }) in self.nodes.iter().enumerate() {
            self.oracles.ask(node, |oracles| oracles.finish_node(node, disk))?;
            if self.rules.members().names(self.nodes[node].member)
                && !self.world.inputs.has(node, Input::is_job)
            {
                self.oracles
                    .ask(node, |oracles| oracles.files_removed(node, disk, None, &BTreeSet::new()))?;
            }
        }
        Ok(())
    }
}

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

    /// A single request has ended.
    pub(super) fn replied(
        &mut self,
        node: usize,
        ticket: Ticket,
        outcome: &Outcome<Receipt, Balance>,
    ) -> Verdict {
        if let Outcome::Answer(_, basis) = outcome {
            return self.ask(node, |oracles| oracles.read_answered(node, ticket, *basis));
        }
        self.tell(|oracles| oracles.read_ended(node, ticket));
        Ok(())
    }

    /// Tells the model of the session table which entries a state machine has applied, and not skipped.
    pub(super) fn worked(&mut self, worked: &Worked<Erased>) {
        let applied = worked.entries().filter(|(_, is_skipped)| !is_skipped);
        self.tell(|oracles| applied.for_each(|(index, _)| oracles.responded(index)));
    }

    pub(super) fn performed(&mut self, node: usize, op: &DiskOp, disk: &VirtualDisk) -> Verdict {
        match op {
            DiskOp::Sync { file } => self.ask(node, |oracles| oracles.synced(node, file, disk)),
            DiskOp::SyncDirectory => self.ask(node, |oracles| oracles.directory_synced(node, disk)),
            DiskOp::Create { .. } | DiskOp::Write { .. } | DiskOp::Remove { .. } => Ok(()),
        }
    }
}
