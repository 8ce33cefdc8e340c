//! The clients of the built-in key-value store. They contend for hot keys and write unique values, and their history is
//! checked for linearizability.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use raft_check::kv::{Action, Answer as Told, KvHistory, KvModel, Operation};
use raft_check::{Budget, Call, Model, OperationId, ProcessId, Stamp, Verdict, check, export};
use raft_core::replica::erased::{AnyCommand, AnyMachine, AnyQuery};
use raft_node::ClientId;
use raft_sim_oracles::failure::{Failure, FailureKind};

use crate::draw::Draw;
use crate::kv::{Command, Key, Kv, Query, Response, Versioned};
use crate::workload::{Answer, AnswerOf, Ask, AskOf};
use crate::world::{Answered, Application, Failed, Wish};

/// The clients contend for at most this many keys at a time.
const HOT_KEYS_MAX: u64 = 6;

/// The clients replace a hot key by a new one when its unknown outcomes weigh this much. Each mutation with an unknown outcome
/// can double the checker's search; with few of them on each key, the checker decides every history.
const AMBIGUOUS_MAX: u32 = 4;

/// At the end the clients read at most this many keys: first the hot keys, then the keys that were replaced last.
const FINAL_READS_MAX: usize = 20;

/// A fixed number of clients, each with at most one open operation. More of them would make the history too hard to check.
pub(crate) struct KvClients {
    hot: Vec<Hot>,
    /// The number of keys that were used so far.
    keys: u32,
    /// The weights of put, delete, compare-and-set, increment and get.
    weights: [u64; 5],
    /// The last value that was written.
    value: i64,
    history: KvHistory,
    /// The clients without an open operation, each with its process in the history.
    idle: Vec<(u32, u64)>,
    processes: u64,
    open: BTreeMap<u64, Open>,
    /// Once the faults are over: the final operations that are still to be sent, the last one first.
    closing: Option<Vec<AskOf<Kv>>>,
}

/// An operation that has not ended.
struct Open {
    client: u32,
    process: u64,
    ask: AskOf<Kv>,
    /// Its place in the history.
    operation: OperationId,
}

/// A key that clients contend for.
#[derive(Clone, Copy)]
struct Hot {
    key: Key,
    /// A value that a client read or wrote, for a compare-and-set to expect.
    seen: Option<i64>,
    ambiguous: u32,
}

impl Hot {
    fn new(key: u32) -> Hot {
        Hot { key: Key(key), seen: None, ambiguous: 0 }
    }
}

impl KvClients {
    pub(crate) fn new(seed: u64, clients: u32) -> KvClients {
        let d = &mut Draw::new(seed, "load", 0);
        let keys = d.between(1, HOT_KEYS_MAX) as u32;
        KvClients {
            hot: (0..keys).map(Hot::new).collect(),
            keys,
            // The clients always write and read, because otherwise the history proves nothing.
            weights: [5, 0, 0, 0, 10]
                .map(|least| least + if d.below(4) == 0 { 0 } else { d.between(1, 100) }),
            value: 0,
            history: KvHistory::new(),
            idle: (0..clients).map(|client| (client, client.into())).collect(),
            processes: clients.into(),
            open: BTreeMap::new(),
            closing: None,
        }
    }

    /// Draws the next operation of a client.
    fn draw(&mut self, draw: &mut Draw<'_>, wish: Wish) -> AskOf<Kv> {
        let Hot { key, seen, .. } = self.hot[draw.below(self.hot.len() as u64) as usize];
        let mut left = draw.below(self.weights.iter().sum());
        let kind = self.weights.iter().position(|weight| {
            let hit = left < *weight;
            left = left.saturating_sub(*weight);
            hit
        });
        // A guess that is often right, and sometimes outdated or wrong.
        let guess = draw.below(8);
        match (wish, kind) {
            (Wish::Write(_), _) | (Wish::Any, Some(0)) => {
                Ask::Command(Command::Put { key, value: self.fresh() })
            }
            (Wish::Any, Some(1)) => Ask::Command(Command::Delete { key }),
            (Wish::Any, Some(2)) => {
                let expected = if guess == 0 { None } else { seen };
                Ask::Command(Command::CompareAndSet { key, expected, new: self.fresh() })
            }
            (Wish::Any, Some(3)) => Ask::Command(Command::Increment { key, by: 1 + guess as i64 }),
            (Wish::Any | Wish::Read, _) => Ask::Query(Query::Get { key }),
        }
    }

    /// A new value. Values are far apart, so that increments of one never reach another.
    fn fresh(&mut self) -> i64 {
        self.value += 1_000_000;
        self.value
    }

    fn hot(&mut self, key: &str) -> Option<&mut Hot> {
        let key = key.parse().ok()?;
        self.hot.iter_mut().find(|hot| hot.key == Key(key))
    }

