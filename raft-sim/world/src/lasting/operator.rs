//! The operator does one task after the other. It repeats a call whose outcome it does not know, and gives up one that is refused,
//! or whose newcomer never starts.

use std::collections::VecDeque;

use raft_sim_oracles::failure::{Breach, FailureKind};

use super::{Lasting, Machine, names};
use crate::steps::{Place, Task};
use crate::world::{Failed, Host, MACHINES_MAX, Order, SECOND, Server, Verdict, machines_of};

/// How long a voter is back before the next one is stopped, beside the time for what it lacks.
const SETTLING: u64 = 12 * SECOND;

#[derive(Default)]
pub(super) struct Operator {
    /// The voters after the last call that is done.
    pub(super) voters: u8,
    pub(super) caller: usize,
    pub(super) change: Option<Change>,
    /// When it last did something.
    pub(super) acted: u64,
    /// Those that have not begun.
    pub(super) tasks: VecDeque<Task>,
    restarts: Option<Restarts>,
    /// The machines that never start.
    missing: u8,
}

/// A change of the voters that has not ended.
#[derive(Clone, Copy, Default)]
pub(super) struct Change {
    pub(super) leaving: Option<usize>,
    pub(super) newcomer: Option<usize>,
    pub(super) began: u64,
    /// The open call, and when it began.
    pub(super) call: Option<(u64, u64)>,
    /// An earlier call may have had an effect.
    is_uncertain: bool,
    /// When the operator gives it up.
    until: u64,
    /// While the newcomer is only to be a learner: whether a machine has had it as one.
    learner: Option<bool>,
}

impl Change {
    pub(super) fn voters_after(&self, before: u8) -> u8 {
        before & !self.leaving.map_or(0, |at| 1 << at) | self.newcomer.map_or(0, |at| 1 << at)
    }
}

#[derive(Clone, Copy)]
struct Restarts {
    left: u8,
    down: u64,
    /// The last one that was stopped, and when.
    last: Option<(usize, u64)>,
}

impl Operator {
    pub(super) fn new(voters: u8) -> Operator {
        Operator { voters, ..Operator::default() }
    }

    /// The voters that the open change asks for; without one, the present voters.
    pub(super) fn wanted(&self) -> u8 {
        self.change.map_or(self.voters, |change| change.voters_after(self.voters))
    }
}

