//! The write queue: group commit, order, and no writes after the first failure.

mod compaction;
mod invariants;
mod scrubbing;
#[cfg(feature = "groups")]
pub(super) mod shared;
mod stopping;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use serde::{Deserialize, Serialize};

use super::hard_state::{HardStateRecord, LogMark};
use super::index::{LoadPlan, LoadSource, LogIndex, Sample};
use super::record::{self, Borrowed};
use super::sector::identity_digest;
use super::segment::{self, Base, HEADER_BYTES, Place, SegmentHeader};
use super::snapshot::{Home, RestorePlan, SnapshotPlan, WrittenSnapshot};
use super::snapshot_files::SnapshotFiles;
use super::{Batch, DiskOp, JournalConfig, ReceiveJob, Unfinished};
use crate::entry::entries_size;
use crate::heard::Knowledge;
use crate::load::{LoadRequest, Wanted};
use crate::snapshot::{Chunk, Received, SnapshotMeta};
use crate::types::{Boot, Index, Span};
use crate::write::{Durable, Identity, Persist, image};

/// A node's write queue. It groups writes into batches that share a sync, and stops writing after the first failure.
///
/// ```text
/// submit -> queue -> poll_batch -> (the host) -> handle_batch_done -> Durable
/// ```
///
/// # What is on disk at each step of a batch
/// A batch performs these steps in order:
/// 1. It creates a new segment, if the current segment is full.
/// 2. It writes one hard-state record to both hard-state files, and syncs both.
/// 3. It writes the log records under one checksum, and syncs them.
///
/// Only the last hard state of a batch is written. It is durable before any of the batch's log records is written, so
/// the hard state may be ahead of the log, but never behind it. The truncations and appends of one batch are atomic, so
/// a truncated suffix can't reappear after new entries.
///
/// The queue is bounded by the core (`unsynced_bytes_max`).
#[derive(Clone, Debug, Serialize, Deserialize)]
#[repr(C)] // A visit of a group prefetches only the first fields.
pub struct Journal {
    #[serde(with = "image::writes")]
    queue: VecDeque<Persist>,
    /// The log's last index after all writes submitted so far.
    last_index: Index,
    /// The log's last index after all batches handed out so far.
    written_through: Index,
    under_way: Option<UnderWay>,
    is_poisoned: bool,
    config: JournalConfig,
    identity: Identity,
    boot: Boot,
    /// What the node knows beyond its log. Each batch has all of it, since older batches may be removed.
    knowledge: Knowledge,
    /// The newest hard-state record handed out.
    newest: HardStateRecord,
    /// The lease grant in that record.
    pub(super) grant: Span,
    position: Position,
    /// All batches through this one are durable.
    synced_to: u64,
    /// A durable record confirms `synced_to` through this batch.
    attested: u64,
    seal_wanted: bool,
    /// The last segment is damaged.
    must_roll: bool,
    /// A buffer for the records of each batch.
    payload: Vec<u8>,
    /// The segments that hold the log, oldest first; the last one is being written.
    segments: VecDeque<LiveSegment>,
    /// Segments of a damaged log that stay for a forced bootstrap: see [`set_aside`](super::salvage::set_aside).
    set_aside: Vec<u64>,
    index: LogIndex,
    base: Base,
    snapshots: SnapshotFiles,
    /// The mark of the directory. No replica runs with such a journal, so it is in no image.
    #[serde(skip)]
    pub(super) unfinished: Option<Unfinished>,
    /// The directory has a stop marker, which the forced bootstrap removes.
    #[serde(skip)]
    pub(super) has_stop_marker: bool,
    #[serde(skip)] // A replica that has stopped has no image.
    stopping: Option<Box<stopping::Stopping>>,
}

/// A segment on disk.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct LiveSegment {
    pub(super) number: u64,
    /// The index of the next entry when the segment was begun.
    pub(super) first_index: Index,
    pub(super) first_batch: u64,
}

