//! Reads the content of a data directory, for recovery and for tools and oracles. Changes nothing.

use alloc::borrow::{Cow, ToOwned};
use alloc::string::String;
use alloc::vec::Vec;

use super::hard_state::{self, HardStateRecord};
use super::layout::Layout;
use super::log_builder::Built;
use super::record::Record;
use super::replay::{self, Damage, Reading, Segments};
use super::sector::{SECTOR, identity_digest};
use super::snapshot::{self, Home};
use super::{Directory, DiskOp, Files, View, directory, identity, migration, segment};
use crate::collections::inserted;
use crate::entry::Payload;
use crate::error::RestoreError;
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::{LogId, Member, Span};
use crate::write::Identity;

/// An empty file that exists while a recovery repairs a copy of a record in place. If the sync of that repair fails, the copy looks intact
/// as long as the page cache has it. So a recovery that finds this file writes all copies again. The file needs no sync, because a power
/// loss empties the cache too.
pub(super) const UNFINISHED_REPAIR: &str = "unfinished-repair";

/// The content of a data directory.
pub(super) struct Found<'a> {
    pub(super) directory: &'a dyn Directory,
    /// The names of all files.
    pub(super) names: Vec<String>,
    pub(super) identity: Identity,
    pub(super) founding: Configuration,
    /// The newest hard-state record, as it is on disk.
    pub(super) hard_state: HardStateRecord,
    pub(super) grant: Span,
    pub(super) segments: Segments,
    pub(super) reading: Reading,
    /// The log that can be built from what was read; empty if its beginning is lost.
    pub(super) log: Built,
    /// The current snapshot: the number in its file's name, and its metadata.
    pub(super) snapshot: Option<(u64, SnapshotMeta)>,
    /// The first loss of something that was durable.
    pub(super) damage: Option<Damage>,
    /// The log has parts from behind that damage.
    pub(super) is_salvaged: bool,
    /// Superseded segments that stay on the disk: see [`set_aside`](super::salvage::set_aside).
    pub(super) set_aside: Vec<u64>,
    /// The operations that come before all others: they repair damaged copies of identity, founding set and
    /// hard state, or belong to a migration.
    pub(super) repairs: Vec<DiskOp>,
    /// How many copies of identity and founding set were damaged.
    pub(super) copies_damaged: u64,
    pub(super) hard_state_copies_damaged: u64,
}

impl<'a> Found<'a> {
    /// Reads a directory, with no more than one segment in memory at a time. Of the log's entries, the newest `entry_bytes_max`
    /// bytes are kept.
    ///
    /// # Errors
    /// Damage that neither a repair nor another member can cure. Damage to the log or to its snapshot is no error: see
    /// [`Found::damage`].
    pub(super) fn read(directory: &'a dyn Directory, entry_bytes_max: u64) -> Result<Self, RestoreError> {
        match Found::read_as(Layout::Current, directory, entry_bytes_max) {
            // Both layouts have the version number 1, so only their content tells them apart.
            Err(unknown @ RestoreError::Unsupported { .. }) => {
                Found::read_as(Layout::Early, directory, entry_bytes_max)
                    .map_err(|error| if is_of_founding(&unknown) { error } else { unknown })
            }
            result => result,
        }
    }

    fn read_as(
        layout: Layout,
        directory: &'a dyn Directory,
        entry_bytes_max: u64,
    ) -> Result<Self, RestoreError> {
        let names =
            directory.names().map_err(|failed| directory::unreadable("the data directory", &failed))?;
        let (mut small, hard_states) = read_small(directory, &names)?;
        let resumed = migration::resume(&mut small)?;
        let mut files = directory::view(&small);
        for (name, bytes) in &hard_states {
            files.insert(name, bytes);
        }
        let mut repairs = Vec::new();

        let record = identity::read_identity(&files, &mut repairs)?;
        let founding = identity::read_founding(&files, &record, layout, &mut repairs)?;
        let copies_damaged = repairs.iter().filter(|op| matches!(op, DiskOp::Write { .. })).count() as u64;
        let identity = record.identity;
        let both = hard_state::read(&files, identity_digest(identity))?;
        hard_state::repair_ops(&files, &both, &mut repairs);
        if files.contains_key(UNFINISHED_REPAIR) {
            write_copies_again(&files, &mut repairs);
        }
        repairs.splice(..0, resumed);

        let segments = replay::segments(directory, &names, identity)?;
        let mut reading = replay::read(directory, &segments, both.newest.mark, entry_bytes_max, layout)?;
        let (log, snapshot, hole) = build_log(directory, &mut reading, identity)?;
        if log.is_overtaken || hole.is_some() {
            // The log begins anew, after the snapshot or at index 1: no segment holds a part of it.
            reading.live.clear();
            reading.tail = None;
        }
        Ok(Found {
            directory,
            names,
            identity,
            founding,
            hard_state: both.newest,
            grant: both.grant,
            segments,
            damage: reading.damage.take().or(hole),
            is_salvaged: false,
            set_aside: Vec::new(),
            reading,
            log,
            snapshot,
            repairs,
            copies_damaged,
            hard_state_copies_damaged: both.damaged.len() as u64,
        })
    }

    /// The last entry that the log or its snapshot covers.
    pub(super) fn last(&self) -> LogId {
        let covered = self.snapshot.as_ref().map_or(LogId::default(), |(_, snapshot)| snapshot.last);
        if self.log.last.index >= covered.index { self.log.last } else { covered }
    }
}

