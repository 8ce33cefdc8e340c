//! Several registers, which transactions read and write at once.

use std::collections::BTreeMap;

use super::history::{History, Outcome};
use super::kv::{Key, Value};
use super::model::{Call, Model};
use super::report::Report;
use super::{Budget, check};

/// A part of a transaction. `None` is nil.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Step {
    /// With the value that it found, if the transaction was answered.
    Read(Key, Option<Value>),
    Write(Key, Option<Value>),
}

pub(crate) type TransactionHistory = History<Vec<Step>, ()>;

/// All registers begin as nil, or all as 0. Tests begin with either, and their histories don't say which.
#[derive(Clone, Copy, Debug)]
pub struct MultiRegister {
    begins_as_zero: bool,
}

impl MultiRegister {
    /// The likelier of the two.
    pub fn of(history: &TransactionHistory) -> MultiRegister {
        let answered = history.records().iter().filter(|record| matches!(record.outcome, Outcome::Ok { .. }));
        let mut steps = answered.flat_map(|record| &record.operation);
        MultiRegister { begins_as_zero: !steps.any(|step| matches!(step, Step::Read(_, None))) }
    }

    /// A history is not linearizable only if it is so from both beginnings.
    pub(crate) fn check(self, history: &TransactionHistory) -> Report {
        let report = check(self, history, Budget::default());
        if report.verdict.violation().is_none() {
            return report;
        }
        let other = check(MultiRegister { begins_as_zero: !self.begins_as_zero }, history, Budget::default());
        if other.verdict.violation().is_none() { other } else { report }
    }
}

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
                state.get(key).map_or(self.begins_as_zero.then_some("0"), Option::as_deref) == seen.as_deref()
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
