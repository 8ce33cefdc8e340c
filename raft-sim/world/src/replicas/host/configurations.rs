//! The host follows the configurations in the logs of its nodes.

use raft_core::{Configuration, Member};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Hooks, Host};
use crate::cluster::roll::Placed;
use crate::schedule::nodes_of;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Looks at the configurations of a node's log.
    pub(super) fn follow_configurations(&mut self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running() else { return Ok(()) };
        let (raft, roll) = (running.replica.raft(), &self.cluster.roll);
        let (log, before) = (raft.configurations(), &roll.latest[node]);
        let is_news = |latest: &&Placed| latest.0 > roll.committed.0 || !is_same(latest, before);
        let Some(latest) = log.last().filter(is_news) else { return Ok(()) };
        let mut removed = 0;
        if raft.is_leader() && latest.1 != before.1 {
            // Other nodes may have to catch up now.
            self.env.struck = self.env.struck.max(self.env.now);
            let is_removed = |member: &Member| before.1.names(*member) && !latest.1.names(*member);
            let gone = self.cluster.members.iter().enumerate().filter(|(_, member)| is_removed(member));
            removed = gone.fold(0, |mask, (other, _)| mask | 1 << other);
        }
        let (is_other, leads) = (latest != before, running.leads);
        let is_new_joint = raft.is_leader()
            && is_other
            && latest.1.is_joint()
            && raft.id_at(latest.0).is_some_and(|entry| entry.term == raft.term());
        if is_other {
            self.tell(Fact::Configures { node })?;
        }
        self.read_configurations(node);
        nodes_of(removed).for_each(|member| self.note(Fact::Removed { node, member }));
        self.tell(Fact::Configured { node, is_other })?;
        if is_other && leads {
            self.cue(Cue::Configured { leader: node })?;
        }
        if is_new_joint { self.tell(Fact::Joint { node }) } else { Ok(()) }
    }

    /// Takes the configurations of a node's log as they are now.
    pub(super) fn read_configurations(&mut self, node: usize) {
        let commit = self.scene().commit_of(node);
        if let Some(running) = self.cluster.nodes[node].running() {
            let log = running.replica.raft().configurations();
            self.cluster.roll.note(node, &self.cluster.members, log, commit);
        }
    }
}

/// Addresses are slow to compare, and here they follow from the members.
fn is_same((index, one): &Placed, (other_index, other): &Placed) -> bool {
    let Configuration { voters, outgoing, learners, addresses, epoch, feature_level } = one;
    (index, epoch, feature_level, addresses.len())
        == (other_index, &other.epoch, &other.feature_level, other.addresses.len())
        && (voters, outgoing, learners) == (&other.voters, &other.outgoing, &other.learners)
}
