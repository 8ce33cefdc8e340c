//! Reads a snapshot's file: a part of it, or all of it, or to check it.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use xxhash_rust::xxh3::Xxh3;

use super::{BLOCK, BLOCKS_AT_ONCE, BODY, Home, file_name};
use crate::error::RestoreError;
use crate::journal::layout::Layout;
use crate::journal::read_around_bad_sectors;
use crate::journal::replay::Damage;
use crate::journal::{Directory, ReadBytes, ReadFailed, unknown_format};
use crate::snapshot::{SnapshotMeta, Source, SourceError};

/// Why content could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::journal) enum Unread {
    /// There is no such file.
    Missing,
    /// The file is damaged: where, and how.
    Damaged(u64, String),
    /// The disk refused to read, with this message. The error may pass, and the content may be intact.
    Refused(String),
    /// The head is intact, and this version does not know the part that is named.
    Unknown(String),
}

impl Unread {
    /// The damage of a snapshot's file, or else the error that ends a start.
    pub(in crate::journal) fn into_damage(self, file: String) -> Result<Damage, RestoreError> {
        match self {
            Unread::Missing => Ok(Damage { file, offset: 0, what: "the file is missing".into() }),
            Unread::Damaged(offset, what) => Ok(Damage { file, offset, what }),
            Unread::Unknown(what) => Err(unknown_format(&file, &what)),
            // The disk may be able to read the file another time, so it does not count as damaged.
            Unread::Refused(what) => Err(RestoreError::Unreadable { file, what }),
        }
    }
}

/// Reads `length` bytes of content from `offset` on. The snapshot must have as many.
pub(in crate::journal) fn read_content(
    home: Home,
    offset: u64,
    length: u64,
    read: &mut ReadBytes<'_>,
) -> Result<Vec<u8>, Unread> {
    let mut content = Vec::with_capacity(length as usize);
    let read = |start, bytes| read(&file_name(home.serial), start, bytes).map(Cow::Owned);
    visit_content(home, offset, length, read, |part| content.extend_from_slice(part))?;
    Ok(content)
}

/// Shows the same bytes to `take`, in parts. `read` gets an offset in the file, and a length.
fn visit_content<'a>(
    home: Home,
    offset: u64,
    length: u64,
    read: impl FnOnce(u64, u64) -> Result<Cow<'a, [u8]>, ReadFailed>,
    mut take: impl FnMut(&[u8]),
) -> Result<(), Unread> {
    if length == 0 {
        return Ok(());
    }
    let first = offset / BODY as u64;
    let last = (offset + length - 1) / BODY as u64;
    let bytes = read((1 + first) * BLOCK as u64, (last - first + 1) * BLOCK as u64).map_err(unread)?;
    for block in first..=last {
        let at = (block - first) as usize * BLOCK;
        let body = bytes.get(at..at + BLOCK).and_then(|bytes| home.open(1 + block, bytes));
        let damaged = || Unread::Damaged((1 + block) * BLOCK as u64, NOT_WRITTEN.to_string());
        let place = |offset: u64| offset.saturating_sub(block * BODY as u64).min(BODY as u64) as usize;
        take(&body.ok_or_else(damaged)?[place(offset)..place(offset + length)]);
    }
    Ok(())
}

/// Checks the whole blocks in a part of the file.
pub(in crate::journal) fn check_blocks(
    home: Home,
    offset: u64,
    length: u64,
    read: &mut ReadBytes<'_>,
) -> Result<(), Unread> {
    let bytes = read(&file_name(home.serial), offset, length).map_err(unread)?;
    let mut blocks = bytes.chunks(BLOCK);
    let is_damaged = |at: &u64| blocks.next().and_then(|block| home.open(at / BLOCK as u64, block)).is_none();
    let damaged = (offset..offset + length).step_by(BLOCK).find(is_damaged);
    damaged.map_or(Ok(()), |at| Err(Unread::Damaged(at, NOT_WRITTEN.to_string())))
}

fn unread(failed: ReadFailed) -> Unread {
    match failed {
        ReadFailed::Missing => Unread::Missing,
        ReadFailed::Failed(what) => Unread::Refused(what),
    }
}

pub(super) const NOT_WRITTEN: &str = "a block of the snapshot is not what was written";

