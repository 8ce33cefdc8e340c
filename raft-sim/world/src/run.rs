//! Runs one simulation from a seed or a plan, and reports the result.

mod walks;

use std::fmt;
use std::rc::Rc;

use raft_sim_oracles::failure::{Breach, Culprit, Failure, FailureKind};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use crate::choices::{Choices, Decisions};
use crate::counts::{self, Counter, Counts};
use crate::env::Env;
use crate::erased::{AnyWorkload, Desk, Program};
use crate::kv::Kv;
use crate::machine::Machine;
use crate::measures::Measures;
use crate::replicas::Replicas;
use crate::subject::{Capabilities, Start, Subjects};
use crate::swarm::plan::Plan;
use crate::swarm::{self, Setup, Wishes};
use crate::trace::{Fingerprint, Trace, counted, plain};
use crate::workload::Workload;
use crate::workload::kv::KvWorkload;
use crate::world::{Hosts, World};

#[doc(hidden)]
pub use self::walks::run_both_schedules;
#[doc(hidden)]
pub use crate::trace::worlds::{WorldKind, WorldReport};

/// Options of a run.
#[derive(Clone, Debug, Default)]
pub struct RunOptions {
    /// Whether to record what happens.
    pub trace: bool,
    /// The number of events in the fault phase, instead of the seed's.
    pub events: Option<u64>,
    /// The setup to run, instead of the seed's. If it equals the setup that its own seed generates, apart from `events`
    /// and `decisions`, it runs with the additions of that seed's [`Plan`]. Any other setup runs without additions.
    pub setup: Option<Setup>,
    /// Whether to list the decisions of the run in its report.
    pub lists_decisions: bool,
    /// Stops the run once it has more events than this. Such a run reports no failure, but has proved nothing. The
    /// events of random walks do not count.
    pub events_max: Option<u64>,
}

impl RunOptions {
    /// The run is recorded.
    #[doc(hidden)]
    pub fn traced() -> RunOptions {
        RunOptions { trace: true, ..RunOptions::default() }
    }
}

/// The result of a run: its setup, its statistics, its trace, and its failure if it had one.
///
/// A run can be followed by *random walks*, which are short tests of random interleavings. If a walk fails, `events`,
/// `virtual_time`, `trace` and `failure` describe that walk. A walk has nodes of its own, and no `history`.
#[derive(Clone, Debug)]
pub struct RunReport {
    /// The seed.
    pub seed: u64,
    /// The setup that the run started from. [`plan`](RunReport::plan) also includes the additions.
    pub setup: Setup,
    /// Whether the plan was edited, and is not the plan of the seed.
    pub is_edited: bool,
    /// Whether this is a path that `explore` found. Then there is no seed, and `setup` has only the number of nodes.
    pub is_explored: bool,
    /// A hash of the entire plan. If two versions of the simulator generate different plans for a seed, the hashes
    /// differ.
    pub configuration_hash: u64,
    /// A hash over every event of the run.
    pub fingerprint: u64,
    /// Events handled.
    pub events: u64,
    /// Microseconds of virtual time.
    pub virtual_time: u64,
    /// The longest stall of a healthy node, in percent of the allowed time.
    pub longest_still: u64,
    /// The time that the healed quorum took to converge, in percent of an election timeout.
    pub converged_in: u64,
    /// How often each effect happened.
    pub counts: Counts,
    /// Measurements of the run's overhead.
    pub measures: Measures,
    /// The rare situations that occurred in the last event, by the names of their counters.
    pub last_marks: Vec<Counter>,
    /// The failure, if there was one.
    pub failure: Option<FailureReport>,
    /// The recorded events.
    pub trace: Trace,
    /// If the run was recorded: the operations of the clients, in the format that `raft-sim check` reads. None if the clients keep no
    /// history.
    pub history: Option<String>,
    /// The run's decisions, if [`RunOptions::lists_decisions`] was set. Put them in [`Setup::decisions`] to repeat the
    /// run.
    pub decisions: Option<Decisions>,
}

