//! Builds the log from its records: all terms and configurations, and the newest entries.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use super::index::{LogIndex, Sample};
use super::record::Record;
use super::segment::Base;
use crate::entry::{Entry, Payload};
use crate::heard::Knowledge;
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::{Index, LogId};

/// A log that grows record by record.
#[derive(Clone, Debug, Default)]
pub(super) struct LogBuilder {
    /// There are no records of the entries through this index.
    start: Index,
    end: Index,
    term_starts: Vec<LogId>,
    configurations: Vec<(Index, Configuration)>,
    newest: VecDeque<Entry>,
    bytes: u64,
    bytes_max: u64,
    base: Base,
    /// The snapshot in the newest record that names one.
    snapshot: Option<SnapshotMeta>,
    /// The files of all snapshots that a header or a record has named. After a power loss, any of them may be the current one.
    named: BTreeSet<u64>,
    index: LogIndex,
    /// What the node knew beyond its log when it wrote the last batch.
    pub(super) knowledge: Knowledge,
}

/// A finished log.
#[derive(Clone, Debug, Default)]
pub(super) struct Built {
    pub(super) base: LogId,
    pub(super) last: LogId,
    pub(super) term_starts: Vec<LogId>,
    pub(super) configurations: Vec<(Index, Configuration)>,
    pub(super) entries: Vec<Entry>,
    pub(super) index: LogIndex,
    /// The log ended before the snapshot's last entry. So it is empty, and begins anew after the snapshot.
    pub(super) is_overtaken: bool,
}

impl Built {
    pub(super) fn has_rising_terms(&self) -> bool {
        [&self.base].into_iter().chain(&self.term_starts).is_sorted_by_key(|start| start.term)
    }
}

impl LogBuilder {
    pub(super) fn new(start: Index, bytes_max: u64) -> LogBuilder {
        LogBuilder { start, end: start, bytes_max, ..LogBuilder::default() }
    }

    /// Takes the log's beginning from a segment's header.
    pub(super) fn note_base(&mut self, base: Base) {
        self.named.insert(base.file);
        if base != self.base {
            self.base = base;
            self.snapshot = None;
        }
    }

    /// Whether the log has ever named this snapshot.
    pub(super) fn has_named(&self, file: u64) -> bool {
        self.named.contains(&file)
    }

    /// The highest of those numbers. Its file may be gone, and a new one with that number would pass for durable.
    pub(super) fn highest_named(&self) -> u64 {
        self.named.last().copied().unwrap_or(0)
    }

    /// Where the log begins.
    pub(super) fn base(&self) -> Base {
        self.base
    }

    /// Whether the log may have discarded all entries before this one.
    pub(super) fn has_let_go_of(&self, first: Index) -> bool {
        first.previous() <= self.base.through.index
    }

    /// Whether a snapshot file is the one that the log names. If the record that names it is gone with its segment, only the last
    /// entry is compared.
    pub(super) fn agrees_with(&self, snapshot: &SnapshotMeta) -> bool {
        self.base.last == snapshot.last
            && self.snapshot.as_ref().is_none_or(|named| named == snapshot)
            && !self.contradicts(snapshot.last)
    }

    /// Whether the log has another term at the index of this entry.
    fn contradicts(&self, id: LogId) -> bool {
        if id.index == self.base.through.index {
            return id != self.base.through;
        }
        let start = self.term_starts.iter().rfind(|start| start.index <= id.index);
        id.index <= self.end && start.is_some_and(|start| start.term != id.term)
    }

