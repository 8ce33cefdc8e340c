//! Reduces a history without an order to the few operations that show it.

use std::iter::successors;

use super::counterexample::{Counterexample, ShownOperation, sentence};
use super::history::History;
use super::model::Model;
use super::part::Part;
use super::problem::{Decision, NEVER, Op, Problem};
use super::search::{Machine, Search, States};
use super::zones;

/// The budget for finding the earliest event, in multiples of the verdict's cost.
const EARLIEST_FACTOR: u64 = 8;

/// The smallest budget of one trial, in configurations.
const TRIAL_MIN: u64 = 1_000;

/// The budget for shrinking, in configurations. Each trial costs at least `TRIAL_COST`.
const SHRINK_MAX: u64 = 40_000;

/// The fixed cost of a trial, whatever its result is.
const TRIAL_COST: u64 = 40;

/// Decides within a budget whether there is certainly no order. If the decision would cost more, an order counts as possible.
struct Judge<'j, 'p, M: Model> {
    machine: &'j mut Machine<'p, M>,
    left: u64,
    trial: u64,
}

impl<M: Model> Judge<'_, '_, M> {
    fn illegal(&mut self, problem: &Problem) -> bool {
        let decision = zones::decide(problem).unwrap_or_else(|| {
            let mut search = Search::new(problem, self.machine);
            let decision = search.run(self.machine, self.trial.min(self.left));
            self.left = self.left.saturating_sub(search.spent() + TRIAL_COST);
            decision
        });
        matches!(decision, Decision::Illegal { .. })
    }
}

/// Finds the earliest event without an order, and a minimal set of operations that shows it.
pub(crate) fn explain<M: Model>(
    model: &M,
    history: &History<M::Operation, M::Answer>,
    part: &Part<'_, M>,
    hint: &[u32],
    at_least: u32,
) -> Counterexample {
    let mut machine = part.machine(model, States::default());
    let cost = part.spent() + TRIAL_MIN;
    let mut judge = Judge { machine: &mut machine, left: cost * EARLIEST_FACTOR, trial: cost };
    let earliest = earliest(&part.problem, &mut judge, hint, at_least);
    let cut = part.problem.cut(earliest);
    let hinted: Vec<u32> = hint.iter().map(|index| part.problem.ops[*index as usize].source).collect();
    judge = Judge { machine: &mut machine, left: SHRINK_MAX, trial: TRIAL_MIN };
    let essential = shrink(&cut, &mut judge, &hinted);
    let ops: Vec<Op> = essential.ops.iter().filter(|op| !op.optional()).copied().collect();
    let shown = ops.iter().map(|op| {
        let id = part.source_id(op.source);
        let record = &history.records()[id.index()];
        ShownOperation {
            id,
            process: record.process,
            call: record.call,
            returned: record.outcome.returned(),
            text: model.describe(part.call(op.source)),
            positions: (op.call, op.ret),
        }
    });
    let operations: Vec<ShownOperation> = shown.collect();
    let last = operations.iter().position(|shown| shown.positions.1 == earliest);
    let last = last.unwrap_or(operations.len().saturating_sub(1));
    let sentence = sentence(&part.name, &operations, last, &ops, &part.problem);
    let called = part.problem.ops.iter().filter(|op| op.call <= earliest).count();
    let others = called - ops.len();
    Counterexample { part: part.name.clone(), operations, last, others: others as u64, sentence }
}

/// The position of the first return that no order can include, whatever the operations that are open then do.
///
/// If a cut is illegal, every later cut is illegal too, so this is a binary search.
fn earliest<M: Model>(problem: &Problem, judge: &mut Judge<'_, '_, M>, hint: &[u32], at_least: u32) -> u32 {
    let mut returns: Vec<u32> =
        problem.ops.iter().map(|op| op.ret).filter(|ret| *ret != NEVER && *ret >= at_least).collect();
    returns.sort_unstable();
    // The operations of a hint exclude each other once all of them have returned.
    let hinted = hint.iter().map(|index| problem.ops[*index as usize].ret).filter(|ret| *ret != NEVER).max();
    if let Some(known) = hinted
        && judge.illegal(&problem.cut(known))
    {
        returns.retain(|ret| *ret <= known);
    }
    // Gallop from the first candidate, which is mostly the right one after a search.
    let mut low = 0;
    let mut high = returns.len().saturating_sub(1);
    if hint.is_empty() {
        let mut step = 1;
        let mut probe = 0;
        while probe < high {
            if judge.illegal(&problem.cut(returns[probe])) {
                high = probe;
                break;
            }
            low = probe + 1;
            probe += step;
            step *= 2;
        }
    }
    while low < high {
        let middle = (low + high) / 2;
        if judge.illegal(&problem.cut(returns[middle])) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    returns.get(high).copied().unwrap_or(NEVER - 1)
}

/// Makes as many operations as possible optional, while there still is no order.
///
/// Operations are never removed, because other operations may have seen their effect. Without them, correct readers would look
/// wrong.
fn shrink<M: Model>(cut: &Problem, judge: &mut Judge<'_, '_, M>, hinted: &[u32]) -> Problem {
    let mut best = cut.clone();
    if !hinted.is_empty() {
        let weak = cut.weakened(|op| hinted.contains(&op.source));
        if judge.illegal(&weak) {
            best = weak;
        }
    }
    // Readers become optional first. Then the writes that only these readers saw can become optional as well.
    for readers in [true, false] {
        let half = bound(&best, readers).count().div_ceil(2).max(1);
        for size in successors(Some(half), |size| (*size > 1).then(|| size.div_ceil(2))) {
            let mut position = 0;
            while judge.left > 0 && position < bound(&best, readers).count() {
                let freed = Vec::from_iter(bound(&best, readers).skip(position).take(size));
                let weak = best.weakened(|op| freed.binary_search(&op.source).is_err());
                if judge.illegal(&weak) {
                    best = weak;
                } else {
                    position += size;
                }
            }
        }
    }
    best
}

/// The operations that must happen, by source, which is also the order of their calls.
fn bound(problem: &Problem, readers: bool) -> impl Iterator<Item = u32> {
    problem.ops.iter().filter(move |op| !op.optional() && op.read_only == readers).map(|op| op.source)
}