/// A failure, and when it was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureReport {
    /// Its kind.
    pub kind: FailureKind,
    /// The oracle or the check that found it.
    pub oracle: String,
    /// What happened, and to which node.
    pub what: String,
    /// The number of events up to the failure. If the run has several [lives](Setup::lives), only the events of the
    /// life that failed count.
    pub event: u64,
    /// The virtual time of the failure in microseconds, within the same life.
    pub time: u64,
    /// The [life](Setup::lives) in which the failure happened, counted from 0.
    pub life: u32,
}

impl FailureReport {
    /// Whether it shows only when the history is judged, however early it happened.
    #[doc(hidden)]
    pub fn is_of_history(&self) -> bool {
        self.kind == FailureKind::Linearizability || ["history", "violation"].contains(&&*self.oracle)
    }

    /// A failure of the first life.
    #[doc(hidden)]
    pub fn of(Failure { kind, oracle, what }: Failure, event: u64, time: u64) -> FailureReport {
        FailureReport { kind, oracle, what, event, time, life: 0 }
    }
}

/// Runs a seed with the key-value store and its clients.
#[must_use]
pub fn run_seed(seed: u64, options: &RunOptions) -> RunReport {
    let plan = options.setup.as_ref().map(Plan::implied_by);
    run_own(seed, plan.as_ref(), options)
}

/// Runs a plan with the key-value store and its clients. The plan takes the place of [`RunOptions::setup`], which is not read.
#[must_use]
pub fn run_plan(plan: &Plan, options: &RunOptions) -> RunReport {
    run_own(plan.setup.seed, Some(plan), options)
}

fn run_own(seed: u64, other: Option<&Plan>, options: &RunOptions) -> RunReport {
    let timed = |options: &RunOptions| {
        let desk = Desk::new(Kv::default());
        run_replicas(seed, other, options, &desk.program(), &|load| desk.workload(KvWorkload::new(load)))
    };
    run_both_schedules(other, options, &timed, None)
}

/// Runs a plan with any state machine. Without a plan, it runs that of the seed.
#[doc(hidden)]
pub fn run_with<S: Machine, W: Workload<S>>(
    seed: u64,
    other: Option<&Plan>,
    options: &RunOptions,
    prototype: S,
    workload: impl Fn(&swarm::LoadSetup) -> W,
) -> RunReport {
    let desk = Desk::new(prototype);
    run_replicas(seed, other, options, &desk.program(), &|load| desk.workload(workload(load)))
}

/// Not generic, so that the caller's crate does not compile the world again.
#[inline(never)]
fn run_replicas<'s>(
    seed: u64,
    other: Option<&Plan>,
    options: &RunOptions,
    program: &Rc<dyn Program + 's>,
    workload: &dyn Fn(&swarm::LoadSetup) -> Box<dyn AnyWorkload + 's>,
) -> RunReport {
    let mut choices = Choices::seeded(seed);
    let drawn = swarm::draw_as(seed, &mut choices, &Wishes::default());
    if let Some(plan) = other {
        choices = plan.setup.choices();
    }
    let plan = other.unwrap_or(&drawn).clone();
    let workload = workload(&plan.setup.load);
    let world = |env| World::new(env, workload.clone(), |env| Replicas::new(env, Rc::clone(program)));
    run_worlds(plan, &drawn, choices, options, &world)
}

/// Runs a plan with a subject. `drawn` is the plan of its seed.
#[doc(hidden)]
pub fn run_subject(
    start: &Start<'_>,
    capabilities: &Capabilities,
    plan: &Plan,
    drawn: &Plan,
    options: &RunOptions,
) -> RunReport {
    let desk = Desk::new(Kv::default());
    let world = |env| {
        let workload = desk.workload(KvWorkload::new(&plan.setup.load));
        World::new(env, workload, |env| Subjects::new(env, start, capabilities, Rc::clone(&desk), None))
    };
    let mut report = run_worlds(plan.clone(), drawn, plan.setup.choices(), options, &world);
    report.trace.is_of_subject = true;
    report
}

