//! The operator of the cluster asks for other members and for other leaders, and has wiped nodes replaced.
//!
//! It does what a program does that manages a cluster: it asks the node that leads. If no node leads, or if the leader refuses, or
//! if a change ends without success, the operator asks again after a while, until its patience ends. It knows only what
//! the nodes tell it: not whose disks are damaged, and not that a node that says that it leads was replaced.

use raft_core::message::{Envelope, VoteDecision};
use raft_core::{
    ChangeId, ChangeOutcome, Configuration, FeatureLevel, Limit, Member, MemberSet, MembershipRefused,
    NodeId, Refused, Term,
};

use super::lost_quorum::REGROWTH;
use super::records::decided;
use super::{ABSENT, Host, address_of};
use crate::cluster::changes::UnderWay;
use crate::counts::{Effect, Tally};
use crate::env::{Crash, Event};
use crate::failure::Breach;
use crate::marks::{Mark, Situation};
use crate::rules::fact::Fact;
use crate::schedule::{Change, Shape, Target, nodes_of};

/// The operator asks again after an election timeout divided by this.
const AGAIN: u64 = 4;
/// One change in this many is forced: the leader does not refuse it because too few of the new voters were heard.
const FORCED: u64 = 8;
/// The operator tries for this many election timeouts to have a wiped node replaced.
const RENEWAL_TIMEOUTS: u64 = 20;

/// A leader is cut off for this many election timeouts: the others need up to two until they campaign.
const CUT_OFF_TIMEOUTS: u64 = 4;

/// What the operator wants, until it has it.
#[derive(Clone, Copy, Debug)]
struct Order {
    /// The operation of the schedule.
    fault: u32,
    goal: Goal,
    /// When its patience ends.
    until: u64,
}

#[derive(Clone, Copy, Debug)]
enum Goal {
    /// Other members. Which ones depends on the configuration.
    Change(Change),
    /// These voters and learners, as bits.
    Members(u16, u16),
    /// The members that there are. A node that lost its disk replaces its earlier incarnation.
    Renewal,
    /// Another leader: this node, or the best one.
    Leader(Option<u8>),
    /// The leader gives its leadership up.
    StepDown,
    /// A version that knows this feature level on all nodes, and the level.
    Version(FeatureLevel),
}

/// The operator's open orders.
#[derive(Clone, Debug, Default)]
pub(crate) struct Operator {
    orders: Vec<Order>,

    /// The operations whose first leader is to be cut off.
    to_cut_off: Vec<u32>,
    /// The last successor that a leader asked to campaign, and the term of that leader.
    successor: Option<(Member, Term)>,
}

impl Operator {
    /// A leader asks its successor to campaign.
    pub(super) fn note_successor(&mut self, envelope: &Envelope) {
        self.successor = Some((envelope.to, envelope.message.term()));
    }

    /// Whether this new leader was asked to succeed the last one.
    pub(super) fn is_successor(&self, leader: Member, term: Term) -> bool {
        self.successor.is_some_and(|(to, before)| to == leader && before.0 + 1 == term.0)
    }

    /// Whether the operator does not have yet what this order is for.
    pub(super) fn wants(&self, fault: u32) -> bool {
        self.orders.iter().any(|order| order.fault == fault)
    }
}

/// The first node of a mask, counted from a node on.
fn first_of(mask: u16, from: u8) -> u16 {
    let from = u32::from(from) % 16;
    let turned = mask.rotate_right(from);
    if turned == 0 { 0 } else { (1u16 << turned.trailing_zeros()).rotate_left(from) }
}

/// The voters and learners after a change, in a cluster of these nodes.
fn members_after(change: Change, (voters, learners): (u16, u16), leader: u16, all: u16) -> (u16, u16) {
    let spares = all & !voters & !learners;
    let after = match change {
        Change::To { voters, learners } => (voters & all, learners & all & !voters),
        Change::AddVoter(node) => {
            let new = first_of(all & !voters, node);
            (voters | new, learners & !new)
        }
        Change::AddLearner(node) => (voters, learners | first_of(spares, node)),
        Change::Remove(node) => {
            let old = first_of(voters | learners, node);
            (voters & !old, learners & !old)
        }
        Change::Replace(node) => {
            let (old, new) = (first_of(voters, node), first_of(all & !voters, node));
            if new == 0 { (voters, learners) } else { (voters & !old | new, learners & !new) }
        }
        Change::Demote(node) => {
            let old = first_of(voters, node);
            (voters & !old, learners | old)
        }
        Change::RemoveLeader => (voters & !leader, learners),
    };
    // A cluster keeps a voter.
    if after.0 == 0 { (voters, learners) } else { after }
}

