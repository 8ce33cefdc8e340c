//! Migrates a directory of [early version 1](Layout::Early), as a part of its recovery.
//!
//! # How it survives its own crash
//! 1. The snapshot is copied to a new file with a new head. Nothing names that file yet.
//! 2. The whole log goes into the fresh segment that every recovery makes. Its header names the new snapshot
//!    and continues no other segment, so from here on only the new files count. It has nothing but entries,
//!    which are the same in both layouts.
//! 3. Recovery writes its hard state, and removes the old segments and the old snapshot.
//! 4. `identity` and `founding` keep their names. So their content is first made durable in `migration`.
//! 5. Both are replaced, and `migration` is removed.
//!
//! Before step 4 the directory is still an early one, and the next recovery begins again. After it, the next
//! recovery finds `migration` and repeats step 5.
//!
//! # The formats
//! Release b2acc02 wrote the version number 1 with another layout, which recovery tries if it cannot read the current one. A configuration
//! ends after its addresses: in `founding`, in the first block of a snapshot, and in the records Install and Discard. Its epoch and its
//! feature level are read as 0. The file `members` of raft-net has no ` feature-level N`, and no file has a `.copy`; raft-net replaces
//! `members` after the steps above.
//!
//! The file `migration` has `RAFTmigr`, the version 1 as a `u32`, the identity and the initial configuration in postcard, and zeros. The last
//! 8 bytes of its last sector are the XXH3-64 of all earlier bytes.

use alloc::borrow::ToOwned;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use core::cell::RefCell;
use core::mem;

use xxhash_rust::xxh3::xxh3_64;

use super::found::Found;
use super::identity::{self, write_new};
use super::index::Sample;
use super::layout::Layout;
use super::log_builder::LogBuilder;
use super::record::{self, Record};
use super::replay::Tail;
use super::sector::{SECTOR, identity_digest};
use super::segment::{self, Base, HEADER_BYTES, HeaderState, Place, SegmentHeader};
use super::snapshot::{self, Home, RestorePlan, SnapshotPlan};
use super::{DiskOp, Files, JournalConfig, perform};
use crate::entry::{Entry, Payload};
use crate::error::RestoreError;
use crate::membership::Configuration;
use crate::snapshot::{Sink, Source as _};
use crate::write::Identity;

/// Rewrites a command of an early log whose meaning has changed since, or returns `None` to keep it. It must keep its
/// own results, because a migration that was interrupted runs again.
pub type Translate = fn(&[u8]) -> Option<Vec<u8>>;

/// The file that holds identity and founding configuration while their own files are replaced.
const MIGRATION: &str = "migration";
/// Its first bytes: magic and version.
const OPENING: &[u8; 12] = b"RAFTmigr\x01\0\0\0";
/// Bytes of entries in a batch of the new segment. A longer entry has a batch of its own.
const BATCH_BYTES: u64 = 64 << 10;

/// Plans steps 1 and 2: returns what recovery would find if the new files were there, with the operations
/// that write the snapshot among its repairs. A directory of the current layout stays as it is.
///
/// The snapshot and the whole log are in memory then, since operations carry their bytes.
pub(super) fn begin<'a>(
    found: Found<'a>,
    config: &JournalConfig,
    translate: Option<Translate>,
) -> Result<Found<'a>, RestoreError> {
    // Only records of snapshots differ. So a log without a snapshot, which may be of any length, can stay.
    if found.reading.layout == Layout::Current || (found.snapshot.is_none() && translate.is_none()) {
        return Ok(found);
    }
    let directory = found.directory;
    drop(found);
    let mut found = Found::read(directory, u64::MAX)?;
    remove_leftovers(&mut found);
    let base = copy_snapshot(&mut found)?;
    let mut entries = mem::take(&mut found.log.entries);
    for entry in &mut entries {
        if let Payload::Command(command) = &mut entry.payload
            && let Some(translated) = translate.and_then(|translate| translate(command))
        {
            *command = translated.into();
        }
    }
    copy_log(&mut found, &entries, base, config);
    Ok(found)
}

/// Removes the copies of attempts that failed, as on a full disk: each further attempt would add its own.
///
/// Older files stay. After a failed sync, the disk may still need those that the cache no longer names.
fn remove_leftovers(found: &mut Found<'_>) {
    if found.damage.is_some() {
        return;
    }
    let current = found.reading.log.base().file;
    let is_void = |number| found.segments.get(&number).is_some_and(HeaderState::is_void);
    let is_leftover = |name: &String| {
        snapshot::parse_name(name).is_some_and(|serial| serial > current)
            || segment::parse_name(name).is_some_and(is_void)
    };
    let (leftovers, others): (Vec<String>, _) =
        mem::take(&mut found.names).into_iter().partition(is_leftover);
    found.names = others;
    found.segments.retain(|_, file| !file.is_void());
    if !leftovers.is_empty() {
        found.repairs.extend(leftovers.into_iter().map(|file| DiskOp::Remove { file }));
        found.repairs.push(DiskOp::SyncDirectory);
    }
}

