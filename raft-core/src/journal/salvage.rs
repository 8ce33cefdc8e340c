//! Finds all that is whole in a damaged directory, which may be that of the last survivor.
//!
//! A cut at the first damage would lose the snapshot too, if the record that names it comes later. So every snapshot
//! file and every batch is read, and the log begins anew at the newest state that is whole:
//!
//! ```text
//!  batches    ───────── x ──────────────────────── x ────────      x is damage
//!  state                       snapshot or store
//!  kept                        ├───────────────────┤
//! ```
//!
//! Entries after a hole are not kept: they were applied to a state that can't be made again.
//!
//! As in a [migration](super::migration), the log goes into the fresh segment of the recovery. Until that has its header, no file
//! with a part of the log is changed.

use alloc::borrow::ToOwned;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use core::convert::Infallible;

use super::found::Found;
use super::hard_state::{self, HardStateRecord, LogMark};
use super::index::Sample;
use super::layout::Layout;
use super::record::Record;
use super::replay::{Damage, Segment};
use super::sector::{self, SECTOR, identity_digest};
use super::segment::{self, Base, HEADER_BYTES, HeaderState, Parsed, Place};
use super::snapshot::{self, Home, SnapshotPlan, Unread};
use super::{Directory, DiskOp, Files, JournalConfig, ReadFailed, directory, identity, migration, perform};
use crate::entry::{Entry, Payload};
use crate::error::RestoreError;
use crate::heard::Knowledge;
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::{Boot, Index, LogId, Span};
use crate::write::HardState;

/// Lost hard-state records may have had later boots than the newest one that is left.
const SKIPPED_BOOTS: u64 = 1 << 10;

/// An ordinary start holds no longer log in memory. Of such a one it keeps only a snapshot, or the part before the damage.
const START_BYTES_MAX: u64 = 256 << 20;

/// As [`Found::read`]. A lost term or vote is no error, since those of the old epoch count no more.
pub(super) fn read(directory: &dyn Directory, config: &JournalConfig) -> Result<Found, RestoreError> {
    match Found::read(directory, config.recovered_bytes_max) {
        Err(RestoreError::HardStateLost { .. }) => {}
        result => return result,
    }
    let ops = replace_hard_state(directory)?;
    let mut files = Files::new();
    perform(&mut files, &ops);
    let mut found = Found::read(&Overlay { files, directory }, config.recovered_bytes_max)?;
    found.repairs.splice(..0, ops);
    Ok(found)
}

/// The operations that write both hard-state files anew, with one abstaining record.
fn replace_hard_state(directory: &dyn Directory) -> Result<Vec<DiskOp>, RestoreError> {
    let mut files = Files::new();
    for name in hard_state::FILES.into_iter().chain([identity::IDENTITY]) {
        match directory.read(name, 0, hard_state::FILE_BYTES) {
            Ok(bytes) => _ = files.insert(name.to_owned(), bytes),
            Err(ReadFailed::Missing) => {}
            Err(failed) => return Err(directory::unreadable(name, &failed)),
        }
    }
    let files = directory::view(&files);
    let identity = identity::read_identity(&files, &mut Vec::new())?.identity;
    let [a, b] = hard_state::FILES.map(|name| files.get(name).copied());
    let (boot, old, mark) = hard_state::newest(a, b)
        .map_or((Boot(0), HardState::default(), LogMark::default()), |left| {
            (left.boot, left.hard_state, left.mark)
        });
    let record = HardStateRecord {
        identity_digest: identity_digest(identity),
        sequence: 1,
        boot: Boot(boot.0.saturating_add(SKIPPED_BOOTS)),
        hard_state: HardState { abstaining: true, ..old },
        mark,
    };
    let create = |name: &str| DiskOp::Create { file: name.to_owned(), bytes: hard_state::FILE_BYTES };
    let mut ops = Vec::from(hard_state::FILES.map(create));
    record.ops(Span(0), &mut ops);
    ops.push(DiskOp::SyncDirectory);
    Ok(ops)
}

