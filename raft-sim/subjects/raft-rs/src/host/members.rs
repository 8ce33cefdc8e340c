//! Changes of members: one node at a time, or all at once through a joint configuration.

use raft_0_7::eraftpb::ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
use raft_0_7::eraftpb::{ConfChangeSingle, ConfChangeV2, ConfState};
use raft_sim::subject::{Fact, Io};

use super::Host;
use crate::Version;

impl Host<'_> {
    /// Proposes the next step towards these members. raft-rs leaves a joint configuration by itself.
    pub(super) fn change_members(&mut self, voters: &[u64], learners: &[u64]) {
        let now = self.storage.borrow().members.clone();
        // In 0.4.0 a node must be a learner from its start, or it refuses each snapshot.
        let learners = if self.variant.version >= Version::V0_6 { learners } else { &[] };

        let new_voters = voters.iter().filter(|id| !now.voters.contains(id)).map(|id| (AddNode, *id));
        let new_learners = learners.iter().filter(|id| !now.learners.contains(id));
        let new_learners = new_learners.map(|id| (AddLearnerNode, *id));
        let gone = now
            .voters
            .iter()
            .chain(&now.learners)
            .filter(|id| !voters.contains(id) && !learners.contains(id));
        let steps = new_voters.chain(new_learners).chain(gone.map(|id| (RemoveNode, *id)));
        let changes: Vec<_> = steps
            .take(if self.is_joint_allowed { usize::MAX } else { 1 })
            .map(|(change_type, node_id)| ConfChangeSingle {
                change_type,
                node_id,
                ..ConfChangeSingle::default()
            })
            .collect();
        if now.voters_outgoing.is_empty() && !changes.is_empty() {
            self.node
                .propose_conf_change(&ConfChangeV2 { changes: changes.into(), ..ConfChangeV2::default() });
        }
    }
}

pub(super) fn report(io: &mut Io<'_>, members: &ConfState) {
    let ConfState { voters, voters_outgoing: outgoing, learners, .. } = members;
    io.report(Fact::Members { voters, outgoing, learners });
}
