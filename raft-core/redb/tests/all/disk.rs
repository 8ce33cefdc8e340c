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
    /// What a power cut in each sync of a longer file may have left: the new sectors, and the old length.
    cuts: Vec<Vec<u8>>,
}

impl Disk {
    /// Fails the test if redb has to read a used database whole.
    pub(crate) fn builder(&self) -> Builder {
        let is_new = self.bytes().written.is_empty();
        let mut builder = Builder::new();
        builder
            .create_with_file_format_v3(true)
            .set_repair_callback(move |_| assert!(is_new, "a full repair"));
        builder
    }

    pub(crate) fn database(&self) -> Database {
        self.builder().create_with_backend(self.clone()).unwrap()
    }

    fn with(written: Vec<u8>, synced: Vec<u8>) -> Disk {
        Disk(Arc::new(Mutex::new(Bytes { written, synced, ..Bytes::default() })))
    }

    pub(crate) fn content(&self) -> Vec<u8> {
        self.bytes().written.clone()
    }

    /// Another disk, as the next process would find this one.
    pub(crate) fn after_kill(&self) -> Disk {
        let written = self.content();
        Disk::with(written, self.bytes().synced.clone())
    }

    pub(crate) fn take_cuts(&self) -> Vec<Disk> {
        self.bytes().cuts.drain(..).map(|cut| Disk::with(cut.clone(), cut)).collect()
    }

    /// Another disk, with what this one would have after a power cut.
    pub(crate) fn after_power_cut(&self) -> Disk {
        let synced = self.bytes().synced.clone();
        Disk::with(synced.clone(), synced)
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
        if bytes.synced.len() < bytes.written.len() {
            let cut = bytes.written[..bytes.synced.len()].to_vec();
            bytes.cuts.push(cut);
        }
        let Bytes { synced, written, .. } = &mut *bytes;
        synced.clone_from(written);
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.bytes().written[offset as usize..][..data.len()].copy_from_slice(data);
        Ok(())
    }
}
