//! The built-in application of this preset: any number of clients put and get a few keys.
//!
//! Each write has its own value, so the checker decides a history quickly, even with thousands of open operations.

mod state;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use raft_check::kv::{Answer as Told, KvHistory, KvModel, Operation};
use raft_check::{OperationId, ProcessId};
use raft_core::replica::erased::{AnyCommand, AnyMachine, AnyQuery};
use raft_node::{Ask, ClientId};
use raft_sim_oracles::failure::{Failure, FailureKind};

use self::state::{State, Synced};
use crate::draw::Draw;
use crate::kv::clients::{verdict_of, words};
use crate::kv::{Command, Key, Kv, Query, Response};
use crate::steps::Deployment;
use crate::workload::{Answer, AnswerOf};
use crate::world::{Answered, Application, Failed, MACHINES_MAX, Wish};

const KEYS: u64 = 16;

/// A command, and zeros that make it as long as the plan says.
pub(super) type Padded = (Command, Bytes);

#[derive(Default)]
pub(crate) struct Registers {
    /// The state machine of the complete node. None for a subject, which has its own, and whose host pads the commands.
    deployment: Option<Deployment>,
    stores: [Synced; MACHINES_MAX],
    history: KvHistory,
    /// By number: the operation, its lane on the page of the run, and the length of its command if it is one.
    open: BTreeMap<u64, (OperationId, u32, Option<u64>)>,
    lanes: u32,
    free_lanes: BTreeSet<u32>,
    /// By index: the value that was written there. The second list has those that nobody has taken yet.
    applied: BTreeMap<u64, i64>,
    news: Vec<(u64, i64)>,
    /// The first answer that the store cannot have given.
    wrong_answer: Option<u64>,
}

impl Registers {
    pub(crate) fn new(deployment: Option<Deployment>) -> Registers {
        Registers { deployment, ..Registers::default() }
    }

    fn words(&self, operation: OperationId, answer: Option<&Told>) -> String {
        words(&self.history.records()[operation.index()].operation, answer)
    }
}

impl Application for Registers {
    fn state_machine(&self, node: usize) -> AnyMachine {
        State::open(
            self.deployment.expect("only the complete node asks for a state machine"),
            &self.stores[node],
        )
    }

    fn has_store(&self) -> bool {
        false
    }

    fn begin(&mut self, draw: &mut Draw<'_>, _: u64, id: u64, wish: Wish) -> Option<Ask> {
        let key = Key(draw.below(KEYS) as u32);
        let (put, name) = (Command::Put { key, value: id as i64 }, key.0.to_string());
        let (operation, ask, length) = if let Wish::Write(bytes) = wish {
            let command = match self.deployment {
                Some(_) => AnyCommand::new::<State>((put, vec![0; bytes as usize].into())),
                None => AnyCommand::new::<Kv>(put),
            };
            (Operation::put(name, id.to_string()), Ask::Command(ClientId(0), command), Some(bytes))
        } else {
            (Operation::get(name), Ask::Query(AnyQuery::new::<Kv>(Query::Get { key })), None)
        };
        let operation =
            self.history.invoke_next(ProcessId(id), operation).expect("each request has a process");
        let lane = self.free_lanes.pop_first().unwrap_or(self.lanes);
        self.lanes = self.lanes.max(lane + 1);
        self.open.insert(id, (operation, lane, length));
        Some(ask)
    }

    fn length(&self, id: u64) -> Option<u64> {
        self.open[&id].2
    }

    fn describe(&self, id: u64) -> (u32, String) {
        let (operation, lane, _) = self.open[&id];
        (lane, self.words(operation, None))
    }

    fn key(&self, id: u64) -> Option<String> {
        Some(self.history.records()[self.open[&id].0.index()].operation.key.to_string())
    }

    fn end(&mut self, _: u64, id: u64, result: Result<Answered, Failed>, is_traced: bool) -> String {
        let (operation, lane, _) = self.open.remove(&id).expect("each request ends once");
        self.free_lanes.insert(lane);
        let told = result.map(|answer| match AnswerOf::<Kv>::opened(answer) {
            Answer::Answer(held) => Told::got(held.value.map(|value| value.to_string()).as_deref()),
            Answer::Response(Response::Changed(held)) if held.value == Some(id as i64) => Told::done(),
            Answer::Response(_) => {
                self.wrong_answer.get_or_insert(id);
                Told::done()
            }
        });
        let words = if is_traced { self.words(operation, told.as_ref().ok()) } else { String::new() };
        let noted = match told {
            Ok(told) => self.history.ok_next(operation, told),
            Err(Failed::Refused) => self.history.fail(operation),
            Err(Failed::Unknown) => self.history.unknown(operation),
        };
        noted.expect("it was open");
        words
    }

    fn worked(&mut self, node: usize, state: &mut dyn Any) -> Result<(), Failure> {
        for (index, value) in State::take_applied(state) {
            match self.applied.insert(index, value) {
                None => self.news.push((index, value)),
                Some(earlier) if earlier == value => {}
                Some(_) => {
                    let what = format!(
                        "n{} applies another command at index {index} than an earlier process",
                        node + 1
                    );
                    return Err(Failure::new(FailureKind::Invariant, "state-machine-safety", what));
                }
            }
        }
        Ok(())
    }

    fn take_applied(&mut self) -> Option<Vec<(u64, i64)>> {
        Some(std::mem::take(&mut self.news))
    }

    fn begin_closing(&mut self) {}

    fn is_closed(&self) -> bool {
        true
    }

    fn history(&self) -> Option<String> {
        Some(raft_check::export(&self.history, &KvModel::new()))
    }

    fn verdict(&self) -> Result<(), Failure> {
        if let Some(id) = self.wrong_answer {
            let what = format!("operation {id} gets a response that the store did not return for it");
            return Err(Failure::new(FailureKind::Invariant, "outcome", what));
        }
        verdict_of(&self.history)
    }
}
