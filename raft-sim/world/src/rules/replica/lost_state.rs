//! A state that its host has declared damaged is not used: no client hears of it, and no snapshot keeps it.

use raft_core::replica::Outcome;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;

/// The processes that wait for another state.
#[derive(Clone, Debug, Default)]
pub(crate) struct LostStates {
    is_lost: ByNode<bool>,
}

impl LostStates {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        match fact {
            Fact::StateLost { node, refusal: None } => self.is_lost[node] = true,
            Fact::Started { node, .. } | Fact::Restored { node, was_lost: true, .. } => {
                self.is_lost[node] = false
            }
            Fact::Replied { node, outcome: Outcome::Done(_) | Outcome::Answer(..), .. } => {
                self.check(node, "answers a client")?
            }
            Fact::SnapshotBegun { node, .. } => self.check(node, "begins a snapshot")?,
            // The leader's snapshot may have come first, and end at the same entry.
            Fact::SnapshotReplaced { node, before }
                if scene.raft(node).is_some_and(|raft| raft.snapshot_last() != before) =>
            {
                self.check(node, "goes on with a snapshot of its own")?
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn is_lost(&self, node: usize) -> bool {
        self.is_lost[node]
    }

    #[inline]
    fn check(&self, node: usize, does: &str) -> Result<(), Breach> {
        if !self.is_lost[node] {
            return Ok(());
        }
        let what = format!("n{} {does}, and its host has said that its state is damaged", node + 1);
        Err(Breach::new(FailureKind::Invariant, "damaged-state", what))
    }
}
