//! Shrinks a failing walk. First it is cut to a beginning that still fails. Then the cluster gets fewer voters, and its hardware the usual
//! speeds. Any subset of the steps is a walk, so runs of steps are deleted next, the long ones first. Then the remaining steps are repeated
//! less often, with fewer clients. Finally, each step of a short walk tries other random numbers, and keeps those with which the run is
//! smaller.

use std::cell::Cell;

use raft_sim_world::plan::{Walk, Walks};
use raft_sim_world::run::{RunOptions, RunReport, WorldKind};

use super::{Shrunk, Size, is_judged_at_end};
use crate::simulation::Runner;

/// The shortest beginning of a walk that is tried.
const FIRST_STEPS: usize = 4;
/// The lengths of the runs of steps that are deleted.
const LENGTHS: [usize; 8] = [64, 32, 16, 8, 4, 3, 2, 1];
/// Each step of a walk with at most `FEW_STEPS` steps tries this many other random numbers.
const REROLLS: u64 = 16;
const FEW_STEPS: usize = 12;

/// The walk that fails, without all that its failure does not need. None if no walk of the plan fails.
pub fn shrink_walks(
    plan: &Walks,
    run: &Runner<'_>,
    is_over: &dyn Fn() -> bool,
    on_progress: &mut dyn FnMut(&RunReport),
) -> Option<Shrunk> {
    let first = run(plan, &RunOptions::traced());
    let wanted = cause(&first)?;
    let mut best = plan.with_only(first.trace.walk.clone()?);
    let mut least = effort(&first);
    let failed_at = Cell::new(first.failure.as_ref()?.time);
    let mut try_plan = |best: &mut Walks, smaller: Walks, must_do_less: bool| {
        let report = (!is_over()).then(|| run(&smaller, &RunOptions::default()));
        let Some(report) = report.filter(|report| cause(report).as_ref() == Some(&wanted)) else {
            return false;
        };
        if must_do_less && effort(&report) >= least {
            return false;
        }
        least = effort(&report);
        report.failure.iter().for_each(|failure| failed_at.set(failure.time));
        on_progress(&report);
        *best = smaller;
        true
    };
    // A history is judged only at the end, however early it went wrong. Short beginnings of the walk are quick to try.
    let whole = best.walks[0].clone();
    let beginnings = (FIRST_STEPS.ilog2()..).map_while(|power| whole.without(1 << power..whole.length()));
    _ = beginnings.map(|walk| plan.with_only(walk)).any(|shorter| try_plan(&mut best, shorter, false));
    let mut before = None;
    while before.replace(best.clone()).as_ref() != Some(&best) {
        let mut try_walk = |best: &mut Walks, walk: Walk| try_plan(best, best.with_only(walk), false);
        let ended = best.walks[0].ending_by(failed_at.get().div_ceil(1_000));
        ended.map(|walk| try_walk(&mut best, walk));
        // A smaller cluster runs differently, and a long walk gives it more chances to fail.
        while best.walks[0].simpler().into_iter().any(|walk| try_walk(&mut best, walk)) {}
        for length in LENGTHS {
            for start in (0..best.walks[0].length()).step_by(length.div_ceil(4)).rev() {
                best.walks[0].without(start..start + length).map(|walk| try_walk(&mut best, walk));
            }
        }
        for place in 0..best.walks[0].length() {
            while best.walks[0].halved(place).is_some_and(|walk| try_walk(&mut best, walk)) {}
        }
        if best.clients > 1 {
            let fewer = Walks { clients: best.clients / 2, ..best.clone() };
            try_plan(&mut best, fewer, false);
        }
        let length = best.walks[0].length();
        for place in (0..length).filter(|_| length <= FEW_STEPS) {
            for dice in 0..REROLLS {
                let rerolled = best.with_only(best.walks[0].with_dice(place, dice));
                try_plan(&mut best, rerolled, true);
            }
        }
    }
    // Code that is not deterministic may end otherwise this time.
    let last = Some(run(&best, &RunOptions::traced())).filter(|report| cause(report) == Some(wanted));
    Some(Shrunk { before: Size::of(&first), report: last.unwrap_or(first) })
}

/// The operations of a run, and then its events.
fn effort(report: &RunReport) -> (u64, u64) {
    let (answered, without_effect, unknown) = report.operations();
    (answered + without_effect + unknown, report.events)
}

/// Most rules of a walk have several causes, which only their words tell apart. The words about an application contain its commands
/// and states, and those about a subject or under the other presets name times and sets of nodes, which all change as the walk shrinks.
/// A known defect is a cause of its own.
fn cause(report: &RunReport) -> Option<(String, String)> {
    let failure = report.failure.as_ref()?;
    let is_of_application = report.trace.clients > 0
        && (is_judged_at_end(failure) || ["clients", "panic"].contains(&&*failure.oracle));
    let (trace, world) = (&report.trace, &report.trace.world);
    let has_stable_words = !is_of_application && !trace.is_of_subject && world.kind == WorldKind::Replica;
    let words = if has_stable_words { &failure.what } else { world.known_defect.unwrap_or_default() };
    Some((failure.oracle.clone(), words.replace(|it: char| it.is_ascii_hexdigit(), "")))
}
