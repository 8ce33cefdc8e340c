//! Reads the files of a running journal again, a piece at a time, and checks what is durable in them.
//!
//! ```text
//! a round:  the current snapshot -> the oldest segment -> ... -> the segment that was the last one when the round began
//! ```

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::bad_sectors::read_around;
use super::directory::{self, ReadBytes};
use super::index::{ReadAhead, intact_batch};
use super::layout::Layout;
use super::sector::{SECTOR, identity_digest};
use super::segment::{self, HEADER_BYTES, HeaderState, Place};
use super::snapshot::{self, Home, Unread};
use super::{DiskOp, Files, hard_state, identity};
use crate::error::RestoreError;

/// A job ends with the first batch or block that reaches so many bytes.
const PIECE_BYTES: u64 = 256 << 10;

/// A file of the log, in the order of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum LogFile {
    /// The snapshot with this serial number.
    Snapshot(u64),
    /// The segment with this number.
    Segment(u64),
}

/// Where a round goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub(super) file: LogFile,
    pub(super) offset: u64,
    /// In a segment, the batch at that offset.
    pub(super) batch: u64,
    /// The round ends with this segment.
    pub(super) last_segment: u64,
}

/// A job that verifies one part of a file, on any thread. Pass the result to
/// [`Scrubber::finish`](crate::replica::Scrubber::finish).
#[derive(Clone, Debug)]
#[must_use]
pub struct ScrubJob {
    pub(super) identity_digest: u64,
    pub(super) at: Cursor,
    /// The length of a snapshot's file; or the batch after the last durable one of a segment.
    pub(super) end: u64,
    /// The next batch goes right after these, and none is under way.
    pub(super) is_open: bool,
}

/// The result of a [`ScrubJob`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Scrubbed {
    pub(crate) next: Cursor,
    pub(crate) damage: Option<DamagedFile>,
    bytes: u64,
}

/// A file that can't be read, or is not what was written. Give it to [`Replica::repair`](crate::replica::Replica::repair).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedFile {
    pub(crate) file: LogFile,
    offset: u64,
    what: String,
    /// The damage is where this batch will be written.
    pub(super) before_batch: Option<u64>,
}

impl ScrubJob {
    /// Reads and verifies the part of the file. `read` returns bytes of a file in the data directory. It should bypass
    /// the operating system's page cache, which would hide damage on the disk.
    pub fn run(&self, read: &mut ReadBytes<'_>) -> Scrubbed {
        let mut next = self.at;
        let checked = match self.at.file {
            LogFile::Snapshot(serial) => self.check_snapshot(serial, &mut next, read),
            LogFile::Segment(number) => self.check_segment(number, &mut next, read),
        };
        let (file, bytes) = (self.at.file, next.offset - self.at.offset);
        let damage = checked.as_ref().err().map(|unread| {
            let (offset, what) = match unread {
                Unread::Damaged(offset, what) => (*offset, what.clone()),
                Unread::Missing => (0, "the file is missing".into()),
                Unread::Refused(what) | Unread::Unknown(what) => (next.offset, what.clone()),
            };
            DamagedFile {
                file,
                offset,
                what,
                before_batch: (next.batch == self.end && self.is_open).then_some(self.end),
            }
        });
        if checked != Ok(false) {
            let after = if let LogFile::Segment(number) = file { number } else { 0 };
            (next.file, next.offset) = (LogFile::Segment(after + 1), 0);
        }
        Scrubbed { next, damage, bytes: if checked.is_ok() { bytes } else { PIECE_BYTES } }
    }

    /// This and the next method return whether the file has ended.
    fn check_snapshot(&self, serial: u64, at: &mut Cursor, read: &mut ReadBytes<'_>) -> Result<bool, Unread> {
        let bytes = PIECE_BYTES.min(self.end - at.offset);
        snapshot::check_blocks(
            Home { identity_digest: self.identity_digest, serial },
            at.offset,
            bytes,
            read,
        )?;
        at.offset += bytes;
        Ok(at.offset == self.end)
    }

    fn check_segment(&self, number: u64, at: &mut Cursor, read: &mut ReadBytes<'_>) -> Result<bool, Unread> {
        let mut ahead = ReadAhead::new(read);
        if at.offset == 0 {
            match segment::read_header(ahead.at_least(number, 0, HEADER_BYTES as u64)?) {
                HeaderState::Valid { header, bad_copy: None } if header.number == number => {
                    let last = header.bytes.saturating_sub(SECTOR as u64);
                    if ahead.at_least(number, last, SECTOR as u64)?.len() < SECTOR {
                        return Err(Unread::Damaged(last, "the file is cut short".into()));
                    }
                }
                HeaderState::Valid { .. }
                | HeaderState::Void
                | HeaderState::Damaged
                | HeaderState::Unsupported(_) => {
                    return Err(Unread::Damaged(0, "its header is not what was written".into()));
                }
            }
            at.offset = HEADER_BYTES as u64;
        }
        let place = Place { identity_digest: self.identity_digest, segment: number };
        while at.batch < self.end && at.offset - self.at.offset < PIECE_BYTES {
            let lost = || Unread::Damaged(at.offset, "a batch was synced, and is not there".into());
            let (_, bytes) = intact_batch(place, at.offset, at.batch, &mut ahead)?.ok_or_else(lost)?;
            (at.offset, at.batch) = (at.offset + bytes.len() as u64, at.batch + 1);
        }
        // A start would take anything but zeros for the remains of a batch.
        if self.is_open && at.batch == self.end {
            intact_batch(place, at.offset, at.batch, &mut ahead)?;
        }
        Ok(at.batch >= self.end)
    }
}

/// Checks the records of which a directory has two copies: the identity, the initial configuration and the hard state.
/// Returns the operations that replace each damaged copy by the other one.
///
/// Call it once in each round of the [`Scrubber`](crate::replica::Scrubber), and perform the operations before the next
/// batch. No batch may be in progress. `read` should bypass the page cache, as for [`ScrubJob::run`].
///
/// # Errors
/// A file can't be read at all, or both copies of a record are damaged, so that the node would not start again.
pub fn repair_copies(read: &mut ReadBytes<'_>) -> Result<Vec<DiskOp>, RestoreError> {
    let (mut files, mut ops) = (Files::new(), Vec::new());
    for name in [identity::IDENTITY, identity::FOUNDING].into_iter().chain(hard_state::FILES) {
        let content =
            read_around(0, PIECE_BYTES, &mut |offset, bytes| read(name, offset, bytes).map(Cow::Owned));
        files.insert(
            name.into(),
            content.map_err(|failed| directory::unreadable(name, &failed))?.into_owned(),
        );
    }
    let files = directory::view(&files);
    let record = identity::read_identity(&files, &mut ops)?;
    identity::read_founding(&files, &record, Layout::Current, &mut ops)?;
    hard_state::repair_ops(&files, &hard_state::read(&files, identity_digest(record.identity))?, &mut ops);
    Ok(ops)
}

impl Scrubbed {
    /// About how many bytes were checked.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl DamagedFile {
    /// Its name in the data directory.
    #[must_use]
    pub fn name(&self) -> String {
        match self.file {
            LogFile::Snapshot(serial) => snapshot::file_name(serial),
            LogFile::Segment(number) => segment::file_name(number),
        }
    }
}

impl fmt::Display for DamagedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {}: {}", self.name(), self.offset, self.what)
    }
}
