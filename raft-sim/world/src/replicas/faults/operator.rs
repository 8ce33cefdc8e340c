//! The operator of the cluster asks for other members and for other leaders, and has wiped nodes replaced.
//!
//! It does what a program does that manages a cluster: it asks the node that leads. If no node leads, or if the leader refuses, or
//! if a change ends without success, the operator asks again after a while, until its patience ends. It knows only what
//! the nodes tell it: not whose disks are damaged, and not that a node that says that it leads was replaced.

use raft_core::message::{Message, VoteDecision};
use raft_core::{ChangeOutcome, FeatureLevel, Member, MemberSet, NodeId, Term};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Host, versions, wipe};
use crate::choices::{Choices, Stream};
use crate::cluster::changes::UnderWay;
use crate::env::{Crash, Event};
use crate::replicas::host::{self, ABSENT, address_of};
use crate::schedule::{Change, FaultKind, Shape, Target, first_of, members_after, nodes_of};

/// The number of the order for the voters of the new epoch. The faults of a schedule have lower ones.
pub(crate) const REGROWTH: u32 = u32::MAX - 2;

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
#[derive(Clone, Debug)]
pub(crate) struct Operator {
    /// For what the operator decides.
    pub(super) stream: Stream,
    orders: Vec<Order>,

    /// The operations whose first leader is to be cut off.
    to_cut_off: Vec<u32>,
    /// The last successor that a leader asked to campaign, and the term of that leader.
    successor: Option<(Member, Term)>,
}

impl Operator {
    pub(super) fn new(choices: &mut Choices) -> Operator {
        Operator {
            stream: choices.stream("operator", 1, 0),
            orders: Vec::new(),
            to_cut_off: Vec::new(),
            successor: None,
        }
    }

    /// The cluster is founded anew, and all orders are void.
    pub(super) fn forget(&mut self) {
        (self.orders, self.to_cut_off, self.successor) = Default::default();
    }

    /// Whether this new leader was asked to succeed the last one.
    fn is_successor(&self, leader: Member, term: Term) -> bool {
        self.successor.is_some_and(|(to, before)| to == leader && before.0 + 1 == term.0)
    }

    /// Whether the operator does not have yet what this order is for.
    pub(crate) fn wants(&self, fault: u32) -> bool {
        self.orders.iter().any(|order| order.fault == fault)
    }
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what, number, until, .. } => match *what {
            FaultKind::Change(change) => order_change(host, number, change, until)?,
            FaultKind::CutOffChange(change) => cut_off_change(host, number, change, until)?,
            FaultKind::Retire(node) => retire(host, number, node, until)?,
            FaultKind::CancelChange => cancel_changes(host)?,
            FaultKind::Transfer(to) => order(host, number, Goal::Leader(to), until)?,
            FaultKind::StepDown => order(host, number, Goal::StepDown, until)?,
            FaultKind::Upgrade => order(host, number, Goal::Version(FeatureLevel::LATEST), until)?,
            FaultKind::Downgrade => order(host, number, Goal::Version(FeatureLevel::default()), until)?,
            _ => {}
        },
        Cue::Due(Event::FaultGoesOn { fault }) => operate(host, fault)?,
        Cue::Sent { envelope, .. } if matches!(envelope.message, Message::TimeoutNow(_)) => {
            host.faults.operator.successor = Some((envelope.to, envelope.message.term()))
        }
        Cue::Elected { node, term }
            if host.faults.operator.is_successor(host.cluster().members[node], term) =>
        {
            host.env.counts.hit("leaders elected at the wish of their predecessor")
        }
        // A cancelled change is what the operator wanted. It repeats the others.
        Cue::ChangeEnded { order, outcome: ChangeOutcome::Done | ChangeOutcome::Cancelled } => {
            host.faults.operator.orders.retain(|it| it.fault != order || matches!(it.goal, Goal::Version(_)))
        }
        _ => {}
    }
    Ok(())
}

/// The operator wants other members.
pub(in crate::replicas) fn order_change(
    host: &mut Host<'_, '_>,
    fault: u32,
    change: Change,
    until: u64,
) -> Result<(), Breach> {
    order(host, fault, Goal::Change(change), until)
}