/// Step 1. Returns where the new log begins.
fn copy_snapshot(found: &mut Found<'_>) -> Result<Base, RestoreError> {
    let Some((old, meta)) = found.snapshot.take() else { return Ok(Base::default()) };
    let serials = found.names.iter().filter_map(|name| snapshot::parse_name(name));
    let new = serials.max().unwrap_or(old) + 1;
    let plan = RestorePlan { home: Home::new(found.identity, old), snapshot: meta.clone() };
    let failure = RefCell::new(None);
    let content = |out: &mut dyn Sink| {
        let mut read = |file: &str, offset, bytes| found.directory.read(file, offset, bytes);
        let (mut source, mut buffer) = (plan.open(&mut read), vec![0; 64 << 10]);
        let copied = loop {
            match source.read(&mut buffer) {
                Ok(0) => break source.finish(),
                Ok(bytes) => out.write(&buffer[..bytes]),
                Err(error) => break Err(error),
            }
        };
        if let Err(error) = copied {
            failure.replace(Some(error.what));
        }
    };
    let mut plan_op = |op| -> Result<(), !> {
        found.repairs.push(op);
        Ok(())
    };
    let written =
        SnapshotPlan::new(found.identity, new).write(meta.last, &meta.configuration, &content, &mut plan_op);
    let file = snapshot::file_name(old);
    if let Some(what) = failure.take() {
        return Err(RestoreError::Unreadable { file, what });
    }
    written.map_err(|error| RestoreError::Unsupported { file, what: error.to_string() })?;
    let base = Base { file: new, last: meta.last, through: found.log.base };
    found.snapshot = Some((new, meta));
    Ok(base)
}

/// Step 2: the log becomes one segment, which recovery copies as it would the last one.
pub(super) fn copy_log(found: &mut Found<'_>, entries: &[Entry], base: Base, config: &JournalConfig) {
    let Found { identity, hard_state, reading, .. } = found;
    let before = reading.last_batch.max(reading.synced_to).max(hard_state.mark.synced_to);
    // No file has the number 0.
    let place = Place { identity_digest: identity_digest(*identity), segment: 0 };
    let mut log = LogBuilder::new(base.through.index, config.recovered_bytes_max);
    log.note_base(base);
    let (mut batches, mut number, mut rest) = (Vec::new(), before, entries);
    while let Some(first) = rest.first() {
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            bytes += entry.size();
            bytes <= BATCH_BYTES.min(config.batch_bytes_max)
        };
        let (batch, after) = rest.split_at(rest.iter().take_while(fits).count().max(1));
        let (offset, mut payload) = (HEADER_BYTES + batches.len(), Vec::new());
        record::encode_append(batch, &mut payload);
        batches.extend(segment::encode_batch(place, offset, number + 1, number, &payload));
        number += 1;
        let at = Sample { first: first.index, segment: place.segment, offset: offset as u64, batch: number };
        log.apply(vec![Record::Append { entries: batch.to_vec() }], at);
        rest = after;
    }
    let header = SegmentHeader {
        identity: *identity,
        number: place.segment,
        previous: 0,
        first_batch: before + 1,
        synced_to: number,
        bytes: 0,
        first_index: base.through.index.next(),
        base,
    };
    (reading.last_batch, reading.synced_to) = (number, number);
    reading.live = vec![place.segment];
    reading.tail = Some(Tail { header, batches });
    found.log = log.take_log().expect("the entries follow the base");
    reading.log = log;
}

/// Adds steps 4 and 5 to the operations of a recovery.
pub(super) fn finish(found: &Found<'_>, mut ops: Vec<DiskOp>) -> Vec<DiskOp> {
    // Without a founding configuration, the identity is the same in both layouts.
    if found.reading.layout == Layout::Current || found.founding == Configuration::default() {
        return ops;
    }
    write_new(MIGRATION, encode(found.identity, &found.founding), &mut ops);
    ops.push(DiskOp::SyncDirectory);
    ops.extend(replace_identity(found.identity, &found.founding));
    ops
}

/// If a migration was interrupted after step 4: returns the operations that end it, and changes the small
/// files in memory as these do.
///
/// # Errors
/// A later version began the migration.
pub(super) fn resume(small: &mut Files) -> Result<Vec<DiskOp>, RestoreError> {
    let Some(bytes) = small.get(MIGRATION).cloned() else { return Ok(Vec::new()) };
    // One that is torn was never relied on, and step 4 replaces it.
    let Some(content) = intact(&bytes) else { return Ok(Vec::new()) };
    let decoded = content.strip_prefix(OPENING).and_then(|rest| postcard::from_bytes(rest).ok());
    let Some((identity, founding)) = decoded else {
        return Err(super::unknown_format(MIGRATION, "its format"));
    };
    // After a failed sync it may be in the cache alone, until it is written again.
    let file = MIGRATION.to_owned();
    let mut ops = vec![
        DiskOp::Write { file: file.clone(), offset: 0, bytes },
        DiskOp::Sync { file },
        DiskOp::SyncDirectory,
    ];
    ops.extend(replace_identity(identity, &founding));
    perform(small, &ops);
    Ok(ops)
}

/// Step 5.
fn replace_identity(identity: Identity, founding: &Configuration) -> Vec<DiskOp> {
    let mut ops = Vec::new();
    identity::write_identity(identity, founding, &mut ops);
    ops.extend([DiskOp::Remove { file: MIGRATION.to_owned() }, DiskOp::SyncDirectory]);
    ops
}

/// The file `migration`: opening, identity and configuration in postcard, zeros, and the XXH3-64 of all that.
fn encode(identity: Identity, founding: &Configuration) -> Vec<u8> {
    let mut bytes = OPENING.to_vec();
    crate::encode::append(&(identity, founding), &mut bytes)
        .expect("a vector grows, and the types have only shapes that postcard knows");
    bytes.resize((bytes.len() + 8).next_multiple_of(SECTOR) - 8, 0);
    let checksum = xxh3_64(&bytes);
    bytes.extend(checksum.to_le_bytes());
    bytes
}

/// All but the checksum, if that is right.
fn intact(bytes: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = bytes.split_last_chunk()?;
    (xxh3_64(content) == u64::from_le_bytes(*checksum)).then_some(content)
}