impl<S: Server> Lasting<'_, S> {
    pub(super) fn operate(&mut self) -> Verdict {
        if let Some(change) = self.operator.change.take_if(|change| change.until <= self.now) {
            self.give_up(change);
        } else if let Some(change) = self.operator.change {
            if change.call.is_none() {
                self.call_again(change);
            }
            if S::IS_BARE {
                return self.urge_change();
            }
        } else if let Some(restarts) = self.operator.restarts {
            return self.restart_next(restarts);
        } else {
            self.begin_next_task();
        }
        Ok(())
    }

    /// Does nothing while the operator is busy.
    pub(super) fn begin_next_task(&mut self) {
        let is_idle = self.operator.change.is_none() && self.operator.restarts.is_none();
        if let Some(task) = self.operator.tasks.pop_front_if(|_| is_idle) {
            self.operator.acted = self.now;
            self.begin_task(task);
        }
    }

    fn begin_task(&mut self, work: Task) {
        let voters = self.operator.voters;
        let voter = |target| {
            let at = self.find(target);
            if voters >> at & 1 == 1 { at } else { voters.trailing_zeros() as usize }
        };
        let free = (1..).find(|name| {
            machines_of(voters | self.operator.missing).all(|at| self.machines[at].name != *name)
        });
        let (leaving, name) = match work {
            _ if work.has_newcomer() && self.machines.len() == MACHINES_MAX => return,
            Task::Add | Task::AddAndPromote | Task::AddInVain(_) => (None, free),
            Task::Remove(_) if voters.count_ones() == 1 => return,
            Task::Remove(target) => (Some(voter(target)), None),
            Task::Replace(target) => (Some(voter(target)), free),
            Task::ReplaceInPlace(target) | Task::ReplaceInVain(target, _) => {
                (Some(voter(target)), Some(self.machines[voter(target)].name))
            }
            Task::HandOver(to) => return self.hand_over(to.map(voter)),
            Task::RestartAll(ms) => {
                self.operator.restarts = Some(Restarts { left: voters, down: ms * 1_000, last: None });
                return;
            }
        };
        let newcomer = name.map(|name| {
            self.server.add_machine(name, voters);
            self.world().machines += 1;
            self.machines.push(Machine { name, ..Machine::default() });
            let at = self.machines.len() - 1;
            self.health.note_newcomer(at);
            at
        });
        let learner = (matches!(work, Task::AddAndPromote) && !S::IS_BARE).then_some(false);
        let mut change =
            Change { leaving, newcomer, began: self.now, until: u64::MAX, learner, ..Change::default() };
        if let (Task::AddInVain(ms) | Task::ReplaceInVain(_, ms), Some(missing)) = (work, newcomer) {
            (self.machines[missing].is_off, change.until) = (true, self.now + ms * 1_000);
            self.operator.missing |= 1 << missing;
            self.supervise(missing);
        }
        let after = change.voters_after(voters);
        self.announce("operator", format!("the operator wants the voters {}", names(after)));
        self.operator.change = Some(change);
        self.availability.note_change(self.now, &self.health, [voters, after]);
    }

    fn give_up(&mut self, change: Change) {
        self.count("calls given up");
        self.announce("operator", "the operator gives up".to_owned());
        self.operator.acted = self.now;
        if let Some((id, _)) = change.call {
            self.server.order(self.operator.caller, Order::GiveUp(id));
        }
    }

    fn hand_over(&mut self, to: Option<usize>) {
        let Some(leader) = self.leader() else { return };
        let to = to.or(S::IS_BARE.then(|| self.find(Place::Follower(0))));
        self.count("handovers asked for");
        let successor = to.map_or("any voter".to_owned(), |to| names(1 << to));
        self.announce("operator", format!("the operator asks n{} to hand over to {successor}", leader + 1));
        self.server.order(leader, Order::Transfer(to));
    }

    /// Picks one of the voters whose machines are sound, if there are any.
    pub(super) fn pick_sound_voter(&mut self) -> Option<usize> {
        let is_sound = |at: &usize| self.health.is_sound_since(*at, self.now);
        let sound: Vec<usize> = machines_of(self.operator.voters).filter(is_sound).collect();
        (!sound.is_empty()).then(|| self.world().dice.pick(&sound))
    }

    /// Calls at a voter whose machine is sound. No call is open.
    fn call_again(&mut self, change: Change) {
        let Some(caller) = self.pick_sound_voter() else { return };
        let id = self.clients.next_id();
        (self.operator.caller, self.operator.change) =
            (caller, Some(Change { call: Some((id, self.now)), ..change }));
        self.announce("operator", format!("the operator calls n{}", caller + 1));
        self.world().caller = caller;
        if !S::IS_BARE {
            let Change { leaving, newcomer, learner, .. } = change;
            self.server.order(caller, Order::Amend { id, leaving, newcomer, is_learner: learner.is_some() });
        }
    }

    /// A call ends, unless the operator has left it.
    pub(super) fn end_call(&mut self, id: u64, reply: Result<(), Failed>) {
        let Some(change) =
            self.operator.change.filter(|change| change.call.is_some_and(|(open, _)| open == id))
        else {
            return;
        };
        let is_done = reply.is_ok();
        let name = match reply {
            Ok(()) => "calls done",
            Err(Failed::Refused) => "calls refused",
            Err(Failed::Unknown) => "calls with an unknown outcome",
        };
        self.count(name);
        self.announce("operator", format!("the call ends: {}", name.trim_start_matches("calls ")));
        self.judge_call(reply);
        self.operator.acted = self.now;
        if !is_done && (change.is_uncertain || reply != Err(Failed::Refused)) {
            self.operator.change = Some(Change { call: None, is_uncertain: true, ..change });
            return;
        }
        if let Some(is_seen) = change.learner.filter(|_| is_done) {
            self.count("learners added");
            if !is_seen {
                self.break_learner("the call is done, and no machine has had the learner");
            }
            self.operator.change = Some(Change { call: None, is_uncertain: false, learner: None, ..change });
            return;
        }
        self.operator.change = None;
        if is_done {
            self.operator.voters = change.voters_after(self.operator.voters);
            self.world().voters = self.operator.voters;
            change.newcomer.inspect(|newcomer| self.health.note_joined(*newcomer, self.now));
            self.note_health();
        }
    }

    /// A machine has these members.
    pub(super) fn judge_learner(&mut self, voters: u8, learners: u8) {
        let Some(Change { learner: Some(is_seen), newcomer: Some(at), .. }) = &mut self.operator.change
        else {
            return;
        };
        let newcomer = *at + 1;
        *is_seen |= learners >> *at & 1 == 1;
        if voters >> *at & 1 == 1 {
            self.break_learner(&format!("n{newcomer} was added as a learner, and votes"));
        }
    }

    fn break_learner(&mut self, what: &str) {
        self.fail(Breach::new(FailureKind::Invariant, "learner", what.to_owned()));
    }

    /// The process of a machine has ended.
    pub(super) fn lose_call(&mut self, machine: usize) {
        if let Some((id, _)) =
            self.operator.change.and_then(|change| change.call).filter(|_| self.operator.caller == machine)
        {
            self.end_call(id, Err(Failed::Unknown));
        }
    }

    fn restart_next(&mut self, Restarts { left, down, last }: Restarts) -> Verdict {
        if let Some((machine, stopped)) = last {
            self.machines[machine].is_off = self.now < stopped + down;
            // One that has a fault is not waited for.
            let settled = self.now.saturating_sub(SETTLING);
            let is_sound = self.health.is_sound_since(machine, self.now);
            if settled < stopped + down || (is_sound && !self.health.is_healthy_since(machine, settled)) {
                return Ok(());
            }
        }
        let next = machines_of(left).next();
        self.operator.restarts =
            next.map(|next| Restarts { left: left & !(1 << next), down, last: Some((next, self.now)) });
        let Some(next) = next else { return Ok(()) };
        self.count("restarts by the operator");
        self.announce("operator", format!("the operator restarts n{}", next + 1));
        self.health.struck = self.now;
        self.server.reconfigure(next);
        self.switch_off(next)
    }
}