impl LiveSegment {
    pub(super) fn of(header: &SegmentHeader) -> LiveSegment {
        LiveSegment {
            number: header.number,
            first_index: header.first_index,
            first_batch: header.first_batch,
        }
    }
}

/// Where the next batch goes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) segment: u64,
    /// The segment's name.
    pub(super) file: String,
    pub(super) offset: usize,
    pub(super) bytes: u64,
    /// The last batch written.
    pub(super) last_batch: u64,
}

/// The content of a batch.
#[derive(Default)]
struct Drained {
    durable: Option<Durable>,
    has_hard_state: bool,
    /// The lowest index that the batch's records change.
    first: Option<Index>,
    /// The log's last index after the batch.
    last: Index,
    /// The log's beginning after the batch, if the batch changes it.
    base: Option<Base>,
}

impl Drained {
    fn note(&mut self, index: Index) {
        self.first = Some(self.first.map_or(index, |first| first.min(index)));
    }
}

/// The files that hold the log and the snapshots.
#[derive(Clone, Debug, Default)]
pub(super) struct LogFiles {
    pub(super) segments: VecDeque<LiveSegment>,
    pub(super) set_aside: Vec<u64>,
    pub(super) index: LogIndex,
    pub(super) base: Base,
    pub(super) snapshots: SnapshotFiles,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct UnderWay {
    /// None for a seal.
    #[serde(with = "image::proof")]
    durable: Option<Durable>,
    /// The value of [`Journal::attested`] after this batch.
    attests: u64,
    /// How many snapshots it names.
    snapshots: usize,
}

impl Journal {
    pub(super) fn new(
        config: JournalConfig,
        identity: Identity,
        newest: HardStateRecord,
        position: Position,
        last_index: Index,
        files: LogFiles,
        knowledge: &Knowledge,
    ) -> Journal {
        Journal {
            boot: newest.boot,
            knowledge: knowledge.clone(),
            config,
            identity,
            newest,
            grant: Span(0),
            synced_to: position.last_batch,
            attested: position.last_batch,
            position,
            last_index,
            written_through: last_index,
            queue: VecDeque::new(),
            seal_wanted: false,
            must_roll: false,
            under_way: None,
            is_poisoned: false,
            payload: Vec::new(),
            segments: files.segments,
            set_aside: files.set_aside,
            index: files.index,
            base: files.base,
            snapshots: files.snapshots,
            unfinished: None,
            has_stop_marker: false,
            stopping: None,
        }
    }

    /// Whether it is from [`Recovery::for_restore`](super::Recovery::for_restore).
    pub(crate) fn is_for_restore(&self) -> bool {
        self.unfinished == Some(Unfinished::Restore)
    }

    /// Queues a write. A poisoned journal drops it, and never returns its `Durable`.
    ///
    /// # Panics
    /// If the write belongs to another boot, or does not follow on from the writes before it. Recovery would reject the
    /// resulting journal.
    pub fn submit(&mut self, persist: Persist) {
        if self.is_poisoned {
            return;
        }
        let write = &persist.write;
        assert_eq!(persist.boot, self.boot, "a write of another boot");
        if let Some(from) = write.truncate_from {
            assert!(from > Index(0) && from <= self.last_index.next(), "a truncation from beyond the log");
            self.last_index = from.previous();
        }
        if let (Some(first), Some(last)) = (write.append.first(), write.append.last()) {
            let length = write.append.len() as u64;
            assert_eq!(first.index, self.last_index.next(), "an append that does not follow the log");
            assert_eq!(last.index.0 - self.last_index.0, length, "an append that is not consecutive");
            self.last_index = last.index;
        }
        if let Some(snapshot) = &write.install {
            let is_alone = write.append.is_empty() && write.truncate_from.is_none();
            assert!(is_alone && write.discard_through.is_none(), "an install closes its write");
            assert!(self.snapshots.serial_of(snapshot).is_some(), "what is installed is complete and synced");
            self.last_index = snapshot.last.index;
        }
        if let Some(discard) = &write.discard_through {
            let is_covered = discard.through.index <= discard.snapshot.last.index;
            assert!(
                is_covered && discard.snapshot.last.index <= self.last_index,
                "a snapshot covers what goes"
            );
            assert!(self.snapshots.serial_of(&discard.snapshot).is_some(), "a snapshot is written before");
        }
        self.queue.push_back(persist);
    }

