//! What an operator can ask of a node: another leader, other members, another version.

use raft_core::{
    ChangeId, ChangeOutcome, Configuration, FeatureLevel, Limit, Member, MemberSet, MembershipRefused,
    NodeId, Refused, Target,
};
use raft_sim_oracles::failure::Breach;

use super::records::decided;
use super::{Cue, Hooks, Host};
use crate::cluster::changes::UnderWay;
use crate::cluster::versions::EARLIER;
use crate::counts::{Effect, Tally};
use crate::marks::{Mark, Situation};
use crate::rules::fact::Fact;
use crate::schedule::nodes_of;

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
            self.note_handover(leader);
        }
        Some(answer)
    }

    /// Asks a leader to give its leadership up, whether or not another one is elected in time. Returns whether it does.
    pub(in crate::replicas) fn step_down(&mut self, leader: usize) -> bool {
        let now = self.scene().reading(leader);
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return false };
        let answer = running.replica.step_down(now);
        self.env.trace(Some(leader), "step down", || decided(&answer));
        match &answer {
            Ok(()) => {
                self.env.counts.add(Effect::StepDownsAsked);
                self.note_handover(leader);
                self.note(Fact::StepsDown { node: leader });
                self.excuse_office(leader);
            }
            Err(why) => self.note_refusal(why),
        }
        answer.is_ok()
    }

    /// A leader accepted a transfer.
    fn note_handover(&mut self, node: usize) {
        self.update_view(node);
        self.note(Fact::HandsOver { node });
    }

    /// Tells a node that its leader is gone, unless it is paused.
    pub(in crate::replicas) fn tell_leader_gone(&mut self, node: usize, gone: Member) -> Result<(), Breach> {
        let (now, is_paused) =
            (self.scene().reading(node), self.env.now < self.env.machines[node].condition.paused_until);
        let Some(running) = self.cluster.nodes[node].running_mut().filter(|_| !is_paused) else {
            return Ok(());
        };
        running.replica.handle_leader_gone(now, gone);
        self.note(Fact::ToldLeaderGone { node });
        self.env.counts.add(Effect::LeadersReportedGone);
        self.drain(node)
    }

    /// Asks a leader for other members, on this order of the operator. Returns false if no leader can ever accept them.
    pub(in crate::replicas) fn change_membership(
        &mut self,
        leader: usize,
        order: u32,
        target: &Target,
    ) -> Result<bool, Breach> {
        let (now, is_forced) = (self.scene().reading(leader), target.is_forced);
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return Ok(true) };
        let answer = running.replica.change_membership(now, target.clone());
        self.env.trace(Some(leader), "change of members", || {
            let names =
                |set: &MemberSet| set.iter().map(|member| member.to_string()).collect::<Vec<_>>().join(" ");
            let (voters, learners) = (names(&target.voters), names(&target.learners));
            format!("voters {voters}, learners {learners}: {}", decided(&answer))
        });
        match answer {
            Ok(id) => {
                self.env.counts.add(Effect::ChangesBegun);
                self.note_change(order, leader, id, &Configuration::of_voters(&target.voters), is_forced);
            }
            // Each node may be named twice: with its old disk, and with a new one.
            Err(Refused::Membership(MembershipRefused::TooLarge))
                if self.env.deployment.may_overfill(2 * self.cluster.nodes.len() as u64) =>
            {
                return Ok(false);
            }
            Err(why) => {
                self.check(Fact::ChangeRefused { node: leader, why: &why, is_forced })?;
                self.note_refusal(&why);
            }
        }
        Ok(true)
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
        self.env.trace(Some(leader), "feature level", || format!("to {to}: {}", decided(&answer)));
        match &answer {
            Ok(id) => {
                self.env.counts.add(if to == EARLIER { Effect::LevelsLowered } else { Effect::LevelsRaised });
                self.note_change(order, leader, *id, &present, false);
                self.cluster.versions.is_raised |= to > EARLIER;
                self.check(Fact::LevelAccepted { node: leader, present: &present, to })?;
            }
            Err(Refused::Membership(MembershipRefused::OldVersion(_))) => {
                self.env.counts.add(Effect::LevelsRefused)
            }
            Err(why) => self.note_refusal(why),
        }
        Ok(answer.is_ok())
    }

    /// Asks a leader to cancel a change, unless it is paused.
    pub(in crate::replicas) fn cancel_change(&mut self, leader: usize, id: ChangeId) -> Result<(), Breach> {
        let now = self.scene().reading(leader);
        let is_paused = self.env.now < self.env.machines[leader].condition.paused_until;
        let Some(running) = self.cluster.nodes[leader].running_mut().filter(|_| !is_paused) else {
            return Ok(());
        };
        let answer = running.replica.cancel_change(now, id);
        self.env.trace(Some(leader), "cancel the change", || decided(&answer));
        if let Err(why) = answer {
            self.note_refusal(&why);
        }
        self.drain(leader)
    }

    /// The next process of a node has this version.
    pub(in crate::replicas) fn install_version(&mut self, node: usize, version: FeatureLevel) {
        self.env.trace(Some(node), "version", || format!("knows {version} now"));
        self.cluster.versions.install(node, version);
        let all = self.env.all();
        if [0, all].contains(&(self.cluster.versions.newer & all)) {
            self.watch.ended(Situation::Versions, 0);
        } else {
            self.watch.overlaps.begin(Situation::Versions, 0);
        }
    }

    /// A leader accepted a change that leads to these voters.
    fn note_change(&mut self, fault: u32, leader: usize, id: ChangeId, to: &Configuration, is_forced: bool) {
        let to = Configuration::of_voters(&to.voters);
        let term = self.cluster.nodes[leader].running().map(|running| running.replica.raft().term());
        let is_at_old_leader = term < Some(self.cluster.oracles.committing_term());
        self.env.counts.tally_many(Tally::ChangesAtOldLeaders, is_at_old_leader.into());
        self.cluster.changes.under_way.push(UnderWay { fault, leader, id, to, is_forced, is_at_old_leader });
        self.watch.overlaps.begin(Situation::Change, leader);
    }

    /// Counts a refusal by its reason.
    pub(in crate::replicas) fn note_refusal(&mut self, why: &Refused) {
        let effect = match why {
            Refused::Membership(MembershipRefused::UnderWay) => Effect::ChangesRefusedUnderWay,
            Refused::Membership(MembershipRefused::NotReady) => Effect::ChangesRefusedNotReady,
            Refused::Membership(MembershipRefused::NoQuorum) => Effect::ChangesRefusedNoQuorum,
            Refused::Membership(MembershipRefused::TooLate) => Effect::CancelsRefused,
            Refused::Busy(Limit::Handover) => Effect::ChangesRefusedHandover,
            Refused::NoSuccessor => Effect::HandoversRefused,
            // The host learns of a new role with the next action.
            Refused::NotLeader(_) | Refused::Stopped => Effect::OperationsAtNoLeader,
            Refused::Membership(
                MembershipRefused::NoVoters
                | MembershipRefused::Twice(_)
                | MembershipRefused::TooLarge
                | MembershipRefused::OldVersion(_),
            )
            | Refused::Busy(_)
            | Refused::TooLarge { .. }
            | Refused::TimedOut
            | Refused::LeaderChanged
            | Refused::Snapshot(_)
            | Refused::Leads
            | Refused::SoleVoter
            | Refused::FeatureLevel(_)
            | Refused::Unencodable => {
                self.env.note_violation(None, || format!("an operation was refused: {why}"));
                return;
            }
        };
        self.env.counts.add(effect);
    }

    /// A leader ended a change. Each accepted change ends once.
    pub(super) fn change_ended(
        &mut self,
        node: usize,
        id: ChangeId,
        outcome: ChangeOutcome,
    ) -> Result<(), Breach> {
        self.env.trace(Some(node), "change ended", || outcome.to_string());
        let members = self.cluster.members_of(self.env.all());
        let abstains = |node: usize| self.scene().view(node).is_some_and(|view| view.abstains);
        let has_abstainer = nodes_of(members).any(abstains);
        self.watch.marks.see(Mark::AbstainerInChange, has_abstainer);
        self.check(Fact::ChangeEnded { node, id, outcome })?;
        let place =
            self.cluster.changes.place_of(node, id).expect("a rule has just checked that it is under way");
        let change = self.cluster.changes.under_way.remove(place);
        if outcome == ChangeOutcome::Done {
            self.watch.ended(Situation::Change, node);
        }
        self.watch.overlaps.cancel(Situation::Change, node);
        self.env.struck = self.env.struck.max(self.env.now);
        self.env.counts.add(match outcome {
            ChangeOutcome::Done => Effect::ChangesDone,
            ChangeOutcome::Cancelled => Effect::ChangesCancelled,
            ChangeOutcome::TimedOut => Effect::ChangesTimedOut,
            ChangeOutcome::LeaderChanged => Effect::ChangesCutOff,
        });
        self.cue(Cue::ChangeEnded { order: change.fault, outcome })
    }
}