impl Host<'_, '_> {
    /// The operator wants other members.
    pub(super) fn order_change(&mut self, fault: u32, change: Change, until: u64) -> Result<(), Breach> {
        self.order(Order { fault, goal: Goal::Change(change), until })
    }

    /// The operator wants other members, and the leader that accepts this is cut off at once. In half of the cases, a node loses its disk
    /// before, and the change replaces it.
    pub(super) fn cut_off_change(&mut self, fault: u32, change: Change, until: u64) -> Result<(), Breach> {
        let Some(leader) = self.cluster.leader() else { return Ok(()) };
        let other = (leader + 1) % self.cluster.nodes.len();
        let is_wanted = self.env.choices.below(self.faults.operator_stream, 2) == 1;
        let is_lost = is_wanted && self.wipe(Target::Nodes(1 << other), 1)?;
        self.faults.operator.to_cut_off.push(fault);
        if is_lost { self.order_renewal(fault, until) } else { self.order_change(fault, change, until) }
    }

    /// Cuts a leader off with the first configuration of a change, which its successor will remove. In half of the cases, it is also
    /// asked to hand over.
    fn cut_off(&mut self, fault: u32, leader: usize) {
        self.faults.operator.to_cut_off.retain(|other| *other != fault);
        if self.env.choices.below(self.faults.operator_stream, 2) == 1 {
            self.ask_for_leader(leader, None);
        }
        self.env.network.cut(fault, Shape::Leader, self.env.apart(&[leader]), u32::MAX);
        let span = CUT_OFF_TIMEOUTS * self.env.setup.settings.election_timeout;
        self.env.struck = self.env.struck.max(self.env.now + span);
        self.env.plan(self.env.now + span, Event::FaultEnds { fault });
    }

    /// A member is shut down, and the operator wants it removed before it comes back.
    pub(super) fn retire(&mut self, fault: u32, from: u8, until: u64) -> Result<(), Breach> {
        let leader = self.cluster.leader().map_or(0, |leader| 1 << leader);
        let others = self.cluster.members_of(self.env.all()) & !leader;
        let retired = nodes_of(first_of(others, from)).next();
        // The others must be able to remove it.
        let Some(node) = retired.filter(|node| self.scene().may_strike(*node, VoteDecision::Refused)) else {
            return Ok(());
        };
        self.crash(node, Crash::Kill { down: Some(until - self.env.now) })?;
        self.order_change(fault, Change::Remove(node as u8), until)
    }

    /// The operator wants the nodes that lost their disks to be members again.
    pub(super) fn order_renewal(&mut self, fault: u32, until: u64) -> Result<(), Breach> {
        let until = until + RENEWAL_TIMEOUTS * self.env.setup.settings.election_timeout;
        self.order(Order { fault, goal: Goal::Renewal, until })
    }

    /// The operator asks this node once for the members that there are, if it says that it leads.
    pub(super) fn confirm_members(&mut self, fault: u32, node: usize) -> Result<(), Breach> {
        let leads = self.cluster.nodes[node].running().is_some_and(|running| running.leads);
        if self.env.is_closing() || !leads || self.env.now < self.env.machines[node].condition.paused_until {
            return Ok(());
        }
        self.faults.operator.orders.push(Order { fault, goal: Goal::Renewal, until: self.env.now });
        self.ask_for_members(node, self.faults.operator.orders.len() - 1)?;
        self.faults.operator.orders.pop();
        self.drain(node)
    }

    /// The operator wants another leader.
    pub(super) fn order_leader(&mut self, fault: u32, to: Option<u8>, until: u64) -> Result<(), Breach> {
        self.order(Order { fault, goal: Goal::Leader(to), until })
    }

    /// The operator wants the leader to give its leadership up.
    pub(super) fn order_step_down(&mut self, fault: u32, until: u64) -> Result<(), Breach> {
        self.order(Order { fault, goal: Goal::StepDown, until })
    }

    /// The operator wants another version.
    pub(super) fn order_version(&mut self, fault: u32, to: FeatureLevel, until: u64) -> Result<(), Breach> {
        self.order(Order { fault, goal: Goal::Version(to), until })
    }

    fn order(&mut self, order: Order) -> Result<(), Breach> {
        self.faults.operator.orders.push(order);
        self.operate(order.fault)
    }

