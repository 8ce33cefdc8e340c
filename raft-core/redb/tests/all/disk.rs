//! A backend of redb in memory, which knows what was synced.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use raft_redb::redb::{Builder, Database, StorageBackend};

#[derive(Clone, Debug, Default)]
pub(crate) struct Disk(Arc<Mutex<Bytes>>);

#[derive(Debug, Default)]
struct Bytes {
    written: Vec<u8>,
    synced: Vec<u8>,
    is_failing: bool,
}

impl Disk {
    /// Fails the test if redb has to read a used database whole.
    pub(crate) fn database(&self) -> Database {
        let is_new = self.bytes().written.is_empty();
        let mut builder = Builder::new();
        builder
            .create_with_file_format_v3(true)
            .set_repair_callback(move |_| assert!(is_new, "a full repair"));
        builder.create_with_backend(self.clone()).unwrap()
    }

    /// Another disk, with what this one would have after a power cut.
    pub(crate) fn after_power_cut(&self) -> Disk {
        let synced = self.bytes().synced.clone();
        Disk(Arc::new(Mutex::new(Bytes { written: synced.clone(), synced, is_failing: false })))
    }

    pub(crate) fn fail_syncs(&self, is_failing: bool) {
        self.bytes().is_failing = is_failing;
    }

    fn bytes(&self) -> MutexGuard<'_, Bytes> {
        self.0.lock().unwrap()
    }
}

impl StorageBackend for Disk {
    fn len(&self) -> io::Result<u64> {
        Ok(self.bytes().written.len() as u64)
    }

    fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        Ok(self.bytes().written[offset as usize..][..length].to_vec())
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.bytes().written.resize(length as usize, 0);
        Ok(())
    }

    fn sync_data(&self, _: bool) -> io::Result<()> {
        let mut bytes = self.bytes();
        if bytes.is_failing {
            return Err(io::Error::other("a bad sector"));
        }
        bytes.synced = bytes.written.clone();
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.bytes().written[offset as usize..][..data.len()].copy_from_slice(data);
        Ok(())
    }
}
