//! The loop of a run. Nothing is healed, and there is no closing stage: the run is judged all the time, and then ends.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BinaryHeap};
use std::error::Error;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};
use raft_sim_world::choices::{Choices, Stream};
use raft_sim_world::run::RunReport;
use raft_sim_world::subject::{Io, Judge, Request, Subject};
use raft_sim_world::trace::{Record, Trace, What};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::availability::Availability;
use crate::faults::Struck;
use crate::health::Health;
use crate::keys::Keys;
use crate::load::{Clients, Operations};
use crate::machine::{Exit, Machine, Port};
use crate::network::Network;
use crate::operator::Operator;
use crate::plan::{MACHINES_MAX, Plan};
use crate::readers::Readers;
use crate::{SECOND, machines_of, seconds};

/// The time between two looks of the rule, of the operator, and of the supervisor that starts processes.
const LOOK_EVERY: u64 = SECOND / 10;
/// A process that has ended itself starts again after so long.
const RESTART_AFTER: u64 = 2 * SECOND;
/// The most events between two looks. More than this is a loop.
const EVENTS_AT_ONCE_MAX: u64 = 1_000_000;
/// The most calls that a paused process finds. Its socket drops further datagrams.
const HELD_MAX: usize = 4_096;

/// What has come of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The first rule that was broken.
    pub failure: Option<Breach>,
    /// The time at which the run ended, in microseconds.
    pub ended: u64,
    /// Equal runs have equal ones.
    pub fingerprint: u64,
    /// How often each thing has happened.
    pub counts: BTreeMap<&'static str, u64>,
    /// Faults, tasks, leaders and copies, each with its time.
    pub story: Vec<String>,
}

impl Report {
    /// How many requests a healthy majority had to serve. With none, the run says nothing about availability, which is no failure.
    #[must_use]
    pub fn judged(&self) -> u64 {
        self.counts.get("requests judged: each must be done").copied().unwrap_or(0)
    }
}

pub(crate) enum Event {
    /// For the process of a machine, with its generation.
    Call(usize, u32, Call),
    Arrives(usize, Vec<u8>),
    /// The next request of a stream.
    Asks(usize),
    FaultBegins(usize),
    FaultEnds(usize),
    Look,
}

/// What a process is called for.
pub(crate) enum Call {
    Datagram(Vec<u8>),
    Timer,
    Job(u64),
    Request(Request),
}

/// The earliest one is the greatest.
struct Planned((u64, u64), Event);

impl Ord for Planned {
    fn cmp(&self, other: &Planned) -> Ordering {
        other.0.cmp(&self.0)
    }
}

impl PartialOrd for Planned {
    fn partial_cmp(&self, other: &Planned) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Planned {
    fn eq(&self, other: &Planned) -> bool {
        self.0 == other.0
    }
}

impl Eq for Planned {}

/// All of a run but its processes.
pub(crate) struct World<'p> {
    pub(crate) plan: &'p Plan,
    pub(crate) now: u64,
    pub(crate) choices: Choices,
    pub(crate) chance: Stream,
    pub(crate) network: Network,
    pub(crate) machines: Vec<Machine>,
    pub(crate) faults: Vec<Struck>,
    pub(crate) clients: Clients<'p>,
    pub(crate) operator: Operator,
    pub(crate) health: Health,
    pub(crate) availability: Availability,
    pub(crate) readers: Readers,
    /// When a leader has ended that must have a successor soon.
    pub(crate) vacant_since: Option<u64>,
    pub(crate) judge: Judge,
    /// The last term that had a leader.
    pub(crate) last_term: u64,
    /// The story has each message of this time.
    pub(crate) shown: Range<u64>,
    queue: BinaryHeap<Planned>,
    planned: u64,
    /// By machine: no process starts before.
    starts_at: [u64; MACHINES_MAX],
    report: Report,
}

/// Runs any plan with one subject.
pub type Runner<'s> = dyn Fn(&Plan) -> Report + Sync + 's;

/// Starts the process of a machine.
pub type Start<'s> = dyn Fn(&mut Io<'_>) -> Result<Box<dyn Subject + 's>, Box<dyn Error>> + 's;

/// Runs a plan, with clients that put and get keys. The story has the messages that are sent in the time `shown`, in microseconds.
pub fn run(plan: &Plan, start: &Start<'_>, shown: Range<u64>) -> Report {
    run_with(plan, start, &mut Keys::default(), shown)
}

