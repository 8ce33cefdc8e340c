//! Clients that put and get a few keys, and their history.

use std::collections::BTreeMap;

use raft_check::kv::{Answer, KvHistory, KvModel, Operation};
use raft_check::{Budget, Call, Model, OperationId, ProcessId, Verdict};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::choices::Draw;
use raft_sim_world::kv::{Command, Key, Query, Response, Versioned};
use raft_sim_world::subject::Reply;

use crate::load::{Operations, Wish};

#[derive(Default)]
pub(crate) struct Keys {
    history: KvHistory,
    /// By request: its operation, and whether that is a write.
    open: BTreeMap<u64, (OperationId, bool)>,
}

impl Operations for Keys {
    fn ask(&mut self, _: u64, id: u64, wish: Wish, _: &mut Draw<'_>) -> Option<(bool, Vec<u8>)> {
        let (key, name) = (Key(wish.key as u32), wish.key.to_string());
        let (operation, bytes) = if wish.is_write {
            let mut bytes = encode(&Command::Put { key, value: id as i64 });
            bytes.resize(bytes.len().max(wish.bytes as usize), 0);
            (Operation::put(name, id.to_string()), bytes)
        } else {
            (Operation::get(name), encode(&Query::Get { key }))
        };
        let operation =
            self.history.invoke_next(ProcessId(id), operation).expect("each request has a process");
        self.open.insert(id, (operation, wish.is_write));
        Some((wish.is_write, bytes))
    }

    fn end(&mut self, _: u64, id: u64, reply: &Reply) -> Result<(), String> {
        let (operation, is_write) = self.open.remove(&id).expect("each request ends once");
        let noted = if let Reply::Done(bytes) = reply {
            let answer = answer_of(bytes, is_write, id);
            let answer = answer.ok_or("replies with bytes that the store did not return for this request")?;
            self.history.ok_next(operation, answer)
        } else if *reply == Reply::Refused {
            self.history.fail(operation)
        } else {
            self.history.unknown(operation)
        };
        noted.expect("it was open");
        Ok(())
    }

    fn verdict(&mut self, failure: Option<Breach>) -> Option<Breach> {
        let (kind, what) = match raft_check::check(KvModel::new(), &self.history, Budget::default()).verdict {
            Verdict::Linearizable { .. } => return failure,
            Verdict::Violation(counterexample) => (FailureKind::Linearizability, counterexample.to_string()),
            Verdict::Unknown { partition, .. } => {
                (FailureKind::Undecided, format!("the history of {partition} is too hard"))
            }
        };
        Some(Breach::new(kind, "linearizability", what))
    }

    fn words(&self, id: u64, reply: Option<&Reply>) -> (Option<String>, String) {
        let (operation, is_write) = self.open[&id];
        let operation = &self.history.records()[operation.index()].operation;
        let answer = if let Some(Reply::Done(bytes)) = reply { answer_of(bytes, is_write, id) } else { None };
        (
            Some(operation.key.to_string()),
            KvModel::new().describe(Call { operation, answer: answer.as_ref() }),
        )
    }

    fn history(&self) -> Option<String> {
        Some(raft_check::export(&self.history, &KvModel::new()))
    }
}

pub(crate) fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("numbers can be encoded")
}

fn answer_of(bytes: &[u8], is_write: bool, id: u64) -> Option<Answer> {
    if is_write {
        let Response::Changed(held) = postcard::from_bytes(bytes).ok()? else { return None };
        return (held.value == Some(id as i64)).then(Answer::done);
    }
    let held: Versioned = postcard::from_bytes(bytes).ok()?;
    Some(Answer::got(held.value.map(|value| value.to_string()).as_deref()))
}
