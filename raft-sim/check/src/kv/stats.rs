//! Statistics of a key-value history.

use std::collections::BTreeMap;

use super::{Action, Answer, Key, KvHistory};
use crate::history::ProcessId;
use crate::report::HistoryStats;

/// Returns the statistics of a key-value history. Unlike [`HistoryStats::of`], it also counts the reads that returned a
/// value written by exactly one process, other than the reader.
pub fn stats(history: &KvHistory) -> HistoryStats {
    // The writer of each value: one process, or several (`None`). Several writers prove nothing about a reader among them.
    let mut writers: BTreeMap<(&Key, &str), Option<ProcessId>> = BTreeMap::new();
    for record in history.records() {
        let value = match &record.operation.action {
            Action::Put(value) | Action::CompareAndSet { new: value, .. } => value,
            Action::Get | Action::Append(_) | Action::Delete | Action::Increment(_) => continue,
        };
        let writer = writers.entry((&record.operation.key, value)).or_insert(Some(record.process));
        *writer = writer.filter(|process| *process == record.process);
    }
    let reads = history.records().iter().filter(|record| {
        let Some(Answer::Got { value: Some(value), .. } | Answer::Mismatch { saw: Some(value), .. }) =
            record.outcome.answer()
        else {
            return false;
        };
        let writer = writers.get(&(&record.operation.key, value.as_ref())).copied().flatten();
        writer.is_some_and(|writer| writer != record.process)
    });
    HistoryStats { reads_of_others: Some(reads.count() as u64), ..HistoryStats::of(history) }
}
