//! Makes a history of events: pairs each call with its completion, and lets a model say what the two mean.

use std::collections::{BTreeMap, BTreeSet};

use super::edn::Edn;
use super::events::{Event, Kind};
use super::{LineResult, malformed};
use crate::history::{History, ProcessId};

/// A call, and its completion if the file has one.
#[derive(Clone, Copy)]
pub(super) struct Pair<'a> {
    pub(super) call: &'a Event,
    pub(super) end: Option<&'a Event>,
}

impl<'a> Pair<'a> {
    /// The completion, if it is an `:ok`.
    pub(super) fn ok(self) -> Option<&'a Event> {
        self.end.filter(|end| end.kind == Kind::Ok)
    }

    /// The value of the operation. As in Knossos, that of an `:ok` counts: the call may have nil for what it did not know yet.
    pub(super) fn value(self) -> LineResult<&'a Edn> {
        let asked = self.call.value.as_ref().unwrap_or(&Edn::Nil);
        let Some((end, told)) = self.end.and_then(|end| Some((end, end.value.as_ref()?))) else {
            return Ok(asked);
        };
        // Old tests put the error in place of the value.
        let is_error = end.kind != Kind::Ok && matches!(told, Edn::Nil | Edn::Keyword(_) | Edn::Text(_));
        match end.kind {
            Kind::Ok if fills(told, asked) => Ok(told),
            Kind::Fail | Kind::Info if is_error || fills(told, asked) => Ok(asked),
            Kind::Invoke | Kind::Ok | Kind::Fail | Kind::Info => Err(self.contradiction(told, asked)),
        }
    }

    /// The line of the [`value`](Pair::value).
    pub(super) fn line_of_value(self) -> u64 {
        self.ok().filter(|end| end.value.is_some() && end.value != self.call.value).unwrap_or(self.call).line
    }

    /// Whether the operation can have changed or shown something. A read without an answer has not.
    pub(super) fn counts(self) -> bool {
        self.ok().is_some()
            || (self.call.verb != ":read" && self.end.is_none_or(|end| end.kind != Kind::Fail))
    }

    /// The completion says something else than the call.
    pub(super) fn contradiction(self, told: &Edn, asked: &Edn) -> (u64, super::InputProblem) {
        self.other_operation(&told.short(), &asked.short())
    }

    fn other_operation(self, told: &str, asked: &str) -> (u64, super::InputProblem) {
        let Event { line, process, .. } = self.call;
        let what = format!(
            "process {} ends another operation than it called: {told} here, and {asked} in line {line}; correct one of them",
            process.short()
        );
        malformed(self.end.unwrap_or(self.call).line, what)
    }
}

/// Whether a value is another one, with its nils filled in.
fn fills(told: &Edn, asked: &Edn) -> bool {
    let (many, few) = (told.elements(), asked.elements());
    let is_filled =
        !few.is_empty() && many.len() == few.len() && many.iter().zip(few).all(|(a, b)| fills(a, b));
    *asked == Edn::Nil || told == asked || is_filled
}

/// The history of events. `verbs` are the operations of the model, and `meaning` gives an operation and its answer. A `:fail`
/// without an answer had no effect.
pub(super) fn history<O, A>(
    events: &[Event],
    verbs: &[&str],
    mut meaning: impl FnMut(Pair<'_>) -> LineResult<(O, Option<A>)>,
) -> LineResult<History<O, A>> {
    // Others than clients have names, and operations of their own, which never end with :ok or :fail.
    let is_known =
        |event: &Event| verbs.contains(&&*event.verb) || matches!(event.kind, Kind::Ok | Kind::Fail);
    let named = events.iter().filter(|event| !matches!(event.process, Edn::Integer(_)));
    let mut clients = BTreeSet::new();
    clients.extend(named.filter(|event| is_known(event)).map(|event| &event.process));
    let is_of_client =
        |event: &&Event| matches!(event.process, Edn::Integer(_)) || clients.contains(&event.process);
    let events: Vec<&Event> = events.iter().filter(is_of_client).collect();
    let ends = completions(&events, verbs)?;
    let (mut history, mut open, mut names) = (History::new(), BTreeMap::new(), BTreeMap::new());
    for (event, end) in events.iter().zip(ends) {
        let impossible = |error| (event.line, super::InputProblem::Impossible(error));
        if event.kind == Kind::Invoke {
            let (operation, answer) = meaning(Pair { call: event, end })?;
            let named = (1 << 63) + names.len() as u64;
            let number = event.process.integer().filter(|number| *number < 1 << 63);
            let process = ProcessId(number.unwrap_or_else(|| *names.entry(&event.process).or_insert(named)));
            open.insert(
                &event.process,
                (history.invoke_next(process, operation).map_err(impossible)?, answer),
            );
        } else if let Some((id, answer)) = open.remove(&event.process) {
            let ended = match answer {
                Some(answer) => history.ok_next(id, answer),
                None if event.kind == Kind::Fail => history.fail(id),
                None => history.unknown(id),
            };
            ended.map_err(impossible)?;
        }
    }
    Ok(history)
}

/// For each event that is a call: its completion.
fn completions<'a>(events: &[&'a Event], verbs: &[&str]) -> LineResult<Vec<Option<&'a Event>>> {
    let (mut ends, mut open) = (vec![None; events.len()], BTreeMap::new());
    for (place, event) in events.iter().enumerate() {
        if event.kind == Kind::Invoke {
            if !verbs.contains(&&*event.verb) {
                let what = format!(
                    "unknown operation {}; expected {}, or another --model",
                    event.verb,
                    verbs.join(", ")
                );
                return Err(malformed(event.line, what));
            }
            // If the process has an open call, the history will say so.
            open.insert(&event.process, place);
            continue;
        }
        let place = open.remove(&event.process).ok_or_else(|| {
            let process = event.process.short();
            malformed(
                event.line,
                format!("process {process} ends an operation that it never called; add its :invoke"),
            )
        })?;
        let pair = Pair { call: events[place], end: Some(event) };
        if event.verb != pair.call.verb {
            return Err(pair.other_operation(&event.verb, &pair.call.verb));
        }
        if let Some(key) = event.key.as_ref().filter(|key| pair.call.key.as_ref() != Some(key)) {
            return Err(pair.contradiction(key, pair.call.key.as_ref().unwrap_or(&Edn::Nil)));
        }
        ends[place] = pair.end;
    }
    Ok(ends)
}
