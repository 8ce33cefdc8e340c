//! Runs one simulation from a seed or a plan, and reports the result.

mod walks;

use std::fmt;

use raft_sim_oracles::failure::{Culprit, Failure, FailureKind};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use crate::counts::{self, Counts};
use crate::kv::clients::KvClients;
use crate::lasting::Registers;
use crate::plan::{LastingDraft, Plan, Walk, Walks};
use crate::subject::{Capabilities, Start};
use crate::trace::{Fingerprint, Trace, counted, plain, to_json};
use crate::world::Application;

#[doc(hidden)]
pub use self::walks::run_walks;
#[doc(hidden)]
pub use crate::{steps::WorldKind, trace::worlds::WorldReport};

/// Options of a run.
#[derive(Clone, Debug, Default)]
pub struct RunOptions {
    /// Whether to record what happens.
    pub trace: bool,
}

impl RunOptions {
    /// The run is recorded.
    #[doc(hidden)]
    pub fn traced() -> RunOptions {
        RunOptions { trace: true }
    }
}

/// The result of a run: its statistics, its trace, and its failure if it had one.
///
/// The numbers and the fingerprint cover all walks of the run. `trace` and `history` show the walk that failed, or else the
/// first one.
#[derive(Clone, Debug)]
pub struct RunReport {
    /// The seed.
    pub seed: u64,
    #[doc(hidden)]
    pub plan: Plan,
    /// Whether `cargo sim` would generate another plan from the seed.
    pub is_edited: bool,
    /// A hash of the entire plan. If two versions of the simulator generate different plans for a seed, the hashes
    /// differ.
    pub configuration_hash: u64,
    /// A hash over every event of the run.
    pub fingerprint: u64,
    /// Events handled.
    pub events: u64,
    /// Microseconds of virtual time.
    pub virtual_time: u64,
    /// How often each effect happened.
    pub counts: Counts,
    /// The failure, if there was one.
    pub failure: Option<FailureReport>,
    /// The recorded events.
    pub trace: Trace,
    /// If the run was recorded: the operations of the clients, in the format that `raft-sim check` reads. None if the clients keep no
    /// history.
    pub history: Option<String>,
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
    /// The number of events up to the failure, within the walk that failed.
    pub event: u64,
    /// The virtual time of the failure in microseconds, within the same walk.
    pub time: u64,
}

impl FailureReport {
    /// Whether it shows only when the history is judged, however early it happened.
    #[doc(hidden)]
    pub fn is_of_history(&self) -> bool {
        self.kind == FailureKind::Linearizability
    }

    #[doc(hidden)]
    pub fn of(Failure { kind, oracle, what }: Failure, event: u64, time: u64) -> FailureReport {
        FailureReport { kind, oracle, what, event, time }
    }
}

/// Runs a seed, as `cargo sim` does.
#[must_use]
pub fn run_seed(seed: u64, options: &RunOptions) -> RunReport {
    run_built_in(&Walks::of_seed(seed), options)
}

/// Runs a plan with the built-in state machines, as `cargo sim replay` does.
///
/// # Panics
/// If it is a plan of multi-Raft.
#[must_use]
pub fn run_plan(plan: &Plan, options: &RunOptions) -> RunReport {
    let plan = plan.walks();
    assert!(
        plan.preset() != WorldKind::Groups,
        "only `cargo sim replay` and `InGroups` run a plan of multi-Raft"
    );
    run_built_in(plan, options)
}

/// Runs walks of the complete node with the built-in state machines.
#[doc(hidden)]
#[must_use]
pub fn run_built_in(plan: &Walks, options: &RunOptions) -> RunReport {
    let run = |walk: &Walk, is_traced| {
        let mut application: Option<Box<dyn Application>> = match walk.lasting {
            Some(deployment) => Some(Box::new(Registers::new(Some(deployment)))),
            None => walk.is_of_store.then(|| Box::new(KvClients::new(plan.seed, plan.clients)) as _),
        };
        crate::walk::run(walk, application.as_deref_mut().map(|it| it as _), plan.scale, is_traced)
    };
    let of_seed = match plan.preset() {
        WorldKind::Lasting => LastingDraft::of_seed(plan.seed).into(),
        WorldKind::Replica | WorldKind::Groups => Walks::of_seed(plan.seed),
    };
    RunReport { is_edited: *plan != of_seed, ..run_walks(plan, options.trace, &run) }
}