    /// The current snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Option<&SnapshotMeta> {
        self.snapshots.complete.get(&self.base.file).map(|snapshot| &**snapshot)
    }

    /// How many snapshots wait for the end of a batch, which names them and removes those before them.
    pub(crate) fn unrecorded_snapshots(&self) -> usize {
        self.queued_snapshots() + self.under_way.as_ref().map_or(0, |batch| batch.snapshots)
    }

    /// Whether a needless snapshot stays on the disk until an earlier job has ended. Each further one might stay too.
    pub(crate) fn is_removal_late(&self) -> bool {
        self.snapshots.is_removal_late()
    }

    fn queued_snapshots(&self) -> usize {
        self.queue
            .iter()
            .filter(|it| it.write.install.is_some() || it.write.discard_through.is_some())
            .count()
    }

    /// A plan to write a snapshot of this node's state machine. There is one plan at a time: a second one replaces the first.
    #[must_use]
    pub fn plan_snapshot(&mut self) -> SnapshotPlan {
        let serial = self.snapshots.next_serial();
        self.snapshots.planned = Some(serial);
        SnapshotPlan::new(self.identity, serial)
    }

    /// Reports that a planned snapshot has been written, so that a later write may refer to it. If no write does, the
    /// file is removed when a newer snapshot becomes current.
    pub fn handle_snapshot_written(&mut self, written: &WrittenSnapshot) {
        self.snapshots.planned = None;
        self.snapshots.complete.insert(written.serial, written.snapshot.clone().into());
    }

    /// Reports that a planned snapshot has been written but is no longer needed. Its file is removed.
    pub fn handle_snapshot_refused(&mut self, written: &WrittenSnapshot) {
        self.snapshots.planned = None;
        if !self.is_poisoned {
            self.snapshots.remove(written.serial);
        }
    }

    /// A plan was not carried out, and has left no file.
    pub(crate) fn give_up_snapshot(&mut self) {
        self.snapshots.planned = None;
    }

    /// About how many bytes are left in the last segment after all queued writes.
    pub(crate) fn segment_room(&self) -> u64 {
        let queued: u64 = self.queue.iter().map(|persist| entries_size(&persist.write.append)).sum();
        let room = self.position.bytes.saturating_sub(self.position.offset as u64 + queued);
        if self.must_roll { 0 } else { room }
    }

    /// Queues a chunk of an incoming snapshot. A poisoned journal drops it.
    ///
    /// # Panics
    /// If the chunk is neither the next chunk of its transfer nor the first chunk of a new transfer.
    pub fn receive(&mut self, chunk: &Chunk) {
        if !self.is_poisoned {
            self.snapshots.receive(self.identity, chunk);
        }
    }

    /// The core receives no snapshot, and has submitted all its writes.
    pub(crate) fn drop_incoming(&mut self, is_loading: bool) {
        self.snapshots.drop_incoming();
        // A load may read any file with the content that it wants.
        if self.is_idle() && !is_loading {
            self.snapshots.keep_only(self.base.file);
        }
    }

    /// The next job on incoming snapshots, unless one is under way, there is none, or the journal is poisoned. See also
    /// [`remove_unused_snapshots`](Journal::remove_unused_snapshots).
    #[must_use]
    pub fn poll_receive(&mut self) -> Option<ReceiveJob> {
        if self.is_poisoned { None } else { self.snapshots.poll_job() }
    }

    /// Reports that the current receive job is done. Returns how much of an incoming snapshot is on disk, which the
    /// host passes to the core.
    #[must_use]
    pub fn handle_receive_done(&mut self) -> Option<Received> {
        if self.is_poisoned { None } else { self.snapshots.job_done() }
    }

