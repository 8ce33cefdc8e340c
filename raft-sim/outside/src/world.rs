//! Drives a world of raft-sim-world by a plan: it starts the processes, and hands each event of the plan to the load, the faults, the
//! operator or a rule. No fault is healed before the plan ends, and the rules judge the run all the time.

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::choices::Stream;
use raft_sim_world::subject::driven::{Crash, Driven, Env};
use raft_sim_world::subject::{Reply, Request};
use raft_sim_world::trace::Role;

use crate::SECOND;
use crate::availability::Availability;
use crate::faults::Struck;
use crate::health::Health;
use crate::load::{Clients, Operations};
use crate::operator::Operator;
use crate::plan::Plan;
use crate::readers::Readers;
use crate::rig::{Machine, Rig};

/// The time between two looks of the rule, of the operator, and of the supervisor that starts processes.
const LOOK_EVERY: u64 = SECOND / 10;
/// A process that has ended itself starts again after so long.
const RESTART_AFTER: u64 = 2 * SECOND;

/// Something that was planned, or that a process has just done.
pub(crate) enum Event {
    /// For the process of a machine, with its generation.
    Call(usize, u32, Call),
    /// The process of a machine may be able to take the calls that wait for it.
    Resumes(usize),
    /// The next request of a stream.
    Asks(usize),
    FaultBegins(usize),
    /// The links of a fault go down, or come up again.
    Flaps(usize, bool),
    FaultEnds(usize),
    Look,
    Replied(u64, Reply),
    Role(usize, Role, u64),
    /// A machine has these voters, outgoing voters and learners.
    Members(usize, [Vec<u64>; 3]),
    Applied(u64, Vec<u8>),
    /// A machine asks whether a process listens at another one.
    Probes(usize, usize),
    Exited(usize),
}

/// What a process is called for, beside the datagrams, timers and disk jobs of the environment.
pub(crate) enum Call {
    Request(Request),
    /// A job of its state machine ends.
    Worked(u64),
}

/// All of a run.
pub(crate) struct World<'p> {
    pub(crate) plan: &'p Plan,
    pub(crate) cluster: Driven<'p, 'p>,
    /// The time of the environment.
    pub(crate) now: u64,
    pub(crate) chance: Stream,
    pub(crate) faults: Vec<Struck>,
    pub(crate) clients: Clients<'p>,
    pub(crate) operator: Operator,
    pub(crate) health: Health,
    pub(crate) availability: Availability,
    pub(crate) readers: Readers,
    /// When a leader has ended that must have a successor soon.
    pub(crate) vacant_since: Option<u64>,
    /// The last term that had a leader.
    pub(crate) last_term: u64,
    /// The first rule that was broken.
    pub(crate) failure: Option<Breach>,
    is_over: bool,
}

