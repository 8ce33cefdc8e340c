//! Runs a state machine or a subject under faults that last, in a plain `#[test]`.

use std::fmt;

use raft_sim_inspect::simulation::{Runner, Simulation};
use raft_sim_world::machine::Machine;
pub use raft_sim_world::plan::Hardship;
use raft_sim_world::plan::LastingDraft;
use raft_sim_world::plan::{Walks, Wishes};
use raft_sim_world::run::{RunOptions, WorldKind, run_subject};
use raft_sim_world::subject::{Capabilities, Start};

use super::driver::Driver;
use super::panics::quietly;
use super::pool::STORE_NEVER_FAILS;
use super::{Check, Clients, FailedRun};

/// The plan of a seed, without some hardships.
type Planner<'s> = dyn Fn(u64, &Wishes, &[Hardship]) -> Walks + Sync + 's;

/// A test that runs a cluster under continuous load and faults that persist, and requires a healthy majority to keep serving.
///
/// [`Check::lasting`](super::Check::lasting) and [`Hunt::lasting`](super::Hunt::lasting) create it. A run lasts 100 simulated
/// seconds. The setting `events` scales that time, down to 30 seconds. `docs/explanation/how-it-is-tested.md` explains the
/// rule `availability`.
///
/// # With a `Check`
///
/// Your state machine runs in the complete node, whose client retries refused requests. There are up to 48 clients and at
/// most 10 requests a second, apart from the first seconds and from bursts. A command takes the simulated time that the
/// plan gives it, however long your code runs. At the end all faults stop, the operations of `Clients::closing` must be
/// answered within 60 seconds, and `Clients::check` is called.
///
/// A store's disk loses power with its machine, but never fails or fills up.
///
/// The known issues `slow-leader` and `out-of-reach` end a run and are counted, but do not fail the test. Another
/// known issue of the node can fail a correct state machine with the rule `availability`.
///
/// # With a `Hunt`
///
/// Your implementation receives those operator requests that its capabilities allow. In runs with an even seed, each
/// `Io::setting` returns the first of its values. Commands have at most 200 bytes. The steady load uses at most about a
/// quarter of the cluster's capacity, assuming that each command takes three syncs. Clock drift, failed syncs and
/// duplicated datagrams occur only in a plan that you write yourself.
///
/// The simulator forwards a refused request to the leader. It does not retry a request that gets no reply, so it does
/// not require availability in the ten seconds after each fault and each operator request. To change the voters, it
/// sends `Request::Members` to the leader until a majority of the new voters has the change, and then shuts down the
/// machine that was removed.
pub struct Lasting<'s> {
    driver: Driver,
    plan: Box<Planner<'s>>,
    run: Box<Runner<'s>>,
    without: Vec<Hardship>,
}

impl<S: Machine, C: Clients<S>> Check<S, C> {
    /// Moves this check to continuous load and faults that persist: `check.lasting().run()`. It needs the feature `outside`.
    ///
    /// All settings and rules apply. The faults end only after the last second of a run, for [`Clients::closing`] and
    /// [`Clients::check`]. [`Lasting`] describes these runs and their limits.
    #[must_use]
    pub fn lasting<'c>(self) -> Lasting<'c>
    where
        C: 'c,
    {
        let (driver, has_store) = (self.driver.clone(), self.driver.wishes.has_store);
        let (sample, copy) = (self.clone().copier(), self.copier());
        let plan = move |seed, wishes: &Wishes, without: &[Hardship]| {
            let plan = Walks::from(LastingDraft::for_machine(
                seed,
                (sample().sizes(1).1, has_store),
                wishes,
                without,
            ));
            Walks { clients: wishes.clients.unwrap_or(plan.clients), ..plan }
        };
        let run = move |plan: &Walks, options: &RunOptions| {
            let mut report = copy().requiring_commands(|check| check.run_plan(plan, options));
            report.trace.world.caveats.extend(has_store.then_some(STORE_NEVER_FAILS));
            report
        };
        Lasting { driver, plan: Box::new(plan), run: Box::new(run), without: Vec::new() }
    }
}

impl<'s> Lasting<'s> {
    pub(super) fn of_subject(start: Box<Start<'s>>, can: Capabilities, driver: Driver) -> Lasting<'s> {
        let capabilities = can.clone();
        Lasting {
            driver,
            plan: Box::new(move |seed, wishes, without| {
                LastingDraft::for_subject(seed, &can, wishes, without).into()
            }),
            run: Box::new(move |plan, options| {
                quietly(|| run_subject(&*start, &capabilities, plan, options))
            }),
            without: Vec::new(),
        }
    }

    /// Leaves out one kind of fault or load, such as [`Hardship::Overload`]. The summary line says what was left out.
    #[must_use]
    pub fn without(mut self, hardship: Hardship) -> Lasting<'s> {
        self.without.push(hardship);
        self
    }

    /// Runs all seeds, in parallel on all cores, and prints a one-line summary.
    ///
    /// # Panics
    /// If a run fails, with the same message as [`Check::run`](super::Check::run).
    pub fn run(&self) {
        let without =
            if self.without.is_empty() { String::new() } else { format!(" without {:?}", self.without) };
        self.driver.run(&|wishes| self.world(wishes), &format!(" under persistent faults{without}"));
    }

    /// Returns the shrunk failure of the first seed that fails, or `None` if all seeds pass. Use it in a test that expects a failure.
    #[must_use]
    pub fn first_failure(&self) -> Option<FailedRun> {
        FailedRun::first(&self.driver, &self.world(self.driver.wishes.clone()))
    }

    /// Runs a plan, given as the JSON text from a failure. Returns `None` if the run passes.
    ///
    /// # Errors
    /// If the text is not a valid plan. The message says what is wrong, and where.
    pub fn replay(&self, plan: &str) -> Result<Option<FailedRun>, String> {
        FailedRun::of_plan(&self.driver, &self.world(self.driver.wishes.clone()), plan)
    }

    fn world(&self, wishes: Wishes) -> Simulation<'_> {
        Simulation::new(WorldKind::Lasting, move |seed| (self.plan)(seed, &wishes, &self.without), &*self.run)
    }
}

impl fmt::Debug for Lasting<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Lasting { driver, without, .. } = self;
        f.debug_struct("Lasting")
            .field("seeds", &driver.seeds)
            .field("without", without)
            .finish_non_exhaustive()
    }
}