/// The operator wants other members, and the leader that accepts this is cut off at once. In half of the cases, a node loses its disk
/// before, and the change replaces it.
fn cut_off_change(host: &mut Host<'_, '_>, fault: u32, change: Change, until: u64) -> Result<(), Breach> {
    let Some(leader) = host.cluster().leader() else { return Ok(()) };
    let other = (leader + 1) % host.cluster().nodes.len();
    let is_wanted = host.env.choices.below(host.faults.operator.stream, 2) == 1;
    let is_lost = is_wanted && wipe::wipe(host, Target::Nodes(1 << other), 1)?;
    host.faults.operator.to_cut_off.push(fault);
    if is_lost { order_renewal(host, fault, until) } else { order_change(host, fault, change, until) }
}

/// Cuts a leader off with the first configuration of a change, which its successor will remove. In half of the cases, it is also
/// asked to hand over.
fn cut_off(host: &mut Host<'_, '_>, fault: u32, leader: usize) {
    host.faults.operator.to_cut_off.retain(|other| *other != fault);
    if host.env.choices.below(host.faults.operator.stream, 2) == 1 {
        ask_for_leader(host, leader, None);
    }
    host.env.network.cut(fault, Shape::Leader, host.env.apart(&[leader]), u32::MAX);
    let span = CUT_OFF_TIMEOUTS * host.env.setup.settings.election_timeout;
    host.env.struck = host.env.struck.max(host.env.now + span);
    host.env.plan(host.env.now + span, Event::FaultEnds { fault });
}

/// A member is shut down, and the operator wants it removed before it comes back.
fn retire(host: &mut Host<'_, '_>, fault: u32, from: u8, until: u64) -> Result<(), Breach> {
    let leader = host.cluster().leader().map_or(0, |leader| 1 << leader);
    let others = host.cluster().members_of(host.env.all()) & !leader;
    let retired = nodes_of(first_of(others, from)).next();
    // The others must be able to remove it.
    let Some(node) = retired.filter(|node| host.scene().may_strike(*node, VoteDecision::Refused)) else {
        return Ok(());
    };
    host.crash(node, Crash::Kill { down: Some(until - host.env.now) })?;
    order_change(host, fault, Change::Remove(node as u8), until)
}

/// The operator wants the nodes that lost their disks to be members again.
pub(super) fn order_renewal(host: &mut Host<'_, '_>, fault: u32, until: u64) -> Result<(), Breach> {
    let until = until + RENEWAL_TIMEOUTS * host.env.setup.settings.election_timeout;
    order(host, fault, Goal::Renewal, until)
}

/// The operator asks this node once for the members that there are, if it says that it leads.
pub(super) fn confirm_members(host: &mut Host<'_, '_>, fault: u32, node: usize) -> Result<(), Breach> {
    if host.env.is_closing() || !host.cluster().leads(node) || host.env.is_paused(node) {
        return Ok(());
    }
    host.faults.operator.orders.push(Order { fault, goal: Goal::Renewal, until: host.env.now });
    ask_for_members(host, node, host.faults.operator.orders.len() - 1)?;
    host.faults.operator.orders.pop();
    host.drain(node)
}

fn order(host: &mut Host<'_, '_>, fault: u32, goal: Goal, until: u64) -> Result<(), Breach> {
    host.faults.operator.orders.push(Order { fault, goal, until });
    operate(host, fault)
}