/// Runs each life of a plan in a world of its own. `drawn` is the plan of its seed.
fn run_worlds<'s, H: Hosts<'s>>(
    mut plan: Plan,
    drawn: &Plan,
    mut choices: Choices,
    options: &RunOptions,
    world: &dyn Fn(Env) -> World<'s, H>,
) -> RunReport {
    if options.lists_decisions {
        choices.start_recording();
    }
    if let Some(events) = options.events {
        plan.setup.events = events;
    }
    let mut report = RunReport {
        seed: drawn.setup.seed,
        is_edited: plan != *drawn,
        ..RunReport::before_run(&plan, Trace::new(options.trace))
    };
    for life in 0..report.setup.lives.max(1) {
        let Some(events_left) = options.events_max.unwrap_or(u64::MAX).checked_sub(report.events) else {
            break;
        };
        choices.begin_life(life);
        let env = Env::new(plan.of_life(life).into(), choices, Trace::new(options.trace));
        choices = run_life(world(env), events_left, &mut report);
        if let Some(failure) = &mut report.failure {
            failure.life = life;
            if report.setup.lives > 1 {
                failure.what = format!("life {} of {}: {}", life + 1, report.setup.lives, failure.what);
            }
            break;
        }
    }
    report.trace.deployment = plan.deployment;
    report.decisions = choices.recording().cloned();
    report
}

/// Runs one cluster from its first start to its end, and adds its results to the report. Returns the source of decisions.
fn run_life<'s, H: Hosts<'s>>(mut world: World<'s, H>, events_max: u64, report: &mut RunReport) -> Choices {
    world.env.fingerprint = Fingerprint(report.fingerprint);
    let breach = world.run_until(events_max.saturating_add(1)).err();
    world.env.trace.culprit = breach.as_ref().and_then(Breach::culprit);
    let failure = breach.map(Breach::into_failure);
    let World { mut env, clients, hosts, .. } = world;
    if let Some(failure) = &failure {
        env.record_failure(failure);
    }
    let findings = hosts.findings(&mut env);
    report.fingerprint = env.fingerprint.0;
    report.events += env.events;
    report.virtual_time += env.now;
    report.longest_still = report.longest_still.max(findings.longest_still);
    report.converged_in = report.converged_in.max(findings.converged_in);
    report.failure = failure.map(|failure| FailureReport::of(failure, env.events, env.now));
    report.counts.add_all(&env.counts);
    report.last_marks = findings.last_marks;
    report.measures.add(&findings.measures);
    report.history = if env.trace.is_on() { clients.workload.history() } else { None };
    report.trace = env.trace;
    env.choices
}

impl RunReport {
    /// The report of a plan in which nothing has happened yet.
    fn before_run(plan: &Plan, trace: Trace) -> RunReport {
        RunReport {
            seed: plan.setup.seed,
            setup: plan.setup.clone(),
            is_edited: false,
            is_explored: false,
            // A plan without additions has the JSON of its setup, and so the hash that its setup always had.
            configuration_hash: xxh3_64(&serde_json::to_vec(plan).unwrap_or_default()),
            fingerprint: Fingerprint::default().0,
            events: 0,
            virtual_time: 0,
            longest_still: 0,
            converged_in: 0,
            counts: Counts::default(),
            measures: Measures::default(),
            last_marks: Vec::new(),
            failure: None,
            trace,
            history: None,
            decisions: None,
        }
    }

    /// The report of steps that `explore` found. `nodes` has the numbers of voters and of further servers.
    #[doc(hidden)]
    pub fn of_steps(nodes: (u8, u8), trace: Trace, failure: Option<Failure>) -> RunReport {
        let mut setup = swarm::draw(0, &mut Choices::seeded(0));
        (setup.voters, setup.spares, setup.lives, setup.load.clients) = (nodes.0, nodes.1, 1, 0);
        setup.faults.clear();
        let (event, time) = trace.records.last().map_or((0, 0), |last| (last.event, last.time));
        let failure = failure.map(|failure| FailureReport::of(failure, event, time));
        let report = RunReport::before_run(&setup.into(), trace);
        RunReport { events: event, virtual_time: time, failure, is_explored: true, ..report }
    }

