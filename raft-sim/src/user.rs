//! Runs your own state machine under the same attacks, in a plain `#[test]`. `hunt.rs` does that for a subject.
//!
//! ```text
//! settings.rs   which seeds to run                    watched.rs, kit.rs   what replicas apply and clients see
//! sizes.rs      how long commands and states are      replay.rs            is the state machine one?
//! failed.rs     what a failed check says              order.rs             are the answers linearizable?
//! process.rs    runs a seed in a new process          leaks.rs             does a run depend on its seed alone?
//!                                                     history.rs           does a store come back as it says?
//! ```

mod calls;
mod clients;
mod failed;
mod history;
#[cfg(feature = "outside")]
mod hosted;
mod hunt;
#[cfg(feature = "groups")]
mod in_groups;
mod kit;
#[cfg(feature = "outside")]
mod lasting;
mod leaks;
mod order;
mod panics;
mod process;
mod replay;
mod seeds;
mod settings;
mod sizes;
mod summary;
mod watched;

use std::fmt::Debug;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use raft_core::replica::{Plain, PlainMachine, StateMachine};
use raft_sim_inspect::story::rule_of;
use raft_sim_inspect::why::{self, Why};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::Plan;
use raft_sim_world::choices::{Choices, Draw};
use raft_sim_world::machine::Machine;
use raft_sim_world::moment::Moment;
use raft_sim_world::run::{FailureReport, RunOptions, RunReport, run_with};
use raft_sim_world::store::{Disk, DiskMachine, Simulated, StoreError};
use raft_sim_world::swarm::{Mode, Setup, Wishes, draw_as};
use raft_sim_world::workload::{AnswerOf, AskOf};

pub use clients::{Clients, Drawn, Mixed, Operation};
pub use hunt::Hunt;
#[cfg(feature = "groups")]
pub use in_groups::{GroupsFailure, InGroups};
#[cfg(feature = "outside")]
pub use lasting::{Hardship, Lasting, LastingFailure};
pub use summary::Summary;

use kit::{Kit, Rules, specification};
use panics::quietly;
use process::Purpose;
use watched::Watched;

/// Runs a state machine in many worlds, and finds out whether replicas, snapshots and answers are what they should be.
///
/// | constructor | for |
/// |---|---|
/// | [`plain`](Check::plain) | a serde type with `apply` and `query`: a [`PlainMachine`] |
/// | [`new`](Check::new) | any [`StateMachine`](raft_core::replica::StateMachine), and clients that draw their operations |
/// | [`mixed`](Check::mixed) | the same, with as many commands as queries |
/// | [`with_clients`](Check::with_clients) | the same, and [`Clients`] of your own |
/// | [`on_disk`](Check::on_disk) | a [`DiskMachine`] on the virtual disk |
///
/// Without further rules, a check finds: answers that are not linearizable, an `apply` that is not deterministic, replicas that differ, a
/// snapshot that lacks a part of the state, state that leaks from run to run, and panics. The state machine itself says what the right
/// answers are. So a machine that computes something wrong everywhere passes, unless an [`invariant`](Check::invariant) or a
/// [`specification`](Check::specification) knows better.
///
/// The worlds fit the lengths of your commands and states, which a short rehearsal measures.
///
/// # Example
/// ```
/// use raft_core::Index;
/// use raft_core::replica::StateMachine;
/// use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
/// use raft_sim::{Ask, Check, Faults};
///
/// #[derive(Clone, Debug, Default)]
/// struct Counter(u64);
///
/// impl StateMachine for Counter {
///     type Command = u64;
///     type Response = u64;
///     type Query = ();
///     type Answer = u64;
///     type Image = u64;
///     fn apply(&mut self, _: Index, add: u64) -> u64 {
///         self.0 += add;
///         self.0
///     }
///     fn query(&self, (): ()) -> u64 {
///         self.0
///     }
///     fn freeze(&self) -> u64 {
///         self.0
///     }
///     fn write(image: &u64, out: &mut dyn Sink) {
///         write_value(image, out);
///     }
///     fn restore(input: &mut dyn Source) -> Result<Counter, SourceError> {
///         read_value(input).map(Counter)
///     }
/// }
///
/// // In a #[test]:
/// Check::new(Counter::default(), |draw, _client| match draw.below(3) {
///     0 => Ask::Query(()),
///     _ => Ask::Command(2 * draw.below(10)),
/// })
/// .invariant("sums of even numbers are even", |counters| counters.iter().all(|counter| counter.0 % 2 == 0))
/// .nodes(3)
/// .faults(Faults::All)
/// .seeds(0..2)
/// .run();
/// ```
#[derive(Clone)]
pub struct Check<S: Machine, C> {
    prototype: S,
    clients: C,
    rules: Rules<S>,
    seeds: Range<u64>,
    wishes: Wishes,
    shrinking: Duration,
}