/// Adds the operations that write identity, founding configuration and hard state once more, as they are after `repairs`. A file may hold
/// two copies, so its first half is synced before the second half is touched.
fn write_copies_again(files: &View<'_>, repairs: &mut Vec<DiskOp>) {
    let names = [identity::IDENTITY, identity::FOUNDING].into_iter().chain(hard_state::FILES);
    let mut repaired: Files =
        inserted(names.filter_map(|name| Some((name.to_owned(), files.get(name)?.to_vec()))));
    directory::perform(&mut repaired, repairs);
    for (file, bytes) in repaired {
        let half = bytes.len() / (2 * SECTOR) * SECTOR;
        for at in [0, half].into_iter().filter(|_| half > 0) {
            let bytes = bytes[at..at + half].to_vec();
            repairs.push(DiskOp::Write { file: file.clone(), offset: at as u64, bytes });
            repairs.push(DiskOp::Sync { file: file.clone() });
        }
    }
}

fn is_of_founding(error: &RestoreError) -> bool {
    matches!(error, RestoreError::Unsupported { file, .. } if file == identity::FOUNDING)
}

/// The files of the hard state, by their names. No migration changes them, so they need no copy.
type HardStates<'a> = Vec<(&'a str, Cow<'a, [u8]>)>;

/// Reads the files that are neither segments nor snapshots. Of segments, only the names are kept.
fn read_small<'a>(
    directory: &'a dyn Directory,
    names: &'a [String],
) -> Result<(Files, HardStates<'a>), RestoreError> {
    const SMALL_BYTES_MAX: u64 = 1 << 20;
    let (mut files, mut hard_states) = (Files::new(), Vec::new());
    for name in names.iter().filter(|name| !name.starts_with(snapshot::PREFIX)) {
        let is_segment = name.starts_with(segment::PREFIX);
        let bytes =
            if is_segment { Cow::default() } else { directory::read(directory, name, 0, SMALL_BYTES_MAX)? };
        if hard_state::FILES.contains(&name.as_str()) {
            hard_states.push((name.as_str(), bytes));
        } else {
            files.insert(name.clone(), bytes.into_owned());
        }
    }
    Ok((files, hard_states))
}

/// A log, the snapshot before it with the number in its file's name, and the damage because of which the log is empty.
type LogAndSnapshot = (Built, Option<(u64, SnapshotMeta)>, Option<Damage>);

/// Reads the snapshot that the log follows, and builds the log. Without that snapshot, no entry of the log can be used.
fn build_log(
    directory: &dyn Directory,
    reading: &mut Reading,
    identity: Identity,
) -> Result<LogAndSnapshot, RestoreError> {
    let snapshot = match read_current(directory, reading, identity)? {
        Ok(snapshot) => snapshot,
        Err(damage) => return Ok((Built::default(), None, Some(damage))),
    };
    let segment::Base { file, last, through } = reading.log.base();
    let is_covered = through.index <= last.index && (file > 0 || [last, through] == [LogId::default(); 2]);
    let what = match reading.log.take_log() {
        None => "entries are missing between what the snapshot covers and the first segment",
        Some(_) if !is_covered => "the log has discarded entries that no snapshot covers",
        Some(built) if !built.has_rising_terms() => "an entry has a lower term than the one before it",
        Some(built) => return Ok((built, snapshot, None)),
    };
    let first = reading.live.first().copied().unwrap_or(0);
    Ok((Built::default(), None, Some(Damage::at(first, 0, what))))
}

/// The snapshot that the log names, checked whole; none if it names none.
fn read_current(
    directory: &dyn Directory,
    reading: &Reading,
    identity: Identity,
) -> Result<Result<Option<(u64, SnapshotMeta)>, Damage>, RestoreError> {
    let serial = reading.log.base().file;
    if serial == 0 {
        return Ok(Ok(None));
    }
    let file = snapshot::file_name(serial);
    Ok(match snapshot::verify(Home::new(identity, serial), directory, reading.layout) {
        Ok(snapshot) if reading.log.agrees_with(&snapshot) => Ok(Some((serial, snapshot))),
        Ok(snapshot) => {
            let what =
                alloc::format!("it is a snapshot of {}, not the one that the log names", snapshot.last);
            Err(Damage { file, offset: 0, what })
        }
        Err(unread) => Err(unread.into_damage(file)?),
    })
}

/// Whether another member votes too, by the newest intact batch that tells, even if the log ends before it.
pub(super) fn has_other_voters(found: &Found<'_>) -> Option<bool> {
    let Found { directory, segments, identity, reading, .. } = found;
    let mut newest: Option<(u64, bool)> = None;
    let mut scratch = Vec::new();
    for (number, segment) in segments {
        let Some(header) = segment.header() else { continue };
        let Ok(file) = directory::read(*directory, &segment::file_name(*number), 0, header.bytes) else {
            continue;
        };
        for (batch, bytes) in segment::scan(&file, header.bytes, header.place()) {
            let records =
                reading.layout.records(segment::payload(batch, bytes, &mut scratch)).unwrap_or_default();
            let told = records.iter().rev().find_map(|record| tells_of_others(record, identity.member));
            if let Some(told) = told
                && newest.is_none_or(|(number, _)| number <= batch.number)
            {
                newest = Some((batch.number, told));
            }
        }
    }
    newest.map(|(_, told)| told)
}

fn tells_of_others(record: &Record, me: Member) -> Option<bool> {
    let has_others = |configuration: &Configuration| !configuration.is_quorum(|member| member == me);
    match record {
        Record::Append { entries } => entries.iter().rev().find_map(|entry| match &entry.payload {
            Payload::Configuration(configuration) => Some(has_others(configuration)),
            Payload::Noop | Payload::Command(_) => None,
        }),
        Record::Install { snapshot, .. } => Some(has_others(&snapshot.configuration)),
        Record::Discard { discard, .. } => Some(has_others(&discard.snapshot.configuration)),
        Record::Knowledge { knowledge } => Some(knowledge.has_other_voters),
        Record::Truncate { .. } | Record::Seal => None,
    }
}
