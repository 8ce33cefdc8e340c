//! Simulates the user's state machine in a plain `#[test]`. `hunt.rs` does the same for the user's host or Raft library.
//!
//! ```text
//! driver.rs     runs a test in any world              watched.rs, kit.rs   what replicas apply and clients see
//! settings.rs   what the environment says             replay.rs            is the state machine one?
//! failed.rs     what a failed test says               order.rs             are the answers linearizable?
//! process.rs    runs a seed in a new process          history.rs           does a store come back as it says?
//! leaks.rs      does a run depend on its seed alone?  sizes.rs             how long commands and states are
//!
//! application.rs          short faults, in walks      pool.rs              the clients of one group in these three
//! lasting.rs              faults that persist         failed_run.rs        a failure of these two, as a value
//! in_groups.rs            multi-Raft                  runs.rs              plans and performs the runs of a check
//! ```

mod application;
mod calls;
mod clients;
mod driver;
mod failed;
#[cfg(any(feature = "outside", feature = "groups"))]
mod failed_run;
mod history;
mod hunt;
#[cfg(feature = "groups")]
mod in_groups;
mod kit;
#[cfg(feature = "outside")]
mod lasting;
mod leaks;
mod order;
mod panics;
mod pool;
mod process;
mod replay;
mod runs;
mod settings;
mod sizes;
mod summary;
mod watched;

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use raft_core::replica::{Plain, PlainMachine, StateMachine};
use raft_sim_inspect::story::rule_of;
use raft_sim_world::Plan;
use raft_sim_world::draw::Draw;
use raft_sim_world::machine::Machine;
use raft_sim_world::plan::Mode;
use raft_sim_world::plan::Walks;
use raft_sim_world::run::{RunOptions, RunReport};
use raft_sim_world::store::{Disk, DiskMachine, Simulated, StoreError};
use raft_sim_world::workload::{AnswerOf, AskOf};
use xxhash_rust::xxh3::xxh3_64;

pub use clients::{Clients, Drawn, Mixed, Operation};
#[cfg(any(feature = "outside", feature = "groups"))]
pub use failed_run::FailedRun;
pub use hunt::Hunt;
#[cfg(feature = "groups")]
pub use in_groups::InGroups;
#[cfg(feature = "outside")]
pub use lasting::{Hardship, Lasting};
pub use summary::Summary;

use driver::Driver;
use kit::{Rules, specification};

/// A test that runs your state machine in simulated clusters, under crashes, partitions and disk faults.
///
/// Create a check with one of these constructors, adjust it with the builder methods, and call [`run`](Check::run).
///
/// | constructor | use it for |
/// |---|---|
/// | [`plain`](Check::plain) | a [`PlainMachine`]: a serde type with `apply` and `query` |
/// | [`mixed`](Check::mixed) | any [`StateMachine`], with equally many commands and queries |
/// | [`new`](Check::new) | any [`StateMachine`], with one closure that chooses each operation |
/// | [`with_clients`](Check::with_clients) | operations that depend on earlier answers |
/// | [`on_disk`](Check::on_disk) | a [`DiskMachine`], which keeps its state on disk |
///
/// Every check detects answers that are not linearizable, a nondeterministic `apply`, replicas that diverge, a snapshot
/// that omits part of the state or of its replicated time, a wake-up that `advance` never clears, state that leaks
/// between runs through a static variable, and panics.
///
/// The expected answers come from your state machine itself, so a bug that gives the same wrong answer on every replica
/// passes. Add an [`invariant`](Check::invariant) or a [`specification`](Check::specification) to catch such a bug.
///
/// [`run`](Check::run) gives each seed several *walks*. A walk is a new cluster of complete nodes, with a new copy of your initial
/// state and of your clients, and a random list of faults. Half of the walks have the *timed* schedule, in which latencies and disk
/// speeds order the events. The others have the *shuffled* schedule, in which any message or disk operation can be overtaken by any
/// number of others.
///
/// For continuous load under faults that persist, enable the feature `outside` and call `lasting().run()`. For multi-Raft, enable
/// `groups` and call `in_groups().run()`.
///
/// The simulator first measures the size of your commands and states, and scales its limits to fit them.
///
/// # Limits
///
/// - All nodes run the same version of your types, so the constants `COMMANDS` and `RESPONSES` are not used.
/// - `run` has no large states, and no faults that a cluster cannot survive. It does not corrupt the log or set clocks back.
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
/// .clients(4)
/// .faults(Faults::All)
/// .events(10_000)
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