/// The same with other operations.
pub fn run_with(
    plan: &Plan,
    start: &Start<'_>,
    operations: &mut dyn Operations,
    shown: Range<u64>,
) -> Report {
    let plan = &plan.in_real_bytes();
    let mut run = Run { world: World::new(plan, operations, shown), start, processes: Default::default() };
    let (mut events, mut looked) = (0, 0);
    while let Some(Planned((at, _), event)) =
        run.world.queue.pop().filter(|next| next.0.0 <= plan.seconds * SECOND)
    {
        let world = &mut run.world;
        (world.now, events) = (at, events + 1);
        world.report.fingerprint = xxh3_64_with_seed(&at.to_le_bytes(), world.report.fingerprint);
        if matches!(event, Event::Look) {
            looked = events;
        } else if events - looked > EVENTS_AT_ONCE_MAX {
            world.fail(Breach::new(
                FailureKind::Liveness,
                "busy-loop",
                format!("{EVENTS_AT_ONCE_MAX} events within 100 ms"),
            ));
        }
        run.handle(event);
        if run.world.report.failure.is_some() {
            break;
        }
    }
    let Run { mut world, .. } = run;
    world.report.failure = world.clients.operations.verdict(world.report.failure.take());
    world.report.counts.insert("events", events);
    Report { ended: world.now, ..world.report }
}

/// Runs a plan, and also reports it as any other run of the simulator. Without `operations`, clients put and get keys.
pub fn run_recorded(
    plan: &Plan,
    start: &Start<'_>,
    operations: Option<&mut dyn Operations>,
    trace: bool,
) -> (RunReport, Report) {
    let mut keys = Keys::default();
    let operations = operations.map_or(&mut keys as &mut dyn Operations, |given| given);
    let report = run_with(plan, start, operations, 0..0);
    let mut records = Trace::new(trace);
    let failure = report.failure.clone().map(Breach::into_failure);
    if let Some(it) = failure.clone().filter(|_| trace) {
        let what = What::Failed { failure: it.kind, oracle: it.oracle, found: it.what };
        records.add(Record { event: 1, time: report.ended, node: None, what }, 0);
    }
    records.culprit = report.failure.as_ref().and_then(Breach::culprit);
    let mut run = RunReport::of_steps((plan.voters, 0), records, failure);
    (run.seed, run.is_explored, run.fingerprint) = (plan.seed, false, report.fingerprint);
    run.failure.iter_mut().for_each(|failure| failure.time = report.ended);
    run.history = operations.history().filter(|_| trace);
    (run, report)
}

