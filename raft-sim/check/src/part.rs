//! One independent part of a history: its operations, and the decision about it.

use std::collections::BTreeMap;

use super::history::{EventKind, History, OperationId, Outcome, Record, Stamp};
use super::model::{Call, Model};
use super::problem::{Decision, NEVER, Op, Problem};
use super::report::{Method, PartReport};
use super::search::{Machine, Search, States};
use super::zones;

/// One independent part of a history.
pub(crate) struct Part<'a, M: Model> {
    pub(crate) name: String,
    pub(crate) problem: Problem,
    pub(crate) decision: Decision,
    method: Method,
    calls: Vec<Call<'a, M::Operation, M::Answer>>,
    records: Vec<u32>,
    search: Option<Search>,
    /// The states of a part that is no register, kept with the search.
    states: Option<States<M::State>>,
}

impl<'a, M: Model> Part<'a, M> {
    fn new(model: &M, name: String, members: Members<'a, M>) -> Part<'a, M> {
        let Members { ops, calls, records } = members;
        let problem = Problem::new(ops, model.register(&calls));
        Part {
            name,
            problem,
            decision: Decision::Open,
            method: Method::Zones,
            calls,
            records,
            search: None,
            states: None,
        }
    }

    /// The operation of the history behind the `source` of an operation of the problem.
    pub(crate) fn source_id(&self, source: u32) -> OperationId {
        OperationId(self.records[source as usize])
    }

    pub(crate) fn call(&self, source: u32) -> Call<'a, M::Operation, M::Answer> {
        self.calls[source as usize]
    }

    pub(crate) fn try_zones(&mut self) {
        match zones::decide(&self.problem) {
            Some(decision) => self.decision = decision,
            None => {
                self.method = Method::Search;
                self.assign_classes();
            }
        }
    }

    /// Continues the search for at most `quota` configurations. Returns how many it saw.
    pub(crate) fn search(&mut self, model: &M, quota: u64) -> u64 {
        let (states, search) = (self.states.take(), self.search.take());
        let before = search.as_ref().map_or(0, Search::spent);
        let mut machine = self.machine(model, states.unwrap_or_default());
        let mut search = search.unwrap_or_else(|| Search::new(&self.problem, &mut machine));
        let decision = search.run(&mut machine, quota);
        let spent = search.spent() - before;
        self.states = Some(machine.known);
        self.search = Some(search);
        self.decision = decision;
        spent
    }

    /// A machine for the problem of this part, or for a problem made from it.
    pub(crate) fn machine<'p>(&'p self, model: &'p M, known: States<M::State>) -> Machine<'p, M> {
        Machine { model, calls: &self.calls, kinds: self.problem.kinds.as_deref(), known }
    }

    /// Gives the same number to operations that do the same.
    pub(crate) fn assign_classes(&mut self) {
        let calls = &self.calls;
        let mut order: Vec<usize> = (0..self.problem.ops.len()).collect();
        let ops = &self.problem.ops;
        let compare = |a: &usize, b: &usize| {
            let (a, b) = (&ops[*a], &ops[*b]);
            if a.access.is_some() {
                return a.access.cmp(&b.access);
            }
            let (a, b) = (calls[a.source as usize], calls[b.source as usize]);
            a.operation.cmp(b.operation).then_with(|| a.answer.cmp(&b.answer))
        };
        order.sort_by(compare);
        let mut classes = vec![0; order.len()];
        for pair in order.windows(2) {
            classes[pair[1]] = classes[pair[0]] + u32::from(compare(&pair[0], &pair[1]).is_ne());
        }
        for (op, class) in self.problem.ops.iter_mut().zip(classes) {
            op.class = class;
        }
    }

    /// Replays a witness. The verdict then does not depend on the correctness of the algorithms.
    pub(crate) fn certify(&self, model: &M, order: &[u32]) {
        let mut taken = vec![false; self.problem.ops.len()];
        let mut state = model.initial();
        let mut latest_call = 0;
        for index in order {
            let op = &self.problem.ops[*index as usize];
            assert!(
                !std::mem::replace(&mut taken[*index as usize], true),
                "a witness has no operation twice"
            );
            assert!(latest_call < op.ret, "a witness respects the clock");
            latest_call = latest_call.max(op.call);
            assert!(model.step(&mut state, self.calls[op.source as usize]), "a witness respects the model");
        }
        let complete = self.problem.ops.iter().zip(taken).all(|(op, taken)| taken || op.optional());
        assert!(complete, "a witness has every operation that returned");
    }

    pub(crate) fn report(&self) -> PartReport {
        PartReport {
            name: self.name.clone(),
            operations: self.records.len() as u64,
            method: self.method,
            spent: self.spent(),
        }
    }

    /// The configurations that the search saw.
    pub(crate) fn spent(&self) -> u64 {
        self.search.as_ref().map_or(0, Search::spent)
    }
}