/// The events of the run that is repeated in a new process.
const REPEATED_EVENTS: u64 = 3_000;

/// The faults that strike the runs of a [`Check`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Faults {
    /// Each kind of fault is off in half of the runs, and its intensity differs from run to run. This finds most.
    Varied,
    /// Every kind of fault strikes every run.
    All,
    /// Messages and disks take time, and nothing else happens.
    None,
}

impl Faults {
    fn mode(self) -> Option<Mode> {
        match self {
            Faults::Varied => None,
            Faults::All => Some(Mode::Everything),
            Faults::None => Some(Mode::Control),
        }
    }
}

impl<S, F> Check<S, Drawn<F>>
where
    S: Machine,
    F: FnMut(&mut Draw<'_>, u32) -> AskOf<S> + Clone + Send,
{
    /// Takes the empty state machine, and a closure that returns the next operation of a client. The closure receives a source of
    /// decisions and the client's number.
    pub fn new(prototype: S, ask: F) -> Check<S, Drawn<F>> {
        Check::with_clients(prototype, Drawn(ask))
    }
}

impl<T> Check<Plain<T>, ()>
where
    T: PlainMachine<
            Command: Debug,
            Response: Debug + PartialEq,
            Query: Debug,
            Answer: Clone + Debug + PartialEq,
        > + Debug,
{
    /// Takes a state that is a serde type, and two closures: for the next command, and for the next query. See [`PlainMachine`].
    pub fn plain<F, G>(prototype: T, command: F, query: G) -> Check<Plain<T>, Mixed<F, G>>
    where
        F: FnMut(&mut Draw<'_>) -> T::Command + Clone + Send,
        G: FnMut(&mut Draw<'_>) -> T::Query + Clone + Send,
    {
        Check::mixed(Plain(prototype), command, query)
    }
}

impl<M: DiskMachine> Check<Simulated<M>, ()>
where
    Simulated<M>: Machine,
{
    /// Takes a function that opens a store on a [`Disk`], which is empty at first; and two closures, as [`mixed`](Check::mixed) does.
    ///
    /// Processes end at any operation of the store, the power fails, writes are torn, and the disk fails or is full. A store that
    /// comes back must have all that it has synced, and the state of the index that it names.
    pub fn on_disk<F, G>(
        open: impl Fn(&Disk) -> Result<M, StoreError> + Send + Sync + 'static,
        command: F,
        query: G,
    ) -> Check<Simulated<M>, Mixed<F, G>>
    where
        F: FnMut(&mut Draw<'_>) -> <Simulated<M> as StateMachine>::Command + Clone + Send,
        G: FnMut(&mut Draw<'_>) -> <Simulated<M> as StateMachine>::Query + Clone + Send,
    {
        Check::mixed(Simulated::new(open), command, query)
    }
}

impl<S: Machine> Check<S, ()> {
    /// Takes the empty state machine, and two closures: for the next command, and for the next query. Clients send as many of the one as of
    /// the other.
    pub fn mixed<F, G>(prototype: S, command: F, query: G) -> Check<S, Mixed<F, G>>
    where
        F: FnMut(&mut Draw<'_>) -> S::Command + Clone + Send,
        G: FnMut(&mut Draw<'_>) -> S::Query + Clone + Send,
    {
        Check::with_clients(prototype, Mixed { command, query })
    }
}

impl<S: Machine, C: Clients<S>> Check<S, C> {
    /// Takes the empty state machine, and a model of its clients.
    pub fn with_clients(mut prototype: S, clients: C) -> Check<S, C> {
        let wishes = Wishes { is_users: true, has_store: prototype.store().is_some(), ..Wishes::default() };
        Check { prototype, clients, rules: Rules::none(), seeds: 0..20, wishes, shrinking: failed::SHRINKING }
    }

    /// Adds a rule about the states of all replicas that run. It must hold after each command that any of them applies. Replicas lag
    /// behind each other, so their states may differ. A rule is broken if it returns false or panics.
    #[must_use]
    pub fn invariant(self, name: &str, holds: impl Fn(&[&S]) -> bool + Send + Sync + 'static) -> Check<S, C> {
        self.try_invariant(name, move |states| if holds(states) { Ok(()) } else { Err(String::new()) })
    }

    /// As [`invariant`](Check::invariant), for a rule that says why it is broken. The message of the failure has that reason.
    #[must_use]
    pub fn try_invariant(
        mut self,
        name: &str,
        holds: impl Fn(&[&S]) -> Result<(), String> + Send + Sync + 'static,
    ) -> Check<S, C> {
        self.rules.invariants.push((name.to_owned(), Arc::new(holds)));
        self
    }

    /// Turns a rule off, by the name that a failure shows: one of the simulator's, or an invariant that was added before. Use it to see what
    /// a known failure hides. The output names the rule.
    ///
    /// A run can't go on after a rule about the cluster is broken. It ends there, and what has happened until then is judged.
    ///
    /// # Panics
    /// If no rule has that name.
    #[must_use]
    pub fn without_rule(mut self, name: &str) -> Check<S, C> {
        assert!(
            rule_of(name).is_some() || self.rules.invariants.iter().any(|(own, _)| own == name),
            "no rule is named `{name}`: take the name from a failure or from docs/rules.md, and add an invariant before you turn it off"
        );
        self.rules.off.push(name.to_owned());
        self
    }

    /// For how long a failing run is made smaller; without it, 15 seconds. The environment variable `RAFT_SIM_SHRINK_SECONDS` replaces it.
    #[must_use]
    pub fn shrink_for(mut self, time: Duration) -> Check<S, C> {
        self.shrinking = time;
        self
    }

    /// Adds a specification of the answers, beside the state machine itself: a first state, and a function that applies one operation to
    /// it and says whether the answer is right. The operations come one by one, as from a single client. There is no answer if the client
    /// got none. For a query, changes of the state are dropped.
    ///
    /// ```
    /// # #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
    /// # struct Counter(u64);
    /// # impl raft_sim::PlainMachine for Counter {
    /// #     type Command = u64;
    /// #     type Response = u64;
    /// #     type Query = ();
    /// #     type Answer = u64;
    /// #     fn apply(&mut self, add: u64) -> u64 { self.0 += add; self.0 }
    /// #     fn query(&self, (): ()) -> u64 { self.0 }
    /// # }
    /// use raft_sim::{Answer, Ask, Check};
    ///
    /// Check::plain(Counter::default(), |draw| draw.below(10), |_| ())
    ///     .specification(0, |sum, ask, answer| {
    ///         if let Ask::Command(add) = ask {
    ///             *sum += add;
    ///         }
    ///         match answer {
    ///             Some(Answer::Response(told) | Answer::Answer(told)) => told == sum,
    ///             None => true,
    ///         }
    ///     })
    ///     .seeds(0..2)
    ///     .run();
    /// ```
    #[must_use]
    pub fn specification<T: Clone + Send + Sync + 'static>(
        mut self,
        first: T,
        step: impl Fn(&mut T, &AskOf<S>, Option<&AnswerOf<S>>) -> bool + Send + Sync + 'static,
    ) -> Check<S, C> {
        self.rules.specifications.push(specification(first, step));
        self
    }

    /// The seeds to run. The environment variables `RAFT_SIM_SEEDS` and `RAFT_SIM_START` replace them.
    #[must_use]
    pub fn seeds(mut self, seeds: Range<u64>) -> Check<S, C> {
        self.seeds = seeds;
        self
    }

    /// The number of nodes that found the cluster, from 1 to 7. Without it, each seed has another one. In some runs, more nodes join later.
    ///
    /// # Panics
    /// For another number.
    #[must_use]
    pub fn nodes(mut self, nodes: u8) -> Check<S, C> {
        self.wishes.want_nodes(nodes);
        self
    }

    /// The number of clients, from 1 to 1,000. Without it, each seed has another one.
    ///
    /// # Panics
    /// For another number.
    #[must_use]
    pub fn clients(mut self, clients: u32) -> Check<S, C> {
        assert!((1..=1_000).contains(&clients), "a run can have 1 to 1,000 clients, not {clients}");
        self.wishes.clients = Some(clients);
        self
    }

    /// The number of events until the faults end and the cluster is healed: messages, disk operations, timers. Without it, most runs have
    /// 18,000 to 36,000. Runs with fewer events are quicker, and find less.
    ///
    /// # Panics
    /// If there are fewer than 1,000: nothing would happen yet.
    #[must_use]
    pub fn events(mut self, events: u64) -> Check<S, C> {
        self.wishes.want_events(events);
        self
    }

    /// The faults. Without it, these are [`Faults::Varied`].
    #[must_use]
    pub fn faults(mut self, faults: Faults) -> Check<S, C> {
        self.wishes.mode = faults.mode();
        self
    }

    /// Runs one seed and records it, for a closer look: see [`Story`](crate::story::Story) and [`page`](crate::page).
    #[must_use]
    pub fn run_one(&self, seed: u64) -> RunReport {
        quietly(|| self.run_plan(&plan_of(seed, &self.wishes, self.scale()), RunOptions::traced()))
    }

    /// How much longer commands and states are than usual. If a rehearsal panics, a run will tell more.
    fn scale(&self) -> u64 {
        let rehearse = || sizes::scale_for(self.prototype.clone(), self.clients.clone());
        quietly(|| catch_unwind(AssertUnwindSafe(rehearse))).unwrap_or(1)
    }

    fn run_plan(&self, plan: &Plan, options: RunOptions) -> RunReport {
        self.run_or_end(plan, options).0
    }

    /// Also says whether a rule that is off has ended the run.
    fn run_or_end(&self, plan: &Plan, options: RunOptions) -> (RunReport, bool) {
        let (setup, prototype) = (&plan.setup, Watched::new(self.prototype.clone()));
        let mut report = run_with(setup.seed, Some(plan), &options, prototype, |_| self.kit(setup));
        let is_ended = report.failure.take_if(|failure| self.rules.is_off(&failure.oracle)).is_some();
        (report, is_ended)
    }

    fn kit(&self, setup: &Setup) -> Kit<S, C> {
        Kit::new(self.prototype.clone(), self.clients.clone(), self.rules.clone(), setup.scale)
    }

    /// When a run was lost. Code that is not deterministic has no such event, and a world with open stores can't be copied. One thread does all: the user's commands need not be `Send`.
    fn why(&self, report: &RunReport, is_over: &dyn Fn() -> bool) -> Option<Why> {
        const FUTURES: u64 = 32;
        let failure = report
            .failure
            .as_ref()
            .filter(|failure| failure.kind != FailureKind::Nondeterminism && !self.wishes.has_store)?;
        let first = Moment::first(
            &report.plan(),
            failure.life,
            Watched::new(self.prototype.clone()),
            self.kit(&report.setup),
        );
        quietly(|| {
            why::search(first, failure, FUTURES, &|moment, mut futures| {
                moment.failing(failure, report.culprit().map(|it| it.node), &mut futures, is_over)
            })
        })
        .ok()
    }
}

impl<S: Machine + Send, C: Clients<S>> Check<S, C> {
    /// Runs the seeds on all processors, and prints one line that says what was run. Each run has one thread.
    ///
    /// # Panics
    /// If a run fails. The message has the failure, the smallest run that fails in the same way, its page, and the command that repeats it.
    /// Also if there is no seed to run, or if an environment variable is not a number.
    pub fn run(&self) -> Summary {
        let purpose = process::purpose();
        let number = match (purpose, settings::replay()) {
            (Purpose::Skip, _) => return Summary::default(),
            (Purpose::Answer, Some((_, plan))) => {
                let recorded = quietly(|| self.run_plan(&plan, RunOptions::traced()));
                process::answer(process::identity(&self.prototype, &recorded))
            }
            (Purpose::Check(_), Some((file, plan))) => {
                return failed::replayed(&file, &self.run_plan(&plan, RunOptions::traced()));
            }
            (Purpose::Check(number), None) => number,
            (Purpose::Answer, None) => 0,
        };
        let (seeds, scale) = (settings::seeds(&self.seeds), self.scale());
        let shrinking = settings::shrinking(self.shrinking);
        let (ended, has_asked) = (&AtomicU64::new(0), &AtomicBool::new(false));
        let (summary, failed) = seeds::run(seeds.clone(), &|| {
            let check = self.clone();
            Box::new(move |seed| {
                let (report, is_ended) =
                    check.run_or_end(&plan_of(seed, &check.wishes, scale), RunOptions::default());
                ended.fetch_add(is_ended.into(), Ordering::Relaxed);
                has_asked.fetch_or(report.operations() != (0, 0, 0), Ordering::Relaxed);
                report
            })
        });
        let off = rules_off(&self.rules.off);
        let shared = Mutex::new(self.clone());
        let run = |plan: &Plan, options| {
            // The lock is not held while the run may panic.
            let check = shared.lock().unwrap_or_else(PoisonError::into_inner).clone();
            quietly(|| check.run_plan(plan, options))
        };
        if let Some(report) = failed {
            let is_undetermined = |failure: &FailureReport| failure.kind == FailureKind::Nondeterminism;
            let advice = match report.failure.as_ref().is_some_and(is_undetermined) {
                true => leaks::depends(&self.prototype, &run, &report.plan(), number).advice(),
                false => None,
            };
            let text = failed::describe(
                &report,
                &run,
                shrinking,
                &|small, is_over| self.why(small, is_over),
                advice,
            );
            panic!("{text}{}", off.map(|off| format!("\noff:    {off}")).unwrap_or_default());
        }
        assert!(
            has_asked.load(Ordering::Relaxed) || self.rules.is_off("vacuity"),
            "[gate] vacuity: no client has asked anything, so nothing was tested: run more seeds"
        );
        // A short run will do. It comes last, when much has run before.
        let wishes = Wishes { events: Some(REPEATED_EVENTS), ..self.wishes.clone() };
        let plan = plan_of(seeds.start, &wishes, scale);
        if let Some(failure) = leaks::depends(&self.prototype, &run, &plan, number).failure()
            && !self.rules.is_off(&failure.oracle)
        {
            panic!("[{}] {}: {}", failure.kind.name(), failure.oracle, failure.what);
        }
        let test = failed::test_name().map(|test| format!("{test}: ")).unwrap_or_default();
        let ended = ended.load(Ordering::Relaxed);
        let off = off.map(|off| format!("; turned off: {off}, which ended {ended} of the runs early"));
        println!("{test}{summary}{}", off.unwrap_or_default());
        summary
    }
}

/// The names of the rules that are off, if there are any.
fn rules_off(names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| names.join(", "))
}

/// The world of a seed, for commands and states of this scale.
fn plan_of(seed: u64, wishes: &Wishes, scale: u64) -> Plan {
    let Plan { setup, deployment } = draw_as(seed, &mut Choices::seeded(seed), wishes);
    Plan { setup: setup.scaled(scale), deployment }
}