    /// The plan that the run started from: [`setup`](RunReport::setup), and the additions to it.
    #[must_use]
    pub fn plan(&self) -> Plan {
        Plan { setup: self.setup.clone(), deployment: self.trace.deployment.clone() }
    }

    /// Makes this the report of another world than that of replicas.
    #[doc(hidden)]
    #[must_use]
    pub fn in_world(mut self, world: WorldReport) -> RunReport {
        self.configuration_hash = xxh3_64(world.plan.as_bytes());
        self.trace.world = world;
        self
    }

    /// The text of a file that repeats this run.
    #[doc(hidden)]
    #[inline]
    pub fn plan_text(&self) -> String {
        match self.trace.world.kind {
            WorldKind::Replica => self.plan().to_text(),
            WorldKind::Lasting | WorldKind::Groups => self.trace.world.plan.clone(),
        }
    }

    /// The node at which the run failed, and what that node did. Returns `None` if the run passed, or if the violated
    /// rule is about the whole cluster.
    #[must_use]
    pub fn culprit(&self) -> Option<Culprit> {
        self.failure.as_ref().and(self.trace.culprit)
    }

    /// A line that names the additions that were on; empty if there were none.
    #[doc(hidden)]
    pub fn deployment_line(&self) -> String {
        let parts = self.trace.deployment.parts();
        if parts.is_empty() { String::new() } else { format!("also simulated: {}\n", parts.join(", ")) }
    }

    /// Compares this run with a second run of the same seed. If they differ, a nondeterminism failure replaces any
    /// other failure in this report.
    pub fn compare(&mut self, again: &RunReport) {
        let end = |report: &RunReport| {
            let walk_inputs = report.counts.get(counts::WALK_INPUTS);
            (report.fingerprint, report.events, walk_inputs, report.failure.clone())
        };
        if end(self) == end(again) {
            return;
        }
        let what = format!(
            "the first run has {} events and the fingerprint {:016x}, the second one {} and {:016x}",
            self.events, self.fingerprint, again.events, again.fingerprint
        );
        let failure = Failure::new(FailureKind::Nondeterminism, "repeatable-run", what);
        self.failure = Some(FailureReport::of(failure, self.events, self.virtual_time));
        (self.trace.culprit, self.trace.world.known_defect) = (None, None);
    }

    /// One line with the failure and the command that runs the seed again; none if nothing failed.
    #[must_use]
    pub fn failure_line(&self) -> Option<String> {
        let failure = self.failure.as_ref()?;
        let (world, program) = (self.trace.world.kind, self.trace.world.kind.command());
        let again = match self.is_edited {
            _ if self.is_explored => "cargo xtask replay FILE, with these steps".to_owned(),
            _ if self.trace.is_of_subject && world == WorldKind::Replica => {
                "Hunt::replay, with the plan of this report".to_owned()
            }
            false if failure.oracle == "repeatable-run" => format!("{program} diff {0} {0}", self.seed),
            false => format!("{program} replay {0} --html seed-{0}.html", self.seed),
            true => format!("{program} replay FILE, with this edited setup of seed {}", self.seed),
        };
        Some(format!(
            "FAILED [{}] {}: {} | event {} at {} us | {again}",
            failure.kind.name(),
            failure.oracle,
            plain(&failure.what),
            failure.event,
            failure.time,
        ))
    }

    /// The run's statistics as text, without its verdict.
    #[must_use]
    pub(crate) fn figures(&self) -> impl fmt::Display {
        Figures(self)
    }

    /// The first lines of the figures: the size of the run and its fingerprint.
    #[must_use]
    pub fn headline(&self) -> impl fmt::Display {
        Headline(self)
    }