    /// Reports that the disk ran out of space during the current receive job, after `performed` of its operations.
    /// Returns the number of the aborted transfer, which the host passes to the core. For any other disk failure, call
    /// [`Journal::handle_failure`].
    #[must_use]
    pub fn handle_no_room(&mut self, performed: usize) -> Option<u64> {
        if self.is_poisoned { None } else { self.snapshots.job_failed(performed) }
    }

    /// A plan to read back the data that the core requests.
    #[must_use]
    pub fn plan_load(&self, request: &LoadRequest) -> LoadPlan {
        let source = match &request.wanted {
            Wanted::Entries { from, .. } => self.find_entries(*from),
            Wanted::Chunk { snapshot, .. } => match self.snapshots.serial_of(snapshot) {
                Some(serial) => LoadSource::Snapshot { home: Home::new(self.identity, serial) },
                None => LoadSource::Gone,
            },
        };
        LoadPlan { wanted: request.wanted.clone(), source, ends_with_batch: false }
    }

    fn find_entries(&self, from: Index) -> LoadSource {
        let Some(start) = self.index.find(from) else { return LoadSource::Gone };
        let numbers = self.segments.iter().map(|segment| segment.number);
        let numbers = numbers.filter(|number| *number >= start.segment).collect();
        LoadSource::Segments { identity_digest: identity_digest(self.identity), numbers, start }
    }

    /// A plan to read the current snapshot back, if there is one.
    #[must_use]
    pub fn plan_restore(&self) -> Option<RestorePlan> {
        let snapshot = self.snapshot()?.clone();
        Some(RestorePlan { home: Home::new(self.identity, self.base.file), snapshot })
    }

    /// Requests a durable record that the last batch is synced. It is written when no other write is queued: call this when idle,
    /// and before a shutdown. Without the record, a last batch that loses a whole sector looks like a torn write.
    pub fn seal(&mut self) {
        self.seal_wanted = true;
    }

    /// The next batch, unless one is under way, nothing is queued, or the journal is poisoned.
    #[must_use]
    pub fn poll_batch(&mut self) -> Option<Batch> {
        if self.is_poisoned {
            return self.poll_stop_marker();
        }
        if self.under_way.is_some() || self.is_shared() {
            return None;
        }
        if self.queue.is_empty() {
            return self.poll_seal();
        }
        let mut payload = mem::take(&mut self.payload);
        payload.clear();
        let mut ops = Vec::new();
        let queued = self.queued_snapshots();
        let drained = self.drain(&mut payload);
        if !self.set_aside.is_empty() && (drained.base.is_some() || !self.newest.hard_state.abstaining) {
            self.remove_set_aside(&mut ops);
        }
        let snapshots = queued - self.queued_snapshots();
        let mut attests = self.attested;
        let is_rolled = !payload.is_empty() && self.roll(segment::batch_bytes(payload.len()), &mut ops);
        if drained.has_hard_state || is_rolled {
            // After a roll the record names the new segment: recovery then notices if that segment is lost.
            self.write_hard_state(&mut ops);
            attests = self.synced_to;
        }
        if !payload.is_empty() {
            self.write_batch(&payload, drained.first, &mut ops);
            attests = self.synced_to;
        }
        if let Some(base) = drained.base {
            let before = core::mem::replace(&mut self.base, base).file;
            self.remove_outdated(before, &mut ops);
        }
        assert!(
            !self.queue.is_empty() || drained.last == self.last_index,
            "the batches have all that was submitted"
        );
        assert!(
            matches!(ops.last(), None | Some(DiskOp::Sync { .. } | DiskOp::SyncDirectory)),
            "a batch ends in a sync"
        );
        self.payload = payload;
        self.written_through = drained.last;
        self.under_way = Some(UnderWay { durable: drained.durable, attests, snapshots });
        Some(Batch { ops })
    }

