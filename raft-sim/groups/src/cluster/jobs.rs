//! Runs a job in one step, between the syncs of the batches. It comes back later. Also applies commands in place, without a job.

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::{Rc, Weak};

use raft_core::journal::{Directory, DiskOp, ReadFailed};
use raft_core::replica::store::StoreError;
use raft_groups::{Action, GroupId, Host, Job, JobKind, Seat};
use raft_sim_oracles::failure::Breach;
use raft_sim_world::steps::Fault;

use super::{Cluster, Input, Mishap, Work};
use crate::hosted::{Hosted, Planned, VISIT, Visit};
use crate::judge::Phase;
use crate::plan::TIMEOUT;

const INJECTED: &str = "the simulator has injected a failure";

struct Hand<'a, 'c> {
    cluster: &'a mut Cluster<'c>,
    node: usize,
    is_hurried: bool,
    has_refused: Cell<bool>,
    mishap: Option<Mishap>,
}

impl Cluster<'_> {
    /// The next action of a node. In some plans, its state machines may apply commands within this call.
    pub(super) fn poll_action(&mut self, node: usize) -> Option<Action<Hosted>> {
        if !self.setup.applies_in_place {
            return self.call(node, |groups, _| groups.poll_action())?;
        }
        let mut process = self.machines[node].process.take()?;
        let action = process.groups.poll_action_applying(&mut |id, apply| self.guard(node, id, apply));
        self.machines[node].process = Some(process);
        self.call(node, |_, _| action)?
    }

    /// It declines now and then, so that jobs and the event loop take turns at one state machine.
    fn guard(&mut self, node: usize, id: GroupId, apply: &mut dyn FnMut()) -> Result<(), String> {
        let group = self.judge.numbers[&id];
        if self.has(node, Fault::Stuck(group)) || self.env.world.dice.one_in(8) {
            return Ok(());
        }
        self.env.count("seen: commands are applied in place");
        self.begin_visit(node, Some(group));
        let panic = catch_unwind(AssertUnwindSafe(apply)).err();
        let has_failed = self.is_planned(node, Some(group), panic);
        self.visited(node, group, VISIT.take(), has_failed);
        self.env.running = (None, Some(node));
        if has_failed { Err(INJECTED.into()) } else { Ok(()) }
    }

    fn begin_visit(&mut self, node: usize, group: Option<usize>) {
        let machine = &self.machines[node];
        let has = |fault: fn(usize) -> Fault| group.is_some_and(|group| self.has(node, fault(group)));
        VISIT.set(Visit {
            state: group.and_then(|group| machine.states.get(&group)).and_then(Weak::upgrade),
            panics: has(Fault::Panics),
            difference: u64::from(has(Fault::Diverges)) << node,
            ballast: group.map_or(0, |group| self.judge.groups[group].ballast),
            rests_after: group.filter(|_| self.is_resting).map(|group| self.judge.groups[group].time),
            ..Visit::default()
        });
        self.env.running = (group, Some(node));
    }

    /// Whether a state machine has failed as planned. Any other panic ends the run.
    fn is_planned(&mut self, node: usize, group: Option<usize>, panic: Option<Box<dyn Any + Send>>) -> bool {
        let Some(panic) = panic else { return false };
        if !panic.is::<Planned>() {
            resume_unwind(panic);
        }
        self.env.note(group, node, "fault: the simulator makes a state machine fail");
        true
    }

    pub(super) fn run_job(&mut self, node: usize, mut job: Job<Hosted>, since: u64) {
        let group = job.group().map(|id| self.judge.numbers[&id]);
        self.begin_visit(node, group);
        let is_hurried = self.env.world.dice.one_in(8);
        let mut hand = Hand { cluster: self, node, is_hurried, has_refused: Cell::new(false), mishap: None };
        let panic = catch_unwind(AssertUnwindSafe(|| job.run(&mut hand))).err();
        let (mishap, has_refused, mut visit) = (hand.mishap, hand.has_refused.get(), VISIT.take());
        let may_stop = has_refused || panic.is_some();
        if self.is_planned(node, group, panic) {
            job.fail(INJECTED);
        }
        if has_refused {
            self.env.note(group, node, "fault: a read is refused");
            self.machines[node].disk.refuses_read = false;
        }
        // A group whose state machine is stuck has lost its turn, so that others get one.
        visit.image.take_if(|_| self.env.now() > since + TIMEOUT);
        match group {
            Some(group) => self.visited(node, group, visit, may_stop),
            None if job.kind() == JobKind::Read => self.env.count("seen: a segment is collected"),
            None => {}
        }
        match mishap {
            Some(Mishap::Error) | None => self.env.world.add(node, Input::Ran(job)),
            Some(mishap) => self.crash(node, mishap),
        }
    }

    fn visited(&mut self, node: usize, number: usize, visit: Visit, may_stop: bool) {
        self.record_changes(node, number);
        let (group, env) = (&mut self.judge.groups[number], &mut self.env);
        if !self.is_resting {
            group.time = group.time.max(visit.time);
        }
        if visit.difference != 0 && !std::mem::replace(&mut group.diverges, true) {
            env.count("fault: a state diverges");
        }
        if let Some(seat) = &mut group.seats[node] {
            seat.may_stop |= may_stop;
            seat.is_wrong |= visit.difference != 0;
            if visit.image.is_some() {
                seat.frozen_at = env.now();
            }
            seat.image = visit.image.filter(|_| seat.phase == Phase::Running).or(seat.image.take());
        }
        // A restored state is dropped if the end of its snapshot turns out to be damaged.
        let is_kept = visit.state.as_ref().is_some_and(|state| Rc::strong_count(state) > 1);
        for (index, command) in visit.steps.into_iter().filter(|(_, command)| is_kept || command.is_some()) {
            group.stepped(env, node, index, command);
        }
        if let Some(state) = visit.state.filter(|_| is_kept) {
            self.machines[node].states.insert(number, Rc::downgrade(&state));
            if let Err(failure) = self.service.worked(number, node, state.borrow_mut().as_any()) {
                group.fail(env, Breach::from(failure).at(node));
            }
        }
    }
}