/// Reads a whole file, a few blocks at a time, and checks its digest.
pub(in crate::journal) fn verify(
    home: Home,
    directory: &dyn Directory,
    layout: Layout,
) -> Result<SnapshotMeta, Unread> {
    let head =
        read_around_bad_sectors(directory, &file_name(home.serial), 0, BLOCK as u64).map_err(unread)?;
    let (snapshot, _) = home.read_head(&head, layout)?;
    if digest_through(home, directory, snapshot.length)?.digest() == snapshot.digest {
        Ok(snapshot)
    } else {
        Err(Unread::Damaged(0, "the content is not what its digest says".to_string()))
    }
}

/// The digest of the content before `end`.
pub(super) fn digest_through(home: Home, directory: &dyn Directory, end: u64) -> Result<Xxh3, Unread> {
    let file = file_name(home.serial);
    let read = |offset, bytes| read_around_bad_sectors(directory, &file, offset, bytes);
    let mut digest = Xxh3::new();
    let mut offset = 0;
    while offset < end {
        let length = (end - offset).min((BLOCKS_AT_ONCE * BODY) as u64);
        visit_content(home, offset, length, read, |part| digest.update(part))?;
        offset += length;
    }
    Ok(digest)
}

/// A plan to read the current snapshot back. It can run on any thread.
#[derive(Clone, Debug)]
pub struct RestorePlan {
    pub(in crate::journal) home: Home,
    pub(in crate::journal) snapshot: SnapshotMeta,
}

impl RestorePlan {
    /// The snapshot that this plan reads.
    #[must_use]
    pub fn snapshot(&self) -> &SnapshotMeta {
        &self.snapshot
    }

    /// Begins to read. `read` returns bytes of a file of the data directory, as [`ReadBytes`] describes.
    pub fn open<'a>(&self, read: &'a mut ReadBytes<'a>) -> SnapshotSource<'a> {
        SnapshotSource {
            plan: self.clone(),
            read,
            next: 0,
            digest: Xxh3::new(),
            buffer: Vec::new(),
            taken: 0,
        }
    }
}

/// A snapshot's content, checked as it is read.
pub struct SnapshotSource<'a> {
    plan: RestorePlan,
    read: &'a mut ReadBytes<'a>,
    /// The content before this offset was read into the buffer.
    next: u64,
    digest: Xxh3,
    buffer: Vec<u8>,
    taken: usize,
}

impl SnapshotSource<'_> {
    fn fill(&mut self) -> Result<(), SourceError> {
        let length = (self.plan.snapshot.length - self.next).min((BLOCKS_AT_ONCE * BODY) as u64);
        let content = read_content(self.plan.home, self.next, length, self.read);
        self.buffer = content.map_err(|unread| {
            let file = file_name(self.plan.home.serial);
            let what = match unread {
                Unread::Missing => format!("{file} is missing"),
                Unread::Damaged(at, what) => format!("{file} at byte {at}: {what}"),
                Unread::Refused(what) | Unread::Unknown(what) => format!("{file} can't be read: {what}"),
            };
            SourceError { what }
        })?;
        self.digest.update(&self.buffer);
        self.taken = 0;
        self.next += length;
        // A reader that acts on the last bytes has the whole content checked.
        if self.next == self.plan.snapshot.length { self.check() } else { Ok(()) }
    }

    /// Reads the rest, and checks the whole content against the digest.
    ///
    /// # Errors
    /// The bytes can't be read, or are damaged.
    pub fn finish(mut self) -> Result<(), SourceError> {
        while self.next < self.plan.snapshot.length {
            self.fill()?;
        }
        self.check()
    }

    fn check(&self) -> Result<(), SourceError> {
        if self.digest.digest() == self.plan.snapshot.digest {
            return Ok(());
        }
        let file = file_name(self.plan.home.serial);
        Err(SourceError { what: format!("{file}: the content is not what its digest says") })
    }
}

impl Source for SnapshotSource<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let mut filled = 0;
        while filled < buffer.len() {
            if self.taken == self.buffer.len() {
                if self.next == self.plan.snapshot.length {
                    break;
                }
                self.fill()?;
            }
            let count = (buffer.len() - filled).min(self.buffer.len() - self.taken);
            buffer[filled..filled + count].copy_from_slice(&self.buffer[self.taken..self.taken + count]);
            self.taken += count;
            filled += count;
        }
        Ok(filled)
    }
}