    fn poll_seal(&mut self) -> Option<Batch> {
        let is_wanted = mem::take(&mut self.seal_wanted);
        if !is_wanted || self.attested == self.synced_to {
            return None;
        }
        assert!(
            self.synced_to == self.position.last_batch,
            "a seal is for the last batch, once it is synced"
        );
        let mut ops = Vec::new();
        self.write_hard_state(&mut ops);
        self.under_way = Some(UnderWay { durable: None, attests: self.synced_to, snapshots: 0 });
        Some(Batch { ops })
    }

    /// Takes writes off the queue, as many as fit one batch, and at least one. An install is the last of its batch.
    fn drain(&mut self, payload: &mut Vec<u8>) -> Drained {
        let mut drained = Drained { last: self.written_through, ..Drained::default() };
        let mut bytes = 0;
        while let (file, Some(persist)) = (self.next_snapshot_file(), self.queue.front_mut()) {
            let write = &persist.write;
            bytes += entries_size(&write.append);
            if drained.durable.is_some() && bytes > self.config.batch_bytes_max {
                break;
            }
            drained.durable = Some(persist.durable());
            self.grant = persist.news.grant;
            self.knowledge.take(mem::take(&mut persist.news));
            if let Some(hard_state) = write.hard_state {
                self.newest.hard_state = hard_state;
                drained.has_hard_state = true;
            }
            self.newest.boot = self.newest.boot.max(write.used_boot.unwrap_or_default());
            if let Some(from) = write.truncate_from {
                record::encode(&Borrowed::Truncate { from }, payload);
                drained.note(from);
                drained.last = from.previous();
            }
            if let (Some(first), Some(last)) = (write.append.first(), write.append.last()) {
                record::encode_append(&write.append, payload);
                drained.note(first.index);
                drained.last = last.index;
            }
            if let Some(snapshot) = &write.install {
                let file = file.expect("it was complete when the write was submitted");
                record::encode(&Borrowed::Install { file, snapshot }, payload);
                drained.base = Some(Base { file, last: snapshot.last, through: snapshot.last });
                drained.last = snapshot.last.index;
                self.index.clear();
                drained.first = None;
            }
            if let Some(discard) = &write.discard_through {
                let file = file.expect("it was complete when the write was submitted");
                record::encode(&Borrowed::Discard { file, discard }, payload);
                drained.base = Some(Base { file, last: discard.snapshot.last, through: discard.through });
            }
            let is_closed = write.install.is_some();
            self.queue.pop_front();
            if is_closed {
                break;
            }
        }
        if !payload.is_empty() && self.knowledge != Knowledge::default() {
            record::encode(&Borrowed::Knowledge { knowledge: &self.knowledge }, payload);
        }
        drained
    }

    /// The file of the snapshot that the first queued write names. Checkpoints and copies of a state on disk may take turns at one index,
    /// so later writes may name the same content. The newest files are theirs: with one of those, this write would make the files
    /// between obsolete.
    fn next_snapshot_file(&self) -> Option<u64> {
        fn named(persist: &Persist) -> Option<&SnapshotMeta> {
            let write = &persist.write;
            write.install.as_deref().or(write.discard_through.as_ref().map(|discard| &discard.snapshot))
        }
        let snapshot = named(self.queue.front()?)?;
        let writes = self.queue.iter().filter_map(named).filter(|other| other.same_content(snapshot));
        self.snapshots.serials_of(snapshot).take(writes.count()).last()
    }