/// A directory in which these files are replaced.
struct Overlay<'a> {
    files: Files,
    directory: &'a dyn Directory,
}

impl Directory for Overlay<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        let mut names = self.directory.names()?;
        names.retain(|name| !self.files.contains_key(name));
        names.extend(self.files.keys().cloned());
        Ok(names)
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        let source = if self.files.contains_key(file) { &self.files } else { self.directory };
        source.read(file, offset, bytes)
    }
}

/// Replaces the snapshot and the log of `found` by all that is whole. `store` is the last entry of a state on disk that does not fit
/// the log. The entries are in memory meanwhile.
pub(super) fn keep_what_is_whole(
    found: &mut Found,
    directory: &dyn Directory,
    config: &JournalConfig,
    store: Option<LogId>,
) -> Result<(), RestoreError> {
    let remains = read_remains(found, directory)?;
    let start = Start::find(found, directory, &remains, store)?;
    let commit = begin_anew(found, directory, start, &remains, config)?;
    set_knowledge(found, Knowledge { commit, ..Knowledge::default() });
    found
        .damage
        .get_or_insert_with(|| Damage::at(found.hard_state.mark.segment, 0, "it does not fit the store"));
    Ok(())
}

/// The same for an ordinary start, if that keeps more than a cut at the damage. Returns whether it does.
pub(super) fn keep_more(
    found: &mut Found,
    directory: &dyn Directory,
    config: &JournalConfig,
) -> Result<bool, RestoreError> {
    let headers = found.segments.values().filter_map(Segment::header);
    let fits = headers.fold(0, |bytes: u64, header| bytes.saturating_add(header.bytes)) <= START_BYTES_MAX;
    let remains = if fits { read_remains(found, directory)? } else { Remains::default() };
    let start = Start::find(found, directory, &remains, None)?;
    let last = remains.after(start.last()).0.last().map_or(start.last(), Entry::id);
    if last.index > found.last().index || last > found.last() {
        let knowledge = found.reading.log.knowledge().clone();
        // The entries may be older than that knowledge, and a snapshot that is lost may have replaced some.
        let commit = begin_anew(found, directory, start, &remains, config)?;
        set_knowledge(found, Knowledge { commit, ..knowledge });
        return Ok(true);
    }
    Ok(false)
}

