//! Runs a state machine or a subject under faults that last, in a plain `#[test]`.

use std::fmt;

use raft_sim_inspect::worlds::{self, Runner, World};
pub use raft_sim_outside::Hardship;
use raft_sim_outside::{Plan, report, run_recorded};
use raft_sim_world::run::RunReport;
use raft_sim_world::subject::{Capabilities, Start};
use raft_sim_world::swarm::Wishes;

use super::driver::Driver;
use super::failed::tell;
use super::panics::quietly;

/// The plan of a seed, without some hardships.
type Planner<'s> = dyn Fn(u64, &Wishes, &[Hardship]) -> Plan + Sync + 's;

/// Runs a cluster under steady load and faults that are never healed, and demands all the time that a healthy majority serves.
/// [`Check::lasting`](super::Check::lasting) and [`Hunt::lasting`](super::Hunt::lasting) make one. `docs/explanation/how-it-is-tested.md` has the world and
/// its rule.
pub struct Lasting<'s> {
    pub(super) driver: Driver,
    pub(super) plan: Box<Planner<'s>>,
    pub(super) run: Box<Runner<'s, Plan>>,
    pub(super) without: Vec<Hardship>,
}

/// A run of [`Lasting`] that has failed. `Display` tells all of it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LastingFailure {
    /// The seed that has found it.
    pub seed: u64,
    /// The name of the rule, such as `availability`.
    pub rule: String,
    /// What was wrong.
    pub what: String,
    /// The node at which the rule was broken, counted from 1. None if the rule is about the whole cluster.
    pub node: Option<u8>,
    /// The smallest plan that was found to break this rule, as JSON for [`Lasting::replay`].
    pub plan: String,
    /// The faults, tasks and leaders of that plan's run, each with its time.
    pub story: Vec<String>,
}

impl<'s> Lasting<'s> {
    pub(super) fn of_subject(start: Box<Start<'s>>, can: Capabilities, driver: Driver) -> Lasting<'s> {
        let run = move |plan: &Plan, trace| quietly(|| run_recorded(plan, &*start, None, trace));
        Lasting {
            driver,
            plan: Box::new(move |seed, wishes, without| Plan::for_subject(seed, &can, wishes, without)),
            run: Box::new(move |plan, options| {
                report(&Plan { is_bare: true, ..plan.clone() }, options.trace, &run)
            }),
            without: Vec::new(),
        }
    }

    /// Leaves a kind of trouble out. The output says so.
    #[must_use]
    pub fn without(mut self, hardship: Hardship) -> Lasting<'s> {
        self.without.push(hardship);
        self
    }

    /// Runs the seeds on all processors, and prints one line that says what was run.
    ///
    /// # Panics
    /// If a run fails, with the same message as [`Check::run`](super::Check::run).
    pub fn run(&self) {
        let without =
            if self.without.is_empty() { String::new() } else { format!(" without {:?}", self.without) };
        self.driver.run(
            &|wishes| self.world(wishes),
            &|_, _| None,
            &format!(" under faults that last{without}"),
        );
    }

    /// Runs the seeds until one fails, and returns the first one that does, shrunk. For a test that expects a failure.
    #[must_use]
    pub fn first_failure(&self) -> Option<LastingFailure> {
        self.driver.first_small_failure(&*self.world(self.driver.wishes.clone())).and_then(failure_of)
    }

    /// Runs the JSON of a plan. Returns its failure, if it has one.
    ///
    /// # Errors
    /// What is wrong with the plan, and where.
    pub fn replay(&self, plan: &str) -> Result<Option<LastingFailure>, String> {
        self.driver
            .replay(&*self.world(self.driver.wishes.clone()), "the plan".as_ref(), plan)
            .map(failure_of)
    }

    fn world(&self, wishes: Wishes) -> Box<dyn World + '_> {
        worlds::new(move |seed| (self.plan)(seed, &wishes, &self.without), &*self.run)
    }
}

fn failure_of(report: RunReport) -> Option<LastingFailure> {
    let (seed, node) = (report.seed, report.culprit().map(|it| it.node));
    let (failure, world) = (report.failure?, report.trace.world);
    Some(LastingFailure {
        seed,
        rule: failure.oracle,
        what: failure.what,
        node,
        plan: world.plan,
        story: world.story,
    })
}

impl fmt::Display for LastingFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&tell(self.seed, (&self.rule, &self.what), &self.story, &self.plan))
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