/// Runs walks of a subject with the built-in clients.
#[doc(hidden)]
#[must_use]
pub fn run_subject(
    start: &Start<'_>,
    capabilities: &Capabilities,
    plan: &Walks,
    options: &RunOptions,
) -> RunReport {
    run_walks(plan, options.trace, &|walk, is_traced| {
        let mut application: Box<dyn Application> = match walk.lasting {
            Some(_) => Box::new(Registers::new(None)),
            None => Box::new(KvClients::new(walk.settings.0, plan.clients)),
        };
        crate::subject::run(walk, (start, capabilities), &mut *application, is_traced)
    })
}

/// Runs walks of the complete node, each with a new application.
#[doc(hidden)]
#[must_use]
pub fn run_application<A: Application>(plan: &Walks, options: &RunOptions, new: impl Fn() -> A) -> RunReport {
    run_walks(plan, options.trace, &|walk, is_traced| {
        crate::walk::run(walk, Some(&mut new()), plan.scale, is_traced)
    })
}

impl RunReport {
    /// The report of a run in which nothing has happened yet.
    fn of_plan(plan: &Walks) -> RunReport {
        RunReport {
            seed: plan.seed,
            plan: plan.clone().into(),
            is_edited: true,
            configuration_hash: xxh3_64(to_json(plan).as_bytes()),
            fingerprint: Fingerprint::default().0,
            events: 0,
            virtual_time: 0,
            counts: Counts::default(),
            failure: None,
            trace: Trace::default(),
            history: None,
        }
    }

    /// The plan that repeats this run. If a walk has failed, the plan has only that walk.
    #[must_use]
    pub fn plan(&self) -> Plan {
        self.plan.clone()
    }

    /// The node at which the run failed, and what that node did. Returns `None` if the run passed, or if the violated
    /// rule is about the whole cluster.
    #[must_use]
    pub fn culprit(&self) -> Option<Culprit> {
        self.failure.as_ref().and(self.trace.culprit)
    }

    /// Compares this run with a second run of the same seed. If they differ, a nondeterminism failure replaces any
    /// other failure in this report.
    pub fn compare(&mut self, again: &RunReport) {
        let end = |report: &RunReport| (report.fingerprint, report.events, report.failure.clone());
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
            _ if self.trace.is_of_subject && world == WorldKind::Replica => {
                "Hunt::replay, with the plan of this report".to_owned()
            }
            false if failure.oracle == "repeatable-run" => format!("{program} diff {0} {0}", self.seed),
            false => format!("{program} replay {0} --html seed-{0}.html", self.seed),
            true => format!("{program} replay FILE, with this edited plan of seed {}", self.seed),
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

    /// The size of the run and its fingerprint.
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
            "schedule": self.trace.walk.as_ref().map_or("timed", Walk::schedule_name),
            "voters": self.trace.voters,
            "events": self.events,
            "virtual_time": self.virtual_time,
            "counts": self.counts.to_map(),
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
        let RunReport { seed, events, virtual_time, fingerprint, configuration_hash, trace, .. } = report;
        let nodes = counted(trace.nodes.into(), "node");
        match &trace.walk {
            Some(walk) => {
                let (schedule, steps) = (walk.schedule_name(), counted(walk.length() as u64, "step"));
                write!(f, "seed {seed}: a {schedule} walk of {steps} among {nodes}")?;
                match report.counts.get(counts::WALKS) {
                    0 | 1 => writeln!(f)?,
                    walks if report.failure.is_some() => writeln!(f, ", after {} that passed", walks - 1)?,
                    walks => writeln!(f, ", and {} more that the trace does not show", walks - 1)?,
                }
            }
            None => writeln!(f, "seed {seed}: {nodes}")?,
        }
        let (seconds, micros) = (virtual_time / 1_000_000, virtual_time % 1_000_000);
        writeln!(f, "{events} events, {seconds}.{micros:06} s of virtual time")?;
        writeln!(f, "operations: {ok} answered, {failed} without effect, {unknown} unknown")?;
        writeln!(f, "fingerprint {fingerprint:016x}, configuration {configuration_hash:016x}")
    }
}

impl fmt::Display for RunReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.headline())?;
        for (name, count) in self.counts.to_map() {
            writeln!(f, "  {count:>9} {name}")?;
        }
        writeln!(f, "{}", self.failure_line().as_deref().unwrap_or("ok"))
    }
}
