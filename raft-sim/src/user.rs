//! Runs your own state machine under the same attacks, in a plain `#[test]`. `hunt.rs` does that for a subject.
//!
//! ```text
//! driver.rs     runs a test in any world              watched.rs, kit.rs   what replicas apply and clients see
//! settings.rs   what the environment says             replay.rs            is the state machine one?
//! failed.rs     what a failed test says               order.rs             are the answers linearizable?
//! process.rs    runs a seed in a new process          history.rs           does a store come back as it says?
//! leaks.rs      does a run depend on its seed alone?  sizes.rs             how long commands and states are
//!
//! lasting.rs, hosted.rs   the whole node              pool.rs              the clients of one group in both
//! in_groups.rs            multi-Raft
//! ```

mod calls;
mod clients;
mod driver;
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
#[cfg(any(feature = "outside", feature = "groups"))]
mod pool;
mod process;
mod replay;
mod settings;
mod sizes;
mod summary;
mod watched;

use std::fmt::Debug;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use raft_core::replica::{Plain, PlainMachine, StateMachine};
use raft_sim_inspect::story::rule_of;
use raft_sim_inspect::why::{self, Why};
use raft_sim_inspect::worlds::{self, World};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::Plan;
use raft_sim_world::choices::{Choices, Draw};
use raft_sim_world::machine::Machine;
use raft_sim_world::moment::Moment;
use raft_sim_world::run::{RunOptions, RunReport, run_with};
use raft_sim_world::store::{Disk, DiskMachine, Simulated, StoreError};
use raft_sim_world::swarm::{Mode, Wishes, draw_as, scale_of};
use raft_sim_world::workload::{AnswerOf, AskOf};
use xxhash_rust::xxh3::xxh3_64;

pub use clients::{Clients, Drawn, Mixed, Operation};
pub use hunt::Hunt;
#[cfg(feature = "groups")]
pub use in_groups::{GroupsFailure, InGroups};
#[cfg(feature = "outside")]
pub use lasting::{Hardship, Lasting, LastingFailure};
pub use summary::Summary;

