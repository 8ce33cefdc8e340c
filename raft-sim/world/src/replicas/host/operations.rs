//! What an operator can ask of a node: another leader, other members, another version.

use raft_core::{ChangeId, ChangeOutcome, Configuration, FeatureLevel, Member, NodeId, Refused, Target};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Hooks, Host, Order};
use crate::cluster::changes::UnderWay;
use crate::cluster::versions::EARLIER;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Asks a leader to hand over. None if it does not run.
    pub(in crate::replicas) fn transfer_leadership(
        &mut self,
        leader: usize,
        to: Option<NodeId>,
    ) -> Option<Result<(), Refused>> {
        let now = self.scene().reading(leader);
        let answer = self.cluster.nodes[leader].running_mut()?.replica.transfer_leadership(now, to);
        if answer.is_ok() {
            self.note(Fact::HandsOver { node: leader });
        }
        Some(answer)
    }

    /// Asks a leader to give its leadership up, whether or not another one is elected in time. Returns whether it does.
    pub(in crate::replicas) fn step_down(&mut self, leader: usize) -> bool {
        let now = self.scene().reading(leader);
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return false };
        let answer = running.replica.step_down(now);
        self.note(Fact::Ordered { node: leader, order: Order::StepDown, refusal: answer.as_ref().err() });
        if answer.is_ok() {
            self.note(Fact::HandsOver { node: leader });
            self.excuse_office(leader);
        }
        answer.is_ok()
    }

    /// Tells a node that its leader is gone, unless it is paused.
    pub(in crate::replicas) fn tell_leader_gone(&mut self, node: usize, gone: Member) -> Result<(), Breach> {
        let (now, is_paused) = (self.scene().reading(node), self.env.is_paused(node));
        let Some(running) = self.cluster.nodes[node].running_mut().filter(|_| !is_paused) else {
            return Ok(());
        };
        running.replica.handle_leader_gone(now, gone);
        self.note(Fact::ToldLeaderGone { node });
        self.drain(node)
    }

    /// Asks a leader for other members, on this order of the operator. Returns false if no leader can ever accept them.
    pub(in crate::replicas) fn change_membership(
        &mut self,
        leader: usize,
        order: u32,
        target: &Target,
    ) -> Result<bool, Breach> {
        let now = self.scene().reading(leader);
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return Ok(true) };
        let answer = running.replica.change_membership(now, target.clone());
        let refusal = answer.as_ref().err();
        self.tell(Fact::Ordered { node: leader, order: Order::Members(target), refusal })?;
        if let Ok(id) = answer {
            self.begin_change(order, leader, id, &Configuration::of_voters(&target.voters));
        }
        Ok(!answer.is_err_and(|why| self.scene().is_overfilled(&why)))
    }

    /// Asks a leader for another feature level, on this order of the operator. Returns whether it has accepted.
    pub(in crate::replicas) fn change_feature_level(
        &mut self,
        leader: usize,
        order: u32,
        to: FeatureLevel,
    ) -> Result<bool, Breach> {
        let now = self.scene().reading(leader);
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return Ok(false) };
        let present = running.replica.raft().configuration().clone();
        let answer = running.replica.change_feature_level(now, to);
        self.tell(Fact::Ordered { node: leader, order: Order::Level(to), refusal: answer.as_ref().err() })?;
        if let Ok(id) = answer {
            self.begin_change(order, leader, id, &present);
            self.cluster.versions.is_raised |= to > EARLIER;
        }
        Ok(answer.is_ok())
    }

    /// Asks a leader to cancel a change, unless it is paused.
    pub(in crate::replicas) fn cancel_change(&mut self, leader: usize, id: ChangeId) -> Result<(), Breach> {
        let now = self.scene().reading(leader);
        let is_paused = self.env.is_paused(leader);
        let Some(running) = self.cluster.nodes[leader].running_mut().filter(|_| !is_paused) else {
            return Ok(());
        };
        let answer = running.replica.cancel_change(now, id);
        self.tell(Fact::Ordered { node: leader, order: Order::Cancel, refusal: answer.as_ref().err() })?;
        self.drain(leader)
    }

    /// The next process of a node has this version.
    pub(in crate::replicas) fn install_version(&mut self, node: usize, version: FeatureLevel) {
        self.cluster.versions.install(node, version);
        self.note(Fact::VersionInstalled { node, version });
    }

    /// A leader accepted a change that leads to these voters.
    fn begin_change(&mut self, fault: u32, leader: usize, id: ChangeId, to: &Configuration) {
        let to = Configuration::of_voters(&to.voters);
        self.cluster.changes.under_way.push(UnderWay { fault, leader, id, to });
    }

    /// A leader ended a change. Each accepted change ends once.
    pub(super) fn change_ended(
        &mut self,
        node: usize,
        id: ChangeId,
        outcome: ChangeOutcome,
    ) -> Result<(), Breach> {
        self.tell(Fact::ChangeEnded { node, outcome })?;
        let change =
            self.cluster.changes.end(node, id).expect("a replica ends only a change that it has accepted");
        self.env.struck = self.env.struck.max(self.env.now);
        self.cue(Cue::ChangeEnded { order: change.fault, outcome })
    }
}