impl<'p> World<'p> {
    pub(crate) fn new(
        plan: &'p Plan,
        mut cluster: Driven<'p, 'p>,
        operations: &'p mut dyn Operations,
    ) -> World<'p> {
        let choices = &mut cluster.env().choices;
        World {
            plan,
            now: 0,
            chance: choices.stream("machines", 0, 0),
            faults: Vec::new(),
            clients: Clients::new(plan, operations, choices),
            operator: Operator::new((1 << plan.voters) - 1),
            health: Health::default(),
            availability: Availability::default(),
            readers: Readers::new(choices),
            vacant_since: None,
            last_term: 0,
            failure: None,
            is_over: false,
            cluster,
        }
    }

    /// Runs the plan to its end, or to the first failure.
    pub(crate) fn run(&mut self) {
        self.plan_event(0, Event::Look);
        self.begin_load();
        self.plan_faults();
        while !self.is_over && self.failure.is_none() && !self.clients.operations.has_failed() {
            let step = self.cluster.step();
            self.now = self.env().now;
            match step.map(|cue| self.rig().agenda.remove(&cue?)) {
                Ok(event) => event.into_iter().for_each(|event| self.handle(event)),
                Err(breach) => self.fail(breach),
            }
            self.hear();
        }
    }

    /// Takes in what processes have done.
    fn hear(&mut self) {
        while let Some(event) = self.rig().heard.pop_front() {
            self.handle(event);
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Call(at, generation, call) => self.call(at, generation, call),
            Event::Resumes(at) => self.resume(at),
            Event::Asks(stream) => self.ask(stream),
            Event::FaultBegins(fault) => self.begin_fault(fault),
            Event::Flaps(fault, is_down) => self.flap(fault, is_down),
            Event::FaultEnds(fault) => self.end_fault(fault),
            Event::Look => self.look(),
            Event::Replied(id, reply) => {
                if !self.end_call(id, &reply) && !self.end_reading(id, &reply) {
                    self.end_request(id, &reply);
                }
            }
            Event::Role(at, Role::Leader, term) => {
                self.last_term = self.last_term.max(term);
                self.count("leaders");
                self.judge_new_leader(at);
                self.note(format!("n{} leads in term {term}", at + 1));
            }
            Event::Role(at, Role::PreCandidate, _) => self.machine(at).campaigned = self.now,
            Event::Role(..) => {}
            Event::Members(at, [voters, outgoing, learners]) => {
                self.judge_learner(&voters, &learners);
                if self.cluster.leader() == Some(at) {
                    let at = at + 1;
                    self.note(format!(
                        "n{at} has the voters {voters:?}, outgoing {outgoing:?}, learners {learners:?}"
                    ));
                }
            }
            Event::Applied(index, response) => {
                if let Err(breach) = self.readers.note_applied(index, &response) {
                    self.fail(breach);
                }
            }
            Event::Probes(from, to) => self.probe(from, to),
            Event::Exited(at) => self.exit(at),
        }
    }

    fn look(&mut self) {
        self.plan_event(self.now + LOOK_EVERY, Event::Look);
        self.operate();
        self.judge_availability();
        self.watch_succession();
        self.read();
        let (env, Rig { meter, machines, .. }) = self.cluster.parts();
        meter.sample(env.now, (0..machines.len()).filter(|at| machines[*at].is_running));
        (0..self.machines().len()).for_each(|at| self.supervise(at));
        self.is_over = self.now >= self.plan.seconds * SECOND && self.close();
    }

    /// Starts the process of a machine, if it has none and can have one.
    fn supervise(&mut self, at: usize) {
        let machine = &self.machines()[at];
        if machine.is_running || machine.is_off || machine.condition.is_dead() || self.now < machine.starts_at
        {
            return;
        }
        self.cluster.start(at).unwrap_or_else(|breach| self.fail(breach));
        self.machine(at).is_running = true;
        self.note_health();
        self.hear();
    }

    fn call(&mut self, at: usize, generation: u32, call: Call) {
        if self.env().machines[at].generation != generation || !self.machine(at).is_running {
            return;
        }
        if let (Call::Worked(_), Some(until)) = (&call, self.machine(at).condition.store_hung_until) {
            return self.plan_call(until, at, call);
        }
        self.machine(at).held.push_back(call);
        if self.machine(at).held.len() == 1 {
            self.resume(at);
        }
    }

    /// Makes the calls that wait for a process, until it is paused. One event stands for all of them, however long the queue grows.
    fn resume(&mut self, at: usize) {
        let mut next = self.env().machines[at].condition.paused_until;
        while self.env().machines[at].condition.paused_until <= self.now {
            let Some(call) = self.machine(at).held.pop_front() else { return };
            let called = self.cluster.call(at, |process, io| match call {
                Call::Request(request) => process.handle_request(io, request),
                Call::Worked(job) => process.handle_disk(io, job, Ok(())),
            });
            if let Err(breach) = called {
                return self.fail(breach);
            }
            // The datagrams that also wait for this moment get their turn before the next call.
            next = self.now;
        }
        if !self.machine(at).held.is_empty() {
            self.plan_event(next, Event::Resumes(at));
        }
    }

    /// A process has ended itself. Without a fault of its machine, that is a failure: a rule that excused it would excuse any.
    fn exit(&mut self, at: usize) {
        if self.machine(at).stopping_since.is_none() {
            self.count("processes that ended themselves");
            self.note(format!("n{} ends itself", at + 1));
            let since = self.now.saturating_sub(SECOND);
            if self.health.is_sound_since(at, since) && self.machine(at).slowed_until <= since {
                let what = format!("n{} ends itself, and nothing is wrong with its machine", at + 1);
                self.fail(Breach::new(FailureKind::Liveness, "availability", what).at(at));
            }
            self.machine(at).starts_at = self.now + RESTART_AFTER;
        }
        self.kill(at);
    }

    /// Ends the process of a machine, if it has one.
    pub(crate) fn kill(&mut self, at: usize) {
        self.cluster.end(at, Crash::Kill { down: Some(0) });
        let machine = self.machine(at);
        (machine.is_running, machine.stopping_since, machine.awaits_repair) = (false, None, false);
        machine.held.clear();
        self.follow_faults(at);
        self.health.note_end_of_process(at);
        self.lose_requests(at);
        self.lose_call(at);
    }

    pub(crate) fn plan_event(&mut self, at: u64, event: Event) {
        let (env, rig) = self.cluster.parts::<Rig>();
        rig.plan_event(env, at, event);
    }

    pub(crate) fn plan_call(&mut self, at: u64, machine: usize, call: Call) {
        let generation = self.env().machines[machine].generation;
        self.plan_event(at, Event::Call(machine, generation, call));
    }

    /// Hands a request to the process of a machine.
    pub(crate) fn request(&mut self, machine: usize, request: Request) {
        self.plan_call(self.now, machine, Call::Request(request));
    }

    pub(crate) fn env(&mut self) -> &mut Env {
        self.cluster.env()
    }

    pub(crate) fn rig(&mut self) -> &mut Rig {
        self.cluster.parts().1
    }

    pub(crate) fn machines(&self) -> &[Machine] {
        &self.cluster.rig::<Rig>().machines
    }

    pub(crate) fn machine(&mut self, at: usize) -> &mut Machine {
        &mut self.rig().machines[at]
    }

    /// Adds a line to the story.
    pub(crate) fn note(&mut self, what: String) {
        let (env, rig) = self.cluster.parts::<Rig>();
        rig.story.push((env.now, what));
    }

    /// Adds a line to the story, and to the trace, which has no record of its own for it.
    pub(crate) fn announce(&mut self, about: &'static str, what: String) {
        self.env().trace(None, about, || what.clone());
        self.note(what);
    }

    pub(crate) fn count(&mut self, what: &'static str) {
        self.rig().count(what);
    }

    pub(crate) fn fail(&mut self, breach: Breach) {
        self.failure.get_or_insert(breach);
    }
}
