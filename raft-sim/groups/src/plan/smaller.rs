//! The candidates for shrinking a failing plan.

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::RunReport;

use super::{Plan, STORM_MIN, TRUE_RATE};

/// The seeds that the simplest plan is tried with.
const OTHER_SEEDS: u64 = 8;

/// Each takes one part out of a plan.
const PARTS: [fn(&mut Plan); 10] = [
    |plan| plan.stages.clear(),
    |plan| plan.faults.clear(),
    |plan| plan.groups = 1,
    |plan| plan.has_operator = false,
    |plan| plan.has_sessions = false,
    |plan| plan.has_services = false,
    |plan| plan.applies_in_place = false,
    |plan| plan.rate = None,
    |plan| plan.clock_rates.fill(TRUE_RATE),
    |plan| plan.settings.lease_drift_ppm = None,
];

impl Plan {
    /// Plans that are smaller than this one, the boldest first. `report` is that of this plan's run.
    ///
    /// Every change gives another run, apart from the listed requests. So a bug that needs only certain operations shrinks to those, and a
    /// bug that needs a rare coincidence of faults shrinks little.
    #[must_use]
    pub fn smaller(&self, report: &RunReport) -> Vec<Plan> {
        let mut plans = Vec::new();
        let mut offer = |change: &dyn Fn(&mut Plan)| {
            let mut plan = self.clone();
            change(&mut plan);
            plans.extend((plan != *self).then_some(plan));
        };
        let without_parts = |plan: &mut Plan| PARTS.iter().for_each(|take_out| take_out(plan));
        // A lack of progress shows only under a load that goes on.
        let needs_load = report.failure.as_ref().is_some_and(|it| it.kind == FailureKind::Liveness);
        let listed = self.requests.clone().or_else(|| report.trace.requests.clone().filter(|_| !needs_load));
        offer(&|plan| {
            without_parts(plan);
            plan.requests.clone_from(&listed);
        });
        // The same requests may miss a bug that depends on their timing. One client at one node may meet it with another seed.
        let is_crowded = self.requests.is_none() && (self.nodes() > 1 || self.clients > 1);
        for step in 0..if is_crowded { OTHER_SEEDS } else { 0 } {
            offer(&|plan| {
                without_parts(plan);
                plan.clock_rates.truncate(1);
                (plan.clients, plan.seed) = (1, plan.seed.wrapping_add(step));
            });
        }
        offer(&without_parts);
        PARTS.iter().for_each(|take_out| offer(take_out));
        offer(&|plan| plan.requests.clone_from(&listed));
        let requests = self.requests.as_deref().unwrap_or_default();
        for length in
            std::iter::successors(Some(requests.len() / 2), |it| Some(it / 2)).take_while(|it| *it > 0)
        {
            for start in (0..requests.len()).step_by(length).rev() {
                let rest = requests.get(start + length..).unwrap_or_default();
                offer(&|plan| plan.requests = Some([&requests[..start], rest].concat()));
            }
        }
        (0..self.stages.len()).for_each(|place| offer(&|plan| _ = plan.stages.remove(place)));
        (0..self.faults.len()).for_each(|place| offer(&|plan| _ = plan.faults.remove(place)));
        (1..self.nodes()).for_each(|nodes| offer(&|plan| plan.clock_rates.truncate(nodes)));
        [1, self.clients.div_ceil(2)].into_iter().for_each(|clients| offer(&|plan| plan.clients = clients));
        offer(&|plan| plan.groups = plan.groups.div_ceil(2));
        // The storm shrinks last, because a smaller cluster may need more time for the same requests.
        offer(&|plan| plan.storm = plan.storm.min(report.virtual_time.max(STORM_MIN)));
        offer(&|plan| plan.storm = plan.storm.min((plan.storm / 2).max(STORM_MIN)));
        plans
    }
}
