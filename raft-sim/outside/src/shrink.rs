//! Makes a failing plan small.

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::FailureReport;

use crate::SECOND;
use crate::plan::{Network, Plan, Requests, Signs};

/// A plan that fails to make progress runs so many seconds past its failure, so that it still shows whether a fix works.
const AFTER_OUTAGE: u64 = 20;
/// Single requests are left out only of a load with at most so many, because the plan lists those that stay.
const LISTED_MAX: u64 = 5_000;

/// Ways to make a plan simpler. They are tried after those that take a fault, a task or a surge away.
const SIMPLER: &[fn(&mut Plan)] = &[
    |plan| plan.network = Network::FAST,
    |plan| {
        plan.load.steady =
            Requests { per_second: plan.load.steady.per_second.min(10), reads_percent: 50, bytes: 20 }
    },
    |plan| plan.hardware.state_bytes = 0,
    |plan| plan.has_mixed_settings = false,
    |plan| (plan.has_default_settings, plan.has_mixed_settings) = (true, false),
    |plan| plan.clock_ppm.clear(),
    |plan| (plan.network.duplicate_ppm, plan.network.old_ppm) = (0, 0),
    |plan| plan.load.idle_ms = None,
    |plan| plan.signs = Signs::None,
    |plan| plan.has_readers = false,
    |plan| plan.voters = plan.voters.min(3),
    |plan| plan.load.past = 0,
    |plan| plan.network.loss_ppm = 0,
    |plan| plan.network.latency_us = Network::FAST.latency_us,
    |plan| plan.hardware.is_on_disk = false,
    |plan| plan.hardware.command_us = plan.hardware.command_us.min(10),
    |plan| plan.hardware.sync_us = plan.hardware.sync_us.min(1_000),
];

/// Ways to make a run with a wrong answer or a wrong state shorter. An outage needs its load, its time and its majority to show.
const SHORTER: &[fn(&mut Plan)] = &[
    |plan| plan.seconds = plan.seconds.div_ceil(8),
    |plan| plan.seconds = plan.seconds.div_ceil(2),
    |plan| plan.seconds -= plan.seconds / 4,
    |plan| plan.voters = 1,
    |plan| plan.voters = plan.voters.min(2),
];

impl Plan {
    /// Smaller plans that may still have this failure of this plan, the boldest first. Repeated steps always come to an end.
    #[doc(hidden)]
    #[must_use]
    pub fn smaller(&self, failure: &FailureReport) -> Vec<Plan> {
        let (is_outage, mut all) = (failure.kind == FailureKind::Liveness, Vec::new());
        let mut add = |change: &dyn Fn(&mut Plan)| {
            let mut other = self.clone();
            change(&mut other);
            all.extend(Some(other).filter(|other| other != self));
        };
        let end = failure.time / SECOND + if is_outage { AFTER_OUTAGE } else { 1 };
        add(&|plan| plan.seconds = plan.seconds.min(end));
        (0..self.load.surges.len()).rev().for_each(|at| add(&|plan| _ = plan.load.surges.remove(at)));
        (0..self.faults.len()).rev().for_each(|at| add(&|plan| _ = plan.faults.remove(at)));
        (0..self.tasks.len()).rev().for_each(|at| add(&|plan| _ = plan.tasks.remove(at)));
        SIMPLER.iter().for_each(|change| add(change));
        if is_outage {
            return all;
        }
        SHORTER.iter().for_each(|change| add(change));
        // Delta debugging: leaves out each half of the requests, then each quarter, and so on.
        let count = Some(self.requests_max()).filter(|count| *count <= LISTED_MAX).unwrap_or(0);
        let kept = self.load.only.clone().unwrap_or_else(|| (0..count).collect());
        let mut lengths = [2, 4, 8, 16, 64].map(|parts| kept.len().div_ceil(parts).max(1)).to_vec();
        lengths.dedup();
        for length in lengths {
            for start in (0..kept.len()).step_by(length).rev() {
                let rest = [&kept[..start], &kept[kept.len().min(start + length)..]].concat();
                add(&|plan| plan.load.only = Some(rest.clone()));
            }
        }
        all
    }

    /// A little more than the number of requests in a run.
    fn requests_max(&self) -> u64 {
        let surges = self.load.surges.iter().map(|it| it.requests.per_second * it.for_ms / 1_000);
        (self.load.steady.per_second * self.seconds + self.load.past + surges.sum::<u64>()) * 5 / 4 + 8
    }
}
