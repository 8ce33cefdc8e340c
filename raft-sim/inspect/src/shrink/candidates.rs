//! Shrinks a plan that lists its own smaller plans: takes the first candidate that fails in the same way, and asks that one for its candidates.

use raft_sim_world::run::{RunOptions, RunReport, WorldKind};
use raft_sim_world::seeds::{cores, sweep};

use super::search::wanted_of;
use super::{Shrunk, Size};
use crate::worlds::{IsOver, Runner, WorldPlan};

/// None if the plan does not fail.
pub(crate) fn shrink<P: WorldPlan>(
    plan: &P,
    run: &Runner<'_, P>,
    is_over: IsOver<'_>,
    on_progress: &mut dyn FnMut(&RunReport),
) -> Option<Shrunk> {
    // A new failure must not turn into a known defect that breaks the same rule.
    let way = |report: &RunReport| (wanted_of(report), report.trace.world.known_defect);
    let first = run(plan, RunOptions::traced());
    first.failure.as_ref()?;
    let (wanted, before) = (way(&first), Size::of(&first));
    let (mut best, mut candidates, mut place) = (None, plan.candidates(&first), 0);
    let mut operations = before.operations;
    while !is_over() {
        // The candidates before the last success have just been refused, so they get their next try last.
        let (count, mut found) = (candidates.len(), None);
        let attempt = |number: u64| {
            let place = (place + number as usize) % count;
            let fails = way(&run(&candidates[place], RunOptions::default())) == wanted;
            let report = fails.then(|| run(&candidates[place], RunOptions::traced()))?;
            // With fewer requests, a group may fail only in its closing operations, which no candidate removes.
            (P::KIND != WorldKind::Groups || Size::of(&report).operations <= operations)
                .then_some((place, report))
        };
        sweep(cores(), 0..count as u64, &attempt, &|it| it.is_some() || is_over(), &mut |it| found = it);
        let Some((kept, report)) = found else { break };
        on_progress(&report);
        let plan = candidates.swap_remove(kept);
        (candidates, place, operations) = (plan.candidates(&report), kept, Size::of(&report).operations);
        best = Some(plan);
    }
    // Code that is not deterministic may end otherwise this time.
    let last = best.map(|plan| run(&plan, RunOptions::traced())).filter(|report| way(report) == wanted);
    Some(Shrunk { before, report: last.unwrap_or(first) })
}
