//! The operator of a subject asks for other members, other leaders and snapshots. It knows only what the processes report.

use raft_sim_oracles::failure::Breach;
use raft_sim_oracles::sorted::Map;

use super::{Request, Subjects};
use crate::clients::Context;
use crate::counts;
use crate::env::{Crash, Env, Event};
use crate::faults::targets;
use crate::rules::raft::Members;
use crate::schedule::{Change, Fault, FaultKind, members_after, nodes_of};

/// The operator asks again after an election timeout divided by this.
const AGAIN: u64 = 4;

/// By the number of its fault: what the operator wants, and when its patience ends.
#[derive(Debug, Default)]
pub(super) struct Operator(Map<u32, (Goal, u64)>);

#[derive(Clone, Copy, Debug)]
enum Goal {
    Members(Change),
    /// This node, or the one after the leader.
    Leader(Option<u8>),
}

impl Subjects<'_, '_> {
    /// A fault of the schedule begins, which may be a request of the operator.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others are no requests")]
    pub(super) fn order(
        &mut self,
        context: &mut Context<'_>,
        number: u32,
        fault: &Fault,
    ) -> Result<(), Breach> {
        let (target, request) = match fault.what {
            FaultKind::Snapshot(target) => (target, Request::Snapshot),
            FaultKind::StateDamage(target) => (target, Request::FetchSnapshot),
            FaultKind::Change(change) => return self.want(context, number, Goal::Members(change)),
            FaultKind::Transfer(to) => return self.want(context, number, Goal::Leader(to)),
            _ => return Ok(()),
        };
        for node in targets(context.env, self.view.leader(), target) {
            if !context.env.is_paused(node) {
                context.env.counts.sometimes(counts::SNAPSHOTS_REQUESTED, request == Request::Snapshot);
                self.ask(context, node, request.clone())?;
            }
        }
        Ok(())
    }

    fn want(&mut self, context: &mut Context<'_>, number: u32, goal: Goal) -> Result<(), Breach> {
        let until = context.env.now + context.env.setup.faults[number as usize].duration;
        self.operator.0.insert(number, (goal, until));
        self.operate(context, number)
    }

    /// The operator asks the leader for what it wants, and again later, until it has it.
    pub(super) fn operate(&mut self, context: &mut Context<'_>, fault: u32) -> Result<(), Breach> {
        let env = &mut *context.env;
        let Some((mut goal, until)) = self.operator.0.remove(&fault).filter(|_| !env.is_closing()) else {
            return Ok(());
        };
        let leader = self.view.leader().filter(|leader| !env.is_paused(*leader));
        match leader.map(|leader| (leader, goal, self.view.nodes[leader].members)) {
            Some((leader, Goal::Leader(to), _)) => {
                let to = to.map_or(leader + 1, usize::from) % env.machines.len();
                env.counts.hit(counts::TRANSFERS_REQUESTED);
                env.trace(Some(leader), "transfer", || format!("to n{}", to + 1));
                return self.ask(context, leader, Request::Transfer { to: to as u64 + 1 });
            }
            Some((leader, Goal::Members(change), Some(present))) => {
                let (voters, learners) =
                    members_after(change, (present.voters, present.learners), 1 << leader, env.all());
                if present == (Members { voters, outgoing: 0, learners }) {
                    return Ok(());
                }
                goal = Goal::Members(Change::To { voters, learners });
                let ids = |nodes| nodes_of(nodes).map(|node| node as u64 + 1).collect::<Vec<_>>();
                let (voters, learners) = (ids(voters), ids(learners));
                env.trace(Some(leader), "change of members", || {
                    format!("voters {voters:?}, learners {learners:?}")
                });
                self.ask(context, leader, Request::Members { voters, learners })?;
            }
            Some((_, Goal::Members(_), None)) | None => {}
        }
        let env = &mut *context.env;
        if env.now < until {
            self.operator.0.insert(fault, (goal, until));
            env.plan(env.now + env.setup.election_timeout / AGAIN, Event::FaultGoesOn { fault });
        }
        Ok(())
    }

    /// The members that the leader goes by, as bits. Without a leader, all that were members once.
    pub(super) fn members(&self) -> u16 {
        let members = self.view.leader().and_then(|leader| self.view.nodes[leader].members);
        members
            .map(|members| members.all() & self.known)
            .filter(|members| *members != 0)
            .unwrap_or(self.known)
    }

    /// After the healing, the operator shuts down each node that no member names: it might disturb them for ever (thesis §4.2.3). One that is
    /// named again comes back.
    pub(super) fn retire_outsiders(&mut self, env: &mut Env) {
        let names = |node: usize| self.view.nodes[node].members.map_or(self.known, Members::all);
        let needed = nodes_of(self.members()).fold(self.members(), |needed, node| needed | names(node));
        for node in nodes_of(self.known) {
            let is_needed = needed >> node & 1 == 1;
            let was_needed = !std::mem::replace(&mut env.machines[node].condition.abandoned, !is_needed);
            match (was_needed, is_needed) {
                (true, false) => self.end(env, node, Crash::Kill { down: None }),
                (false, true) => env.plan_start(node, 1),
                (true, true) | (false, false) => {}
            }
        }
    }
}