    /// The operator asks for what it wants, if a leader is there.
    pub(super) fn operate(&mut self, fault: u32) -> Result<(), Breach> {
        let place = self.faults.operator.orders.iter().position(|order| order.fault == fault);
        let Some(place) = place.filter(|_| !self.env.is_closing() || fault == REGROWTH) else {
            return Ok(());
        };
        let is_under_way = self.cluster.changes.under_way.iter().any(|change| change.fault == fault);
        let leader = self
            .any_leader()
            .filter(|leader| self.env.now >= self.env.machines[*leader].condition.paused_until);
        let is_done = match (self.faults.operator.orders[place].goal, leader) {
            (Goal::Leader(to), Some(leader)) => self.ask_for_leader(leader, to),
            (Goal::StepDown, Some(leader)) => self.ask_to_step_down(leader),
            (Goal::Version(to), leader) => self.change_version(fault, leader, to)?,
            (Goal::Change(_) | Goal::Members(..) | Goal::Renewal, Some(leader)) if !is_under_way => {
                self.ask_for_members(leader, place)?;
                if self.faults.operator.to_cut_off.contains(&fault)
                    && self.cluster.changes.waits_for(1 << leader)
                {
                    self.cut_off(fault, leader);
                }
                false
            }
            (Goal::Change(_) | Goal::Members(..) | Goal::Renewal | Goal::Leader(_) | Goal::StepDown, _) => {
                false
            }
        };
        if is_done || self.env.now >= self.faults.operator.orders[place].until {
            self.faults.operator.orders.remove(place);
        } else {
            let again = self.env.now + self.env.setup.settings.election_timeout / AGAIN;
            self.env.plan(again, Event::FaultGoesOn { fault });
        }
        leader.map_or(Ok(()), |leader| self.drain(leader))
    }

    /// One of the nodes that say that they lead.
    fn any_leader(&mut self) -> Option<usize> {
        let leads = |node: &usize| self.cluster.nodes[*node].running().is_some_and(|running| running.leads);
        let leaders: Vec<usize> = nodes_of(self.scene().reachable()).filter(leads).collect();
        (!leaders.is_empty()).then(|| self.env.choices.pick(self.faults.operator_stream, &leaders))
    }

