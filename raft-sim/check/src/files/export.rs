//! Writes a history as EDN, in the style of Jepsen: `{:type :invoke, :process 1, :f :write, :value [KEY VALUE]}`.
//!
//! - A delete is a `:write` of nil.
//! - The call of an `:increment` has the amount, and its answer has the sum.
//! - `:version` in an answer is the version of the value, and `:saw` in a failed `:cas` the value that it found.

use std::fmt::Write as _;

use crate::history::{EventKind, Outcome};
use crate::kv::{Action, Answer, KvHistory, Value};

/// Formats a history as EDN, which [`HistoryFile`](super::HistoryFile) can read. Times are converted from microseconds,
/// which the simulator records, to nanoseconds.
///
/// Do not give the result to Jepsen's own checkers. When they read `[KEY VALUE]` from a file, they do not recognize the
/// key, and would pass the history without checking it.
pub fn export_edn(history: &KvHistory) -> String {
    let (mut text, mut time) = (String::new(), 0);
    for (index, event) in history.events().iter().enumerate() {
        let record = &history.records()[event.id.index()];
        let (kind, at, answer) = match (event.kind, &record.outcome) {
            (EventKind::Invoke, _) => (":invoke", record.call.time, None),
            (EventKind::End, Outcome::Ok { answer, at }) => {
                let is_done = !matches!(answer, Answer::Mismatch { .. } | Answer::MismatchUnseen);
                (if is_done { ":ok" } else { ":fail" }, at.time, Some(answer))
            }
            (EventKind::End, Outcome::Failed) => (":fail", time, None),
            (EventKind::End, Outcome::Unknown | Outcome::Open) => (":info", time, None),
        };
        time = time.max(at);
        let (verb, value) = written(&record.operation.action, answer);
        let (process, key) = (record.process, word(&record.operation.key));
        let (nanoseconds, more) = (time.saturating_mul(1_000), answer.map_or_else(String::new, more));
        let _ = write!(text, "{{:type {kind}, :process {process}, :f {verb}, :value [{key} {value}]");
        let _ = writeln!(text, "{more}, :time {nanoseconds}, :index {index}}}");
    }
    text
}

/// The verb and the value of an event. `answer` is there if the event is an answer.
fn written(action: &Action, answer: Option<&Answer>) -> (&'static str, String) {
    let or_nil = |value: &Option<Value>| value.as_deref().map_or_else(|| "nil".to_owned(), word);
    match (action, answer) {
        (Action::Get, Some(Answer::Got { value, .. })) => (":read", or_nil(value)),
        (Action::Get, _) => (":read", "nil".to_owned()),
        (Action::Put(value), _) => (":write", word(value)),
        (Action::Delete, _) => (":write", "nil".to_owned()),
        (Action::Append(value), _) => (":append", word(value)),
        (Action::CompareAndSet { expected, new }, _) => {
            (":cas", format!("[{} {}]", or_nil(expected), word(new)))
        }
        (Action::Increment(_), Some(Answer::Sum { value, .. })) => (":increment", value.to_string()),
        (Action::Increment(by), _) => (":increment", by.to_string()),
    }
}

/// What our own checker knows of an answer beyond its value.
fn more(answer: &Answer) -> String {
    let (version, saw) = match answer {
        Answer::Got { version, .. } | Answer::Done { version } | Answer::Sum { version, .. } => {
            (version, None)
        }
        Answer::Mismatch { saw, version } => {
            (version, Some(saw.as_deref().map_or_else(|| "nil".to_owned(), word)))
        }
        Answer::MismatchUnseen => (&None, None),
    };
    let version = version.map_or_else(String::new, |version| format!(", :version {version}"));
    saw.map_or_else(String::new, |saw| format!(", :saw {saw}")) + &version
}

/// A number as a number, and any other text in quotes.
fn word(text: &str) -> String {
    if text.parse().is_ok_and(|number: i64| number.to_string() == text) {
        return text.to_owned();
    }
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
