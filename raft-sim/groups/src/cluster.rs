//! The machines, and a host for the `Groups` of each. It tells the judge all that happens.

mod disk;
mod health;
mod inputs;
mod jobs;
mod leases;
mod lifecycle;
mod records;
mod services;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Weak;

use raft_core::journal::DiskOp;
use raft_core::replica::{Outcome, OutcomeOf, Replica, Ticket};
use raft_core::{Instant, Raft};
use raft_groups::{Action, GroupError, GroupId, Groups, Recovery, Services};
use raft_node::Call;
use raft_sim_world::disk_ops::recorded;
use raft_sim_world::steps::{Fault, MultiRaft, Walk};
use raft_sim_world::world::{Drift, Inputs, World};

pub(crate) use self::disk::{Disk, Fuse, Mishap, UNREADABLE, Work};
pub(crate) use self::inputs::Input;
use self::records::Watch;
use self::services::OpenCall;
pub(crate) use self::services::Purpose;
use crate::env::Env;
use crate::hosted::{Hosted, State};
use crate::judge::{Judge, Phase, id_of};
use crate::load::calls;
use crate::plan::TIMEOUT;
use crate::service::{Ended, Service};

/// One round of polls has no more actions. One walk has no more inputs.
const ACTIONS_MAX: u32 = 100_000;
const INPUTS_MAX: u64 = 5_000_000;
/// The bounds are checked after one input in so many, and the invariants, which take longer, after fewer.
const BOUNDS_EVERY: u64 = 8;
const INVARIANTS_EVERY: u64 = 128;

pub(crate) struct Cluster<'a> {
    pub(crate) setup: MultiRaft,
    pub(crate) drift: Drift,
    pub(crate) env: Env,
    pub(crate) judge: Judge,
    pub(crate) machines: Vec<Machine>,
    pub(crate) service: &'a mut dyn Service,
    /// The requests that have ended, for the load.
    pub(crate) replies: Vec<(u64, Ended)>,
    pub(crate) is_resting: bool,
    /// No stage has begun yet.
    pub(crate) is_in_storm: bool,
    /// The option for the next start of any node.
    pub(crate) segment_bytes: u64,
    watch: Watch,
}

#[derive(Default)]
pub(crate) struct Machine {
    pub(crate) disk: Disk,
    pub(crate) process: Option<Process>,
    recovery: Option<Recovery>,
    /// Whether a fault makes its links narrow, and when their queues are empty after the last such fault.
    is_narrow: bool,
    backlog_until: u64,
    /// How many processes it has had.
    pub(crate) starts: u64,
    /// What is left of the batch or the recovery under way, and whether that writes the table.
    ops: VecDeque<DiskOp>,
    has_table: bool,
    /// By group.
    states: BTreeMap<usize, Weak<RefCell<dyn State>>>,
}

pub(crate) struct Process {
    pub(crate) groups: Groups<Hosted>,
    clock: Clock,
    /// When it ticks and polls next, unless that is already among the inputs.
    due: u64,
    services: Services,
    pub(crate) calls: BTreeMap<(GroupId, Call), OpenCall>,
}

/// The clock of a process. It starts with an offset, and runs at the rate of its node.
#[derive(Clone, Copy)]
struct Clock {
    offset: u64,
    node: usize,
    drift: Drift,
}

impl Clock {
    fn at(&self, now: u64) -> Instant {
        Instant(self.offset + self.drift.local(self.node, now))
    }

    /// The first true time at which it shows this reading.
    fn when(&self, reading: Instant) -> u64 {
        self.drift.when(self.node, reading.0.saturating_sub(self.offset))
    }
}

type GroupCall<'a> = dyn Fn(&mut Groups<Hosted>, Instant, GroupId) -> Result<(), GroupError> + 'a;

impl Machine {
    fn perform(&mut self, env: &mut Env, node: usize, work: Work, op: &DiskOp) -> Result<(), Mishap> {
        let done = self.disk.perform(env, node, work, op);
        env.record(env.running.0, node, || recorded(op, done.is_err()));
        done
    }

