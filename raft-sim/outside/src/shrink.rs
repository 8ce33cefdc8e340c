//! Makes a failing plan small.

use crate::SECOND;
use crate::plan::{Network, Plan, Requests, Signs};
use crate::world::Runner;

/// Ways to make a plan plainer. They come after those that take a fault, a task or a surge away.
const PLAINER: &[fn(&mut Plan)] = &[
    |plan| plan.network = Network::FAST,
    |plan| {
        plan.load.steady =
            Requests { per_second: plan.load.steady.per_second.min(10), reads_percent: 50, bytes: 20 }
    },
    |plan| plan.hardware.state_bytes = 0,
    |plan| plan.has_default_settings = true,
    |plan| plan.without_links = 0,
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

/// The plainest plan that still breaks the same rule; none if this one breaks none.
#[must_use]
pub fn shrink(plan: &Plan, run: &Runner<'_>) -> Option<Plan> {
    let first = run(plan);
    let (rule, mut best, mut ended) = (first.failure?.oracle, plan.clone(), first.ended);
    let mut attempt = |best: &mut Plan, change: &dyn Fn(&mut Plan)| {
        let mut other = best.clone();
        change(&mut other);
        let report = (other != *best).then(|| run(&other));
        if let Some(report) =
            report.filter(|report| report.failure.as_ref().is_some_and(|it| it.oracle == rule))
        {
            (*best, ended) = (other, report.ended);
        }
    };
    loop {
        let before = best.clone();
        (0..best.load.surges.len())
            .rev()
            .for_each(|at| attempt(&mut best, &|plan| _ = plan.load.surges.remove(at)));
        (0..best.faults.len()).rev().for_each(|at| attempt(&mut best, &|plan| _ = plan.faults.remove(at)));
        (0..best.tasks.len()).rev().for_each(|at| attempt(&mut best, &|plan| _ = plan.tasks.remove(at)));
        PLAINER.iter().for_each(|change| attempt(&mut best, change));
        if best == before {
            break;
        }
    }
    Some(Plan { seconds: best.seconds.min(ended / SECOND + 20), ..best })
}
