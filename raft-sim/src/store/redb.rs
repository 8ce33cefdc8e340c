//! A database of redb on the virtual disk.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Mutex, MutexGuard, PoisonError};

use raft_redb::redb::{Builder, StorageBackend};
use raft_redb::{Redb, RedbMachine};

use super::{Disk, StoreError};

const FILE: &str = "state.redb";
const UNFINISHED: &str = "state.redb.new";

/// So large that redb evicts no page. A commit visits its tables in the order of a `HashMap`, so the number of evictions, and with it
/// the operation at which a fault strikes, would differ between the runs of a seed.
const CACHE_BYTES: usize = 1 << 30;
/// Each read and write of redb begins at a page.
const PAGE_BYTES: usize = 4_096;

/// Opens or creates a redb database on a simulated disk, as `Redb::open` does with a real file. It also verifies all
/// checksums.
///
/// # Errors
/// If the disk fails, redb rejects the file, or a checksum is wrong.
pub fn open_redb<T: RedbMachine>(disk: &Disk, machine: T) -> Result<Redb<T>, StoreError> {
    let builder = builder();
    if !disk.names()?.iter().any(|name| name == FILE) {
        disk.create(UNFINISHED)?;
        drop(builder.create_with_backend(File::new(disk, UNFINISHED))?);
        disk.sync(UNFINISHED)?;
        disk.rename(UNFINISHED, FILE)?;
    }
    disk.sync_directory()?;
    Redb::with_backend(&builder, File::new(disk, FILE), machine)
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES).create_with_file_format_v3(true);
    builder
}

/// redb writes its pages in the order of a `HashMap`, so a fault between two of them would leave other bytes in each run of a seed.
/// This holds them back until a sync or a change of the length, and then writes them in their order in the file.
#[derive(Debug)]
struct File {
    disk: Disk,
    name: &'static str,
    held: Mutex<BTreeMap<u64, Vec<u8>>>,
}

impl File {
    fn new(disk: &Disk, name: &'static str) -> File {
        File { disk: disk.clone(), name, held: Mutex::default() }
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<u8>>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_held(&self) -> io::Result<()> {
        let held = std::mem::take(&mut *self.held());
        held.iter().try_for_each(|(offset, page)| self.disk.write(self.name, *offset, page))
    }
}

impl StorageBackend for File {
    fn len(&self) -> io::Result<u64> {
        self.disk.len(self.name)
    }

    fn read(&self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = self.disk.read(self.name, offset, count as u64)?;
        if bytes.len() < count {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        for (start, page) in self.held().range(offset..offset + count as u64) {
            overwrite(&mut bytes[(start - offset) as usize..], page);
        }
        Ok(bytes)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.write_held()?;
        self.disk.set_len(self.name, length)
    }

    fn sync_data(&self, _is_eventual: bool) -> io::Result<()> {
        self.write_held()?;
        self.disk.sync(self.name)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.write(self.name, 0, &[])?; // A fault can strike here too.
        let mut held = self.held();
        for (start, piece) in (offset..).step_by(PAGE_BYTES).zip(bytes.chunks(PAGE_BYTES)) {
            let page = held.entry(start).or_default();
            page.resize(page.len().max(piece.len()), 0);
            overwrite(page, piece);
        }
        Ok(())
    }
}

fn overwrite(old: &mut [u8], new: &[u8]) {
    let count = old.len().min(new.len());
    old[..count].copy_from_slice(&new[..count]);
}

#[cfg(test)]
mod tests {
    use raft_redb::redb::TableDefinition;
    use raft_sim_world::store::{Fuse, Mishap};

    use super::*;
    use crate::disk::VirtualDisk;

    fn commit_rows(disk: &Disk) -> Result<(), StoreError> {
        disk.create(FILE)?;
        let database = builder().create_with_backend(File::new(disk, FILE))?;
        let writer = database.begin_write()?;
        for key in 0..40 {
            let name = format!("table {}", key % 7 % 4);
            writer.open_table(TableDefinition::<u8, [u8; 3_000]>::new(&name))?.insert(key, [key; 3_000])?;
        }
        Ok(writer.commit()?)
    }

    #[test]
    fn a_crash_at_the_same_operation_leaves_the_same_bytes() {
        let left = |after| {
            let disk = Disk::of_process(
                VirtualDisk::default(),
                Some(Fuse { after, mishap: Mishap::Crash, sectors: 1 }),
            );
            commit_rows(&disk).err().map(|_| disk.end().read(FILE).map(<[u8]>::to_vec))
        };
        let crashes = (1..).step_by(7).map_while(|after| Some((after, left(after)?)));
        let repeated = crashes.map(|(after, bytes)| assert!(left(after) == Some(bytes), "after {after}"));
        assert!(repeated.count() > 5);
    }
}