use driver::Driver;
use kit::{Kit, Rules, specification};
use panics::quietly;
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
/// [`run`](Check::run) simulates one replica on each machine. With the features `outside` and `groups`, `lasting` moves the same check into
/// the whole node, and `in_groups` into multi-Raft.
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
    driver: Driver,
}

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
        let machine = xxh3_64(format!("{prototype:?}").as_bytes());
        let driver = Driver::new(Some(machine), prototype.store().is_some());
        Check { prototype, clients, rules: Rules::none(), driver }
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
            "no rule is named `{name}`: take the name from a failure or from docs/reference/rules.md, and add an invariant before you turn it off"
        );
        self.rules.off.push(name.to_owned());
        self.driver.off.push(name.to_owned());
        self
    }

    /// For how long a failing run is made smaller; without it, 15 seconds. The environment variable `RAFT_SIM_SHRINK_SECONDS` replaces it.
    #[must_use]
    pub fn shrink_for(mut self, time: Duration) -> Check<S, C> {
        self.driver.shrinking = time;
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
        self.driver.seeds = seeds;
        self
    }

    /// The number of nodes that found the cluster, from 1 to 7. Without it, each seed has another one. In some runs, more nodes join later.
    ///
    /// # Panics
    /// For another number.
    #[must_use]
    pub fn nodes(mut self, nodes: u8) -> Check<S, C> {
        self.driver.wishes.want_nodes(nodes);
        self
    }

    /// The number of clients, from 1 to 1,000. Without it, each seed has another one.
    ///
    /// # Panics
    /// For another number.
    #[must_use]
    pub fn clients(mut self, clients: u32) -> Check<S, C> {
        assert!((1..=1_000).contains(&clients), "a run can have 1 to 1,000 clients, not {clients}");
        self.driver.wishes.clients = Some(clients);
        self
    }

    /// The number of events until the faults end and the cluster is healed: messages, disk operations, timers. Without it, most runs have
    /// 18,000 to 36,000. Runs with fewer events are quicker, and find less.
    ///
    /// # Panics
    /// If there are fewer than 1,000: nothing would happen yet.
    #[must_use]
    pub fn events(mut self, events: u64) -> Check<S, C> {
        self.driver.wishes.want_events(events);
        self
    }

    /// The faults. Without it, these are [`Faults::Varied`].
    #[must_use]
    pub fn faults(mut self, faults: Faults) -> Check<S, C> {
        self.driver.wishes.mode = faults.mode();
        self
    }

    /// Runs one seed and records it, for a closer look: see [`Story`](crate::story::Story) and [`page`](crate::page).
    #[must_use]
    pub fn run_one(&self, seed: u64) -> RunReport {
        self.replay(&plan_of(seed, &self.driver.wishes, self.scale()))
    }

    /// Runs a plan and records it. The [plan](RunReport::plan) of a report repeats its run.
    #[must_use]
    pub fn replay(&self, plan: &Plan) -> RunReport {
        self.driver.excused(self.run_plan(plan, RunOptions::traced()))
    }

    /// The lengths of the longest command and of the final state, when so many clients take turns. If that panics, a run will tell more.
    fn sizes(&self, clients: u32) -> (u64, u64) {
        let rehearse = || sizes::rehearse(self.prototype.clone(), self.clients.clone(), clients);
        quietly(|| catch_unwind(AssertUnwindSafe(rehearse))).unwrap_or_default()
    }

    /// How much longer commands and states are than usual: see `swarm/scale.rs`.
    fn scale(&self) -> u64 {
        let (longest, state) = self.sizes(1);
        scale_of(longest, state)
    }

    fn run_plan(&self, plan: &Plan, options: RunOptions) -> RunReport {
        let (setup, prototype) = (&plan.setup, Watched::new(self.prototype.clone()));
        quietly(|| run_with(setup.seed, Some(plan), &options, prototype, |_| self.kit(setup.scale)))
    }

    fn kit(&self, scale: u64) -> Kit<S, C> {
        Kit::new(self.prototype.clone(), self.clients.clone(), self.rules.clone(), scale)
    }

    /// When a run was lost. Code that is not deterministic has no such event, and a world with open stores can't be copied. One thread does all: the user's commands need not be `Send`.
    fn why(&self, report: &RunReport, is_over: &dyn Fn() -> bool) -> Option<Why> {
        const FUTURES: u64 = 32;
        let failure = report
            .failure
            .as_ref()
            .filter(|failure| failure.kind != FailureKind::Nondeterminism && !self.driver.wishes.has_store)?;
        // Every replica applies the command that breaks an invariant of the user, so it does not matter which one is first.
        let node = report.culprit().filter(|_| rule_of(&failure.oracle).is_some()).map(|it| it.node);
        let first = Moment::first(
            &report.plan(),
            failure.life,
            Watched::new(self.prototype.clone()),
            self.kit(report.setup.scale),
        );
        quietly(|| {
            why::search(first, failure, FUTURES, &|moment, mut futures| {
                why::count_failing(moment, failure, node, &mut futures, is_over)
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
        self.driver.run(&|wishes| self.world(wishes), &|small, is_over| self.why(small, is_over), "")
    }

    /// Runs the seeds until one fails, and returns the first one that does. For a test that expects a failure.
    #[must_use]
    pub fn first_failure(&self) -> Option<RunReport> {
        self.driver.first_failure(&*self.world(self.driver.wishes.clone()))
    }

    /// Only drawing a plan measures the sizes. A new process that repeats a run must not have called the state machine before.
    fn world(&self, wishes: Wishes) -> Box<dyn World + '_> {
        let (sample, copy) = (self.clone().copier(), self.clone().copier());
        worlds::new(
            move |seed| plan_of(seed, &wishes, sample().scale()),
            move |plan, options| copy().run_plan(plan, options),
        )
    }

    /// Gives each run a copy of the check, on any thread: the user's types need not be `Sync`.
    fn copier(self) -> impl Fn() -> Check<S, C> + Sync {
        let check = Mutex::new(self);
        move || check.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The world of a seed, for commands and states of this scale.
fn plan_of(seed: u64, wishes: &Wishes, scale: u64) -> Plan {
    let Plan { setup, deployment } = draw_as(seed, &mut Choices::seeded(seed), wishes);
    Plan { setup: setup.scaled(scale), deployment }
}