/// A log without damage may still go on in a segment that has no header: the copy of a batch that has never reached the disk in its own place.
pub(super) fn keep_void_end(
    found: &mut Found,
    directory: &dyn Directory,
    config: &JournalConfig,
) -> Result<(), RestoreError> {
    let last = found.segments.last_key_value().filter(|(_, segment)| segment.state == HeaderState::Void);
    let Some((&number, _)) = last else { return Ok(()) };
    match keep_more(found, directory, config) {
        Ok(true) => found.damage = Some(Damage::at(number, 0, "the segment has no header")),
        // The log needs no file that can't be read.
        Ok(false) | Err(RestoreError::Unreadable { .. }) => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

fn set_knowledge(found: &mut Found, knowledge: Knowledge) {
    let nowhere = Sample { first: Index(0), segment: 0, offset: 0, batch: 0 };
    found.reading.log.apply(vec![Record::Knowledge { knowledge }], nowhere);
}

/// The state at which a log begins anew.
enum Start {
    Empty,
    Snapshot(u64, SnapshotMeta),
    /// It has no content, so it can be made again.
    Checkpoint(LogId),
}

impl Start {
    /// The newest one that is whole.
    fn find(
        found: &Found,
        directory: &dyn Directory,
        remains: &Remains,
        store: Option<LogId>,
    ) -> Result<Start, RestoreError> {
        let mut newest = Start::Empty;
        for (serial, snapshot) in whole_snapshots(found, directory)? {
            // A store goes on from its own state, or installs a later one.
            let is_of_use =
                store.is_none_or(|store| snapshot.length > 0 && snapshot.last.index > store.index);
            if is_of_use && newest.last().index <= snapshot.last.index {
                newest = Start::Snapshot(serial, snapshot);
            }
        }
        let named = remains.snapshots.iter().filter(|snapshot| snapshot.length == 0);
        let checkpoint = store.or(named.map(|snapshot| snapshot.last).max_by_key(|last| last.index));
        Ok(checkpoint.filter(|last| last.index > newest.last().index).map_or(newest, Start::Checkpoint))
    }

    fn last(&self) -> LogId {
        match self {
            Start::Empty => LogId::default(),
            Start::Snapshot(_, snapshot) => snapshot.last,
            Start::Checkpoint(last) => *last,
        }
    }
}

/// Replaces the snapshot and the log. Returns through which index the entries are known to be committed.
fn begin_anew(
    found: &mut Found,
    directory: &dyn Directory,
    start: Start,
    remains: &Remains,
    config: &JournalConfig,
) -> Result<Index, RestoreError> {
    let last = start.last();
    found.snapshot = match start {
        Start::Empty => None,
        Start::Snapshot(serial, snapshot) => {
            write_again(found, directory, serial, &snapshot)?;
            Some((serial, snapshot))
        }
        Start::Checkpoint(last) => {
            let mut configuration = remains.configuration_at(last.index).unwrap_or(&found.founding).clone();
            // An earlier release may have founded a cluster that fits no snapshot. Its forced bootstrap needs only this member.
            if !configuration.fits_snapshot() && remains.snapshots.iter().all(|named| named.last != last) {
                let me = found.identity.member;
                configuration.addresses.retain(|member, _| *member == me);
                configuration.learners =
                    configuration.learners.iter().filter(|member| *member == me).collect();
            }
            Some(write_checkpoint(found, last, &configuration)?)
        }
    };
    let file = found.snapshot.as_ref().map_or(0, |(file, _)| *file);
    let (entries, commit) = remains.after(last);
    migration::copy_log(found, entries, Base { file, last, through: last }, config);
    Ok(commit)
}

/// Makes a snapshot durable. Its sync may have failed, and then it is only in a cache that no later sync writes. A record that names its
/// file proves nothing: it may be of an earlier file with that number.
fn write_again(
    found: &mut Found,
    directory: &dyn Directory,
    serial: u64,
    snapshot: &SnapshotMeta,
) -> Result<(), RestoreError> {
    let (file, length) = (snapshot::file_name(serial), snapshot::file_bytes(snapshot.length));
    if length <= START_BYTES_MAX {
        let bytes = directory::read(directory, &file, 0, length)?.into_owned();
        found.repairs.push(DiskOp::Write { file: file.clone(), offset: 0, bytes });
    }
    found.repairs.extend([DiskOp::Sync { file }, DiskOp::SyncDirectory]);
    Ok(())
}

/// Every snapshot holds a committed state, whether or not a record that names it is left.
fn whole_snapshots(
    found: &Found,
    directory: &dyn Directory,
) -> Result<Vec<(u64, SnapshotMeta)>, RestoreError> {
    let mut whole = Vec::new();
    for serial in found.names.iter().filter_map(|name| snapshot::parse_name(name)) {
        let file = snapshot::file_name(serial);
        match snapshot::verify(Home::new(found.identity, serial), directory, Layout::Current) {
            Ok(snapshot) => whole.push((serial, snapshot)),
            Err(Unread::Missing | Unread::Damaged(..)) => {}
            Err(Unread::Unknown(what)) => return Err(super::unknown_format(&file, &what)),
            Err(Unread::Refused(what)) => {
                return Err(directory::unreadable(&file, &ReadFailed::Failed(what)));
            }
        }
    }
    Ok(whole)
}

/// Adds the operations to the repairs.
fn write_checkpoint(
    found: &mut Found,
    last: LogId,
    configuration: &Configuration,
) -> Result<(u64, SnapshotMeta), RestoreError> {
    let serials = found.names.iter().filter_map(|name| snapshot::parse_name(name));
    let serial = serials.fold(found.reading.log.highest_named(), u64::max) + 1;
    let mut plan = |op| -> Result<(), Infallible> {
        found.repairs.push(op);
        Ok(())
    };
    match SnapshotPlan::new(found.identity, serial).write(last, configuration, &|_| (), &mut plan) {
        Ok(written) => Ok((serial, written.snapshot)),
        Err(error) => {
            Err(RestoreError::Unsupported { file: snapshot::file_name(serial), what: error.to_string() })
        }
    }
}

/// Reads all intact batches that count. A void segment that adds nothing is removed: an earlier attempt has left it, and it may be what
/// fills the disk.
fn read_remains(found: &mut Found, directory: &dyn Directory) -> Result<Remains, RestoreError> {
    let (mut batches, mut unproven) = (Vec::new(), Vec::new());
    // From the end: later segments supersede the segments above `through`, and the batches from `below` on.
    let (mut through, mut below) = (u64::MAX, u64::MAX);
    for (number, segment) in found.segments.iter().rev() {
        let is_unnamed = through == u64::MAX && *number > found.hard_state.mark.segment;
        if *number <= through {
            let place = Place { identity_digest: identity_digest(found.identity), segment: *number };
            let is_void = segment.state == HeaderState::Void;
            let mut intact = match intact_batches(directory, place) {
                // That may be why it was never finished.
                Err(RestoreError::Unreadable { .. }) if is_void && is_unnamed => Vec::new(),
                read => read?,
            };
            // It may be a copy of the segment before it that was never finished, so it supersedes nothing.
            if is_unnamed && (is_void || segment.header().is_none() && found.hard_state.mark.segment > 0) {
                unproven.push((*number, is_void, intact));
                continue;
            }
            intact.retain(|(batch, _)| *batch < below);
            below = intact.first().map_or(below, |(batch, _)| *batch);
            // The log ended there when the segment was begun. The record that has cut it may be removed.
            if let (Some(header), Some((_, records))) = (segment.header(), intact.first_mut()) {
                records.insert(0, Record::Truncate { from: header.first_index });
            }
            batches.extend(intact.into_iter().rev());
            if let Some(header) = segment.header() {
                (through, below) = (header.previous, header.first_batch);
            }
        }
    }
    let mut remains = Remains::default();
    batches.into_iter().rev().for_each(|(number, records)| remains.take_batch(number, records));
    for (number, is_void, intact) in unproven.into_iter().rev() {
        if !remains.take_unproven(intact) && is_void {
            found.segments.remove(&number);
            found
                .repairs
                .extend([DiskOp::Remove { file: segment::file_name(number) }, DiskOp::SyncDirectory]);
        }
    }
    Ok(remains)
}

/// The intact batches of a segment, with their numbers. Their checksums need no header of the segment.
fn intact_batches(directory: &dyn Directory, place: Place) -> Result<Vec<(u64, Vec<Record>)>, RestoreError> {
    let name = segment::file_name(place.segment);
    let file = directory::read(directory, &name, 0, u64::MAX)?;
    let (mut batches, mut scratch) = (Vec::new(), Vec::new());
    for offset in (HEADER_BYTES..file.len()).step_by(SECTOR) {
        let header =
            sector::sector(&file, offset).and_then(|first| segment::batch_header(first, place, offset));
        let parsed =
            header.map(|header| segment::parse(&file, file.len() as u64, place, offset, header.number));
        if let Some(Parsed::Batch(header, bytes)) = parsed {
            let records = Layout::Current.records(segment::payload(header, bytes, &mut scratch));
            batches.push((header.number, records.ok_or_else(|| super::unknown_format(&name, "a record"))?));
        }
    }
    Ok(batches)
}

/// What the intact batches say.
#[derive(Default)]
struct Remains {
    /// In the order of their indexes.
    runs: Vec<Run>,
    /// The snapshots that records name, whether or not their files are whole.
    snapshots: Vec<SnapshotMeta>,
    last_batch: u64,
}

/// Consecutive entries that were in the log at one time.
struct Run {
    /// Invariant: not empty.
    entries: Vec<Entry>,
    /// A later batch is lost, which may have replaced some of the entries.
    is_doubtful: bool,
    commit: Index,
}

impl Remains {
    fn take_batch(&mut self, number: u64, records: Vec<Record>) {
        if number != self.last_batch.saturating_add(1) {
            self.doubt();
        }
        self.last_batch = number;
        for record in records {
            match record {
                Record::Truncate { from } => self.truncate(from),
                Record::Append { entries } => entries.into_iter().for_each(|entry| self.append(entry)),
                Record::Install { snapshot, .. } => {
                    self.truncate(Index(snapshot.last.index.0.saturating_add(1)));
                    self.doubt();
                    self.snapshots.push(*snapshot);
                }
                Record::Discard { discard, .. } => self.snapshots.push(discard.snapshot),
                Record::Knowledge { knowledge } => {
                    if let Some(run) = self.runs.last_mut().filter(|run| !run.is_doubtful) {
                        run.commit = knowledge.commit;
                    }
                }
                Record::Seal => {}
            }
        }
    }

    /// Takes the batches of what may be an unfinished copy. Returns whether they add anything.
    fn take_unproven(&mut self, batches: Vec<(u64, Vec<Record>)>) -> bool {
        let (mut adds, last) = (false, self.last_batch);
        for (number, mut records) in batches.into_iter().filter(|(number, _)| *number > last) {
            // In a torn copy of the whole log, an entry that is here would cut off those after it.
            if let [Record::Append { entries }] = &mut records[..] {
                entries.drain(..entries.iter().take_while(|entry| self.has(entry.id())).count());
                if entries.is_empty() {
                    records.clear();
                }
            }
            adds |= !records.is_empty();
            self.take_batch(number, records);
        }
        if !adds {
            self.last_batch = last;
        }
        adds
    }

    fn has(&self, id: LogId) -> bool {
        self.runs.iter().any(|run| run.entries.binary_search_by_key(&id, Entry::id).is_ok())
    }

    fn doubt(&mut self) {
        self.runs.iter_mut().for_each(|run| run.is_doubtful = true);
    }

    fn truncate(&mut self, from: Index) {
        while self.runs.pop_if(|run| run.entries[0].index >= from).is_some() {}
        if let Some(run) = self.runs.last_mut() {
            while run.entries.pop_if(|entry| entry.index >= from).is_some() {}
        }
    }

    fn append(&mut self, entry: Entry) {
        self.truncate(entry.index);
        // Two neighbours of one term are from one leader, so the logs before them are the same (Raft §5.3).
        let follows = |run: &&mut Run| {
            run.entries.last().is_some_and(|last| {
                last.index == entry.index.previous() && (!run.is_doubtful || last.term == entry.term)
            })
        };
        let rises = |run: &&mut Run| run.entries.last().is_some_and(|last| last.term <= entry.term);
        match self.runs.last_mut().filter(follows).filter(rises) {
            Some(run) => {
                run.entries.push(entry);
                run.is_doubtful = false;
            }
            None => self.runs.push(Run { entries: vec![entry], is_doubtful: false, commit: Index(0) }),
        }
    }

    /// The entries that follow a committed one, and through which index they are known to be committed.
    fn after(&self, last: LogId) -> (&[Entry], Index) {
        for run in &self.runs {
            let (before, after) =
                run.entries.split_at(run.entries.partition_point(|entry| entry.index <= last.index));
            let follows = |next: &Entry| next.index.previous() == last.index && next.term >= last.term;
            if after.first().is_some_and(follows) && before.last().is_none_or(|entry| entry.id() == last) {
                return (after, run.commit);
            }
        }
        (&[], Index(0))
    }

    /// The last configuration that is left from before or at this index.
    fn configuration_at(&self, index: Index) -> Option<&Configuration> {
        let logged = self.runs.iter().flat_map(|run| &run.entries).filter_map(|entry| match &entry.payload {
            Payload::Configuration(configuration) => Some((entry.index, &**configuration)),
            Payload::Noop | Payload::Command(_) => None,
        });
        let all = logged
            .chain(self.snapshots.iter().map(|snapshot| (snapshot.last.index, &snapshot.configuration)));
        all.filter(|(at, _)| *at <= index).max_by_key(|(at, _)| *at).map(|(_, configuration)| configuration)
    }
}
