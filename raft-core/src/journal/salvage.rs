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
//! Entries after a hole are left out of the log, because the state to which they apply can't be rebuilt. An ordinary start does not
//! know whether a store covers the hole, so it [sets their segments aside](set_aside) for a forced bootstrap.
//!
//! As in a [migration](super::migration), the log goes into the fresh segment of the recovery. Until that has its header, no file
//! with a part of the log is changed.

mod remains;

use alloc::borrow::ToOwned;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use self::remains::{Remains, intact_batches, read_remains};
use super::found::Found;
use super::hard_state::{self, HardStateRecord, LogMark};
use super::layout::Layout;
use super::record::Record;
use super::replay::Damage;
use super::sector::identity_digest;
use super::segment::{Base, HeaderState};
use super::snapshot::{self, Home, SnapshotPlan};
use super::{Directory, DiskOp, Files, JournalConfig, ReadFailed, directory, identity, migration, perform};
use crate::entry::Entry;
use crate::error::RestoreError;
use crate::heard::Knowledge;
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::{Boot, Index, LogId, Span};
use crate::write::HardState;

/// Lost hard-state records may have had later boots than the newest one that is left.
const SKIPPED_BOOTS: u64 = 1 << 10;

/// An ordinary start reads a longer damaged log into memory only if some intact batch has the entry after the damage. Otherwise it uses the
/// snapshot or the part before the damage, and sets the rest aside.
const START_BYTES_MAX: u64 = 256 << 20;

/// Why a damaged log is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The other members can repair the log, so the start skips what it can't read or prove.
    Start,
    /// Whatever is left out is lost.
    Bootstrap,
}

/// As [`Found::read`]. A lost term or vote is no error, since those of the old epoch count no more.
pub(super) fn read<'a>(
    directory: &'a dyn Directory,
    config: &JournalConfig,
) -> Result<Found<'a>, RestoreError> {
    match Found::read(directory, config.recovered_bytes_max) {
        Err(RestoreError::HardStateLost { .. }) => {}
        result => return result,
    }
    let ops = replace_hard_state(directory)?;
    let mut files = Files::new();
    perform(&mut files, &ops);
    let overlay = Overlay { files, directory };
    let mut found = Found::read(&overlay, config.recovered_bytes_max)?;
    found.repairs.splice(..0, ops);
    Ok(Found { directory, ..found })
}

