//! Makes a failing walk small. Any part of its steps is a walk, so runs of them are left out, the long ones first.

use raft_sim_world::Plan;
use raft_sim_world::run::{RunOptions, RunReport};

use super::Run;

/// A plan that is the walk of this report alone, without the steps that its failure does not need.
pub(super) fn shrink(
    run: Run<'_>,
    first: &RunReport,
    is_over: &dyn Fn() -> bool,
    on_progress: &mut dyn FnMut(&RunReport),
) -> Plan {
    // Most rules of a walk have several causes, which only their words tell apart.
    let words = |report: &RunReport| {
        report.failure.as_ref().map(|it| it.what.replace(|it: char| it.is_ascii_hexdigit(), ""))
    };
    let steps = |plan: &Plan| plan.deployment.walk.as_ref().map_or(0, |walk| walk.length());
    let mut best = Plan::from(first.setup.clone());
    (best.setup.faults, best.setup.decisions, best.deployment.walk) =
        (Vec::new(), None, first.trace.walk.clone());
    let mut before = usize::MAX;
    while std::mem::replace(&mut before, steps(&best)) > steps(&best) {
        for length in [64_usize, 32, 16, 8, 4, 3, 2, 1] {
            for start in (0..steps(&best)).step_by(length.div_ceil(4)).rev().take_while(|_| !is_over()) {
                let mut fewer = best.clone();
                fewer.deployment.walk.iter_mut().for_each(|walk| walk.leave_out(start..start + length));
                let report = run(&fewer, RunOptions::default());
                if steps(&fewer) < steps(&best) && words(&report) == words(first) {
                    on_progress(&report);
                    best = fewer;
                }
            }
        }
    }
    best
}
