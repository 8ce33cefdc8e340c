//! This world as the test driver and the command line see it.

use std::path::Path;

use raft_sim_inspect::worlds::WorldPlan;
use raft_sim_world::run::{RunReport, WorldKind, WorldReport};

use crate::{Plan, Report, known_defect};

/// Runs a plan with one system under test, and with a trace or without.
pub type Recorder<'a> = dyn Fn(&Plan, bool) -> (RunReport, Report) + Sync + 'a;

impl WorldPlan for Plan {
    const KIND: WorldKind = WorldKind::Lasting;

    fn parse(file: &Path, text: &str) -> Result<Plan, String> {
        Plan::from_json(text).map_err(|error| format!("{}: {error}", file.display()))
    }

    fn text(&self) -> String {
        self.to_json()
    }

    fn candidates(&self, failed: &RunReport) -> Vec<Plan> {
        failed.failure.iter().flat_map(|failure| self.smaller(failure)).collect()
    }
}

/// Runs a plan, and returns all results as one report. Only a run of our own node can have one of its known defects.
pub fn report(plan: &Plan, trace: bool, run: &Recorder<'_>) -> RunReport {
    let (report, own) = run(plan, trace);
    let unjudged = "no majority was healthy for long enough to judge availability";
    report.in_world(WorldReport {
        kind: Plan::KIND,
        plan: plan.to_json(),
        group: None,
        known_defect: (!plan.is_bare).then(|| known_defect(plan, &own, &|plan| run(plan, false).1)).flatten(),
        caveats: Vec::from_iter((own.judged() == 0).then_some(unjudged)),
        is_exempt: own.judged() == 0,
        story: own.story,
    })
}