/// The calls of a history that may have taken effect.
pub(crate) fn possible_calls<O, A>(history: &History<O, A>) -> impl Iterator<Item = Call<'_, O, A>> {
    history.records().iter().filter_map(possible)
}

/// The call; `None` if it certainly had no effect.
fn possible<O, A>(Record { operation, outcome, .. }: &Record<O, A>) -> Option<Call<'_, O, A>> {
    (!matches!(outcome, Outcome::Failed)).then(|| Call { operation, answer: outcome.answer() })
}

/// The operations of one part while they are collected.
struct Members<'a, M: Model> {
    ops: Vec<Op>,
    calls: Vec<Call<'a, M::Operation, M::Answer>>,
    records: Vec<u32>,
}

/// Cuts a history into its independent parts, in the order of their names.
pub(crate) fn parts<'a, M: Model>(
    model: &M,
    history: &'a History<M::Operation, M::Answer>,
) -> Vec<Part<'a, M>> {
    let positions = positions(history);
    let (names, part_of) = components(model, history);
    let mut members: Vec<Members<'a, M>> =
        names.iter().map(|_| Members { ops: Vec::new(), calls: Vec::new(), records: Vec::new() }).collect();
    let mut by_call: Vec<u32> = (0..history.len() as u32).collect();
    if !by_call.is_sorted_by_key(|index| positions[*index as usize].0) {
        by_call.sort_unstable_by_key(|index| positions[*index as usize].0);
    }
    for index in by_call {
        let Some(call) = possible(&history.records()[index as usize]) else { continue };
        let (called, ret) = positions[index as usize];
        let part = &mut members[part_of[index as usize] as usize];
        let source = part.calls.len() as u32;
        part.ops.push(Op {
            call: called,
            ret,
            source,
            read_only: model.read_only(call),
            class: 0,
            access: None,
        });
        part.calls.push(call);
        part.records.push(index);
    }
    let made = names.into_iter().zip(members).filter(|(_, members)| !members.calls.is_empty());
    made.map(|(name, members)| Part::new(model, name, members)).collect()
}

/// The positions of call and return of each operation, from 1 on. They follow the stamps. At equal stamps, all calls come before
/// all returns, so that operations that touch are concurrent.
fn positions<O, A>(history: &History<O, A>) -> Vec<(u32, u32)> {
    let mut events: Vec<(Stamp, EventKind, u32)> = Vec::with_capacity(history.len() * 2);
    for event in history.events() {
        let record = &history.records()[event.id.index()];
        let at = match event.kind {
            EventKind::Invoke => Some(record.call),
            EventKind::End => record.outcome.returned(),
        };
        events.extend(at.map(|at| (at, event.kind, event.id.0)));
    }
    if !events.is_sorted() {
        events.sort_unstable();
    }
    let mut positions = vec![(0, NEVER); history.len()];
    for (position, (_, kind, index)) in (1u32..).zip(events) {
        match kind {
            EventKind::Invoke => positions[index as usize].0 = position,
            EventKind::End => positions[index as usize].1 = position,
        }
    }
    positions
}

/// The names of the connected components of parts, and the component of each operation.
fn components<M: Model>(model: &M, history: &History<M::Operation, M::Answer>) -> (Vec<String>, Vec<u32>) {
    let mut known: BTreeMap<M::Part, u32> = BTreeMap::new();
    let mut joined: Vec<u32> = Vec::new();
    let mut first_of = vec![u32::MAX; history.len()];
    let mut whole = false;
    for (index, record) in history.records().iter().enumerate() {
        let touched = model.parts(&record.operation);
        whole |= touched.is_empty();
        for part in touched {
            let part = *known.entry(part).or_insert_with(|| {
                let count = joined.len() as u32;
                joined.push(count);
                count
            });
            if first_of[index] == u32::MAX {
                first_of[index] = part;
            } else {
                let (a, b) = (root(&joined, first_of[index]), root(&joined, part));
                joined[a.max(b) as usize] = a.min(b);
            }
        }
    }
    if whole {
        return (vec!["all".to_owned()], vec![0; history.len()]);
    }
    let mut number = vec![u32::MAX; joined.len()];
    let mut names: Vec<String> = Vec::new();
    for (part, index) in &known {
        let root = root(&joined, *index) as usize;
        if number[root] == u32::MAX {
            number[root] = names.len() as u32;
            names.push(part.to_string());
        } else {
            let name = &mut names[number[root] as usize];
            name.push_str(", ");
            name.push_str(&part.to_string());
        }
    }
    let part_of = first_of.into_iter().map(|part| number[root(&joined, part) as usize]).collect();
    (names, part_of)
}

fn root(joined: &[u32], mut part: u32) -> u32 {
    while joined[part as usize] != part {
        part = joined[part as usize];
    }
    part
}
