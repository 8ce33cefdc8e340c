//! The operator does one task after the other. It repeats a call whose outcome it does not know, and gives up one that is refused,
//! or whose newcomer never starts.

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::subject::{Reply, Request};

use crate::plan::{Target, Work};
use crate::rig::Machine;
use crate::world::World;
use crate::{SECOND, machines_of, names};

/// How long a voter is back before the next one is stopped, beside the time for what it lacks.
const SETTLING: u64 = 12 * SECOND;

#[derive(Default)]
pub(crate) struct Operator {
    /// The voters after the last call that is done.
    pub(crate) voters: u16,
    pub(crate) caller: usize,
    pub(crate) change: Option<Change>,
    /// When it last did something.
    pub(crate) acted: u64,
    next_task: usize,
    restarts: Option<Restarts>,
    /// The machines that never start.
    missing: u16,
    /// The calls that it has left.
    left: Vec<u64>,
}

/// A change of the voters that has not ended.
#[derive(Clone, Copy, Default)]
pub(crate) struct Change {
    pub(crate) leaving: Option<usize>,
    pub(crate) newcomer: Option<usize>,
    pub(crate) began: u64,
    /// The open call, and when it began.
    pub(crate) call: Option<(u64, u64)>,
    /// An earlier call may have had an effect.
    is_uncertain: bool,
    /// When the operator gives it up.
    until: u64,
    /// While the newcomer is only to be a learner: whether a machine has had it as one.
    learner: Option<bool>,
}

impl Change {
    pub(crate) fn voters_after(&self, before: u16) -> u16 {
        before & !self.leaving.map_or(0, |at| 1 << at) | self.newcomer.map_or(0, |at| 1 << at)
    }
}

#[derive(Clone, Copy)]
struct Restarts {
    left: u16,
    down: u64,
    /// The last one that was stopped, and when.
    last: Option<(usize, u64)>,
}

impl Operator {
    pub(crate) fn new(voters: u16) -> Operator {
        Operator { voters, ..Operator::default() }
    }

    /// The voters that the open change asks for; without one, the present voters.
    pub(crate) fn wanted(&self) -> u16 {
        self.change.map_or(self.voters, |change| change.voters_after(self.voters))
    }
}

