//! Several registers, which transactions read and write at once.

use std::collections::BTreeMap;

use super::history::History;
use super::kv::{Key, Value};
use super::model::{Call, Model};

/// A part of a transaction. `None` is nil.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Step {
    /// With the value that it found, if the transaction was answered.
    Read(Key, Option<Value>),
    Write(Key, Option<Value>),
}

pub(crate) type TransactionHistory = History<Vec<Step>, ()>;

/// A register that was never written reads as nil or as 0: tests begin with either, and their histories don't say which.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MultiRegister;

impl Model for MultiRegister {
    type Operation = Vec<Step>;
    type Answer = ();
    type State = BTreeMap<Key, Option<Value>>;
    type Part = Key;

    fn parts(&self, steps: &Vec<Step>) -> Vec<Key> {
        steps.iter().map(|(Step::Read(key, _) | Step::Write(key, _))| key.clone()).collect()
    }

    fn initial(&self) -> Self::State {
        BTreeMap::new()
    }

    fn step(&self, state: &mut Self::State, call: Call<'_, Vec<Step>, ()>) -> bool {
        call.operation.iter().all(|step| match step {
            Step::Read(..) if call.answer.is_none() => true,
            Step::Read(key, seen) => {
                state.get(key).map_or(matches!(seen.as_deref(), None | Some("0")), |held| held == seen)
            }
            Step::Write(key, value) => {
                state.insert(key.clone(), value.clone());
                true
            }
        })
    }

    fn read_only(&self, call: Call<'_, Vec<Step>, ()>) -> bool {
        call.operation.iter().all(|step| matches!(step, Step::Read(..)))
    }

    fn describe(&self, call: Call<'_, Vec<Step>, ()>) -> String {
        let words = |step: &Step| match step {
            Step::Read(key, _) if call.answer.is_none() => format!("read {key}"),
            Step::Read(key, value) => format!("read {key} -> {}", value.as_deref().unwrap_or("nil")),
            Step::Write(key, value) => format!("write {key} {}", value.as_deref().unwrap_or("nil")),
        };
        call.operation.iter().map(words).collect::<Vec<_>>().join(", ")
    }
}