struct Run<'p, 's> {
    world: World<'p>,
    start: &'p Start<'s>,
    /// By machine, with the generation.
    processes: [Option<(u32, Box<dyn Subject + 's>)>; MACHINES_MAX],
}

impl Run<'_, '_> {
    fn handle(&mut self, event: Event) {
        let world = &mut self.world;
        match event {
            Event::Call(at, generation, call) if world.machines[at].generation == generation => {
                let waited = world.machines[at].waits();
                self.call(at, call);
                // A process that has waited for its disk takes what has come meanwhile, until it waits again.
                for _ in 0..if waited { self.world.machines[at].held.len() } else { 0 } {
                    let machine = &mut self.world.machines[at];
                    let Some(next) = (!machine.waits()).then(|| machine.held.pop_front()).flatten() else {
                        break;
                    };
                    self.call(at, next);
                }
            }
            Event::Call(..) => {}
            Event::Arrives(at, bytes) if world.machines[at].held.len() < HELD_MAX => {
                self.call(at, Call::Datagram(bytes))
            }
            Event::Arrives(..) => {}
            Event::Asks(stream) => world.ask(stream),
            Event::FaultBegins(fault) => world.begin_fault(fault),
            Event::FaultEnds(fault) => world.end_fault(fault),
            Event::Look => {
                world.plan_event(world.now + LOOK_EVERY, Event::Look);
                world.operate();
                world.judge_availability();
                world.watch_succession();
                world.read();
                (0..world.machines.len()).for_each(|at| self.supervise(at));
            }
        }
    }

    /// Starts the process of a machine, if it has none and can have one.
    fn supervise(&mut self, at: usize) {
        let (machine, start) = (&self.world.machines[at], self.start);
        let (condition, generation) = (machine.condition, machine.generation);
        self.processes[at].take_if(|(of, _)| *of != generation);
        let is_kept = machine.is_off || condition.is_down || condition.is_paused || condition.is_disk_hung;
        if machine.is_running || is_kept || self.world.now < self.world.starts_at[at] {
            return;
        }
        self.world.machines[at].is_running = true;
        self.world.note_health();
        match self.guard(at, |_, port| start(&mut Io::of(port))) {
            Some(Ok(process)) => self.processes[at] = Some((generation, process)),
            Some(Err(_)) if condition.disk_bytes.is_some() => self.world.exit(at),
            Some(Err(error)) => {
                let what = format!("n{} can't start: {error}", at + 1);
                self.world.fail(Breach::new(FailureKind::Invariant, "recovery-refused", what));
            }
            None => {}
        }
    }

    fn call(&mut self, at: usize, call: Call) {
        let (now, machine) = (self.world.now, &mut self.world.machines[at]);
        if !machine.is_running {
            return;
        }
        if machine.holds(&call) {
            return machine.held.push_back(call);
        }
        if matches!(call, Call::Timer) {
            // An earlier event may have replaced this one.
            if machine.timer_at.take_if(|planned| *planned <= now).is_none() {
                return;
            }
            if machine.timer.take_if(|due| *due <= now).is_none() {
                return self.world.arm_timer(at);
            }
        }
        self.guard(at, |process, port| {
            let Some(process) = process else { return };
            match call {
                Call::Datagram(bytes) => process.handle_datagram(&mut Io::of(port), &bytes),
                Call::Timer => process.handle_timer(&mut Io::of(port)),
                Call::Request(request) => process.handle_request(&mut Io::of(port), request),
                Call::Job(job) => {
                    port.continue_job(job)
                        .inspect(|result| process.handle_disk(&mut Io::of(port), job, *result));
                }
            }
        });
    }

    /// Runs code of the subject. None if the process has ended in it.
    fn guard<T>(
        &mut self,
        at: usize,
        code: impl FnOnce(Option<&mut dyn Subject>, &mut Port<'_, '_>) -> T,
    ) -> Option<T> {
        let process = self.processes[at].as_mut().map(|(_, process)| &mut **process as &mut dyn Subject);
        let mut port = Port { world: &mut self.world, at };
        let ended = catch_unwind(AssertUnwindSafe(|| code(process, &mut port)));
        match &ended {
            Ok(_) => self.world.arm_timer(at),
            Err(panic) if panic.is::<Exit>() => self.world.exit(at),
            Err(panic) => {
                let what = format!("n{}: {}", at + 1, panic_message(&**panic));
                self.world.fail(Breach::new(FailureKind::Panic, "panic", what));
            }
        }
        ended.ok()
    }
}

impl<'p> World<'p> {
    fn new(plan: &'p Plan, operations: &'p mut dyn Operations, shown: Range<u64>) -> World<'p> {
        let (mut choices, founders) = (Choices::seeded(plan.seed), (1 << plan.voters) - 1);
        let mut world = World {
            plan,
            now: 0,
            chance: choices.stream("machines", 0, 0),
            network: Network::new(plan, &mut choices),
            machines: machines_of(founders).map(|at| Machine::new(at as u64 + 1, founders)).collect(),
            faults: Vec::new(),
            clients: Clients::new(plan, operations, &mut choices),
            operator: Operator::new(founders),
            health: Health::default(),
            availability: Availability::default(),
            judge: Judge::new(MACHINES_MAX),
            readers: Readers::new(&mut choices),
            vacant_since: None,
            last_term: 0,
            shown,
            choices,
            queue: BinaryHeap::new(),
            planned: 0,
            starts_at: [0; MACHINES_MAX],
            report: Report {
                failure: None,
                ended: 0,
                fingerprint: 0,
                counts: BTreeMap::new(),
                story: Vec::new(),
            },
        };
        world.plan_event(0, Event::Look);
        world.begin_load();
        for (number, fault) in plan.faults.iter().enumerate() {
            world.plan_event(fault.at_ms * 1_000, Event::FaultBegins(number));
        }
        world
    }

    pub(crate) fn plan_event(&mut self, at: u64, event: Event) {
        self.planned += 1;
        self.queue.push(Planned((at, self.planned), event));
    }

    pub(crate) fn plan_call(&mut self, at: u64, machine: usize, call: Call) {
        self.plan_event(at, Event::Call(machine, self.machines[machine].generation, call));
    }

    /// Hands a request to the process of a machine.
    pub(crate) fn request(&mut self, machine: usize, request: Request) {
        self.plan_call(self.now, machine, Call::Request(request));
    }

    fn arm_timer(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        let due = machine.timer.map(|due| due.max(self.now + 1));
        if let Some(due) = due.filter(|due| machine.timer_at.is_none_or(|planned| *due < planned)) {
            machine.timer_at = Some(due);
            self.plan_call(due, at, Call::Timer);
        }
    }

    /// A process has ended itself. Without a fault of its machine, that is a failure: a rule that excused it would excuse any.
    fn exit(&mut self, at: usize) {
        if self.machines[at].stopping_since.is_some() {
            return self.kill(at);
        }
        self.count("processes that ended themselves");
        self.note(format!("n{} ends itself", at + 1));
        let since = self.now.saturating_sub(SECOND);
        if self.health.is_sound_since(at, since) && self.machines[at].slowed_until <= since {
            let what = format!("n{} ends itself, and nothing is wrong with its machine", at + 1);
            self.fail(Breach::new(FailureKind::Liveness, "availability", what));
        }
        self.starts_at[at] = self.now + RESTART_AFTER;
        self.kill(at);
    }

    /// Ends the process of a machine, if it has one.
    pub(crate) fn kill(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        (machine.is_running, machine.timer, machine.timer_at) = (false, None, None);
        machine.stopping_since = None;
        machine.generation += 1;
        machine.jobs.clear();
        machine.held.clear();
        self.judge.forget(at);
        self.note_health();
        self.health.note_end_of_process(at);
        self.lose_requests(at);
        self.lose_call(at);
    }

    pub(crate) fn note(&mut self, what: String) {
        self.report.story.push(format!("{:>10}  {what}", seconds(self.now)));
    }

    pub(crate) fn count(&mut self, what: &'static str) {
        *self.report.counts.entry(what).or_default() += 1;
    }

    pub(crate) fn fail(&mut self, breach: Breach) {
        self.report.failure.get_or_insert(breach);
    }
}