    /// Begins a new segment if the batch does not fit the old one, or that is damaged.
    fn roll(&mut self, batch_bytes: usize, ops: &mut Vec<DiskOp>) -> bool {
        if (self.position.offset + batch_bytes) as u64 <= self.position.bytes && !self.must_roll {
            return false;
        }
        self.must_roll = false;
        let number = self.position.segment + 1;
        let bytes = self.config.segment_bytes.max((HEADER_BYTES + batch_bytes) as u64);
        let header = SegmentHeader {
            identity: self.identity,
            number,
            previous: self.position.segment,
            first_batch: self.position.last_batch + 1,
            synced_to: self.position.last_batch,
            bytes,
            first_index: self.written_through.next(),
            base: self.base,
        };
        self.segments.push_back(LiveSegment::of(&header));
        let file = segment::file_name(number);
        ops.push(DiskOp::Create { file: file.clone(), bytes });
        ops.push(DiskOp::Sync { file: file.clone() });
        ops.push(DiskOp::SyncDirectory);
        ops.push(DiskOp::Write { file: file.clone(), offset: 0, bytes: header.encode() });
        ops.push(DiskOp::Sync { file: file.clone() });
        let last_batch = self.position.last_batch;
        self.position = Position { segment: number, file, offset: HEADER_BYTES, bytes, last_batch };
        true
    }

    fn write_hard_state(&mut self, ops: &mut Vec<DiskOp>) {
        self.newest.sequence += 1;
        self.newest.mark = LogMark { segment: self.position.segment, synced_to: self.synced_to };
        self.newest.ops(self.grant, ops);
    }

    fn write_batch(&mut self, payload: &[u8], first: Option<Index>, ops: &mut Vec<DiskOp>) {
        assert_eq!(self.synced_to, self.position.last_batch, "one batch is under way at a time");
        let position = &mut self.position;
        let place = Place { identity_digest: identity_digest(self.identity), segment: position.segment };
        let number = position.last_batch + 1;
        let bytes = segment::encode_batch(place, position.offset, number, self.synced_to, payload);
        let offset = position.offset as u64;
        if let Some(first) = first {
            let sample = Sample { first, segment: position.segment, offset, batch: number };
            self.index.note(sample);
        }
        position.offset += bytes.len();
        assert!(position.offset as u64 <= position.bytes, "a batch lies within its segment");
        position.last_batch = number;
        ops.push(DiskOp::Write { file: position.file.clone(), offset, bytes });
        ops.push(DiskOp::Sync { file: position.file.clone() });
    }

    /// Reports that the current batch is synced. Pass the result to the core.
    #[must_use]
    pub fn handle_batch_done(&mut self) -> Option<Durable> {
        if self.is_poisoned {
            self.note_done_while_stopping();
            return None;
        }
        let done = self.under_way.take()?;
        self.synced_to = self.position.last_batch;
        assert!(
            self.attested <= done.attests && done.attests <= self.synced_to,
            "a record confirms only batches that were synced"
        );
        self.attested = done.attests;
        done.durable
    }

    /// Reports that an operation has failed, which *poisons* the journal. It writes nothing more in this process,
    /// because a sync that succeeds after a failed sync does not prove that the data is on disk.
    pub fn handle_failure(&mut self) {
        self.is_poisoned = true;
        self.under_way = None;
        self.stopping = None;
        self.queue.clear();
    }

    /// That of the directory. A forced bootstrap leaves its epoch as it was.
    pub(crate) fn identity(&self) -> Identity {
        self.identity
    }

    /// What the disk has when the batch under way is done: the newest hard state, and the log's last index. The flag says whether there is
    /// such a batch. None if a queued write will replace entries.
    pub(crate) fn on_disk(&self) -> Option<(HardStateRecord, Index, bool)> {
        let replaces =
            |persist: &Persist| persist.write.truncate_from.is_some() || persist.write.install.is_some();
        let is_known = !self.is_poisoned && !self.queue.iter().any(replaces);
        is_known.then_some((self.newest, self.written_through, self.under_way.is_some()))
    }

    /// Whether it has no segment, since its writes go to a log of many groups.
    pub(crate) fn is_shared(&self) -> bool {
        cfg!(feature = "groups") && self.position.segment == 0
    }

    /// Whether an operation failed.
    #[must_use]
    pub(crate) fn is_poisoned(&self) -> bool {
        self.is_poisoned
    }

    /// Whether nothing is queued and nothing is under way.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.under_way.is_none()
    }
}