    pub(crate) fn is_between_batches(&self) -> bool {
        self.process.is_some() && self.ops.is_empty() && !self.disk.has_failed
    }
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(walk: &Walk, is_traced: bool, service: &'a mut dyn Service) -> Cluster<'a> {
        let (Some(setup), Some(timing), Some(nodes)) =
            (walk.groups, walk.timing, walk.voters.map(usize::from))
        else {
            unreachable!("a valid walk of this preset has all three")
        };
        let mut world = World::new(walk, is_traced);
        world.found(nodes, nodes);
        world.inputs = Inputs::new(walk.timing);
        world.inputs.focus = world.dice.place(nodes);
        let mut cluster = Cluster {
            setup,
            drift: Drift::draw(timing.drift_ppm, &mut world.dice),
            env: Env { world, owners: BTreeMap::new(), failure: None, running: (None, None) },
            judge: Judge::new(nodes),
            machines: (0..nodes).map(|_| Machine::default()).collect(),
            service,
            replies: Vec::new(),
            is_resting: false,
            is_in_storm: true,
            segment_bytes: setup.options.segment_bytes,
            watch: Watch::default(),
        };
        (0..nodes).for_each(|node| cluster.start_within(node, TIMEOUT / 3));
        cluster
    }

    pub(crate) fn nodes(&self) -> usize {
        self.machines.len()
    }

    /// The earliest time at which a process wants to be polled.
    pub(crate) fn next_poll(&self) -> Option<u64> {
        self.machines.iter().flat_map(|machine| &machine.process).map(|process| process.due).min()
    }

    /// Queues the polls that are due.
    pub(crate) fn request_polls(&mut self) {
        for (node, machine) in self.machines.iter_mut().enumerate() {
            if let Some(process) = machine.process.as_mut().filter(|it| it.due <= self.env.now()) {
                process.due = u64::MAX;
                self.env.world.add(node, Input::Poll);
            }
        }
    }

    pub(crate) fn handle(&mut self, node: usize, input: Input) {
        self.env.running = (None, Some(node));
        match input {
            Input::Start => self.start(node),
            Input::Poll => self.poll(node),
            Input::Datagram(from, bytes) => {
                if let Some(Err(error)) =
                    self.call(node, |groups, now| groups.handle_datagram(now, id_of(from), &bytes))
                {
                    self.env.breach("intact-datagram", None, node, &format!("refuses a datagram: {error}"));
                }
            }
            Input::Disk => self.work_on_disk(node),
            Input::Run(job, since) => self.run_job(node, job, since),
            Input::Ran(job) => _ = self.call(node, |groups, now| groups.handle_job(now, job)),
        }
    }

    fn send(&mut self, from: usize, to: usize, bytes: &[u8]) {
        self.env.hash(bytes);
        let world = &mut self.env.world;
        if let Some(loss) =
            world.inputs.send((from, to), Input::Datagram(from, bytes.to_vec()), &mut world.dice)
        {
            world.log.lost(from, None, loss);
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
        let (takes_calls, now) = (self.takes_calls(node), self.env.now());
        let process = self.machines[node].process.as_mut().filter(|_| takes_calls)?;
        self.env.running = (None, Some(node));
        let result = call(process, process.clock.at(now));
        process.due = process.due.min(now + self.env.world.dice.pick(&[0, 100, 500]));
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
        self.leader_among(group, (0..self.machines.len()).filter(|node| self.is_fit(*node, group)))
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
        self.judge.groups[group].has_majority(&|node| self.is_fit(node, group))
    }

    fn poll(&mut self, node: usize) {
        let inputs = self.env.world.log.inputs;
        let is_low = self.has(node, Fault::DiskLow);
        self.call(node, |groups, now| {
            groups.handle_disk_low(is_low);
            (groups.next_tick() <= now).then(|| groups.tick(now))
        });
        self.tick_services(node);
        for actions in 0.. {
            if actions == ACTIONS_MAX || inputs > INPUTS_MAX {
                return self.env.breach("busy-loop", None, node, "is stuck in a busy loop");
            }
            let Some(action) = self.poll_action(node) else { break };
            if let Some(action) = self.intercept(node, action) {
                self.perform(node, action);
            }
        }
        self.judge.polled(&mut self.env, node);
        let Some(mut process) = self.machines[node].process.take() else { return };
        while let Some((to, bytes)) = process.groups.poll_transmit(process.clock.at(self.env.now())) {
            self.send(node, to.0 as usize - 1, bytes);
        }
        let tick = process.services.next_tick().into_iter().fold(process.groups.next_tick(), Instant::min);
        process.due = process.clock.when(tick).max(self.env.now() + 1);
        if inputs.is_multiple_of(BOUNDS_EVERY) {
            self.judge.check_node(&mut self.env, node, &process.groups, &self.setup.options);
        }
        if inputs.is_multiple_of(INVARIANTS_EVERY)
            && let Err(rule) = process.groups.check_invariants()
        {
            self.env.breach("core", None, node, &format!("breaks an invariant: {rule}"));
        }
        if self.machines[node].process.insert(process).groups.has_failed() {
            self.crash(node, Mishap::Error);
        } else if inputs.is_multiple_of(BOUNDS_EVERY) && self.setup.options.lease_drift_ppm.is_some() {
            (0..self.judge.groups.len()).for_each(|group| self.check_lease(node, group));
        }
    }

    fn perform(&mut self, node: usize, action: Action<Hosted>) {
        match action {
            Action::Disk(batch) => self.begin_on_disk(node, batch.ops),
            Action::Job(job) => self.env.world.add(node, Input::Run(job, self.env.now())),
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
