//! One key as a register of tokens, if this view is exact.

use std::borrow::Cow;

use hashbrown::HashMap;

use super::{Action, Answer, KvModel, Operation, mutation_version};
use crate::model::{Access, Call, Register, Seen};

/// The register view of one key. `None` if some operation isn't an access to a register: an append, an increment of unknown
/// outcome, or an increment that may have started from "0" as well as from an absent key.
pub(super) fn view(model: &KvModel, calls: &[Call<'_, Operation, Answer>]) -> Option<Register> {
    let numbers = Numbers::of(model, calls)?;
    let mut tokens = Tokens::new(model);
    let accesses = calls.iter().map(|call| tokens.access(model, &numbers, *call)).collect::<Option<_>>()?;
    Some(Register { accesses, kinds: tokens.finish() })
}

/// The values that increments may find. Increments read a number, and a number may be written in several ways.
struct Numbers {
    absent_possible: bool,
    zero_possible: bool,
}

impl Numbers {
    fn of(model: &KvModel, calls: &[Call<'_, Operation, Answer>]) -> Option<Numbers> {
        let mut numbers = Numbers { absent_possible: model.initial.is_none(), zero_possible: false };
        let mut increments = false;
        let mut other_forms = false;
        let mut note = |text: &str| {
            numbers.zero_possible |= text == "0";
            other_forms |= text.parse::<i64>().is_ok_and(|n| n.to_string() != text);
        };
        if let Some(initial) = &model.initial {
            note(initial);
        }
        for call in calls {
            match &call.operation.action {
                Action::Get => {}
                Action::Put(value) | Action::CompareAndSet { new: value, .. } => note(value),
                Action::Append(_) => return None,
                Action::Delete => numbers.absent_possible = true,
                Action::Increment(_) => {
                    increments = true;
                    let Some(Answer::Sum { value, .. }) = call.answer else { return None };
                    if *value == 0 {
                        note("0");
                    }
                }
            }
        }
        (!(increments && other_forms)).then_some(numbers)
    }
}

/// Tokens: one for each pair of value and version, and one for each value of unknown version.
#[derive(Default)]
struct Tokens<'a> {
    /// The kind of each value.
    kinds: HashMap<Option<Cow<'a, str>>, u32>,
    /// The token of each kind and version.
    tokens: HashMap<(u32, Option<u64>), u32>,
    /// The kind of each token.
    token_kinds: Vec<u32>,
}

impl<'a> Tokens<'a> {
    fn new(model: &'a KvModel) -> Tokens<'a> {
        let mut tokens = Tokens::default();
        tokens.left(model.initial.as_deref(), None);
        tokens
    }

    /// A kind is a value, or absence.
    fn kind(&mut self, text: Option<impl Into<Cow<'a, str>>>) -> u32 {
        let next = self.kinds.len() as u32;
        *self.kinds.entry(text.map(Into::into)).or_insert(next)
    }

    fn token(&mut self, kind: u32, version: Option<u64>) -> u32 {
        *self.tokens.entry((kind, version)).or_insert_with(|| {
            self.token_kinds.push(kind);
            self.token_kinds.len() as u32 - 1
        })
    }

    fn left(&mut self, text: Option<impl Into<Cow<'a, str>>>, version: Option<u64>) -> Option<u32> {
        let kind = self.kind(text);
        Some(self.token(kind, version))
    }

    /// The token that a read saw. A version that no mutation answered belongs to a mutation whose answer was lost.
    fn seen(&mut self, model: &KvModel, call: Call<'a, Operation, Answer>, text: Option<&'a str>) -> Seen {
        let kind = self.kind(text);
        let version = match call.answer {
            Some(Answer::Got { version, .. } | Answer::Mismatch { version, .. }) => *version,
            Some(Answer::Done { .. } | Answer::MismatchUnseen | Answer::Sum { .. }) | None => None,
        };
        let Some(version) = version else { return Seen::Kind(kind) };
        Seen::Token(self.token(kind, model.is_claimed(&call.operation.key, version).then_some(version)))
    }

    /// `None`: not an access to a register.
    fn access(
        &mut self,
        model: &KvModel,
        numbers: &Numbers,
        call: Call<'a, Operation, Answer>,
    ) -> Option<Access> {
        if call.answer.is_some_and(|answer| !answer.fits(&call.operation.action)) {
            return None;
        }
        let version = mutation_version(call.answer);
        match (&call.operation.action, call.answer) {
            (Action::Get, Some(Answer::Got { value, .. })) => {
                Some(Access { seen: self.seen(model, call, value.as_deref()), left: None })
            }
            // A read without an answer proves nothing.
            (Action::Get, _) => Some(Access { seen: Seen::Anything, left: None }),
            (Action::Put(value), _) => {
                Some(Access { seen: Seen::Anything, left: self.left(Some(value.as_ref()), version) })
            }
            (Action::Delete, _) => {
                Some(Access { seen: Seen::Anything, left: self.left(None::<&str>, version) })
            }
            (Action::CompareAndSet { expected, .. }, Some(Answer::Mismatch { saw, .. })) => {
                // If it failed although it saw the expected value, the answer contradicts itself. No token expresses this.
                (saw != expected).then(|| Access { seen: self.seen(model, call, saw.as_deref()), left: None })
            }
            (Action::CompareAndSet { expected, .. }, Some(Answer::MismatchUnseen)) => {
                Some(Access { seen: Seen::NotKind(self.kind(expected.as_deref())), left: None })
            }
            (Action::CompareAndSet { expected, new }, _) => {
                let seen = Seen::Kind(self.kind(expected.as_deref()));
                Some(Access { seen, left: self.left(Some(new.as_ref()), version) })
            }
            (Action::Increment(by), Some(Answer::Sum { value, version })) => {
                let from = value.checked_sub(*by)?;
                if from == 0 && numbers.absent_possible && numbers.zero_possible {
                    return None;
                }
                let from = (from != 0 || !numbers.absent_possible).then(|| from.to_string());
                let seen = Seen::Kind(self.kind(from));
                Some(Access { seen, left: self.left(Some(value.to_string()), *version) })
            }
            (Action::Append(_) | Action::Increment(_), _) => None,
        }
    }

    /// Gives a token to each kind that has none, so that each kind has a meaning. No operation left this token.
    fn finish(mut self) -> Vec<u32> {
        let mut has_token = vec![false; self.kinds.len()];
        self.token_kinds.iter().for_each(|kind| has_token[*kind as usize] = true);
        self.token_kinds.extend((0..has_token.len() as u32).filter(|kind| !has_token[*kind as usize]));
        self.token_kinds
    }
}