    /// The numbers of operations that were answered, had no effect, and have an unknown outcome.
    #[must_use]
    pub fn operations(&self) -> (u64, u64, u64) {
        let count = |effect| self.counts.get(effect);
        (
            count(counts::OPERATIONS_ANSWERED),
            count(counts::OPERATIONS_WITHOUT_EFFECT),
            count(counts::OPERATIONS_UNKNOWN),
        )
    }

    /// The report without the trace, as one JSON object.
    #[must_use]
    #[inline]
    pub fn to_json(&self) -> Value {
        let failure = self.failure.as_ref().map(|failure| {
            json!({
                "kind": failure.kind,
                "oracle": failure.oracle,
                "what": failure.what,
                "event": failure.event,
                "time": failure.time,
                "node": self.culprit().map(|culprit| culprit.node),
                "group": self.trace.world.group,
                "act": self.culprit().and_then(|culprit| culprit.act),
            })
        });
        json!({
            "v": 1,
            "world": self.trace.world.kind,
            "seed": self.seed,
            "configuration": format!("{:016x}", self.configuration_hash),
            "fingerprint": format!("{:016x}", self.fingerprint),
            "mode": (self.trace.world.kind == WorldKind::Replica).then_some(self.setup.mode),
            "schedule": if self.trace.walk.is_some() { "walk" } else { "timed" },
            "voters": self.setup.voters,
            "lives": self.setup.lives,
            "deployment": self.trace.deployment.parts(),
            "events": self.events,
            "virtual_time": self.virtual_time,
            "converged_in": self.converged_in,
            "longest_still": self.longest_still,
            "counts": self.counts.to_map(),
            "exemptions": self.counts.exemptions(),
            "measures": self.measures.to_map(),
            "failure": failure,
            "known_defect": self.trace.world.known_defect,
        })
    }
}

struct Headline<'a>(&'a RunReport);

impl fmt::Display for Headline<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let report = self.0;
        let (ok, failed, unknown) = report.operations();
        let setup = &report.setup;
        let RunReport { seed, events, fingerprint, configuration_hash, .. } = report;
        let hashes = format!("fingerprint {fingerprint:016x}, configuration {configuration_hash:016x}");
        if let Some(walk) = &report.trace.walk {
            let (steps, (nodes, _)) = (walk.length(), walk.nodes());
            writeln!(f, "seed {seed}: a walk of {steps} steps among {nodes} nodes, {events} events")?;
            return writeln!(f, "{hashes}");
        }
        if report.is_explored {
            return writeln!(f, "{} servers, {events} steps of a search", setup.nodes());
        }
        writeln!(
            f,
            "seed {seed}: {}, {:?}, {} planned, election timeout {} ms",
            counted(setup.voters.into(), "voter"),
            setup.mode,
            counted(setup.faults.len() as u64, "fault"),
            setup.settings.election_timeout / 1_000
        )?;
        f.write_str(&report.deployment_line())?;
        writeln!(
            f,
            "{events} events, {}.{:06} s of virtual time, converged in {}.{:02} election timeouts",
            report.virtual_time / 1_000_000,
            report.virtual_time % 1_000_000,
            report.converged_in / 100,
            report.converged_in % 100
        )?;
        writeln!(f, "operations: {ok} answered, {failed} without effect, {unknown} unknown")?;
        writeln!(f, "{hashes}")
    }
}

/// All but how the run ended.
struct Figures<'a>(&'a RunReport);

impl fmt::Display for Figures<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let report = self.0;
        write!(f, "{}", report.headline())?;
        for (name, count) in report.counts.to_map() {
            writeln!(f, "  {count:>9} {name}")?;
        }
        Ok(())
    }
}

impl fmt::Display for RunReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.figures())?;
        match self.failure_line() {
            Some(line) => writeln!(f, "{line}"),
            None => writeln!(f, "ok"),
        }
    }
}
