//! The model of a key-value store with string values. It also checks versions, if the store returns them.

mod register;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::history::History;
use super::model::{Call, Model, Register};

/// A key.
pub type Key = Arc<str>;

/// A value. "Absent" (`None`), "" and "0" are three different things.
pub type Value = Arc<str>;

/// A history of a key-value store.
pub type KvHistory = History<Operation, Answer>;

/// One operation on one key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Operation {
    /// The key.
    pub key: Key,
    /// The action on the key.
    pub action: Action,
}

/// An action on a key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Returns the value.
    Get,
    /// Sets the value.
    Put(Value),
    /// Appends to the value. An absent value counts as empty.
    Append(Value),
    /// Makes the key absent.
    Delete,
    /// Sets the value if it equals `expected` (`None`: absent).
    CompareAndSet {
        /// The value that the key must have.
        expected: Option<Value>,
        /// The new value.
        new: Value,
    },
    /// Adds to a decimal number and returns the sum. An absent value counts as 0. If the value is not a number or the
    /// sum overflows, the store must refuse the operation; record that with [`History::fail`].
    Increment(i64),
}

impl Operation {
    /// Reads the value of the key.
    pub fn get(key: impl Into<Key>) -> Operation {
        Operation { key: key.into(), action: Action::Get }
    }

    /// Sets the value of the key.
    pub fn put(key: impl Into<Key>, value: impl Into<Value>) -> Operation {
        Operation { key: key.into(), action: Action::Put(value.into()) }
    }

    /// Adds to the end of the value.
    pub fn append(key: impl Into<Key>, value: impl Into<Value>) -> Operation {
        Operation { key: key.into(), action: Action::Append(value.into()) }
    }

    /// Makes the key absent.
    pub fn delete(key: impl Into<Key>) -> Operation {
        Operation { key: key.into(), action: Action::Delete }
    }

    /// Sets the value of the key if it equals `expected`.
    pub fn compare_and_set(key: impl Into<Key>, expected: Option<Value>, new: impl Into<Value>) -> Operation {
        Operation { key: key.into(), action: Action::CompareAndSet { expected, new: new.into() } }
    }

    /// Adds to a number.
    pub fn increment(key: impl Into<Key>, by: i64) -> Operation {
        Operation { key: key.into(), action: Action::Increment(by) }
    }
}

/// An answer of the store.
///
/// Versions are optional everywhere, and `None` means that the answer had no version. A store that returns versions
/// must guarantee two things: each mutation of a key has a distinct version, and a get returns the version of the key's
/// last mutation, even if that was a delete. With versions, a history is quick to check even if values repeat.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Answer {
    /// The answer to a get.
    Got {
        /// The value, if present.
        value: Option<Value>,
        /// The version of the key's last mutation.
        version: Option<u64>,
    },
    /// The answer to a put, an append, a delete, or a successful compare-and-set.
    Done {
        /// The version of this mutation.
        version: Option<u64>,
    },
    /// The answer to a failed compare-and-set, with the value that it found.
    Mismatch {
        /// The value, if present.
        saw: Option<Value>,
        /// The version of the key's last mutation.
        version: Option<u64>,
    },
    /// The answer to a failed compare-and-set that does not report the value that it found.
    MismatchUnseen,
    /// The answer to an increment.
    Sum {
        /// The new value.
        value: i64,
        /// The version of this mutation.
        version: Option<u64>,
    },
}

impl Answer {
    /// A get's answer without a version.
    pub fn got(value: Option<&str>) -> Answer {
        Answer::Got { value: value.map(Value::from), version: None }
    }

    /// A mutation's answer without a version.
    pub fn done() -> Answer {
        Answer::Done { version: None }
    }

    /// An increment's answer without a version.
    pub fn sum(value: i64) -> Answer {
        Answer::Sum { value, version: None }
    }

    /// Whether an action can have an answer of this kind.
    pub(crate) fn fits(&self, action: &Action) -> bool {
        match self {
            Answer::Got { .. } => *action == Action::Get,
            Answer::Sum { .. } => matches!(action, Action::Increment(_)),
            Answer::Done { .. } => !matches!(action, Action::Get | Action::Increment(_)),
            Answer::Mismatch { .. } | Answer::MismatchUnseen => {
                matches!(action, Action::CompareAndSet { .. })
            }
        }
    }
}

/// The state of a key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Cell {
    value: Option<Value>,
    /// `None` for the initial value, and after a mutation whose version no client received.
    version: Option<u64>,
}

/// The key-value model: every key starts absent, and keys are independent.
#[derive(Clone, Debug, Default)]
pub struct KvModel {
    initial: Option<Value>,
    whole: bool,
    /// The versions that mutations answered, by key, sorted.
    claimed: Vec<(Key, u64)>,
}

impl KvModel {
    /// Every key starts absent.
    pub fn new() -> KvModel {
        KvModel::default()
    }

    /// Every key starts with this value.
    pub fn starting_with(value: impl Into<Value>) -> KvModel {
        KvModel { initial: Some(value.into()), ..KvModel::default() }
    }

    /// Checks all keys as one object. This gives the same verdict, but is much slower.
    pub fn without_parts(self) -> KvModel {
        KvModel { whole: true, ..self }
    }

    /// The initial value of every key.
    pub fn initial_value(&self) -> Option<&str> {
        self.initial.as_deref()
    }

    fn is_claimed(&self, key: &Key, version: u64) -> bool {
        self.claimed.binary_search_by(|(k, v)| (k.as_ref(), *v).cmp(&(key.as_ref(), version))).is_ok()
    }

