//! The failure that `Lasting` and `InGroups` return to a test that expects one.

use std::fmt;
use std::path::Path;

use raft_sim_inspect::simulation::Simulation;
use raft_sim_world::Plan;
use raft_sim_world::run::{RunReport, WorldReport};

use super::driver::Driver;
use super::failed::Small;
use super::settings;

/// A failed run under persistent faults or in multi-Raft. `Display` prints the rule, the story and the plan.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FailedRun {
    /// The seed of the run.
    pub seed: u64,
    /// The name of the rule, such as `availability`.
    pub rule: String,
    /// What was wrong.
    pub what: String,
    /// The node at which the rule was broken, counted from 1. None if the rule is about a whole cluster or group.
    pub node: Option<u8>,
    /// In multi-Raft, the group in which the rule was broken, counted from 0. None if the rule is about a node as a whole.
    pub group: Option<usize>,
    /// The smallest plan that was found to break this rule, as JSON for the test's `replay`.
    pub plan: String,
    /// The faults, operator actions and leaders of that plan's run, each with its time.
    pub story: Vec<String>,
}

impl FailedRun {
    /// The shrunk failure of the lowest seed that fails. If shrinking cannot repeat that failure, it is returned as it was found.
    pub(super) fn first(driver: &Driver, world: &Simulation<'_>) -> Option<FailedRun> {
        let found = driver.first_failure(world)?;
        let small = Small::of(world, &found, settings::shrinking(driver.shrinking)).recorded;
        FailedRun::of(RunReport { seed: found.seed, ..small }).or_else(|| FailedRun::of(found))
    }

    /// The failure of the plan with this text.
    pub(super) fn of_plan(
        driver: &Driver,
        world: &Simulation<'_>,
        text: &str,
    ) -> Result<Option<FailedRun>, String> {
        let name = Path::new("the plan");
        let report = Driver::replay(world, name, &Plan::parse(name, text)?)?;
        Ok(FailedRun::of(driver.excused(report)))
    }

    fn of(report: RunReport) -> Option<FailedRun> {
        let (seed, node, plan) = (report.seed, report.culprit().map(|it| it.node), report.plan().to_text());
        let (failure, WorldReport { group, story, .. }) = (report.failure?, report.trace.world);
        Some(FailedRun { seed, rule: failure.oracle, what: failure.what, node, group, plan, story })
    }
}

impl fmt::Display for FailedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (FailedRun { seed, rule, what, plan, .. }, story) = (self, self.story.join("\n"));
        write!(f, "seed {seed} breaks the rule {rule}: {what}\n\n{story}\n\nThe plan, for `replay`:\n{plan}")
    }
}