impl World<'_> {
    pub(crate) fn operate(&mut self) {
        if let Some(change) = self.operator.change.take_if(|change| change.until <= self.now) {
            self.give_up(change);
        } else if let Some(change) = self.operator.change {
            if change.call.is_none() {
                self.call_again(change);
            }
            if self.plan.is_bare {
                self.urge_change();
            }
        } else if let Some(restarts) = self.operator.restarts {
            self.restart_next(restarts);
        } else if let Some(task) = self.plan.tasks.get(self.operator.next_task)
            && task.at_ms * 1_000 <= self.now.min(self.plan.seconds * SECOND)
        {
            self.operator.next_task += 1;
            self.operator.acted = self.now;
            self.begin_task(task.what);
        }
    }

    fn begin_task(&mut self, work: Work) {
        let voters = self.operator.voters;
        let voter = |target| {
            let at = self.find(target);
            if voters >> at & 1 == 1 { at } else { voters.trailing_zeros() as usize }
        };
        let free = (1..).find(|name| {
            machines_of(voters | self.operator.missing).all(|at| self.machines()[at].name != *name)
        });
        let (leaving, name) = match work {
            Work::Add | Work::AddAndPromote | Work::AddInVain(_) => (None, free),
            Work::Remove(_) if voters.count_ones() == 1 => return,
            Work::Remove(target) => (Some(voter(target)), None),
            Work::Replace(target) => (Some(voter(target)), free),
            Work::ReplaceInPlace(target) | Work::ReplaceInVain(target, _) => {
                (Some(voter(target)), Some(self.machines()[voter(target)].name))
            }
            Work::HandOver(to) => return self.hand_over(to.map(voter)),
            Work::RestartAll(ms) => {
                self.operator.restarts = Some(Restarts { left: voters, down: ms * 1_000, last: None });
                return;
            }
        };
        let newcomer = name.map(|name| {
            self.rig().machines.push(Machine::new(name, voters));
            let at = self.machines().len() - 1;
            self.health.note_newcomer(at);
            at
        });
        let learner = (matches!(work, Work::AddAndPromote) && !self.plan.is_bare).then_some(false);
        let mut change =
            Change { leaving, newcomer, began: self.now, until: u64::MAX, learner, ..Change::default() };
        if let (Work::AddInVain(ms) | Work::ReplaceInVain(_, ms), Some(missing)) = (work, newcomer) {
            (self.machine(missing).is_off, change.until) = (true, self.now + ms * 1_000);
            self.operator.missing |= 1 << missing;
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
            self.operator.left.push(id);
            self.request(self.operator.caller, Request::GiveUp { id });
        }
    }

    fn hand_over(&mut self, to: Option<usize>) {
        let Some(leader) = self.cluster.leader() else { return };
        let to = to.or(self.plan.is_bare.then(|| self.find(Target::Follower(0))));
        self.count("handovers asked for");
        let successor = to.map_or("any voter".to_owned(), |to| names(1 << to));
        self.announce("operator", format!("the operator asks n{} to hand over to {successor}", leader + 1));
        self.request(leader, to.map_or(Request::HandOver, |to| Request::Transfer { to: to as u64 + 1 }));
    }

    /// Picks one of the voters whose machines are sound, if there are any.
    pub(crate) fn pick_sound_voter(&mut self) -> Option<usize> {
        let is_sound = |at: &usize| self.health.is_sound_since(*at, self.now);
        let sound: Vec<usize> = machines_of(self.operator.voters).filter(is_sound).collect();
        (!sound.is_empty()).then(|| self.cluster.env().choices.pick(self.chance, &sound))
    }

    /// Calls at a voter whose machine is sound. No call is open.
    fn call_again(&mut self, change: Change) {
        let Some(caller) = self.pick_sound_voter() else { return };
        let id = self.clients.next_id();
        (self.operator.caller, self.operator.change) =
            (caller, Some(Change { call: Some((id, self.now)), ..change }));
        self.announce("operator", format!("the operator calls n{}", caller + 1));
        let [leaving, newcomer] = [change.leaving, change.newcomer].map(|it| it.map(|at| at as u64 + 1));
        if let (Some(_), Some(newcomer)) = (change.learner, newcomer) {
            self.request(caller, Request::AddLearner { id, newcomer });
        } else if !self.plan.is_bare {
            self.request(caller, Request::Amend { id, leaving, newcomer });
        }
    }

    /// Returns whether the reply is to the operator.
    pub(crate) fn end_call(&mut self, id: u64, reply: &Reply) -> bool {
        let Some(change) =
            self.operator.change.filter(|change| change.call.is_some_and(|(open, _)| open == id))
        else {
            return self.operator.left.contains(&id);
        };
        let is_done = matches!(reply, Reply::Done(_));
        let name = if is_done {
            "calls done"
        } else if *reply == Reply::Refused {
            "calls refused"
        } else {
            "calls with an unknown outcome"
        };
        self.count(name);
        self.announce("operator", format!("the call ends: {}", name.trim_start_matches("calls ")));
        self.judge_call(reply);
        self.operator.acted = self.now;
        if !is_done && (change.is_uncertain || *reply != Reply::Refused) {
            self.operator.change = Some(Change { call: None, is_uncertain: true, ..change });
            return true;
        }
        if let Some(is_seen) = change.learner.filter(|_| is_done) {
            self.count("learners added");
            if !is_seen {
                self.break_learner("the call is done, and no machine has had the learner");
            }
            self.operator.change = Some(Change { call: None, is_uncertain: false, learner: None, ..change });
            return true;
        }
        self.operator.change = None;
        if is_done {
            self.operator.voters = change.voters_after(self.operator.voters);
            change.newcomer.inspect(|newcomer| self.health.note_joined(*newcomer, self.now));
            self.note_health();
        }
        true
    }

    /// A machine has these members.
    pub(crate) fn judge_learner(&mut self, voters: &[u64], learners: &[u64]) {
        let Some(Change { learner: Some(is_seen), newcomer: Some(at), .. }) = &mut self.operator.change
        else {
            return;
        };
        let newcomer = *at as u64 + 1;
        *is_seen |= learners.contains(&newcomer);
        if voters.contains(&newcomer) {
            self.break_learner(&format!("n{newcomer} was added as a learner, and votes"));
        }
    }

    fn break_learner(&mut self, what: &str) {
        self.fail(Breach::new(FailureKind::Invariant, "learner", what.to_owned()));
    }

    /// The process of a machine has ended.
    pub(crate) fn lose_call(&mut self, machine: usize) {
        if let Some((id, _)) =
            self.operator.change.and_then(|change| change.call).filter(|_| self.operator.caller == machine)
        {
            self.end_call(id, &Reply::Unknown);
        }
    }

    fn restart_next(&mut self, Restarts { left, down, last }: Restarts) {
        if let Some((machine, stopped)) = last {
            self.machine(machine).is_off = self.now < stopped + down;
            // One that has a fault is not waited for.
            let settled = self.now.saturating_sub(SETTLING);
            let is_sound = self.health.is_sound_since(machine, self.now);
            if settled < stopped + down || (is_sound && !self.health.is_healthy_since(machine, settled)) {
                return;
            }
        }
        let next = machines_of(left).next();
        self.operator.restarts =
            next.map(|next| Restarts { left: left & !(1 << next), down, last: Some((next, self.now)) });
        if let Some(next) = next {
            self.count("restarts by the operator");
            self.announce("operator", format!("the operator restarts n{}", next + 1));
            (self.machine(next).is_off, self.health.struck) = (true, self.now);
            self.machine(next).restarts += 1;
            self.kill(next);
        }
    }
}
