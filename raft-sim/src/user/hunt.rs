//! Runs a subject under seeded faults, in a plain `#[test]`.

use std::error::Error;
use std::fmt;
use std::ops::Range;

use raft_sim_inspect::shrink::{Shrunk, shrink_walks};
use raft_sim_inspect::simulation::Simulation;
use raft_sim_world::Plan;
use raft_sim_world::plan::{Walks, Wishes};
use raft_sim_world::run::{RunOptions, RunReport, WorldKind, run_subject};
use raft_sim_world::subject::{Capabilities, Io, Start, Subject};

use super::driver::Driver;
use super::panics::quietly;
use super::{Faults, Summary};

/// A test that runs your own Raft host, or another Raft library, in simulated clusters under faults.
///
/// You implement [`Subject`] for one process; the module [`subject`](crate::subject) lists the steps. The test checks that
/// the answers are linearizable and that the cluster makes progress after the faults. If the process reports what it does,
/// the test also checks Raft's safety rules. To test only a state machine, use [`Check`](super::Check) instead.
///
/// # Example
/// The smallest system to test is a cluster of one node, which needs no Raft:
/// ```
/// use raft_sim::Hunt;
/// use raft_sim::subject::{Capabilities, Io, Reply, Request, Store, Subject, Wal};
///
/// struct Alone {
///     wal: Wal,
///     store: Store,
///     last: u64,
/// }
///
/// impl Subject for Alone {
///     fn handle_datagram(&mut self, _: &mut Io<'_>, _: &[u8]) {}
///     fn handle_timer(&mut self, _: &mut Io<'_>) {}
///     fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
///         match request {
///             Request::Command { id, bytes } => {
///                 if io.perform(&self.wal.append(&bytes)).is_err() {
///                     io.exit();
///                 }
///                 self.last += 1;
///                 io.reply(id, Reply::Done(self.store.apply(self.last, &bytes)));
///             }
///             Request::Query { id, bytes } => io.reply(id, Reply::Done(self.store.query(&bytes))),
///             _ => {}
///         }
///     }
/// }
///
/// let hunt = Hunt::new(Capabilities::default(), |io| {
///     let (wal, commands) = Wal::open(io)?;
///     let mut store = Store::default();
///     (1..).zip(&commands).for_each(|(index, command)| _ = store.apply(index, command));
///     Ok(Alone { wal, store, last: commands.len() as u64 })
/// });
/// // In a #[test]:
/// hunt.nodes(1).seeds(0..5).run();
/// ```
pub struct Hunt<'s> {
    start: Box<Start<'s>>,
    capabilities: Capabilities,
    driver: Driver,
}

impl<'s> Hunt<'s> {
    /// Creates a test from a function that starts a process from its disk. The disk is initially empty.
    ///
    /// `start` runs at the first start and after each crash. If it returns an error, the run fails, unless a disk operation has
    /// failed: in that case the process is started again later.
    #[must_use = "a hunt tests nothing until `run` is called"]
    pub fn new<S: Subject + 's>(
        capabilities: Capabilities,
        start: impl Fn(&mut Io<'_>) -> Result<S, Box<dyn Error>> + Sync + 's,
    ) -> Hunt<'s> {
        let start = move |io: &mut Io<'_>| Ok(Box::new(start(io)?) as Box<dyn Subject + 's>);
        Hunt { start: Box::new(start), capabilities, driver: Driver::new(None, false) }
    }

    /// Sets the seeds. Each seed gives one run, and the default is `0..20`.
    ///
    /// The environment variables `RAFT_SIM_START` (the first seed) and `RAFT_SIM_SEEDS` (their number) override this
    /// setting.
    #[must_use]
    pub fn seeds(mut self, seeds: Range<u64>) -> Hunt<'s> {
        self.driver.seeds = seeds;
        self
    }

    /// Sets the initial number of nodes. See [`Check::nodes`](super::Check::nodes).
    ///
    /// # Panics
    /// If `nodes` is not between 1 and 7.
    #[must_use]
    pub fn nodes(mut self, nodes: u8) -> Hunt<'s> {
        self.driver.wishes.want_nodes(nodes);
        self
    }

    /// Sets the length of a run. See [`Check::events`](super::Check::events).
    ///
    /// # Panics
    /// If `events` is below 1,000.
    #[must_use]
    pub fn events(mut self, events: u64) -> Hunt<'s> {
        self.driver.wishes.want_events(events);
        self
    }

    /// Sets which faults the runs have. The default is [`Faults::Varied`].
    #[must_use]
    pub fn faults(mut self, faults: Faults) -> Hunt<'s> {
        self.driver.wishes.mode = faults.mode();
        self
    }

    /// Runs all seeds, in parallel on all cores, and prints a one-line summary, which does not count your snapshots.
    ///
    /// # Panics
    /// If a run fails, with the same message as [`Check::run`](super::Check::run). Also if the first seed gives a different run
    /// when it is repeated, because the implementation is then not deterministic, and if no run answers a request.
    pub fn run(&self) -> Summary {
        self.driver.run(&|wishes| self.world(wishes), "")
    }

    /// Returns the report of the first seed that fails, or `None` if all seeds pass. Use it in a test that expects a
    /// failure.
    #[must_use]
    pub fn first_failure(&self) -> Option<RunReport> {
        self.driver.first_failure(&self.world(self.driver.wishes.clone()))
    }

    /// Moves this test into a simulation with faults that persist. It needs the feature `outside`.
    #[cfg(feature = "outside")]
    #[must_use]
    pub fn lasting(self) -> super::Lasting<'s> {
        super::Lasting::of_subject(self.start, self.capabilities, self.driver)
    }

    /// Returns the plan (its clusters and their faults) that a seed generates for this test.
    #[must_use]
    pub fn plan(&self, seed: u64) -> Plan {
        Walks::of_hunt(seed, &self.driver.wishes).into()
    }

    /// Runs a plan and returns its report with a full trace.
    ///
    /// [`Story`](crate::story::Story) explains a failure in such a report, and [`page`](crate::page) renders the report
    /// as HTML.
    ///
    /// # Panics
    /// If it is a plan of multi-Raft.
    #[must_use]
    pub fn replay(&self, plan: &Plan) -> RunReport {
        plan.conversion_notes().iter().for_each(|note| println!("{note}"));
        self.run_plan(plan.walks(), &RunOptions::traced())
    }

    /// Shrinks a failing plan until nothing more can be removed, or until `is_over` returns true. Returns `None` if the
    /// plan does not fail.
    ///
    /// # Panics
    /// If it is a plan of multi-Raft.
    #[must_use]
    pub fn shrink(&self, plan: &Plan, is_over: &dyn Fn() -> bool) -> Option<Shrunk> {
        shrink_walks(plan.walks(), &|plan, options| self.run_plan(plan, options), is_over, &mut |_| {})
    }

    fn world(&self, wishes: Wishes) -> Simulation<'_> {
        let draw = move |seed| Walks::of_hunt(seed, &wishes);
        Simulation::new(WorldKind::Replica, draw, |plan, options| self.run_plan(plan, options))
    }

    fn run_plan(&self, plan: &Walks, options: &RunOptions) -> RunReport {
        assert!(plan.preset() != WorldKind::Groups, "a `Hunt` cannot run a plan of multi-Raft");
        quietly(|| run_subject(&*self.start, &self.capabilities, plan, options))
    }
}

impl fmt::Debug for Hunt<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Hunt { capabilities, driver, .. } = self;
        f.debug_struct("Hunt")
            .field("capabilities", capabilities)
            .field("seeds", &driver.seeds)
            .finish_non_exhaustive()
    }
}