impl Hand<'_, '_> {
    fn check_closed(&mut self, seat: &Seat) {
        if VISIT.with_borrow(|visit| visit.state.is_some()) {
            let what = "opens or removes its store while that is open";
            self.cluster.env.breach("store-calls", seat.tag as usize, self.node, what);
        }
    }
}

impl Directory for Hand<'_, '_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        Directory::names(&self.cluster.machines[self.node].disk.files)
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        let disk = &self.cluster.machines[self.node].disk;
        self.has_refused.set(disk.refuses_read);
        if disk.refuses_read {
            Err(ReadFailed::Failed("I/O error".into()))
        } else {
            disk.read(file, offset, bytes)
        }
    }
}

impl Host<Hosted> for Hand<'_, '_> {
    fn perform(&mut self, op: &DiskOp) -> Result<(), String> {
        let done = self.cluster.machines[self.node].perform(&mut self.cluster.env, self.node, Work::Job, op);
        self.mishap = self.mishap.or(done.err());
        done.map_err(|_| "the disk has failed".into())
    }

    fn perform_if_space(&mut self, op: &DiskOp) -> Result<bool, String> {
        if self.cluster.env.faults().lacks_space(self.node, &self.cluster.machines[self.node].disk.files, op)
        {
            self.cluster.env.note(None, self.node, "fault: a job finds the disk full");
            return Ok(false);
        }
        self.perform(op).map(|()| true)
    }

    fn open_state(&mut self, seat: &Seat) -> Result<Hosted, StoreError> {
        self.check_closed(seat);
        self.cluster.judge.groups[seat.tag as usize].opened(self.node);
        let hosted = self.cluster.service.open(seat.tag as usize, seat.member);
        VISIT.with_borrow_mut(|visit| visit.state = Some(Rc::clone(&hosted.state)));
        Ok(hosted)
    }

    fn remove_state(&mut self, seat: &Seat) -> Result<(), StoreError> {
        self.check_closed(seat);
        self.cluster.service.remove(seat.member);
        self.cluster.judge.seats_at(self.node).for_each(|it| it.has_store &= it.member != seat.member);
        Ok(())
    }

    fn is_time_up(&self) -> bool {
        self.is_hurried
    }
}
