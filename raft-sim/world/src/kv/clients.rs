//! The clients of the built-in key-value store. They contend for hot keys and write unique values, and their history is
//! checked for linearizability.

use std::sync::Arc;

use raft_check::kv::{Action, Answer as Told, KvHistory, KvModel, Operation};
use raft_check::{Budget, Call, HistoryError, Model, OperationId, ProcessId, Stamp, Verdict, check, export};
use raft_sim_oracles::failure::{Failure, FailureKind};

use crate::draw::Draw;
use crate::kv::{Command, Key, Kv, Query, Response, Versioned};
use crate::workload::{Answer, AnswerOf, Ask, AskOf, At, OperationHandle};
use crate::world::Wish;

/// The checker's budget for one history. A key of a run has a few hundred operations.
const BUDGET: Budget = Budget { configurations: 2_000_000 };

/// The clients replace a hot key by a new one when its unknown outcomes weigh this much. Each mutation with an unknown outcome
/// can double the checker's search; with few of them on each key, the checker decides every history.
const AMBIGUOUS_MAX: u32 = 4;

/// At the end each client reads at most this many keys: first the hot keys, then the keys that were replaced last. (In a run with
/// hundreds of replaced keys, each of them has few operations.)
const CLOSING_READS_MAX: u32 = 20;

/// The clients of the key-value store.
#[derive(Clone, Debug)]
pub(crate) struct KvWorkload {
    /// The hot keys at present.
    hot: Vec<Hot>,
    /// Keys used so far.
    keys: u32,
    weights: [u32; 5],
    history: KvHistory,
    operations: Vec<OperationId>,
    /// The last value written, to make the next one unique.
    values: i64,
    error: Option<HistoryError>,
}

/// A key that clients contend for.
#[derive(Clone, Copy, Debug)]
struct Hot {
    key: Key,
    /// A value that a client read or wrote, for a compare-and-set to expect.
    seen: Option<i64>,
    ambiguous: u32,
}

impl KvWorkload {
    /// Clients that contend for this many keys. The weights are those of put, delete, compare-and-set, increment and get.
    pub(crate) fn new(keys: u32, weights: [u32; 5]) -> KvWorkload {
        let keys = keys.max(1);
        KvWorkload {
            hot: (0..keys).map(Hot::new).collect(),
            keys,
            weights,
            history: KvHistory::new(),
            operations: Vec::new(),
            values: 0,
            error: None,
        }
    }

    /// A new value. Values are far apart, so that increments of one never reach another.
    fn fresh(&mut self) -> i64 {
        self.values += 1_000_000;
        self.values
    }

    fn hot(&mut self, key: &str) -> Option<&mut Hot> {
        let key = key.parse().ok()?;
        self.hot.iter_mut().find(|hot| hot.key == Key(key))
    }

    /// The outcome of a mutation is unknown. A key with too many unknown outcomes is replaced.
    fn tire(&mut self, id: OperationId) {
        let Operation { key, action } = self.history.records()[id.index()].operation.clone();
        let cost = match action {
            Action::Increment(_) => AMBIGUOUS_MAX,
            Action::Delete => 2,
            // These write unique values, so a later read shows whether they happened.
            Action::Put(_) | Action::CompareAndSet { .. } | Action::Append(_) => 1,
            Action::Get => 0,
        };
        let next = self.keys;
        let Some(hot) = self.hot(&key) else { return };
        hot.ambiguous += cost;
        if hot.ambiguous >= AMBIGUOUS_MAX {
            *hot = Hot::new(next);
            self.keys += 1;
        }
    }

    fn note<T>(&mut self, result: Result<T, HistoryError>) {
        if let Err(error) = result {
            self.error.get_or_insert(error);
        }
    }
}

impl Hot {
    fn new(key: u32) -> Hot {
        Hot { key: Key(key), seen: None, ambiguous: 0 }
    }
}

fn text(value: i64) -> Arc<str> {
    value.to_string().into()
}

fn operation(ask: &AskOf<Kv>) -> Operation {
    match ask {
        Ask::Query(Query::Get { key }) => Operation::get(key.0.to_string()),
        Ask::Command(Command::Put { key, value }) => Operation::put(key.0.to_string(), text(*value)),
        Ask::Command(Command::Delete { key }) => {
            Operation { key: key.0.to_string().into(), action: Action::Delete }
        }
        Ask::Command(Command::CompareAndSet { key, expected, new }) => {
            Operation::compare_and_set(key.0.to_string(), expected.map(text), text(*new))
        }
        Ask::Command(Command::Increment { key, by }) => Operation::increment(key.0.to_string(), *by),
    }
}

fn told(action: &Action, answer: &AnswerOf<Kv>) -> (Told, Versioned) {
    match answer {
        Answer::Answer(held) => {
            (Told::Got { value: held.value.map(text), version: Some(held.version.0) }, *held)
        }
        Answer::Response(Response::Changed(held)) => {
            let version = Some(held.version.0);
            let told = match action {
                Action::Increment(_) => Told::Sum { value: held.value.unwrap_or_default(), version },
                Action::Get
                | Action::Put(_)
                | Action::Append(_)
                | Action::Delete
                | Action::CompareAndSet { .. } => Told::Done { version },
            };
            (told, *held)
        }
        Answer::Response(Response::Mismatch(held)) => {
            (Told::Mismatch { saw: held.value.map(text), version: Some(held.version.0) }, *held)
        }
    }
}