    /// The outcome of a mutation is unknown. A key with too many unknown outcomes is replaced.
    fn note_unknown(&mut self, Operation { key, action }: &Operation) {
        let cost = match action {
            Action::Increment(_) => AMBIGUOUS_MAX,
            Action::Delete => 2,
            // These write unique values, so a later read shows whether they happened.
            Action::Put(_) | Action::CompareAndSet { .. } | Action::Append(_) => 1,
            Action::Get => 0,
        };
        let next = self.keys;
        let Some(hot) = self.hot(key) else { return };
        hot.ambiguous += cost;
        if hot.ambiguous >= AMBIGUOUS_MAX {
            *hot = Hot::new(next);
            self.keys += 1;
        }
    }
}

impl Application for KvClients {
    fn state_machine(&self, _: usize) -> AnyMachine {
        AnyMachine::new(Kv::default())
    }

    fn has_store(&self) -> bool {
        false
    }

    fn begin(&mut self, draw: &mut Draw<'_>, now: u64, id: u64, wish: Wish) -> Option<raft_node::Ask> {
        if self.idle.is_empty() {
            return None;
        }
        let ask = match &mut self.closing {
            Some(left) => left.pop()?,
            None => self.draw(draw, wish),
        };
        let (client, process) = self.idle.swap_remove(draw.below(self.idle.len() as u64) as usize);
        let invoked = self.history.invoke(ProcessId(process), operation(&ask), stamp(now));
        let operation = invoked.expect("an idle client has no open operation");
        self.open.insert(id, Open { client, process, ask: ask.clone(), operation });
        Some(match ask {
            Ask::Command(command) => {
                raft_node::Ask::Command(ClientId(client.into()), AnyCommand::new::<Kv>(command))
            }
            Ask::Query(query) => raft_node::Ask::Query(AnyQuery::new::<Kv>(query)),
        })
    }

    fn describe(&self, id: u64) -> (u32, String) {
        let Open { client, ask, .. } = &self.open[&id];
        (*client, words(&operation(ask), None))
    }

    fn key(&self, id: u64) -> Option<String> {
        Some(operation(&self.open[&id].ask).key.to_string())
    }

    fn end(&mut self, now: u64, id: u64, result: Result<Answered, Failed>, is_traced: bool) -> String {
        let mut open = self.open.remove(&id).expect("each operation ends once");
        let asked = operation(&open.ask);
        let answer = result.map(|answer| told(&asked.action, &Answer::opened(answer)));
        let text =
            if is_traced { words(&asked, answer.as_ref().ok().map(|(told, _)| told)) } else { String::new() };
        let noted = match (answer, &open.ask) {
            (Ok((told, held)), _) => {
                self.hot(&asked.key).into_iter().for_each(|hot| hot.seen = held.value);
                self.history.ok(open.operation, told, stamp(now))
            }
            (Err(_), Ask::Query(_)) => {
                self.closing.iter_mut().for_each(|left| left.push(open.ask.clone()));
                self.history.fail(open.operation)
            }
            (Err(Failed::Refused), Ask::Command(_)) => self.history.fail(open.operation),
            // The command may take effect at any time, so its client goes on as a new process.
            (Err(Failed::Unknown), Ask::Command(_)) => {
                self.note_unknown(&asked);
                (open.process, self.processes) = (self.processes, self.processes + 1);
                self.history.unknown(open.operation)
            }
        };
        noted.expect("the operation was open");
        self.idle.push((open.client, open.process));
        text
    }

    /// The nodes compare the digests of their states themselves.
    fn worked(&mut self, _: usize, _: &mut dyn Any) -> Result<(), Failure> {
        Ok(())
    }

    /// The final operations are a write, and then the reads.
    fn begin_closing(&mut self) {
        let write = Ask::Command(Command::Put { key: self.hot[0].key, value: self.fresh() });
        let hot = Vec::from_iter(self.hot.iter().map(|hot| hot.key));
        let replaced = (0..self.keys).rev().map(Key).filter(|key| !hot.contains(key));
        let keys = hot.iter().copied().chain(replaced).take(FINAL_READS_MAX);
        let mut all =
            Vec::from_iter([write].into_iter().chain(keys.map(|key| Ask::Query(Query::Get { key }))));
        all.reverse();
        self.closing = Some(all);
    }

    fn is_closed(&self) -> bool {
        self.closing.as_ref().is_some_and(Vec::is_empty) && self.open.is_empty()
    }

    fn history(&self) -> Option<String> {
        Some(export(&self.history, &KvModel::new()))
    }

    /// An operation that is still open may or may not have had its effect.
    fn verdict(&self) -> Result<(), Failure> {
        verdict_of(&self.history)
    }
}

/// No two calls or returns of a walk share a moment, so the time orders them.
fn stamp(time: u64) -> Stamp {
    Stamp { time, sequence: time }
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

/// An operation in words, with its answer if there is one.
pub(crate) fn words(operation: &Operation, answer: Option<&Told>) -> String {
    KvModel::new().describe(Call { operation, answer })
}

/// Checks that a history of the key-value store is linearizable.
pub fn verdict_of(history: &KvHistory) -> Result<(), Failure> {
    match check(KvModel::new(), history, Budget::default()).verdict {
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