/// Which faults the runs of a [`Check`] have. The example of [`Check`] sets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Faults {
    /// Most kinds of fault are off at any moment, and the intensity of the others varies. This is the default, and finds the most bugs.
    Varied,
    /// Every kind of fault can occur at any moment.
    All,
    /// There are no faults. Nodes still take snapshots, and under the timed schedule messages and disk operations take time.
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
    /// Creates a check from the initial state and a closure that returns a client's next command or query.
    ///
    /// The closure receives a random generator ([`Draw`]) and the number of the client, counted from 0. See the example of
    /// [`Check`].
    #[must_use = "a check tests nothing until `run` is called"]
    pub fn new(prototype: S, ask: F) -> Check<S, Drawn<F>> {
        Check::with_clients(prototype, Drawn(ask))
    }
}

impl<T> Check<Plain<T>, ()>
where
    T: PlainMachine<
            Command: Debug + Send,
            Response: Debug + PartialEq + Send,
            Query: Debug + Send,
            Answer: Clone + Debug + PartialEq + Send,
        > + Debug
        + Send
        + 'static,
{
    /// Creates a check for a [`PlainMachine`], from its initial state and two closures that generate commands and queries.
    ///
    /// Clients send equally many commands and queries. The closures must take all their randomness from the [`Draw`] that
    /// they receive. See the example on the [front page](crate).
    #[must_use = "a check tests nothing until `run` is called"]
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
    /// Creates a check for a *store*: a state machine that keeps its state on disk.
    ///
    /// `open` opens the store on a simulated [`Disk`], which is initially empty. For redb, enable the feature `redb` and pass
    /// `|disk| open_redb(disk, YourMachine)`. The other two closures generate commands and queries, as in
    /// [`mixed`](Check::mixed). To use your own [`Clients`], pass `Simulated::new(open)` to
    /// [`with_clients`](Check::with_clients) instead.
    ///
    /// The process can die in any operation of the store, power failures tear unsynced writes, and the disk fails or fills
    /// up. After each restart, the store must contain everything that it synced (the rule `store-durable`), and its state
    /// must match the log index that it reports (`store-atomic`).
    ///
    /// The store must do all its I/O through the [`Disk`], on the calling thread, and the same calls must cause the same I/O.
    ///
    /// # Limits
    ///
    /// - The store's files are never corrupted at rest, and its individual operations take no simulated time.
    /// - A sync that follows a failed sync still writes the data, which Linux does not promise.
    /// - An invariant sees a single store that applies the log on its own, and reads it with `DiskMachine::query`. A failure
    ///   cannot print that state, so give the reason with [`try_invariant`](Check::try_invariant).
    #[must_use = "a check tests nothing until `run` is called"]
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
    /// Creates a check for any state machine, from its initial state and two closures that generate commands and queries.
    ///
    /// Clients send equally many commands and queries. Use [`new`](Check::new) for another ratio.
    #[must_use = "a check tests nothing until `run` is called"]
    pub fn mixed<F, G>(prototype: S, command: F, query: G) -> Check<S, Mixed<F, G>>
    where
        F: FnMut(&mut Draw<'_>) -> S::Command + Clone + Send,
        G: FnMut(&mut Draw<'_>) -> S::Query + Clone + Send,
    {
        Check::with_clients(prototype, Mixed { command, query })
    }
}

impl<S: Machine, C: Clients<S>> Check<S, C> {
    /// Creates a check from the initial state and your own model of the clients. See the example of [`Clients`].
    #[must_use = "a check tests nothing until `run` is called"]
    pub fn with_clients(mut prototype: S, clients: C) -> Check<S, C> {
        let machine = xxh3_64(format!("{prototype:?}").as_bytes());
        let driver = Driver::new(Some(machine), prototype.store().is_some());
        Check { prototype, clients, rules: Rules::none(), driver }
    }

    /// Adds a condition that must hold after every command that any replica applies.
    ///
    /// `holds` receives the states of all running replicas. Replicas lag behind each other, so their states may differ. The
    /// run fails under `name` if `holds` returns false or panics. See the example of [`Check`].
    ///
    /// With `in_groups`, `holds` is called for each group separately, and also receives the last states of the replicas
    /// that have crashed or left that group.
    #[must_use]
    pub fn invariant(self, name: &str, holds: impl Fn(&[&S]) -> bool + Send + Sync + 'static) -> Check<S, C> {
        self.try_invariant(name, move |states| if holds(states) { Ok(()) } else { Err(String::new()) })
    }

    /// Like [`invariant`](Check::invariant), but the condition returns a reason, which the failure then shows.
    ///
    /// # Example
    ///
    /// This account has a bug: it allows an overdraft. The test expects the failure, and then replays it.
    ///
    /// ```
    /// use raft_sim::{Check, Plain, PlainMachine};
    ///
    /// #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
    /// struct Account(i64);
    ///
    /// impl PlainMachine for Account {
    ///     type Command = i64;
    ///     type Response = ();
    ///     type Query = ();
    ///     type Answer = i64;
    ///     fn apply(&mut self, amount: i64) {
    ///         self.0 += amount;
    ///     }
    ///     fn query(&self, (): ()) -> i64 {
    ///         self.0
    ///     }
    /// }
    ///
    /// let check = Check::plain(Account::default(), |draw| draw.between(0, 20) as i64 - 15, |_| ())
    ///     .try_invariant("no overdraft", |replicas| match replicas.iter().find(|Plain(account)| account.0 < 0) {
    ///         Some(Plain(account)) => Err(format!("the balance is {}", account.0)),
    ///         None => Ok(()),
    ///     })
    ///     .seeds(0..2);
    ///
    /// let report = check.first_failure().expect("the invariant catches the bug");
    /// let failure = report.failure.as_ref().expect("the run has failed");
    /// assert_eq!(failure.oracle, "no overdraft");
    /// assert!(failure.what.contains("the balance is -"));
    ///
    /// // The plan repeats the run exactly. After the fix, the same plan serves as a regression test.
    /// assert_eq!(check.replay(&report.plan()).failure, report.failure);
    /// ```
    #[must_use]
    pub fn try_invariant(
        mut self,
        name: &str,
        holds: impl Fn(&[&S]) -> Result<(), String> + Send + Sync + 'static,
    ) -> Check<S, C> {
        self.rules.invariants.push((name.to_owned(), Arc::new(holds)));
        self
    }

    /// Turns off a rule, to see what a known failure hides. The test's output names the rule.
    ///
    /// `name` is the name that the failure shows: one of the simulator's rules, or an invariant that you have already added.
    ///
    /// If you turn off one of your invariants or a check on your state machine, a run continues past its violation. If
    /// you turn off a rule of the simulated cluster, such as one of Raft's safety properties, a run that violates that
    /// rule passes, but ends at the violation. The other rules are checked up to that point, but [`Clients::check`] is
    /// skipped. The output counts these runs.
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

    /// Sets the time limit for shrinking, which reduces a failing run to a small run with the same failure.
    ///
    /// The default is 15 seconds. The environment variable `RAFT_SIM_SHRINK_SECONDS` overrides this setting.
    #[must_use]
    pub fn shrink_for(mut self, time: Duration) -> Check<S, C> {
        self.driver.shrinking = time;
        self
    }

    /// Compares every answer with a simpler model of your state machine, at the end of each run.
    ///
    /// `first` is the model's initial state. `step` applies one operation to the model, and returns whether the answer is
    /// right. It receives the operations one at a time, as if from a single client. The answer is `None` if the client
    /// received none. Changes that `step` makes to the model during a query are discarded. The model sees neither the
    /// replicated time nor wake-ups.
    ///
    /// # Example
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

    /// Sets the seeds. Each seed gives one run, and the default is `0..20`.
    ///
    /// The environment variables `RAFT_SIM_START` (the first seed) and `RAFT_SIM_SEEDS` (their number) override this setting.
    #[must_use]
    pub fn seeds(mut self, seeds: Range<u64>) -> Check<S, C> {
        self.driver.seeds = seeds;
        self
    }

    /// Sets the initial number of nodes. By default it varies with the seed. In some runs, more nodes join later.
    ///
    /// # Panics
    /// If `nodes` is not between 1 and 7.
    #[must_use]
    pub fn nodes(mut self, nodes: u8) -> Check<S, C> {
        self.driver.wishes.want_nodes(nodes);
        self
    }

    /// Sets the number of concurrent clients. By default it varies with the seed, and a walk adds clients while all are
    /// busy, up to 48.
    ///
    /// # Panics
    /// If `clients` is not between 1 and 1,000.
    #[must_use]
    pub fn clients(mut self, clients: u32) -> Check<S, C> {
        assert!((1..=1_000).contains(&clients), "a run can have 1 to 1,000 clients, not {clients}");
        self.driver.wishes.clients = Some(clients);
        self
    }

    /// Sets the length of a run. The default is 24,000. Shorter runs are faster, but find fewer bugs.
    ///
    /// A seed has one timed and one shuffled walk for every 12,000 events or part of that. Below 12,000, the clients of those two walks
    /// send fewer operations. With `lasting` and `in_groups`, the number scales the duration of a run.
    ///
    /// # Panics
    /// If `events` is below 1,000, because such a run would end before anything happens.
    #[must_use]
    pub fn events(mut self, events: u64) -> Check<S, C> {
        self.driver.wishes.want_events(events);
        self
    }

    /// Sets which faults the runs have. The default is [`Faults::Varied`].
    #[must_use]
    pub fn faults(mut self, faults: Faults) -> Check<S, C> {
        self.driver.wishes.mode = faults.mode();
        self
    }

    /// Runs one seed and returns its report with a full trace. A failure is in the report, and does not cause a panic.
    ///
    /// [`Story`](crate::story::Story) explains such a report in words, and [`page`](crate::page) renders it as HTML.
    #[must_use]
    pub fn run_one(&self, seed: u64) -> RunReport {
        self.replay(&Walks::of_check(seed, &self.driver.wishes, self.scale()).into())
    }

    /// Runs a plan and returns its report, with the trace of the walk that failed or else of the first walk.
    ///
    /// [`RunReport::plan`] returns the plan that repeats a run. A failure is in the report, and does not cause a panic. See
    /// the example of [`try_invariant`](Check::try_invariant). For a plan of an earlier release, this prints its
    /// [conversion notes](Plan::conversion_notes).
    ///
    /// # Panics
    /// If it is a plan of multi-Raft, which `InGroups::replay` runs.
    #[must_use]
    pub fn replay(&self, plan: &Plan) -> RunReport {
        plan.conversion_notes().iter().for_each(|note| println!("{note}"));
        self.driver.excused(self.run_plan(plan.walks(), &RunOptions::traced()))
    }

    /// Runs all seeds, in parallel on all cores, and prints a one-line summary.
    ///
    /// These environment variables override the settings in the code:
    ///
    /// | variable | effect |
    /// |---|---|
    /// | `RAFT_SIM_SEEDS=N` | the number of seeds |
    /// | `RAFT_SIM_START=N` | the first seed |
    /// | `RAFT_SIM_SHRINK_SECONDS=N` | the time limit for shrinking |
    /// | `RAFT_SIM_REPLAY=FILE` | replays this file instead of running seeds, in the test that wrote it or that the command line names; a file from another mode is an error |
    /// | `RAFT_SIM_CHECK=N` | with `RAFT_SIM_REPLAY`: the Nth check of the test replays the file, and the others are skipped |
    ///
    /// # Panics
    /// If a run fails. The message gives the violated rule, the size of the shrunk run, the path of an HTML page that shows
    /// the run, and the command that replays it. It may also have a line that starts with `lost:`, which names the
    /// event after which the run almost always fails.
    ///
    /// Also if there is no seed to run, if an environment variable is not a number, or if nothing was tested. At least one run
    /// must answer a command, and must not be exempt from a rule or ended by a known issue. If no seed gives such a run, up
    /// to 20 further seeds are tried before the test fails with the rule `vacuity`.
    pub fn run(&self) -> Summary {
        self.driver.run(&|wishes| self.world(wishes), "")
    }

    /// Returns the report of the first seed that fails, or `None` if all seeds pass.
    ///
    /// Use it to test that a rule catches a deliberate bug, as in the example of [`try_invariant`](Check::try_invariant).
    /// Unlike [`run`](Check::run), it does not shrink the run, and it ignores `RAFT_SIM_REPLAY`.
    ///
    /// # Panics
    /// If nothing was tested, as [`run`](Check::run) does.
    #[must_use]
    pub fn first_failure(&self) -> Option<RunReport> {
        self.driver.first_failure(&self.world(self.driver.wishes.clone()))
    }
}
