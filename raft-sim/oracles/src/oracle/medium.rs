//! Reads the records in the bytes on a medium, one sync at a time.

use std::collections::BTreeMap;

use raft_core::journal::read::{
    HARD_STATE_FILES, Record, SegmentReader, contents, hard_state_of, snapshot as snapshot_of, snapshot_name,
};
use raft_core::journal::{Files, View};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Entry, Index, LogId, Payload, RestoreError};

use super::image::{HardRecord, Held, LogChange};

/// The files that survive every power loss: files with durable names, with their synced bytes.
pub trait Medium {
    /// The files, in order.
    fn files(&self) -> Vec<&str>;
    /// A file's bytes.
    fn bytes(&self, file: &str) -> Option<&[u8]>;
}

impl Medium for Files {
    fn files(&self) -> Vec<&str> {
        self.keys().map(String::as_str).collect()
    }

    fn bytes(&self, file: &str) -> Option<&[u8]> {
        self.get(file).map(Vec::as_slice)
    }
}

/// The position of the reader in a member's files.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogReader {
    /// By file.
    segments: BTreeMap<String, SegmentReader>,
    /// The segment with the newest batch. Earlier segments are not read any more, because their remaining bytes are obsolete.
    tail: u64,
    /// The next batch of the log.
    next_batch: u64,
}

/// The content of a directory, read at once: the hard state, and the log after its base.
#[derive(Clone, Debug, Default)]
pub(crate) struct Whole {
    pub(crate) reader: LogReader,
    pub(crate) hard: Option<HardRecord>,
    /// The entry before the first entry of the log.
    pub(crate) base: LogId,
    pub(crate) entries: Vec<Held>,
    /// Its entries with configurations.
    pub(crate) configurations: Vec<Entry>,
    /// The snapshot that the log refers to, if it is whole.
    pub(crate) snapshot: Option<SnapshotMeta>,
}

impl LogReader {
    /// The records of a file that were not read before.
    pub(crate) fn follow(&mut self, file: &str, bytes: &[u8]) -> (Option<HardRecord>, Vec<LogChange>) {
        if HARD_STATE_FILES.contains(&file) {
            return (hard_record(Some(bytes), None), Vec::new());
        }
        let mut changes = Vec::new();
        let reader = match self.segments.get_mut(file) {
            Some(reader) => reader,
            None => match SegmentReader::open(bytes) {
                Some(reader) => self.segments.entry(file.to_owned()).or_insert(reader),
                None => return (None, changes),
            },
        };
        if reader.header().number < self.tail {
            return (None, changes);
        }
        while reader.next_batch() <= self.next_batch {
            let is_new = reader.next_batch() == self.next_batch;
            let Some(records) = reader.next(bytes) else { break };
            if is_new {
                self.next_batch += 1;
                self.tail = reader.header().number;
                records.into_iter().for_each(|record| change(record, &mut changes));
            }
        }
        (None, changes)
    }

    /// The content of all files, and the position of their reader after it.
    ///
    /// # Errors
    /// The error with which a recovery would refuse. Damage to the log is no error: it cuts the image, as it would cut the log.
    pub(crate) fn whole(medium: &impl Medium) -> Result<Whole, RestoreError> {
        let names = medium.files();
        let view: View<'_> = names.iter().filter_map(|name| Some((*name, medium.bytes(name)?))).collect();
        let found = contents(&view)?;
        let [a, b] = HARD_STATE_FILES.map(|file| medium.bytes(file));
        let entries = found.entries.iter().map(Held::of).collect();
        let is_configuration = |entry: &&Entry| matches!(entry.payload, Payload::Configuration(_));
        let configurations = found.entries.iter().filter(is_configuration).cloned().collect();
        let segments = names.iter().filter(|name| may_have_records(name)).filter_map(|name| {
            let reader = SegmentReader::open(medium.bytes(name)?)?;
            Some(((*name).to_owned(), reader))
        });
        let segments: BTreeMap<String, SegmentReader> = segments.collect();
        let tail = segments.values().map(|reader| reader.header().number).max().unwrap_or(0);
        let reader = LogReader { segments, tail, next_batch: found.last_batch + 1 };
        let snapshot = found.snapshot.map(|(_, snapshot)| snapshot);
        Ok(Whole { reader, hard: hard_record(a, b), base: found.base, entries, configurations, snapshot })
    }

    /// The last batch of the log, and the last batch for which another record on the medium proves that it was durable.
    pub(crate) fn vouched(&self, medium: &impl Medium) -> (u64, u64) {
        let [a, b] = HARD_STATE_FILES.map(|file| medium.bytes(file));
        let by_record = hard_state_of(a, b).map_or(0, |record| record.mark.synced_to);
        let headers = self.segments.values().map(SegmentReader::header);
        let by_header =
            headers.filter(|header| header.number == self.tail).map(|header| header.synced_to).max();
        (self.next_batch.saturating_sub(1), by_record.max(by_header.unwrap_or(0)))
    }

    /// Checks that a snapshot that the log refers to is on the medium, and whole.
    pub(crate) fn check_snapshot(
        &self,
        medium: &impl Medium,
        file: u64,
        snapshot: &SnapshotMeta,
    ) -> Result<(), String> {
        let Some(reader) = self.segments.values().next() else { return Ok(()) };
        let name = snapshot_name(file);
        let view: View<'_> = medium.bytes(&name).map(|bytes| (name.as_str(), bytes)).into_iter().collect();
        let found = snapshot_of(&view, reader.header().identity, file)?;
        if found == *snapshot { Ok(()) } else { Err(format!("it is a snapshot of {}", found.last)) }
    }
}

/// Whether a recovery would look for records in this file.
pub(crate) fn may_have_records(file: &str) -> bool {
    file.starts_with("segment-") || HARD_STATE_FILES.contains(&file)
}

fn hard_record(a: Option<&[u8]>, b: Option<&[u8]>) -> Option<HardRecord> {
    let record = hard_state_of(a, b)?;
    Some(HardRecord { sequence: record.sequence, boot: record.boot, state: record.hard_state })
}

fn change(record: Record, changes: &mut Vec<LogChange>) {
    match record {
        Record::Truncate { from } => changes.push(LogChange::Truncate(from.max(Index(1)))),
        Record::Append { entries } => changes.extend(entries.into_iter().map(LogChange::Append)),
        Record::Install { file, snapshot } => changes.push(LogChange::Install(file, *snapshot)),
        Record::Discard { file, discard } => changes.push(LogChange::Discard(file, *discard)),
        Record::Seal | Record::Knowledge { .. } => {}
    }
}
