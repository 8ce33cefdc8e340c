//! This world as the test driver and the command line see it.

use std::ops::Range;
use std::path::Path;

use raft_sim_inspect::worlds::WorldPlan;
use raft_sim_world::run::{RunReport, WorldKind, WorldReport};

use crate::judge::excuses::{SILENT_LOSS, UNNOTICED_ROLLBACK};
use crate::{Plan, Service, run_recorded};

/// The caveat of a run in which an exemption has covered a failure.
const EXCUSED: &str = "a group broke a rule after a data loss that no Raft can notice, so no rule applied to it from then on, not even yours";

impl WorldPlan for Plan {
    const KIND: WorldKind = WorldKind::Groups;

    fn parse(file: &Path, text: &str) -> Result<Plan, String> {
        Plan::from_json(text).map_err(|error| format!("{}: {error}", file.display()))
    }

    fn text(&self) -> String {
        self.to_json()
    }

    fn candidates(&self, failed: &RunReport) -> Vec<Plan> {
        self.smaller(failed)
    }
}

/// Runs a plan, and returns all results as one report. With a trace, the story has every detail of the `detailed` microseconds.
pub fn report(
    plan: &Plan,
    service: Option<&mut dyn Service>,
    trace: bool,
    detailed: Range<u64>,
) -> RunReport {
    let (report, own) = run_recorded(plan, service, trace);
    let is_excused = [UNNOTICED_ROLLBACK, SILENT_LOSS].iter().any(|name| own.counts.get(name) > 0);
    report.in_world(WorldReport {
        kind: Plan::KIND,
        plan: plan.to_json(),
        group: own.group,
        known_defect: own.known_defect,
        caveats: Vec::from_iter(is_excused.then_some(EXCUSED)),
        is_exempt: is_excused,
        story: own.story(detailed),
    })
}
