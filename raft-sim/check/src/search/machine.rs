//! The effects of the operations, on numbered states.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use crate::model::{Call, Model, Seen};
use crate::problem::Op;

/// Runs operations on numbered states. The states of a register are its tokens. Those of any other model are numbered as they appear.
pub(crate) struct Machine<'a, M: Model> {
    pub(crate) model: &'a M,
    pub(crate) calls: &'a [Call<'a, M::Operation, M::Answer>],
    /// The kinds of tokens, if the part is a register.
    pub(crate) kinds: Option<&'a [u32]>,
    /// It may come from an earlier machine for the same operations.
    pub(crate) known: States<M::State>,
}

/// The states that a machine has met, and the results of its runs.
pub(crate) struct States<S> {
    states: Vec<S>,
    numbers: BTreeMap<S, u32>,
    /// The state after each step that was run, by the state before it and the operation. None if the step is illegal.
    results: HashMap<(u32, u32), Option<u32>>,
}

impl<S> Default for States<S> {
    fn default() -> States<S> {
        States { states: Vec::new(), numbers: BTreeMap::new(), results: HashMap::new() }
    }
}

impl<S: Clone + Ord> States<S> {
    fn number(&mut self, state: S) -> u32 {
        if let Some(number) = self.numbers.get(&state) {
            return *number;
        }
        let number = self.states.len() as u32;
        self.states.push(state.clone());
        self.numbers.insert(state, number);
        number
    }
}

impl<M: Model> Machine<'_, M> {
    pub(crate) fn initial(&mut self) -> u32 {
        if self.kinds.is_some() { 0 } else { self.known.number(self.model.initial()) }
    }

    /// The state after the operation, or `None` if it is illegal in this one.
    pub(crate) fn step(&mut self, state: u32, op: &Op) -> Option<u32> {
        let (Some(kinds), Some(access)) = (self.kinds, op.access) else {
            return self.run(state, op.source);
        };
        let legal = match access.seen {
            Seen::Anything => true,
            Seen::Token(token) => token == state,
            // A state that no operation can see any more has no kind. A search discards only such states.
            Seen::Kind(kind) => kinds.get(state as usize) == Some(&kind),
            Seen::NotKind(kind) => kinds.get(state as usize) != Some(&kind),
        };
        legal.then(|| access.left.unwrap_or(state))
    }

    /// Steps the model, unless the result is already known.
    fn run(&mut self, state: u32, source: u32) -> Option<u32> {
        if let Some(result) = self.known.results.get(&(state, source)) {
            return *result;
        }
        let mut next = self.known.states[state as usize].clone();
        let is_legal = self.model.step(&mut next, self.calls[source as usize]);
        let is_changed = is_legal && next != self.known.states[state as usize];
        let result = if is_changed { Some(self.known.number(next)) } else { is_legal.then_some(state) };
        self.known.results.insert((state, source), result);
        result
    }
}
