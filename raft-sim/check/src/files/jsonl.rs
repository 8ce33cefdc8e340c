//! Our own format: JSON, one object a line.
//!
//! The first line has the format, its version, and the initial value of every key (`null`: absent):
//! ```json
//! {"format":"raft-sim-history","version":1,"initial":null}
//! ```
//! Each further line is an event, in the order of recording:
//! ```json
//! {"event":"invoke","id":0,"process":3,"at":[17,0],"key":"a","action":{"put":"x"}}
//! {"event":"ok","id":0,"at":[19,0],"answer":{"done":{"version":7}}}
//! {"event":"fail","id":1}
//! {"event":"unknown","id":2}
//! ```
//! `at` is a stamp: time and sequence. The writer of the file chooses the ids, and uses each one for one operation. Actions:
//! `"get"`, `"delete"`, `{"put":V}`, `{"append":V}`, `{"compare_and_set":{"expected":V or null,"new":V}}`, `{"increment":N}`.
//! Answers: `{"got":{"value":V or null,"version":N or null}}`, `{"done":{"version":..}}`, `"mismatch_unseen"`,
//! `{"mismatch":{"saw":..,"version":..}}`, `{"sum":{"value":N,"version":..}}`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{InputProblem, LineResult, malformed};
use crate::history::{EventKind, History, OperationId, Outcome, ProcessId, Stamp};
use crate::kv::{self, Key, KvHistory, KvModel};

const FORMAT: &str = "raft-sim-history";
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    format: String,
    version: u32,
    initial: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case", deny_unknown_fields)]
enum Line {
    Invoke { id: u64, process: u64, at: (u64, u64), key: Key, action: kv::Action },
    Ok { id: u64, at: (u64, u64), answer: kv::Answer },
    Fail { id: u64 },
    Unknown { id: u64 },
}

/// Formats a history as JSON lines, which [`HistoryFile`](super::HistoryFile) can read. The comment at the top of
/// `src/files/jsonl.rs` describes the format.
pub fn export(history: &KvHistory, model: &KvModel) -> String {
    let mut text = String::new();
    let initial = model.initial_value().map(str::to_owned);
    push(&mut text, &Header { format: FORMAT.to_owned(), version: VERSION, initial });
    for event in history.events() {
        let record = &history.records()[event.id.index()];
        let id = event.id.index() as u64;
        let line = match (event.kind, &record.outcome) {
            (EventKind::Invoke, _) => Line::Invoke {
                id,
                process: record.process.0,
                at: (record.call.time, record.call.sequence),
                key: record.operation.key.clone(),
                action: record.operation.action.clone(),
            },
            (EventKind::End, Outcome::Ok { answer, at }) => {
                Line::Ok { id, at: (at.time, at.sequence), answer: answer.clone() }
            }
            (EventKind::End, Outcome::Failed) => Line::Fail { id },
            (EventKind::End, Outcome::Unknown | Outcome::Open) => Line::Unknown { id },
        };
        push(&mut text, &line);
    }
    text
}

fn push(text: &mut String, line: &impl Serialize) {
    let json = serde_json::to_string(line).expect("plain structs of strings and numbers always serialize");
    text.push_str(&json);
    text.push('\n');
}

/// Whether a text begins with an object of JSON, and not with an event in EDN.
pub(super) fn is_it(text: &str) -> bool {
    let inside = text.trim_start().strip_prefix('{').map(str::trim_start);
    let has_process = |inside: &str| inside.lines().next().is_some_and(|line| line.contains(":process "));
    inside.is_some_and(|inside| inside.starts_with(['"', '}']) && !has_process(inside))
}

pub(super) fn read(text: &str) -> LineResult<(KvHistory, KvModel)> {
    let mut lines = (1u64..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
    let expected = format!("expected a first line with \"format\":\"{FORMAT}\",\"version\":{VERSION}");
    let (number, first) = lines.next().ok_or_else(|| malformed(1, &expected))?;
    // Another version may have other fields.
    let begin = serde_json::from_str::<serde_json::Value>(first).unwrap_or_default();
    if begin["format"] == FORMAT && begin["version"].is_u64() && begin["version"] != VERSION {
        let what = format!(
            "this history has version {}, and this program reads version {VERSION}; \
             use the release of raft-sim that wrote it",
            begin["version"]
        );
        return Err(malformed(number, what));
    }
    let header: Header =
        serde_json::from_str(first).map_err(|error| malformed(number, format!("{expected}: {error}")))?;
    if header.format != FORMAT || header.version != VERSION {
        return Err(malformed(number, expected));
    }
    let mut history = History::new();
    let mut ids = BTreeMap::new();
    for (number, line) in lines {
        let line =
            serde_json::from_str(line).map_err(|error| malformed(number, format!("no event: {error}")))?;
        apply(&mut history, &mut ids, line).map_err(|problem| (number, problem))?;
    }
    let model = header.initial.map_or_else(KvModel::new, KvModel::starting_with);
    Ok((history, model))
}

fn apply(
    history: &mut KvHistory,
    ids: &mut BTreeMap<u64, OperationId>,
    line: Line,
) -> Result<(), InputProblem> {
    let stamp = |(time, sequence)| Stamp { time, sequence };
    let find = |ids: &BTreeMap<u64, OperationId>, id: u64| {
        let what =
            || InputProblem::Malformed(format!("operation {id} was never called; add its invoke line"));
        ids.get(&id).copied().ok_or_else(what)
    };
    match line {
        Line::Invoke { id, process, at, key, action } => {
            if ids.contains_key(&id) {
                let what = format!("id {id} is used twice; give each operation an id of its own");
                return Err(InputProblem::Malformed(what));
            }
            let operation = kv::Operation { key, action };
            ids.insert(id, history.invoke(ProcessId(process), operation, stamp(at))?);
        }
        Line::Ok { id, at, answer } => {
            let called = find(ids, id)?;
            if !answer.fits(&history.records()[called.index()].operation.action) {
                let what = format!(
                    "the answer of operation {id} is of another action than it called; correct one of them"
                );
                return Err(InputProblem::Malformed(what));
            }
            history.ok(called, answer, stamp(at))?;
        }
        Line::Fail { id } => history.fail(find(ids, id)?)?,
        Line::Unknown { id } => history.unknown(find(ids, id)?)?,
    }
    Ok(())
}
