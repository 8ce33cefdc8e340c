//! A write-ahead log on the virtual disk, for a Raft library that brings no storage.
//!
//! ```text
//!   | checksum: 8 | length: 8 | record | zeros to the end of the sector | checksum ...
//! ```

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{DiskFailed, DiskOp, Io};
use crate::disk::SECTOR;

const FILE: &str = "wal";

/// A write-ahead log on the simulated disk, for a Raft library that has no storage of its own.
///
/// Each record survives a crash entirely or not at all. The records are in the file `wal`, which is never compacted
/// because runs are short.
#[derive(Debug)]
pub struct Wal {
    /// Where the next record goes.
    end: usize,
    /// The length of the file. A torn record may lie between the two.
    length: usize,
}

impl Wal {
    /// Opens or creates the log, and returns it with all its records.
    ///
    /// It also makes the records durable, because a killed process may have left the last record in the page cache
    /// only.
    ///
    /// # Errors
    /// If a disk operation fails. Call [`Io::exit`] in that case.
    pub fn open(io: &mut Io<'_>) -> Result<(Wal, Vec<Vec<u8>>), DiskFailed> {
        let file = io.disk().read(FILE);
        let bytes = file.unwrap_or_default();
        let (mut records, mut wal, mut last) = (Vec::new(), Wal { end: 0, length: bytes.len() }, 0);
        while let Some(record) = record_at(bytes, wal.end) {
            (last, wal.end) = (wal.end, wal.end + (16 + record.len()).next_multiple_of(SECTOR));
            records.push(record.to_vec());
        }
        // After a failed sync the cache looks clean, so only another write makes the record durable.
        let first = match file {
            None => DiskOp::Create { file: FILE.into(), bytes: 0 },
            Some(_) => write(last, &bytes[last..wal.end]),
        };
        io.perform(&[first, DiskOp::Sync { file: FILE.into() }, DiskOp::SyncDirectory])?;
        Ok((wal, records))
    }

    /// Returns the disk operations that append a record and sync it. Pass them to [`Io::perform`] or [`Io::submit`].
    ///
    /// They must complete before the operations of the next record begin. If they fail, call [`Io::exit`], because
    /// later records would be lost.
    #[must_use]
    pub fn append(&mut self, record: &[u8]) -> Vec<DiskOp> {
        let body = [&(record.len() as u64).to_le_bytes(), record].concat();
        let mut frame = [&xxh3_64_with_seed(&body, self.end as u64).to_le_bytes(), &body[..]].concat();
        frame.resize(frame.len().next_multiple_of(SECTOR), 0);
        // A write lies inside the file, or at its end.
        let (inside, beyond) = frame.split_at(frame.len().min(self.length - self.end));
        let parts = [(self.end, inside), (self.length, beyond)];
        self.end += frame.len();
        self.length = self.length.max(self.end);
        let writes = parts.into_iter().filter(|(_, part)| !part.is_empty()).map(|(at, part)| write(at, part));
        writes.chain([DiskOp::Sync { file: FILE.into() }]).collect()
    }
}

fn write(offset: usize, bytes: &[u8]) -> DiskOp {
    DiskOp::Write { file: FILE.into(), offset: offset as u64, bytes: bytes.to_vec() }
}

fn record_at(file: &[u8], offset: usize) -> Option<&[u8]> {
    let (checksum, body) = file.get(offset..)?.split_first_chunk()?;
    let (length, rest) = body.split_first_chunk()?;
    let record = rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
    (xxh3_64_with_seed(&body[..8 + record.len()], offset as u64) == u64::from_le_bytes(*checksum))
        .then_some(record)
}
