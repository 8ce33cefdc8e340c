//! The machines, and a host for the `Groups` of each. It tells the judge all that happens.

mod disk;
mod jobs;
mod leases;
mod lifecycle;
mod links;
mod records;
mod services;
mod trouble;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Weak;

use raft_core::journal::DiskOp;
use raft_core::replica::{Outcome, OutcomeOf, Replica, Ticket};
use raft_core::{Instant, Raft};
use raft_groups::{Action, GroupError, GroupId, Groups, Job, JobKind, Recovery, Services};
use raft_node::Call;
use raft_sim_world::disk_ops::recorded;

pub(crate) use self::disk::{Disk, Fuse, Mishap, UNREADABLE, Work};
use self::records::Watch;
use self::services::OpenCall;
pub(crate) use self::services::Purpose;
pub(crate) use self::trouble::Trouble;
use crate::env::Env;
use crate::hosted::{Hosted, State};
use crate::judge::{Judge, Phase, SeatRecord, id_of};
use crate::load::calls;
use crate::plan::{Plan, Rate, TIMEOUT, TRUE_RATE};
use crate::service::{Ended, Service};

/// One round of polls has no more actions. One run has no more events, apart from one for each 10 microseconds of its storm.
const ACTIONS_MAX: u32 = 100_000;
const EVENTS_MAX: u64 = 5_000_000;
/// The bounds are checked after one event in so many, and the invariants, which take longer, after fewer.
const BOUNDS_EVERY: u64 = 8;
const INVARIANTS_EVERY: u64 = 128;

pub(crate) struct Cluster<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) env: Env,
    pub(crate) judge: Judge,
    pub(crate) machines: Vec<Machine>,
    pub(crate) service: &'a mut dyn Service,
    /// The requests that have ended, for the load.
    pub(crate) replies: Vec<(u64, Ended)>,
    pub(crate) is_resting: bool,
    /// Of all healthy links.
    pub(crate) rate: Option<Rate>,
    /// The option for the next start of any node.
    pub(crate) segment_bytes: u64,
    /// By sender and receiver: when the queue of that link is empty.
    busy_until: Vec<u64>,
    /// By time and number: the node, and what happens there.
    queue: BTreeMap<(u64, u64), (usize, Event)>,
    events: u64,
    watch: Watch,
}

#[derive(Default)]
pub(crate) struct Machine {
    pub(crate) disk: Disk,
    pub(crate) process: Option<Process>,
    recovery: Option<Recovery>,
    /// Each with the time at which it ends.
    pub(crate) troubles: Vec<(Trouble, u64)>,
    /// How many processes it has had.
    pub(crate) starts: u64,
    /// What is left of the batch or the recovery under way, and whether that writes the table.
    ops: VecDeque<DiskOp>,
    has_table: bool,
    /// What waits for a trouble to end.
    parked: Vec<Event>,
    /// By group.
    states: BTreeMap<usize, Weak<RefCell<dyn State>>>,
}

pub(crate) struct Process {
    pub(crate) groups: Groups<Hosted>,
    clock: Clock,
    /// When it ticks and polls next.
    due: u64,
    services: Services,
    pub(crate) calls: BTreeMap<(GroupId, Call), OpenCall>,
}

/// It starts with an offset, and runs at a rate in parts per million of true time.
#[derive(Clone, Copy)]
struct Clock {
    offset: u64,
    rate: u64,
}

impl Clock {
    fn at(self, now: u64) -> Instant {
        Instant(self.offset + now * self.rate / TRUE_RATE)
    }

    /// The first true time at which it shows this reading.
    fn when(self, reading: Instant) -> u64 {
        reading.0.saturating_sub(self.offset).saturating_mul(TRUE_RATE).div_ceil(self.rate)
    }
}

type GroupCall<'a> = dyn Fn(&mut Groups<Hosted>, Instant, GroupId) -> Result<(), GroupError> + 'a;

enum Event {
    Start,
    Datagram(usize, Vec<u8>),
    /// The operations up to the next sync end.
    Disk,
    Run(Job<Hosted>, u64),
    Ran(Job<Hosted>),
}

impl Machine {
    fn perform(&mut self, env: &mut Env, node: usize, work: Work, op: &DiskOp) -> Result<(), Mishap> {
        let done = self.disk.perform(env, node, work, op, self.lacks_space_for(op));
        env.record(env.running.0, node, || recorded(op, done.is_err()));
        done
    }

