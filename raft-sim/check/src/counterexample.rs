//! A counterexample, in words and as a drawing.

use std::collections::BTreeSet;
use std::fmt;

use super::history::{OperationId, ProcessId, Stamp};
use super::problem::{NEVER, Op, Problem};

/// The evidence that a history is not linearizable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Counterexample {
    /// The part of the object, such as the key.
    pub part: String,
    /// Operations that cannot be linearized together, sorted by the time of their calls. The set is minimal: without
    /// any one of them, a valid order may exist (unless the budget for shrinking ran out).
    pub operations: Vec<ShownOperation>,
    /// The index in `operations` of the operation whose return is the earliest event at which the history stops being
    /// linearizable.
    pub last: usize,
    /// How many other operations of the part had been called by that event. The history would not be linearizable even
    /// if each of them could take effect at any time after its call, or never.
    pub others: u64,
    /// The violation, explained in one sentence.
    pub sentence: String,
}

/// One operation of a counterexample.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShownOperation {
    /// The operation.
    pub id: OperationId,
    /// The process that called it.
    pub process: ProcessId,
    /// When it was called.
    pub call: Stamp,
    /// When it returned.
    pub returned: Option<Stamp>,
    /// The operation and its answer, in words.
    pub text: String,
    pub(crate) positions: (u32, u32),
}

impl Counterexample {
    /// The operation whose return is the earliest event at which the history stops being linearizable.
    pub fn earliest(&self) -> Option<&ShownOperation> {
        self.operations.get(self.last)
    }
}

/// More operations than this do not help a reader.
const SHOWN_MAX: usize = 16;

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.sentence)?;
        if let Some(last) = self.earliest() {
            let at = last.returned.map_or_else(|| "the end".to_owned(), |at| at.to_string());
            writeln!(f, "Key {}: no order exists from {at} on, when {} returned.", self.part, last.id)?;
        }
        writeln!(f)?;
        let skipped = self.operations.len().saturating_sub(SHOWN_MAX);
        if skipped > 0 {
            writeln!(f, "  ({skipped} earlier operations not drawn)")?;
        }
        let drawn = &self.operations[skipped..];
        for (ShownOperation { id, process, call, returned, text, .. }, bar) in drawn.iter().zip(bars(drawn)) {
            let returned = returned.map_or_else(|| "never".to_owned(), |at| at.to_string());
            writeln!(f, "  {bar} {id} process {process}: {text} (called {call}, returned {returned})")?;
        }
        if self.others > 0 {
            writeln!(
                f,
                "Also called by then: {} more, which could happen at any time or never without helping.",
                self.others
            )?;
        }
        Ok(())
    }
}

/// A bar for each operation, with time from left to right. Only the order of the calls and returns is to scale.
fn bars(operations: &[ShownOperation]) -> impl Iterator<Item = String> {
    let events = BTreeSet::from_iter(operations.iter().flat_map(|shown| <[u32; 2]>::from(shown.positions)));
    operations.iter().map(move |&ShownOperation { positions: (call, ret), .. }| {
        let cell = |&event: &u32| match event {
            _ if event == call => "|-",
            NEVER if ret == NEVER => "> ",
            _ if event == ret => "| ",
            _ if (call..ret).contains(&event) => "--",
            _ => "  ",
        };
        events.iter().map(cell).collect()
    })
}

/// Describes the error as exactly as the operations allow.
pub(crate) fn sentence(
    part: &str,
    shown: &[ShownOperation],
    last: usize,
    ops: &[Op],
    whole: &Problem,
) -> String {
    let named =
        |index: usize| format!("process {}'s {} of key {part}", shown[index].process, shown[index].text);
    let short = |index: usize| format!("process {}'s {}", shown[index].process, shown[index].text);
    for (reader, op) in ops.iter().enumerate() {
        let Some(token) = op.seen_token() else { continue };
        let writers: Vec<&Op> = whole.ops.iter().filter(|other| other.left_token() == Some(token)).collect();
        if token != 0 && writers.is_empty() {
            return format!("{} found a value that nobody ever wrote.", named(reader));
        }
        if token != 0 && writers.iter().all(|writer| writer.call > op.ret) {
            return format!("{} returned before the value that it found was written.", named(reader));
        }
        // Overwritten: another write began after the value was there, and ended before the reader called.
        let there = |over: &Op| {
            (token == 0 && writers.is_empty()) || writers.iter().all(|writer| writer.ret < over.call)
        };
        let over = ops.iter().position(|other| {
            other.left_token().is_some_and(|left| left != token) && other.ret < op.call && there(other)
        });
        if let Some(over) = over {
            return format!("{} is stale: {} had already replaced that value.", named(reader), short(over));
        }
        let rival = ops.iter().enumerate().position(|(index, other)| {
            index > reader && other.seen_token() == Some(token) && other.left_token().is_some()
        });
        if let Some(rival) = rival
            && op.left_token().is_some()
            && writers.len() + usize::from(token == 0) == 1
            && ops.len() <= 3
        {
            return format!("{} and {} both succeeded from one value.", named(reader), short(rival));
        }
    }
    match shown.len() {
        0 => format!("Key {part} has no order."),
        1 => format!("{} can't be explained by any order.", named(last.min(shown.len() - 1))),
        count => format!(
            "{} fits no order of these {count} operations that agrees with the clock and the answers.",
            named(last)
        ),
    }
}
