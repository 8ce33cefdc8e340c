//! raft-engine on its default file system, whose syncs are counted.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use raft_engine::env::{DefaultFileSystem, FileSystem, Handle, Permission};
use raft_engine::{Config, ReadableSize};

use crate::Result;
use crate::meter::SYNCS;

pub type Engine = raft_engine::Engine<Counted>;

pub fn open(path: &Path, log_bytes_max: u64, prefill_mib: Option<u64>) -> Result<Engine> {
    let mut config = Config {
        dir: path.to_str().ok_or("raft-engine needs a path in UTF-8; give another --directory")?.into(),
        // 0 turns compression off.
        batch_compression_threshold: ReadableSize(0),
        purge_threshold: ReadableSize(log_bytes_max),
        ..Config::default()
    };
    if let Some(mib) = prefill_mib {
        (config.prefill_for_recycle, config.prefill_limit) = (true, Some(ReadableSize::mb(mib)));
        // The first file is always a new one. A short run would never leave one of 128 MiB.
        config.target_file_size = ReadableSize::mb(16);
    }
    Ok(Engine::open_with_file_system(config, Arc::new(Counted))?)
}

/// After the engine has created or recycled a file, it syncs the directory without this trait. So each of those counts as a sync.
pub struct Counted;

pub struct CountedFile(Arc<<DefaultFileSystem as FileSystem>::Handle>);

impl FileSystem for Counted {
    type Handle = CountedFile;
    type Reader = <DefaultFileSystem as FileSystem>::Reader;
    type Writer = <DefaultFileSystem as FileSystem>::Writer;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<CountedFile> {
        SYNCS.fetch_add(1, Relaxed);
        DefaultFileSystem.create(path).map(Arc::new).map(CountedFile)
    }

    fn reuse_and_open<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<CountedFile> {
        SYNCS.fetch_add(1, Relaxed);
        DefaultFileSystem.reuse_and_open(from, to).map(Arc::new).map(CountedFile)
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<CountedFile> {
        DefaultFileSystem.open(path, permission).map(Arc::new).map(CountedFile)
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        DefaultFileSystem.delete(path)
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        DefaultFileSystem.rename(from, to)
    }

    fn new_reader(&self, file: Arc<CountedFile>) -> io::Result<Self::Reader> {
        DefaultFileSystem.new_reader(Arc::clone(&file.0))
    }

    fn new_writer(&self, file: Arc<CountedFile>) -> io::Result<Self::Writer> {
        DefaultFileSystem.new_writer(Arc::clone(&file.0))
    }
}

impl Handle for CountedFile {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        Handle::truncate(&*self.0, offset)
    }

    fn file_size(&self) -> io::Result<usize> {
        self.0.file_size()
    }

    fn sync(&self) -> io::Result<()> {
        SYNCS.fetch_add(1, Relaxed);
        self.0.sync()
    }
}