    /// Whether a get may have found this cell, by its answer. A version that no mutation answered must belong to a mutation whose
    /// answer was lost.
    fn shows(&self, key: &Key, cell: &Cell, value: &Option<Value>, version: Option<u64>) -> bool {
        if cell.value != *value {
            return false;
        }
        match (version, cell.version) {
            (None, _) => true,
            (Some(told), Some(held)) => told == held,
            (Some(told), None) => !self.is_claimed(key, told),
        }
    }

    fn cell(&self, state: &BTreeMap<Key, Cell>, key: &Key) -> Cell {
        state.get(key).cloned().unwrap_or_else(|| Cell { value: self.initial.clone(), version: None })
    }
}

/// The version in an answer, if it is the answer to a mutation.
fn mutation_version(answer: Option<&Answer>) -> Option<u64> {
    match answer? {
        Answer::Done { version } | Answer::Sum { version, .. } => *version,
        Answer::Got { .. } | Answer::Mismatch { .. } | Answer::MismatchUnseen => None,
    }
}

/// The result of an increment; `None` if the value is no number, or the sum overflows.
fn sum(value: &Option<Value>, by: i64) -> Option<i64> {
    value.as_deref().map_or(Ok(0), str::parse::<i64>).ok()?.checked_add(by)
}

impl Model for KvModel {
    type Operation = Operation;
    type Answer = Answer;
    type State = BTreeMap<Key, Cell>;
    type Part = Key;

    fn prepare(&mut self, calls: &[Call<'_, Operation, Answer>]) {
        self.claimed = calls
            .iter()
            .filter_map(|call| {
                let version = mutation_version(call.answer)?;
                Some((call.operation.key.clone(), version))
            })
            .collect();
        self.claimed.sort_unstable();
    }

    fn parts(&self, operation: &Operation) -> Vec<Key> {
        if self.whole { Vec::new() } else { vec![operation.key.clone()] }
    }

    fn initial(&self) -> BTreeMap<Key, Cell> {
        BTreeMap::new()
    }

    fn step(&self, state: &mut BTreeMap<Key, Cell>, call: Call<'_, Operation, Answer>) -> bool {
        let key = &call.operation.key;
        let cell = self.cell(state, key);
        let action = &call.operation.action;
        if call.answer.is_some_and(|answer| !answer.fits(action)) {
            return false;
        }
        let is_refused = matches!(action, Action::CompareAndSet { expected, .. } if cell.value != *expected);
        let sum = if let Action::Increment(by) = action { sum(&cell.value, *by) } else { None };
        let is_right = match call.answer {
            None => true,
            Some(Answer::Got { value, version }) => self.shows(key, &cell, value, *version),
            Some(Answer::Done { .. }) => !is_refused,
            Some(Answer::Mismatch { saw, version }) => is_refused && self.shows(key, &cell, saw, *version),
            Some(Answer::MismatchUnseen) => is_refused,
            Some(Answer::Sum { value, .. }) => sum == Some(*value),
        };
        if !is_right {
            return false;
        }
        let after = match action {
            Action::Get => None,
            Action::Put(value) => Some(Some(value.clone())),
            Action::Append(value) => {
                let held = cell.value.as_deref().unwrap_or("");
                Some(Some(format!("{held}{value}").into()))
            }
            Action::Delete => Some(None),
            Action::CompareAndSet { new, .. } => (!is_refused).then(|| Some(new.clone())),
            Action::Increment(_) => sum.map(|sum| Some(sum.to_string().into())),
        };
        if let Some(value) = after {
            state.insert(key.clone(), Cell { value, version: mutation_version(call.answer) });
        }
        true
    }

    fn read_only(&self, call: Call<'_, Operation, Answer>) -> bool {
        let reads = matches!(call.operation.action, Action::Get);
        reads || matches!(call.answer, Some(Answer::Mismatch { .. } | Answer::MismatchUnseen))
    }

    fn register(&self, calls: &[Call<'_, Operation, Answer>]) -> Option<Register> {
        if self.whole { None } else { register::view(self, calls) }
    }

    fn describe(&self, call: Call<'_, Operation, Answer>) -> String {
        let asked = match &call.operation.action {
            Action::Get => "get".to_owned(),
            Action::Put(value) => format!("put {}", quoted(value)),
            Action::Append(value) => format!("append {}", quoted(value)),
            Action::Delete => "delete".to_owned(),
            Action::CompareAndSet { expected, new } => format!("cas {} to {}", shown(expected), quoted(new)),
            Action::Increment(by) => format!("increment by {by}"),
        };
        let key = if self.whole { format!(" of key {}", call.operation.key) } else { String::new() };
        match call.answer {
            None | Some(Answer::Done { .. }) => format!("{asked}{key}"),
            Some(Answer::Got { value, .. }) => format!("{asked}{key} -> {}", shown(value)),
            Some(Answer::Mismatch { saw, .. }) => format!("{asked}{key} -> no, {}", shown(saw)),
            Some(Answer::MismatchUnseen) => format!("{asked}{key} -> no"),
            Some(Answer::Sum { value, .. }) => format!("{asked}{key} -> {value}"),
        }
    }
}

/// Long values are cut in the middle, because people compare their beginnings and their ends.
fn quoted(value: &str) -> String {
    const SHOWN_MAX: usize = 24;
    let chars: Vec<char> = value.chars().collect();
    if chars.len() <= SHOWN_MAX {
        return format!("{value:?}");
    }
    let head: String = chars[..10].iter().collect();
    let tail: String = chars[chars.len() - 10..].iter().collect();
    format!("{:?}", format!("{head}...{tail}"))
}

fn shown(value: &Option<Value>) -> String {
    value.as_ref().map_or_else(|| "absent".to_owned(), |value| quoted(value))
}