    /// Asks a leader to hand over. Returns whether it tries.
    fn ask_for_leader(&mut self, leader: usize, to: Option<u8>) -> bool {
        let (now, to) = (self.scene().reading(leader), to.map(|node| NodeId(u64::from(node) + 1)));
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return false };
        let answer = running.replica.transfer_leadership(now, to);
        self.env.trace(Some(leader), "transfer", || {
            let to = to.map_or_else(|| "to the best successor".to_owned(), |to| format!("to {to}"));
            format!("{to}: {}", decided(&answer))
        });
        match &answer {
            Ok(()) => {
                self.env.counts.add(Effect::HandoversAsked);
                self.note_handover(leader);
                self.watch.marks.see(Mark::HandoverInChange, self.cluster.changes.waits_for(1 << leader));
            }
            Err(why) => self.refused_operation(why),
        }
        answer.is_ok()
    }

    /// Asks a leader to give its leadership up, whether or not another one is elected in time. Returns whether it does.
    fn ask_to_step_down(&mut self, leader: usize) -> bool {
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
            Err(why) => self.refused_operation(why),
        }
        answer.is_ok()
    }

    /// Asks a leader for the members of an order.
    fn ask_for_members(&mut self, leader: usize, place: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[leader].running() else { return Ok(()) };
        let present = running.replica.raft().configuration();
        let by_id = |set: &MemberSet| {
            let running = set.iter().filter(|member| member.id.0 < ABSENT);
            running.fold(0, |mask, member| mask | 1u16 << (member.id.0 - 1))
        };
        // An earlier incarnation may vote while its successor learns.
        let voters = by_id(&present.voters);
        let present = (voters, by_id(&present.learners) & !voters);
        let Order { fault, goal, .. } = self.faults.operator.orders[place];
        let (voters, learners) = match goal {
            Goal::Change(change) => {
                let all = self.env.all();
                let (voters, learners) = members_after(change, present, 1 << leader, all);
                self.faults.operator.orders[place].goal = Goal::Members(voters, learners);
                (voters, learners)
            }
            Goal::Members(voters, learners) => (voters, learners),
            Goal::Renewal | Goal::Leader(_) | Goal::StepDown | Goal::Version(_) => present,
        };
        let set =
            |mask: u16| -> MemberSet { nodes_of(mask).map(|node| self.cluster.members[node]).collect() };
        let (voters, learners) = (set(voters), set(learners));
        let address = |member: Member| (member, address_of(member, &self.env.deployment));
        let addresses = voters.iter().chain(&learners).map(address).collect();
        let to = Configuration::of_voters(&voters);
        let is_forced = self.env.choices.below(self.faults.operator_stream, FORCED) == FORCED - 1;
        let target = raft_core::Target { voters, learners, addresses, is_forced };
        let now = self.scene().reading(leader);
        let Some(running) = self.cluster.nodes[leader].running_mut() else { return Ok(()) };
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
                self.note_change(fault, leader, id, &to, is_forced);
            }
            // Each node may be named twice: with its old disk, and with a new one.
            Err(Refused::Membership(MembershipRefused::TooLarge))
                if self.env.deployment.may_overfill(2 * self.cluster.nodes.len() as u64) =>
            {
                self.faults.operator.orders[place].until = self.env.now;
            }
            Err(why) => {
                self.check(Fact::ChangeRefused { node: leader, why: &why, is_forced })?;
                self.refused_operation(&why);
            }
        }
        Ok(())
    }

    /// A leader accepted a change that leads to these voters.
    pub(super) fn note_change(
        &mut self,
        fault: u32,
        leader: usize,
        id: ChangeId,
        to: &Configuration,
        is_forced: bool,
    ) {
        let to = Configuration::of_voters(&to.voters);
        let term = self.cluster.nodes[leader].running().map(|running| running.replica.raft().term());
        let is_at_old_leader = term < Some(self.cluster.oracles.committing_term());
        self.env.counts.tally_many(Tally::ChangesAtOldLeaders, is_at_old_leader.into());
        self.cluster.changes.under_way.push(UnderWay { fault, leader, id, to, is_forced, is_at_old_leader });
        self.watch.overlaps.begin(Situation::Change, leader);
    }

    /// Counts a refusal by its reason.
    pub(super) fn refused_operation(&mut self, why: &Refused) {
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
                self.env.violation.get_or_insert_with(|| format!("an operation was refused: {why}"));
                return;
            }
        };
        self.env.counts.add(effect);
    }

    /// The operator cancels all changes under way.
    pub(super) fn cancel_changes(&mut self) -> Result<(), Breach> {
        for UnderWay { leader, id, .. } in self.cluster.changes.under_way.clone() {
            let now = self.scene().reading(leader);
            let is_paused = self.env.now < self.env.machines[leader].condition.paused_until;
            let Some(running) = self.cluster.nodes[leader].running_mut().filter(|_| !is_paused) else {
                continue;
            };
            let answer = running.replica.cancel_change(now, id);
            self.env.trace(Some(leader), "cancel the change", || decided(&answer));
            if let Err(why) = answer {
                self.refused_operation(&why);
            }
            self.drain(leader)?;
        }
        Ok(())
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
        // A cancelled change is what the operator wanted. It repeats the others.
        if matches!(outcome, ChangeOutcome::Done | ChangeOutcome::Cancelled) {
            let is_done =
                |order: &Order| order.fault == change.fault && !matches!(order.goal, Goal::Version(_));
            self.faults.operator.orders.retain(|order| !is_done(order));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_takes_the_next_node_that_it_can_take() {
        let (all, present) = (0b1_1111, (0b0_0111, 0b0_1000));
        let after = |change| members_after(change, present, 0b0_0001, all);
        assert_eq!(after(Change::AddVoter(0)), (0b0_1111, 0), "a learner first");
        assert_eq!(after(Change::AddVoter(4)), (0b1_0111, 0b0_1000));
        assert_eq!(after(Change::AddLearner(0)), (0b0_0111, 0b1_1000));
        assert_eq!(after(Change::Remove(3)), (0b0_0111, 0));
        assert_eq!(after(Change::Remove(4)), (0b0_0110, 0b0_1000), "from the beginning");
        assert_eq!(after(Change::Replace(1)), (0b0_1101, 0));
        assert_eq!(after(Change::Demote(1)), (0b0_0101, 0b0_1010));
        assert_eq!(after(Change::RemoveLeader), (0b0_0110, 0b0_1000));
        assert_eq!(after(Change::To { voters: 0, learners: 1 }), present, "nobody would vote");
    }
}