/// The key of an operation, and the operation in words, with its answer if there is one.
pub(crate) fn words(ask: &AskOf<Kv>, answer: Option<&AnswerOf<Kv>>) -> (Option<String>, String) {
    let operation = operation(ask);
    let answer = answer.map(|answer| told(&operation.action, answer).0);
    let text = KvModel::new().describe(Call { operation: &operation, answer: answer.as_ref() });
    (Some(operation.key.to_string()), text)
}

impl KvWorkload {
    /// A client's next operation.
    pub(crate) fn ask(&mut self, draw: &mut Draw<'_>, wish: Wish) -> AskOf<Kv> {
        let Hot { key, seen, .. } = self.hot[draw.below(self.hot.len() as u64) as usize];
        let total: u64 = self.weights.iter().map(|weight| u64::from(*weight)).sum();
        let mut left = draw.below(total.max(1));
        let kind = self.weights.iter().position(|weight| {
            let hit = left < u64::from(*weight);
            left = left.saturating_sub(u64::from(*weight));
            hit
        });
        // A guess that is often right, and sometimes outdated or wrong.
        let guess = draw.below(8);
        match kind {
            _ if wish == Wish::Read => Ask::Query(Query::Get { key }),
            _ if wish != Wish::Any => Ask::Command(Command::Put { key, value: self.fresh() }),
            Some(0) => Ask::Command(Command::Put { key, value: self.fresh() }),
            Some(1) => Ask::Command(Command::Delete { key }),
            Some(2) => {
                let expected = if guess == 0 { None } else { seen };
                Ask::Command(Command::CompareAndSet { key, expected, new: self.fresh() })
            }
            Some(3) => Ask::Command(Command::Increment { key, by: 1 + guess as i64 }),
            Some(_) | None => Ask::Query(Query::Get { key }),
        }
    }

    /// A client's final operations, numbered from 0: a write, and then its share of the reads of all keys.
    pub(crate) fn closing(&mut self, client: u32, clients: u32, step: u32) -> Option<AskOf<Kv>> {
        let Some(number) = step.checked_sub(1) else {
            let key = self.hot[client as usize % self.hot.len()].key;
            return Some(Ask::Command(Command::Put { key, value: self.fresh() }));
        };
        if number >= CLOSING_READS_MAX {
            return None;
        }
        let is_hot = |key: &Key| self.hot.iter().any(|hot| hot.key == *key);
        let left = (0..self.keys).rev().map(Key).filter(|key| !is_hot(key));
        let mut keys = self.hot.iter().map(|hot| hot.key).chain(left);
        keys.nth((client + number * clients) as usize).map(|key| Ask::Query(Query::Get { key }))
    }

    /// A process sends an operation for the first time. Operations are numbered from 0.
    pub(crate) fn invoked(&mut self, process: u64, ask: &AskOf<Kv>, at: At) -> OperationHandle {
        let stamp = Stamp { time: at.time, sequence: at.sequence };
        match self.history.invoke(ProcessId(process), operation(ask), stamp) {
            Ok(id) => {
                self.operations.push(id);
                self.operations.len() as u64 - 1
            }
            Err(error) => {
                self.error.get_or_insert(error);
                u64::MAX
            }
        }
    }

    pub(crate) fn answered(&mut self, operation: OperationHandle, answer: &AnswerOf<Kv>, at: At) {
        let Some(id) = self.operations.get(operation as usize).copied() else { return };
        let record = &self.history.records()[id.index()];
        let (told, held) = told(&record.operation.action, answer);
        let key = record.operation.key.clone();
        if let Some(hot) = self.hot(&key) {
            hot.seen = held.value;
        }
        let result = self.history.ok(id, told, Stamp { time: at.time, sequence: at.sequence });
        self.note(result);
    }

    /// The operation had no effect, and never will.
    pub(crate) fn failed(&mut self, operation: OperationHandle) {
        if let Some(id) = self.operations.get(operation as usize).copied() {
            let result = self.history.fail(id);
            self.note(result);
        }
    }

    /// The operation may take effect at any time, or never. Its process sends no more operations.
    pub(crate) fn unknown(&mut self, operation: OperationHandle) {
        if let Some(id) = self.operations.get(operation as usize).copied() {
            let result = self.history.unknown(id);
            self.note(result);
            self.tire(id);
        }
    }

    /// The history so far, in the format that `raft-sim check` reads.
    pub(crate) fn history(&self) -> String {
        export(&self.history, &KvModel::new())
    }

    /// Checks the history. An operation that is still open may or may not have had its effect.
    pub(crate) fn verdict(&self) -> Result<(), Failure> {
        if let Some(error) = &self.error {
            return Err(Failure::new(FailureKind::Gate, "history", error.to_string()));
        }
        verdict_of(&self.history)
    }
}

/// Checks that a history of the key-value store is linearizable.
pub fn verdict_of(history: &KvHistory) -> Result<(), Failure> {
    match check(KvModel::new(), history, BUDGET).verdict {
        Verdict::Linearizable { .. } => Ok(()),
        Verdict::Violation(found) => {
            let what = format!("key {}: {}", found.part, found.sentence);
            Err(Failure::new(FailureKind::Linearizability, "linearizability", what))
        }
        Verdict::Unknown { spent, partition } => {
            let what = format!("key {partition}: undecided after {spent} configurations");
            Err(Failure::new(FailureKind::Undecided, "undecided", what))
        }
    }
}