    fn lacks_space_for(&self, op: &DiskOp) -> bool {
        let exceeds = |capacity: u64| self.disk.growth(op) > capacity.saturating_sub(self.disk.used());
        self.troubles.iter().any(|(it, _)| matches!(*it, Trouble::FullDisk(capacity) if exceeds(capacity)))
    }

    pub(crate) fn has(&self, trouble: Trouble) -> bool {
        self.troubles.iter().any(|(it, _)| *it == trouble)
    }

    /// Whether it runs, and nothing but the troubles of other groups is wrong with it.
    pub(crate) fn is_fit_for(&self, group: usize) -> bool {
        let is_of_another = |trouble: Trouble| trouble.group().is_some_and(|of| of != group);
        self.process.is_some() && self.troubles.iter().all(|(trouble, _)| is_of_another(*trouble))
    }

    pub(crate) fn takes_calls(&self) -> bool {
        self.process.is_some() && !self.has(Trouble::Paused)
    }

    pub(crate) fn is_between_batches(&self) -> bool {
        self.process.is_some() && self.ops.is_empty() && !self.disk.has_failed
    }

    fn cuts(&self, is_it: impl Fn(u8, u8) -> bool) -> bool {
        self.troubles
            .iter()
            .any(|(trouble, _)| matches!(*trouble, Trouble::Cut { to, from } if is_it(to, from)))
    }
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(plan: &'a Plan, env: Env, service: &'a mut dyn Service) -> Cluster<'a> {
        let mut cluster = Cluster {
            plan,
            env,
            judge: Judge::new(plan.nodes()),
            machines: (0..plan.nodes()).map(|_| Machine::default()).collect(),
            service,
            replies: Vec::new(),
            is_resting: false,
            rate: plan.rate,
            segment_bytes: plan.settings.segment_bytes,
            busy_until: vec![0; plan.nodes() * plan.nodes()],
            queue: BTreeMap::new(),
            events: 0,
            watch: Watch::default(),
        };
        (0..plan.nodes()).for_each(|node| cluster.schedule(node, TIMEOUT / 3, Event::Start));
        cluster
    }

    /// Something happens within so many microseconds.
    fn schedule(&mut self, node: usize, within: u64, event: Event) {
        self.schedule_after(self.env.now, node, within, event);
    }

    fn schedule_after(&mut self, time: u64, node: usize, within: u64, event: Event) {
        self.events += 1;
        let at = time + 1 + within / 4 + self.env.dice.below(within - within / 4);
        self.queue.insert((at, self.events), (node, event));
    }

    /// Handles the next event, unless there is none before this time.
    pub(crate) fn step(&mut self, before: u64) -> bool {
        self.env.report.events += 1;
        let awake = self.machines.iter().enumerate().filter(|(_, machine)| machine.takes_calls());
        let tick = awake.filter_map(|(node, machine)| Some((machine.process.as_ref()?.due, node))).min();
        let tick = tick.filter(|(due, _)| *due < before);
        if let Some(first) =
            self.queue.first_entry().filter(|first| first.key().0 < tick.map_or(before, |(due, _)| due))
        {
            let ((at, _), (node, event)) = first.remove_entry();
            self.env.now = at;
            self.handle(node, event);
        } else if let Some((due, node)) = tick {
            self.env.now = self.env.now.max(due);
            self.poll(node);
        } else {
            self.env.now = before;
            return false;
        }
        true
    }

    fn handle(&mut self, node: usize, event: Event) {
        self.env.running = (None, Some(node));
        if let Some(fault) = self.hindrance(node, &event) {
            self.env.count(fault);
            return self.machines[node].parked.push(event);
        }
        match event {
            Event::Start => self.start(node),
            Event::Datagram(from, bytes) => {
                if let Some(Err(error)) =
                    self.call(node, |groups, now| groups.handle_datagram(now, id_of(from), &bytes))
                {
                    self.env.breach("intact-datagram", None, node, &format!("refuses a datagram: {error}"));
                }
            }
            Event::Disk => self.work_on_disk(node),
            Event::Run(job, since) => self.run_job(node, job, since),
            Event::Ran(job) => _ = self.call(node, |groups, now| groups.handle_job(now, job)),
        }
    }

    /// The counter of the fault that makes an event wait, if there is such a fault.
    fn hindrance(&self, node: usize, event: &Event) -> Option<&'static str> {
        let has = |trouble| self.machines[node].has(trouble);
        let job = if let Event::Run(job, _) = event { Some(job) } else { None };
        let (kind, group) = (job.map(Job::kind), job.and_then(Job::group).map(|id| self.judge.numbers[&id]));
        let is_writer_hung = |group| {
            has(Trouble::HungWriter(group)) && self.judge.seat(group, node).is_some_and(SeatRecord::has_image)
        };
        let needs_disk = matches!(event, Event::Disk) || kind.is_some_and(|kind| kind != JobKind::Apply);
        if has(Trouble::Paused) {
            Some("fault: an event waits for a paused process")
        } else if matches!(event, Event::Start) && has(Trouble::Down) {
            Some("fault: a node stays down")
        } else if kind == Some(JobKind::Apply) && has(Trouble::Stuck(group.unwrap_or(0))) {
            Some("fault: a state machine is stuck")
        } else if needs_disk && has(Trouble::HungDisk) {
            Some("fault: an operation waits for a hung disk")
        } else if kind == Some(JobKind::Files) && group.is_some_and(is_writer_hung) {
            Some("fault: the writing of a snapshot hangs")
        } else if group.is_some() && kind.map(Trouble::Starved).is_some_and(has) {
            Some("fault: a job waits for a thread")
        } else {
            None
        }
    }

    /// Calls a node, if it runs. Further events may come before it polls.
    pub(crate) fn call<T>(
        &mut self,
        node: usize,
        call: impl FnOnce(&mut Groups<Hosted>, Instant) -> T,
    ) -> Option<T> {
        self.call_process(node, |process, now| call(&mut process.groups, now))
    }

    /// Calls a node about one of the groups. Returns whether the node runs, and has accepted the call.
    pub(crate) fn command(&mut self, node: usize, group: usize, call: &GroupCall<'_>) -> bool {
        let id = self.judge.groups[group].id;
        self.call(node, |groups, now| call(groups, now, id)) == Some(Ok(()))
    }

    fn call_process<T>(&mut self, node: usize, call: impl FnOnce(&mut Process, Instant) -> T) -> Option<T> {
        let (machine, now) = (&mut self.machines[node], self.env.now);
        let process = if machine.takes_calls() { machine.process.as_mut()? } else { return None };
        self.env.running = (None, Some(node));
        let result = call(process, process.clock.at(now));
        process.due = process.due.min(now + self.env.dice.pick(&[0, 100, 500]));
        for tapped in process.groups.tap() {
            if self.env.is_tracing() {
                self.record_tapped(node, &tapped);
            }
            self.judge.tapped(&mut self.env, node, &tapped);
        }
        Some(result)
    }

    pub(crate) fn replica(&self, node: usize, group: usize) -> Option<&Replica<Hosted>> {
        self.machines[node].process.as_ref()?.groups.replica(self.judge.groups[group].id).ok()
    }

    pub(crate) fn raft(&self, node: usize, group: usize) -> Option<&Raft> {
        self.replica(node, group).map(Replica::raft)
    }

    /// The fit node that leads a group in the newest term.
    pub(crate) fn leader(&self, group: usize) -> Option<usize> {
        self.leader_among(
            group,
            (0..self.machines.len()).filter(|node| self.machines[*node].is_fit_for(group)),
        )
    }

    /// The node that leads a group in the newest term, even if it has a fault.
    pub(crate) fn newest_leader(&self, group: usize) -> Option<usize> {
        self.leader_among(group, 0..self.machines.len())
    }

    fn leader_among(&self, group: usize, nodes: impl Iterator<Item = usize>) -> Option<usize> {
        let term_led = |node| self.raft(node, group).filter(|raft| raft.is_leader()).map(Raft::term);
        nodes.filter_map(|node| Some((term_led(node)?, node))).max().map(|(_, node)| node)
    }

    /// Tells the judge that a group has come to rest.
    pub(crate) fn note_rest(&mut self, group: usize) {
        let node = self.leader(group).expect("a group at rest has a leader");
        let record = &mut self.judge.groups[group];
        let leader = self.machines[node].process.as_ref().and_then(|it| it.groups.replica(record.id).ok());
        record.rested(&mut self.env, node, leader.expect("a leader runs").raft());
    }

    pub(crate) fn has_majority(&self, group: usize) -> bool {
        self.judge.groups[group].has_majority(&|node| self.machines[node].is_fit_for(group))
    }

    fn poll(&mut self, node: usize) {
        self.events += 1;
        let is_low = self.machines[node].has(Trouble::LowDisk);
        self.call(node, |groups, now| {
            groups.handle_disk_low(is_low);
            (groups.next_tick() <= now).then(|| groups.tick(now))
        });
        self.tick_services(node);
        for actions in 0.. {
            if actions == ACTIONS_MAX || self.events > EVENTS_MAX + self.plan.storm / 10 {
                return self.env.breach("busy-loop", None, node, "is stuck in a busy loop");
            }
            let Some(action) = self.poll_action(node) else { break };
            if let Some(action) = self.intercept(node, action) {
                self.perform(node, action);
            }
        }
        self.judge.polled(&mut self.env, node);
        let Some(mut process) = self.machines[node].process.take() else { return };
        while let Some((to, bytes)) = process.groups.poll_transmit(process.clock.at(self.env.now)) {
            self.send(node, to.0 as usize - 1, bytes);
        }
        let tick = process.services.next_tick().into_iter().fold(process.groups.next_tick(), Instant::min);
        process.due = process.clock.when(tick).max(self.env.now + 1);
        if self.events.is_multiple_of(BOUNDS_EVERY) {
            self.judge.check_node(&mut self.env, node, &process.groups, &self.plan.settings);
        }
        if self.events.is_multiple_of(INVARIANTS_EVERY)
            && let Err(rule) = process.groups.check_invariants()
        {
            self.env.breach("core", None, node, &format!("breaks an invariant: {rule}"));
        }
        if self.machines[node].process.insert(process).groups.has_failed() {
            self.crash(node, Mishap::Error);
        } else if self.events.is_multiple_of(BOUNDS_EVERY) && self.plan.settings.lease_drift_ppm.is_some() {
            (0..self.judge.groups.len()).for_each(|group| self.check_lease(node, group));
        }
    }

    fn perform(&mut self, node: usize, action: Action<Hosted>) {
        match action {
            Action::Disk(batch) => self.begin_on_disk(node, batch.ops),
            Action::Job(job) => self.schedule(node, self.time_of(node, &job), Event::Run(job, self.env.now)),
            Action::Reply(id, ticket, outcome) => self.reply(node, self.judge.numbers[&id], ticket, outcome),
            Action::Event(id, event) => {
                self.record_changes(node, self.judge.numbers[&id]);
                self.judge.event(&mut self.env, node, self.judge.numbers[&id], &event);
                // A replica that has just started has an older state than its service may remember.
                if matches!(event, raft_groups::Event::Started(_)) && self.uses_services() {
                    (0..3).for_each(|_| calls::read(self, self.judge.numbers[&id], node));
                }
            }
            _ => {}
        }
    }

    fn reply(&mut self, node: usize, number: usize, ticket: Ticket, outcome: OutcomeOf<Hosted>) {
        let (group, env) = (&mut self.judge.groups[number], &mut self.env);
        let Some((id, phase)) =
            group.seats[node].as_mut().and_then(|seat| Some((seat.tickets.remove(&ticket)?, seat.phase)))
        else {
            return env.breach("tickets", number, node, &format!("ends {ticket:?}, which is not open"));
        };

        if let (Outcome::Answer(_, basis), Phase::Running) = (&outcome, phase) {
            group.ask(env, node, |oracles| oracles.read_answered(node, ticket, *basis));
        }
        group.oracles.read_ended(node, ticket);
        if let Outcome::Opened(session) = outcome {
            group.session.get_or_insert(session);
        }
        let how = match outcome {
            Outcome::Done(response) => Ended::Response(response),
            Outcome::Answer(answer, _) => Ended::Answer(answer.take()),
            Outcome::Lost | Outcome::Refused(_) => Ended::Refused,
            Outcome::Unknown
            | Outcome::Expired
            | Outcome::Reused
            | Outcome::ResponseLost(_)
            | Outcome::Opened(_)
            | Outcome::Closed => Ended::Unknown,
        };
        self.replies.push((id, how));
    }
}
