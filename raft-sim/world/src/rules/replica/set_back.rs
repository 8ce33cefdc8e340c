//! A node whose disk was set back asks the others before it goes on, if its disk remembers that members use the rollback check.

use raft_core::Nonce;
use raft_core::message::Message;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The rollback checks that are due.
#[derive(Clone, Debug, Default)]
pub(crate) struct RollbackChecks {
    /// Its disk remembers that a member has used the rollback check, and its process has asked nobody yet.
    must_ask: ByNode<bool>,
}

impl RollbackChecks {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Recovered { node, restored } => {
                let is_used = restored.knowledge().heard.iter().any(|(_, heard)| heard.nonce != Nonce(0));
                // A sole voter needs nobody.
                self.must_ask[node] =
                    is_used && !restored.configuration().voters.iter().eq([scene.cluster.members[node]]);
            }
            Fact::SentAfterRollback { node, message } => self.check_asked(node, message)?,
            _ => {}
        }
        Ok(())
    }

    /// A node on an old copy of its disk sends a message. Anything but the rollback check shows that it goes on.
    fn check_asked(&mut self, node: usize, message: &Message) -> Result<(), Breach> {
        self.must_ask[node] &= !matches!(message, Message::Recall(_));
        if !self.must_ask[node] || matches!(message, Message::RecallAnswer(_) | Message::StateDigest(_)) {
            return Ok(());
        }
        let what =
            format!("the disk of n{} was rolled back, and it goes on without having asked anybody", node + 1);
        Err(Breach::new(FailureKind::Invariant, "set-back", what))
    }
}
