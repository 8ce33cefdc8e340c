//! A database of redb on the virtual disk.

use std::io::{self, ErrorKind};

use raft_redb::redb::{Builder, StorageBackend};
use raft_redb::{Redb, RedbMachine};

use super::{Disk, StoreError};

const FILE: &str = "state.redb";
const UNFINISHED: &str = "state.redb.new";

/// So small that redb writes pages back within a transaction.
const CACHE_BYTES: usize = 256 << 10;

/// Opens the database on a disk, or creates it, as `Redb::open` does with a real file.
///
/// # Errors
/// The disk fails, or redb refuses the file.
pub fn open_redb<T: RedbMachine>(disk: &Disk, machine: T) -> Result<Redb<T>, StoreError> {
    let open = |name| {
        let mut builder = Builder::new();
        builder.set_cache_size(CACHE_BYTES).create_with_file_format_v3(true);
        builder.create_with_backend(File { disk: disk.clone(), name })
    };
    if !disk.names()?.iter().any(|name| name == FILE) {
        disk.create(UNFINISHED)?;
        drop(open(UNFINISHED)?);
        disk.sync(UNFINISHED)?;
        disk.rename(UNFINISHED, FILE)?;
    }
    disk.sync_directory()?;
    Ok(Redb::new(open(FILE)?, machine))
}

#[derive(Debug)]
struct File {
    disk: Disk,
    name: &'static str,
}

impl StorageBackend for File {
    fn len(&self) -> io::Result<u64> {
        self.disk.len(self.name)
    }

    fn read(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let bytes = self.disk.read(self.name, offset, count as u64)?;
        if bytes.len() == count { Ok(bytes) } else { Err(ErrorKind::UnexpectedEof.into()) }
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.disk.set_len(self.name, length)
    }

    fn sync_data(&self, _is_eventual: bool) -> io::Result<()> {
        self.disk.sync(self.name)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.write(self.name, offset, bytes)
    }
}
