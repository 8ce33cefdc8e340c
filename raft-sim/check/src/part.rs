//! One independent part of a history: its operations, and the decision about it.

use std::collections::BTreeMap;

use super::history::{EventKind, History, OperationId, Outcome, Record, Stamp};
use super::model::{Call, Model};
use super::problem::{Decision, NEVER, Op, Problem};
use super::search::{Machine, Search, States};
use super::zones;

/// One independent part of a history.
pub(crate) struct Part<'a, M: Model> {
    pub(crate) name: String,
    pub(crate) problem: Problem,
    pub(crate) decision: Decision,
    calls: Vec<Call<'a, M::Operation, M::Answer>>,
    records: Vec<u32>,
    search: Option<Search>,
    /// The states of a part that is no register, kept with the search.
    states: States<M::State>,
}

impl<'a, M: Model> Part<'a, M> {
    /// Decides the part at once if the fast path applies. `records` are its operations, in the order of their calls.
    fn new(
        model: &M,
        name: String,
        records: Vec<u32>,
        history: &'a History<M::Operation, M::Answer>,
        positions: &[(u32, u32)],
    ) -> Part<'a, M> {
        let calls = Vec::from_iter(records.iter().map(|index| call_of(&history.records()[*index as usize])));
        let ops = (0..).zip(&records).map(|(source, index)| {
            let ((call, ret), read_only) =
                (positions[*index as usize], model.read_only(calls[source as usize]));
            Op { call, ret, source, read_only, class: 0, access: None }
        });
        let mut problem = Problem::new(ops.collect(), model.register(&calls));
        let decision = zones::decide(&problem).unwrap_or_else(|| {
            assign_classes(&mut problem.ops, &calls);
            Decision::Open
        });
        Part { name, problem, decision, calls, records, search: None, states: States::default() }
    }

    /// The operation of the history behind the `source` of an operation of the problem.
    pub(crate) fn source_id(&self, source: u32) -> OperationId {
        OperationId(self.records[source as usize])
    }

    pub(crate) fn call(&self, source: u32) -> Call<'a, M::Operation, M::Answer> {
        self.calls[source as usize]
    }

    /// Continues the search for at most `quota` configurations. Returns how many it saw.
    pub(crate) fn search(&mut self, model: &M, quota: u64) -> u64 {
        let (states, search) = (std::mem::take(&mut self.states), self.search.take());
        let before = search.as_ref().map_or(0, Search::spent);
        let mut machine = self.machine(model, states);
        let mut search = search.unwrap_or_else(|| Search::new(&self.problem, &mut machine));
        let decision = search.run(&mut machine, quota);
        let spent = search.spent() - before;
        self.states = machine.known;
        self.search = Some(search);
        self.decision = decision;
        spent
    }

    /// A machine for the problem of this part, or for a problem made from it.
    pub(crate) fn machine<'p>(&'p self, model: &'p M, known: States<M::State>) -> Machine<'p, M> {
        Machine { model, calls: &self.calls, kinds: self.problem.kinds.as_deref(), known }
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

    /// The configurations that the search saw.
    pub(crate) fn spent(&self) -> u64 {
        self.search.as_ref().map_or(0, Search::spent)
    }
}

/// Gives the same class to operations that do the same and have the same answer.
fn assign_classes<O: Ord, A: Ord>(ops: &mut [Op], calls: &[Call<'_, O, A>]) {
    let mut classes = BTreeMap::new();
    for op in ops {
        let Call { operation, answer } = calls[op.source as usize];
        let next = classes.len() as u32;
        op.class = *classes.entry(op.access.ok_or((operation, answer))).or_insert(next);
    }
}

/// The calls of a history that may have taken effect.
pub(crate) fn possible_calls<O, A>(history: &History<O, A>) -> impl Iterator<Item = Call<'_, O, A>> {
    history.records().iter().filter(|record| is_possible(record)).map(call_of)
}

fn is_possible<O, A>(record: &Record<O, A>) -> bool {
    !matches!(record.outcome, Outcome::Failed)
}

fn call_of<O, A>(record: &Record<O, A>) -> Call<'_, O, A> {
    Call { operation: &record.operation, answer: record.outcome.answer() }
}

/// Cuts a history into its independent parts, in the order of their names.
pub(crate) fn parts<'a, M: Model>(
    model: &M,
    history: &'a History<M::Operation, M::Answer>,
) -> Vec<Part<'a, M>> {
    let positions = positions(history);
    let mut parts = Vec::new();
    for (name, mut records) in components(model, history) {
        records.retain(|index| is_possible(&history.records()[*index as usize]));
        records.sort_unstable_by_key(|index| positions[*index as usize].0);
        if !records.is_empty() {
            parts.push(Part::new(model, name, records, history, &positions));
        }
    }
    parts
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
    events.sort_unstable();
    let mut positions = vec![(0, NEVER); history.len()];
    for (position, (_, kind, index)) in (1u32..).zip(events) {
        match kind {
            EventKind::Invoke => positions[index as usize].0 = position,
            EventKind::End => positions[index as usize].1 = position,
        }
    }
    positions
}

/// The connected components of the model's parts, each with its name and its operations.
fn components<M: Model>(model: &M, history: &History<M::Operation, M::Answer>) -> Vec<(String, Vec<u32>)> {
    // This is a union-find over the operations. Each one joins the first operation of every part that it touches.
    let mut parents = Vec::from_iter(0..history.len() as u32);
    let mut firsts = BTreeMap::new();
    for (index, record) in (0..).zip(history.records()) {
        let touched = model.parts(&record.operation);
        if touched.is_empty() {
            return vec![("all".to_owned(), (0..history.len() as u32).collect())];
        }
        for part in touched {
            let (one, other) = (root(&parents, index), root(&parents, *firsts.entry(part).or_insert(index)));
            parents[one.max(other) as usize] = one.min(other);
        }
    }
    let (mut components, mut places) = (Vec::<(String, Vec<u32>)>::new(), BTreeMap::new());
    for (part, first) in firsts {
        let place = *places.entry(root(&parents, first)).or_insert(components.len());
        match components.get_mut(place) {
            Some((name, _)) => *name += &format!(", {part}"),
            None => components.push((part.to_string(), Vec::new())),
        }
    }
    for index in 0..history.len() as u32 {
        components[places[&root(&parents, index)]].1.push(index);
    }
    components
}

fn root(parents: &[u32], mut index: u32) -> u32 {
    while parents[index as usize] != index {
        index = parents[index as usize];
    }
    index
}
