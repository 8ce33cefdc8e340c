//! The host follows the configurations in the logs of its nodes.

use raft_core::{Configuration, Member};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Hooks, Host};
use crate::cluster::Cluster;
use crate::cluster::roll::Placed;
use crate::counts::Effect;
use crate::env::Env;
use crate::marks::{Mark, Situation};
use crate::rules::fact::Fact;
use crate::schedule::nodes_of;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Looks at the configurations of a node's log.
    pub(super) fn note_configurations(&mut self, node: usize) -> Result<(), Breach> {
        let commit = self.scene().commit_of(node);
        let (Cluster { nodes, members, roll, .. }, watch) = (&mut *self.cluster, &mut *self.watch);
        let Env { counts, struck, now, .. } = &mut *self.env;
        let Some(running) = nodes[node].running() else { return Ok(()) };
        let raft = running.replica.raft();
        let log = raft.configurations();
        let is_news = |latest: &Placed| latest.0 > roll.committed.0 || !is_same(latest, &roll.latest[node]);
        let Some(latest) = log.last().filter(|latest| is_news(latest)) else { return Ok(()) };
        let before = &roll.latest[node];
        let is_left = before.1.is_joint() && !latest.1.is_joint() && latest.0 > before.0;
        if is_left && raft.is_leader() && raft.id_at(before.0).is_some_and(|entry| entry.term < raft.term()) {
            counts.add(Effect::JointLeftLater);
        }
        if log[0].0 < before.0 && !log.contains(before) {
            counts.add(Effect::ConfigurationsTruncated);
            watch.marks.see(Mark::JointTruncated, before.1.is_joint());
            watch.marks.see(Mark::LevelTruncated, before.1.feature_level != latest.1.feature_level);
            watch.ended(Situation::Rollback, node);
        }
        let mut removed = 0;
        if raft.is_leader() && latest.1 != before.1 {
            // Other nodes may have to catch up now.
            *struck = (*struck).max(*now);
            let is_removed = |member: &Member| before.1.names(*member) && !latest.1.names(*member);
            let gone = members.iter().enumerate().filter(|(_, member)| is_removed(member));
            removed = gone.fold(0, |mask, (other, _)| mask | 1 << other);
        }
        let is_other = latest != before;
        if is_other {
            watch.overlaps.cancel(Situation::Rollback, node);
            watch.overlaps.begin(Situation::Rollback, node);
        }
        let is_new_joint = raft.is_leader()
            && is_other
            && latest.1.is_joint()
            && raft.id_at(latest.0).is_some_and(|entry| entry.term == raft.term());
        roll.note(node, members, log, commit);
        for (other, member) in members.iter().enumerate() {
            if roll.committed.1.names(*member) && watch.overlaps.has(Situation::Renewal, other) {
                watch.ended(Situation::Renewal, other);
            }
        }
        nodes_of(removed).for_each(|member| self.note(Fact::Removed { node, member }));
        if is_other {
            self.cluster.oracles.keeps_only(self.cluster.members[node], &self.cluster.roll.latest[node].1);
            self.record_members(node);
            if self.cluster.nodes[node].running().is_some_and(|running| running.leads) {
                self.cue(Cue::Configured { leader: node })?;
            }
        }
        if is_new_joint {
            self.check(Fact::Joint { node })?;
            self.note_quorum();
        }
        Ok(())
    }

    /// A process begins with the configurations that its disk kept.
    pub(super) fn note_restored(&mut self, node: usize) {
        self.update_view(node);
        let Some(running) = self.cluster.nodes[node].running() else { return };
        let commit = self.scene().commit_of(node);
        let (members, roll, counts) = (&self.cluster.members, &mut self.cluster.roll, &mut self.env.counts);
        let (known, me) = (running.replica.raft().configuration(), members[node]);
        if known.is_voter(me) && !roll.live().any(|live| live.names(me)) {
            counts.add(Effect::BackAfterRemoval);
        }
        roll.note(node, members, running.replica.raft().configurations(), commit);
    }
}

/// Addresses are slow to compare, and here they follow from the members.
fn is_same((index, one): &Placed, (other_index, other): &Placed) -> bool {
    let Configuration { voters, outgoing, learners, addresses, epoch, feature_level } = one;
    (index, epoch, feature_level, addresses.len())
        == (other_index, &other.epoch, &other.feature_level, other.addresses.len())
        && (voters, outgoing, learners) == (&other.voters, &other.outgoing, &other.learners)
}
