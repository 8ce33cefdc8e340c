//! The page of a history of clients that was recorded elsewhere: their operations alone, without nodes.

use std::collections::BTreeMap;

use raft_check::{
    Call, Content, EventKind, History, HistoryFile, Model, MultiRegister, Outcome, ProcessId, Report, Verdict,
};
use raft_sim_world::header::header_of_history;
use raft_sim_world::trace::{OperationEnd, Record, Trace, What};

use crate::story::StoryOfPage;

/// Renders a history and the result of its check as an HTML page.
#[must_use]
pub fn of_history_file(name: &str, file: &HistoryFile, report: &Report) -> String {
    match file.content() {
        Content::Keys(history, model) => {
            of_operations(name, history, model, report, |operation| Some(operation.key.to_string()))
        }
        Content::Transactions(history) => {
            of_operations(name, history, &MultiRegister::of(history), report, |_| None)
        }
    }
}

/// The same for any model. `key` names what an operation is on.
fn of_operations<M: Model>(
    name: &str,
    history: &History<M::Operation, M::Answer>,
    model: &M,
    report: &Report,
    key: fn(&M::Operation) -> Option<String>,
) -> String {
    let trace = records(history, model, key);
    let story = match &report.verdict {
        Verdict::Violation(found) => Some(StoryOfPage::of_history(found, &trace)),
        Verdict::Linearizable { .. } => None,
        Verdict::Unknown { .. } => Some(StoryOfPage::undecided()),
    };
    super::page(name, &header_of_history(), &trace, story.as_ref(), None)
}

/// Calls and ends as records. A client that has a new name after an unknown outcome keeps its place.
fn records<M: Model>(
    history: &History<M::Operation, M::Answer>,
    model: &M,
    key: fn(&M::Operation) -> Option<String>,
) -> Trace {
    let mut trace = Trace::new(true);
    let mut lanes = Lanes::default();
    for (place, event) in (1..).zip(history.events()) {
        let number = event.id.index();
        let record = &history.records()[number];
        let client = lanes.of(record.process);
        let operation = number as u64;
        let words = |answer| model.describe(Call { operation: &record.operation, answer });
        let (time, what) = match (event.kind, &record.outcome) {
            (EventKind::Invoke, _) => {
                let key = key(&record.operation);
                (record.call.time, What::Called { client, operation, key, asks: words(None) })
            }
            (EventKind::End, outcome) => {
                lanes.busy.remove(&record.process);
                // Only an answer has a time of its own.
                let last = trace.records.last().map_or(0, |record| record.time);
                let answer = words(outcome.answer());
                let (time, outcome) = match outcome {
                    Outcome::Ok { at, .. } => (at.time, OperationEnd::Ok),
                    Outcome::Failed => (last, OperationEnd::Failed),
                    Outcome::Open | Outcome::Unknown => (last, OperationEnd::Unknown),
                };
                (time, What::Ended { client, operation, outcome, answer })
            }
        };
        trace.add(Record { event: place, time, node: None, what });
    }
    trace
}

/// The lanes of the processes that have an operation under way.
#[derive(Default)]
struct Lanes {
    busy: BTreeMap<ProcessId, u32>,
    /// The lane that each process had last.
    last: BTreeMap<ProcessId, u32>,
}

impl Lanes {
    fn of(&mut self, process: ProcessId) -> u32 {
        if let Some(lane) = self.busy.get(&process) {
            return *lane;
        }
        let is_free = |lane: &u32| !self.busy.values().any(|busy| busy == lane);
        let free = self.last.get(&process).copied().filter(is_free).or_else(|| (0..).find(is_free));
        let lane = free.unwrap_or_default();
        self.busy.insert(process, lane);
        self.last.insert(process, lane);
        lane
    }
}