/// The operator asks for what it wants, if a leader is there.
fn operate(host: &mut Host<'_, '_>, fault: u32) -> Result<(), Breach> {
    let place = host.faults.operator.orders.iter().position(|order| order.fault == fault);
    let Some(place) = place.filter(|_| !host.env.is_closing() || fault == REGROWTH) else {
        return Ok(());
    };
    let is_under_way = host.cluster().changes.under_way.iter().any(|change| change.fault == fault);
    let leader = any_leader(host).filter(|leader| !host.env.is_paused(*leader));
    let is_done = match (host.faults.operator.orders[place].goal, leader) {
        (Goal::Leader(to), Some(leader)) => ask_for_leader(host, leader, to),
        (Goal::StepDown, Some(leader)) => host.step_down(leader),
        (Goal::Version(to), leader) => versions::change_version(host, fault, leader, to)?,
        (Goal::Change(_) | Goal::Members(..) | Goal::Renewal, Some(leader)) if !is_under_way => {
            ask_for_members(host, leader, place)?;
            if host.faults.operator.to_cut_off.contains(&fault)
                && host.cluster().changes.waits_for(1 << leader)
            {
                cut_off(host, fault, leader);
            }
            false
        }
        (Goal::Change(_) | Goal::Members(..) | Goal::Renewal | Goal::Leader(_) | Goal::StepDown, _) => false,
    };
    if is_done || host.env.now >= host.faults.operator.orders[place].until {
        host.faults.operator.orders.remove(place);
    } else {
        let again = host.env.now + host.env.setup.settings.election_timeout / AGAIN;
        host.env.plan(again, Event::FaultGoesOn { fault });
    }
    leader.map_or(Ok(()), |leader| host.drain(leader))
}

/// One of the nodes that say that they lead.
fn any_leader(host: &mut Host<'_, '_>) -> Option<usize> {
    let leads = |node: &usize| host.cluster().leads(*node);
    let leaders: Vec<usize> = nodes_of(host.scene().reachable()).filter(leads).collect();
    (!leaders.is_empty()).then(|| host.env.choices.pick(host.faults.operator.stream, &leaders))
}

/// Asks a leader to hand over. Returns whether it tries.
fn ask_for_leader(host: &mut Host<'_, '_>, leader: usize, to: Option<u8>) -> bool {
    let to = to.map(|node| NodeId(u64::from(node) + 1));
    let Some(answer) = host.transfer_leadership(leader, to) else { return false };
    let refusal = answer.as_ref().err();
    host.note(Fact::Ordered { node: leader, order: host::Order::Transfer(to), refusal });
    answer.is_ok()
}

/// Asks a leader for the members of an order.
fn ask_for_members(host: &mut Host<'_, '_>, leader: usize, place: usize) -> Result<(), Breach> {
    let Some(running) = host.cluster().nodes[leader].running() else { return Ok(()) };
    let present = running.replica.raft().configuration();
    let by_id = |set: &MemberSet| {
        let running = set.iter().filter(|member| member.id.0 < ABSENT);
        running.fold(0, |mask, member| mask | 1u16 << (member.id.0 - 1))
    };
    // An earlier incarnation may vote while its successor learns.
    let voters = by_id(&present.voters);
    let present = (voters, by_id(&present.learners) & !voters);
    let Order { fault, goal, .. } = host.faults.operator.orders[place];
    let (voters, learners) = match goal {
        Goal::Change(change) => {
            let all = host.env.all();
            let (voters, learners) = members_after(change, present, 1 << leader, all);
            host.faults.operator.orders[place].goal = Goal::Members(voters, learners);
            (voters, learners)
        }
        Goal::Members(voters, learners) => (voters, learners),
        Goal::Renewal | Goal::Leader(_) | Goal::StepDown | Goal::Version(_) => present,
    };
    let set = |mask: u16| -> MemberSet { nodes_of(mask).map(|node| host.cluster().members[node]).collect() };
    let (voters, learners) = (set(voters), set(learners));
    let address = |member: Member| (member, address_of(member, &host.env.setup));
    let addresses = voters.iter().chain(&learners).map(address).collect();
    let is_forced = host.env.choices.below(host.faults.operator.stream, FORCED) == FORCED - 1;
    let target = raft_core::Target { voters, learners, addresses, is_forced };
    if !host.change_membership(leader, fault, &target)? {
        host.faults.operator.orders[place].until = host.env.now;
    }
    Ok(())
}

/// The operator cancels all changes under way.
fn cancel_changes(host: &mut Host<'_, '_>) -> Result<(), Breach> {
    for UnderWay { leader, id, .. } in host.cluster().changes.under_way.clone() {
        host.cancel_change(leader, id)?;
    }
    Ok(())
}