/// The operations that write both hard-state files anew, with one abstaining record.
fn replace_hard_state(directory: &dyn Directory) -> Result<Vec<DiskOp>, RestoreError> {
    let mut files = Files::new();
    for name in hard_state::FILES.into_iter().chain([identity::IDENTITY]) {
        match super::read_around_bad_sectors(directory, name, 0, hard_state::FILE_BYTES) {
            Ok(bytes) => _ = files.insert(name.to_owned(), bytes.into_owned()),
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
    found: &mut Found<'_>,
    config: &JournalConfig,
    store: Option<LogId>,
) -> Result<(), RestoreError> {
    let remains = read_remains(found, Purpose::Bootstrap)?;
    let start = Start::find(found, &remains, store)?;
    let commit = begin_anew(found, start, &remains, config)?;
    found.reading.log.knowledge = Knowledge { commit, ..Knowledge::default() };
    found
        .damage
        .get_or_insert_with(|| Damage::at(found.hard_state.mark.segment, 0, "it does not fit the store"));
    Ok(())
}

/// The same without a store, and only if that keeps more than a cut at the damage. Returns whether it does.
pub(super) fn keep_more(
    found: &mut Found<'_>,
    config: &JournalConfig,
    purpose: Purpose,
) -> Result<bool, RestoreError> {
    let headers = found.segments.values().filter_map(HeaderState::header);
    let fits = headers.fold(0, |bytes: u64, header| bytes.saturating_add(header.bytes)) <= START_BYTES_MAX;
    // If the damage has taken no entry, the member could take a snapshot on its own, which would remove the segments that are set aside.
    let is_next = |entry: &Entry| entry.index == found.last().index.next();
    let has_next = |number: &u64| has_entry(found, *number, &is_next) == Ok(true);
    let reads_all = fits
        || purpose == Purpose::Bootstrap
        || (found.reading.tail.is_some() && found.segments.keys().any(has_next));
    let remains = if reads_all { read_remains(found, purpose)? } else { Remains::default() };
    let start = Start::find(found, &remains, None)?;
    if is_beyond(remains.end_after(start.last()), found) {
        let knowledge = found.reading.log.knowledge.clone();
        // The entries may be older than that knowledge, and a snapshot that is lost may have replaced some.
        let commit = begin_anew(found, start, &remains, config)?;
        found.reading.log.knowledge = Knowledge { commit, ..knowledge };
        return Ok(true);
    }
    Ok(false)
}

/// A log without damage may still go on in a segment that has no header: the copy of a batch that has never reached the disk in its own place.
pub(super) fn keep_void_end(found: &mut Found<'_>, config: &JournalConfig) -> Result<(), RestoreError> {
    // An interrupted attempt may have left a further void segment.
    let void = found.segments.iter().rev().take_while(|(_, segment)| segment.is_void());
    let goes_on = |number: &u64| has_entry(found, *number, &|entry| is_beyond(entry.id(), found)) == Ok(true);
    let Some(number) = void.map(|(number, _)| *number).find(goes_on) else {
        // No record names these segments, so none of their entries was acknowledged unless the undamaged log has it too.
        return Ok(());
    };
    match keep_more(found, config, Purpose::Bootstrap) {
        Ok(true) => found.damage = Some(Damage::at(number, 0, "the segment has no header")),
        // The log needs no file that can't be read.
        Ok(false) | Err(RestoreError::Unreadable { .. }) => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

/// The superseded segments that a start leaves on the disk, because they may hold entries that its log lacks. If the other members
/// turn out to be lost, a forced bootstrap reads them. The journal removes them when the abstention ends, or with the next snapshot.
pub(super) fn set_aside(found: &Found<'_>) -> Vec<u64> {
    let is_damaged = found.damage.is_some();
    if found.reading.layout != Layout::Current || !(is_damaged || found.hard_state.hard_state.abstaining) {
        return Vec::new();
    }
    let live = &found.reading.live;
    let is_superseded = |number: &u64| match live.last() {
        Some(tail) if number >= tail => is_damaged,
        Some(_) | None => !live.contains(number),
    };
    let has_checkpoint = found.snapshot.as_ref().is_some_and(|(_, snapshot)| snapshot.length == 0);
    let may_add = |number: &u64| {
        // The entries before a checkpoint can rebuild a lost store. An unfinished copy only repeats them.
        let needs_older = has_checkpoint && *number <= found.hard_state.mark.segment;
        let is_missing = |entry: &Entry| {
            is_beyond(entry.id(), found) || (needs_older && entry.index <= found.log.base.index)
        };
        // A sector that is unreadable now may be readable when the bootstrap needs it.
        has_entry(found, *number, &is_missing) != Ok(false)
            || found.directory.read_borrowed(&super::segment::file_name(*number), 0, u64::MAX).is_err()
    };
    let mut superseded: Vec<u64> = found.segments.keys().copied().filter(is_superseded).collect();
    superseded.retain(|number| !found.segments[number].is_void() || may_add(number));
    // They stay together, since one of them may truncate the entries of another.
    if superseded.iter().any(may_add) { superseded } else { Vec::new() }
}

fn has_entry(
    found: &Found<'_>,
    segment: u64,
    is_wanted: &dyn Fn(&Entry) -> bool,
) -> Result<bool, RestoreError> {
    let mut records = intact_batches(found, segment)?.into_iter().flat_map(|(_, records)| records);
    Ok(records.any(|record| matches!(record, Record::Append { entries } if entries.iter().any(is_wanted))))
}

fn is_beyond(entry: LogId, found: &Found<'_>) -> bool {
    entry.index > found.last().index || entry > found.last()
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
    fn find(found: &Found<'_>, remains: &Remains, store: Option<LogId>) -> Result<Start, RestoreError> {
        let whole = whole_snapshots(found)?;
        let mut newest = Start::Empty;
        for (serial, snapshot) in whole.iter().cloned() {
            // A store goes on from its own state, or installs a later one.
            let is_of_use =
                store.is_none_or(|store| snapshot.length > 0 && snapshot.last.index > store.index);
            if is_of_use && newest.last().index <= snapshot.last.index {
                newest = Start::Snapshot(serial, snapshot);
            }
        }
        let named = remains.snapshots.iter().filter(|snapshot| snapshot.length == 0);
        let checkpoint = store.or(named.map(|snapshot| snapshot.last).max_by_key(|last| last.index));
        let newest =
            checkpoint.filter(|last| last.index > newest.last().index).map_or(newest, Start::Checkpoint);
        if store.is_some() || matches!(&newest, Start::Snapshot(_, snapshot) if snapshot.length > 0) {
            return Ok(newest);
        }
        // A checkpoint is useless if its store is lost, so prefer a full snapshot from which the log reaches the same entry.
        let end = remains.end_after(newest.last());
        let full = whole.into_iter().filter(|(_, it)| it.length > 0 && remains.end_after(it.last) == end);
        let full = full.max_by_key(|(_, it)| it.last.index);
        Ok(full.map_or(newest, |(serial, snapshot)| Start::Snapshot(serial, snapshot)))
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
    found: &mut Found<'_>,
    start: Start,
    remains: &Remains,
    config: &JournalConfig,
) -> Result<Index, RestoreError> {
    let last = start.last();
    found.snapshot = match start {
        Start::Empty => None,
        Start::Snapshot(serial, snapshot) => {
            write_again(found, serial, &snapshot)?;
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
    migration::copy_log(found, &entries, Base { file, last, through: last }, config);
    Ok(commit)
}

/// Makes a snapshot durable. Its sync may have failed, and then it is only in a cache that no later sync writes. A record that names its
/// file proves nothing: it may be of an earlier file with that number.
fn write_again(found: &mut Found<'_>, serial: u64, snapshot: &SnapshotMeta) -> Result<(), RestoreError> {
    let (file, length) = (snapshot::file_name(serial), snapshot::file_bytes(snapshot.length));
    if length <= START_BYTES_MAX {
        let bytes = directory::read(found.directory, &file, 0, length)?.into_owned();
        found.repairs.push(DiskOp::Write { file: file.clone(), offset: 0, bytes });
    }
    found.repairs.extend([DiskOp::Sync { file }, DiskOp::SyncDirectory]);
    Ok(())
}

/// Every snapshot holds a committed state, whether or not a record that names it is left.
fn whole_snapshots(found: &Found<'_>) -> Result<Vec<(u64, SnapshotMeta)>, RestoreError> {
    let mut whole = Vec::new();
    for serial in found.names.iter().filter_map(|name| snapshot::parse_name(name)) {
        match snapshot::verify(Home::new(found.identity, serial), found.directory, Layout::Current) {
            Ok(snapshot) => whole.push((serial, snapshot)),
            // A damaged snapshot is left out.
            Err(unread) => drop(unread.into_damage(snapshot::file_name(serial))?),
        }
    }
    Ok(whole)
}

/// Adds the operations to the repairs.
fn write_checkpoint(
    found: &mut Found<'_>,
    last: LogId,
    configuration: &Configuration,
) -> Result<(u64, SnapshotMeta), RestoreError> {
    let serials = found.names.iter().filter_map(|name| snapshot::parse_name(name));
    let serial = serials.fold(found.reading.log.highest_named(), u64::max) + 1;
    let mut plan = |op| -> Result<(), !> {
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