    /// Checks that all records of a batch fit the log before it.
    pub(super) fn check(&self, records: &[Record]) -> Result<(), &'static str> {
        let mut last = self.end;
        for record in records {
            match record {
                Record::Truncate { from } => {
                    if *from == Index(0) || *from > last.next() {
                        return Err("a truncation from beyond the end of the log");
                    }
                    last = from.previous();
                }
                Record::Append { entries } => {
                    for entry in entries {
                        if entry.index != last.next() {
                            return Err("an entry that does not follow the one before it");
                        }
                        last = entry.index;
                    }
                }
                Record::Install { snapshot, .. } => last = snapshot.last.index,
                Record::Discard { discard, .. } => {
                    let covers = discard.through.index <= discard.snapshot.last.index;
                    if !covers || discard.snapshot.last.index > last {
                        return Err("a snapshot of entries that the log does not have");
                    }
                }
                Record::Seal | Record::Knowledge { .. } => {}
            }
        }
        Ok(())
    }

    /// Applies a batch that was checked; `at` is its place.
    pub(super) fn apply(&mut self, records: Vec<Record>, at: Sample) {
        let mut first: Option<Index> = None;
        for record in records {
            match record {
                Record::Truncate { from } => {
                    first = Some(first.map_or(from, |first| first.min(from)));
                    self.truncate(from);
                }
                Record::Append { entries } => {
                    if let Some(entry) = entries.first() {
                        first = Some(first.map_or(entry.index, |first| first.min(entry.index)));
                    }
                    entries.into_iter().for_each(|entry| self.append(entry));
                }
                Record::Install { file, snapshot } => {
                    self.note_base(Base { file, last: snapshot.last, through: snapshot.last });
                    self.reset(snapshot.last.index);
                    self.snapshot = Some(*snapshot);
                    first = None;
                }
                Record::Discard { file, discard } => {
                    self.note_base(Base { file, last: discard.snapshot.last, through: discard.through });
                    self.snapshot = Some(discard.snapshot);
                }
                Record::Seal => {}
                Record::Knowledge { knowledge } => self.knowledge = knowledge,
            }
        }
        if let Some(first) = first {
            self.index.note(Sample { first, ..at });
        }
    }

    fn reset(&mut self, end: Index) {
        (self.start, self.end) = (end, end);
        self.term_starts.clear();
        self.configurations.clear();
        self.newest.clear();
        self.bytes = 0;
        self.index.clear();
    }

    fn append(&mut self, entry: Entry) {
        if self.term_starts.last().is_none_or(|start| start.term != entry.term) {
            self.term_starts.push(entry.id());
        }
        if let Payload::Configuration(configuration) = &entry.payload {
            self.configurations.push((entry.index, (**configuration).clone()));
        }
        self.end = entry.index;
        self.bytes += entry.size();
        self.newest.push_back(entry);
        while self.bytes > self.bytes_max {
            let Some(oldest) = self.newest.pop_front() else { break };
            self.bytes -= oldest.size();
        }
    }

    fn truncate(&mut self, from: Index) {
        self.end = from.previous();
        // The records may replace entries whose own records are gone.
        self.start = self.start.min(self.end);
        while self.term_starts.pop_if(|start| start.index >= from).is_some() {}
        while self.configurations.pop_if(|(index, _)| *index >= from).is_some() {}
        while self.newest.back().is_some_and(|entry| entry.index >= from) {
            let Some(entry) = self.newest.pop_back() else { break };
            self.bytes -= entry.size();
        }
    }

    /// The log after its base; none if entries are missing between the two. The builder keeps all but the entries.
    pub(super) fn take_log(&mut self) -> Option<Built> {
        let newest = core::mem::take(&mut self.newest);
        LogBuilder { newest, ..self.clone() }.build()
    }

    fn build(mut self) -> Option<Built> {
        let Base { last, through, .. } = self.base;
        if self.end < last.index {
            return Some(Built { base: last, last, is_overtaken: true, ..Built::default() });
        }
        if self.start > through.index {
            return None;
        }
        let covers = self.term_starts.partition_point(|start| start.index <= through.index.next());
        self.term_starts.drain(..covers.saturating_sub(1));
        let first = through.index.next();
        if first > self.end {
            self.term_starts.clear();
        } else if let Some(run) = self.term_starts.first_mut() {
            run.index = run.index.max(first);
        }
        self.configurations.retain(|(index, _)| *index >= first);
        self.newest.retain(|entry| entry.index >= first);
        let end = self.term_starts.last().map_or(through, |run| LogId { term: run.term, index: self.end });
        Some(Built {
            base: through,
            last: end,
            term_starts: self.term_starts,
            configurations: self.configurations,
            entries: self.newest.into(),
            index: self.index,
            is_overtaken: false,
        })
    }
}
