//! Shrinks a failing walk. Any subset of its steps is a walk, so runs of steps are deleted, the long ones first. Then the remaining
//! steps are repeated less often.

use raft_sim_world::Plan;
use raft_sim_world::run::{RunOptions, RunReport};

use super::{Run, is_judged_at_end};

/// A plan that is the walk of this report alone.
pub(crate) fn alone(report: &RunReport) -> Plan {
    report.trace.walk.clone().map_or_else(|| report.plan(), |walk| Plan::of_walk(&report.setup, walk))
}

/// The walk of this report, without the steps that its failure does not need.
pub(super) fn shrink(
    run: Run<'_>,
    first: &RunReport,
    is_over: &dyn Fn() -> bool,
    on_progress: &mut dyn FnMut(&RunReport),
) -> Plan {
    let mut best = alone(first);
    let Some(mut walk) = first.trace.walk.clone() else { return best };
    let mut before = None;
    while before.replace(walk.clone()).is_none_or(|before| before != walk) {
        let deletions = [64_usize, 32, 16, 8, 4, 3, 2, 1].into_iter().flat_map(|length| {
            (0..walk.length()).step_by(length.div_ceil(4)).rev().map(move |start| start..start + length)
        });
        // An empty range stands for halving the repetitions of its step.
        let edits: Vec<_> = deletions.chain((0..walk.length()).map(|place| place..place)).collect();
        for edit in edits.into_iter().take_while(|_| !is_over()) {
            let smaller = if edit.is_empty() { walk.halved(edit.start) } else { walk.without(edit) };
            let Some(smaller) = smaller else { continue };
            let mut plan = best.clone();
            plan.deployment.walk = Some(smaller.clone());
            let report = run(&plan, RunOptions::default());
            if cause(&report) == cause(first) {
                on_progress(&report);
                (best, walk) = (plan, smaller);
            }
        }
    }
    best
}

/// Most rules of a walk have several causes, which only their words tell apart. The words about a user's state machine contain its
/// commands and states, which change as the walk shrinks.
fn cause(report: &RunReport) -> Option<(&str, String)> {
    let failure = report.failure.as_ref()?;
    let is_users = report.trace.walk.as_ref()?.is_of_application()
        && (is_judged_at_end(failure) || ["clients", "panic"].contains(&&*failure.oracle));
    let words = if is_users { "" } else { &failure.what };
    Some((&failure.oracle, words.replace(|it: char| it.is_ascii_hexdigit(), "")))
}
