//! The directory of a log that many groups share. Any thread of a pool may write any of its files.

use std::cell::RefCell;
use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::atomic::Ordering;

use raft_core::journal::{Directory, DiskOp, ReadFailed};
use rustix::process::{Resource, getrlimit};

use super::{DataFiles, DataReader};
use crate::disk::inventory::check_same;
use crate::disk::{Faults, describe, lock, perform_one, removal, room, scrubbing};
use crate::error::{DirectoryError, failed};

/// One thread's access to the directory. That is locked until all writers are dropped.
#[derive(Debug)]
pub struct Files {
    reader: DataReader,
    writer: Option<DataFiles>,
    /// The file of the last read. The entries of a group are scattered over a segment, and to open it costs more than to read one of them.
    /// It is closed by each write and by [`release`](Files::release), so that it holds neither a descriptor nor disk space for long.
    last_read: RefCell<Option<(String, File)>>,
}

impl Files {
    /// Creates the directory if it is missing, and locks it.
    pub fn open(path: &Path, faults: Faults) -> Result<Files, DirectoryError> {
        let made = match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
            Ok(()) | Err(_) => File::open(path.join("..")).and_then(|parent| parent.sync_all()),
        };
        made.map_err(|error| failed(path, "create", error))?;
        let mut writer = DataFiles::new(path, lock::take(path)?, faults)?;
        writer.remover = Some(removal::Remover::start().map_err(|error| failed(path, "open", error))?);
        let mut reader =
            DataReader { activity: writer.activity(), ..DataReader::new(path.to_path_buf(), &[lock::NAME]) };
        reader.check_origin();
        Ok(Files::of(reader, Some(writer)))
    }

    /// Opens a directory only for reading, so it may be on a read-only mount. It fails if a process serves the directory.
    pub fn open_to_read(path: &Path) -> Result<Files, DirectoryError> {
        if lock::is_held(path)? {
            return Err(DirectoryError::Locked(path.to_path_buf()));
        }
        Ok(Files::of(DataReader::new(path.to_path_buf(), &[lock::NAME]), None))
    }

    fn of(reader: DataReader, writer: Option<DataFiles>) -> Files {
        Files { reader, writer, last_read: RefCell::default() }
    }

    /// For a thread that only reads. It does not keep the lock.
    pub fn for_reader(&self, name: &'static str) -> Files {
        Files::of(self.reader.for_another_thread(name), None)
    }

    /// For a thread that writes snapshots.
    pub fn for_writer(&self, name: &'static str) -> io::Result<Files> {
        let writer = self.writer.as_ref().ok_or(ErrorKind::PermissionDenied)?.for_another_thread(name)?;
        Ok(Files::of(DataReader { activity: writer.activity(), ..self.reader.clone() }, Some(writer)))
    }

    /// Performs one operation. A file to remove may be missing. After the first failure, no thread performs another one.
    pub fn perform(&mut self, op: &DiskOp) -> Result<(), String> {
        self.last_read.take();
        perform_one(self.writer.as_mut().ok_or("a thread that only reads was given a write")?, op)
    }

    /// As [`perform`](Files::perform), but a full disk is no failure. Returns whether there was space. A snapshot must also leave a part of
    /// `reserve_bytes` free, by the rule of a single node.
    pub fn perform_if_space(
        &mut self,
        op: &DiskOp,
        reserve_bytes: u64,
        segment_bytes: u64,
    ) -> Result<bool, String> {
        if let DiskOp::Create { file, bytes } = op
            && file.starts_with("group-")
            && let Some(free) = self.free_bytes()
            && !raft_node::has_room_for_snapshot(*bytes, free, reserve_bytes, segment_bytes)
        {
            return Ok(false);
        }
        self.last_read.take();
        let writer = self.writer.as_mut().ok_or("a thread that only reads was given a write")?;
        writer.perform_if_room(op).map_err(|error| format!("{}: {error}", describe(op, writer)))
    }

    /// Reads past the cache of the operating system. Bytes that the medium refuses count as a missing file.
    pub fn read_from_medium(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.reader.uncached(file, offset, bytes).map_err(|error| {
            if scrubbing::is_of_file(&error) {
                ReadFailed::Missing
            } else {
                ReadFailed::Failed(error.to_string())
            }
        })
    }

    /// None if the file system does not tell.
    pub fn free_bytes(&self) -> Option<u64> {
        self.reader.activity.during(|| room::free_bytes(&self.reader.path))
    }

    /// The limit of open files, if the process has fewer than `count` descriptors left.
    pub fn limit_within(&self, count: u64) -> Option<u64> {
        let limit = getrlimit(Resource::Nofile).current?;
        // A new descriptor gets the lowest free number, so all lower ones are in use.
        let lowest_free =
            self.writer.as_ref()?.directory.try_clone().map_or(limit, |it| it.as_raw_fd() as u64);
        (lowest_free.saturating_add(count) > limit).then_some(limit)
    }

    /// Syncs and closes all open files. The next write may be on another thread, whose handle would not learn of a failure of this one.
    pub fn release(&mut self) -> Result<(), String> {
        self.last_read.take();
        let Some(writer) = &mut self.writer else { return Ok(()) };
        writer.close_synced();
        while let Some(file) = writer.open.keys().next().cloned() {
            perform_one(writer, &DiskOp::Sync { file })?;
            writer.close_synced();
        }
        Ok(())
    }

    /// Fails like an operation if the directory or an open file was taken away. The loss of another file is damage to some groups only.
    pub fn check_present(&self) -> Result<(), String> {
        let Some(DataFiles { path, directory, open, activity, shared, .. }) = &self.writer else {
            return Ok(());
        };
        let checked = activity.during(|| {
            check_same(path, directory)?;
            open.iter().try_for_each(|(name, open)| check_same(&path.join(name), &open.file))
        });
        checked
            .inspect_err(|_| shared.closed.store(true, Ordering::SeqCst))
            .map_err(|error| error.to_string())
    }

    /// Declares these files to be the originals. Call it once the operations of the recovery have been performed.
    pub fn renew_origin(&mut self) {
        self.writer.iter_mut().for_each(DataFiles::renew_origin);
    }

    /// Sets whether the next new files are filled with zeros, or only allocated.
    pub fn set_writes_zeros(&mut self, writes_zeros: bool) {
        self.writer.iter_mut().for_each(|writer| writer.writes_zeros = writes_zeros);
    }

    /// Repeats that when it is due. The thread of the log calls it regularly.
    pub fn refresh_origin(&mut self) {
        self.writer.iter_mut().for_each(DataFiles::refresh_origin);
    }

    /// A function that tells the number of this thread's operation under way.
    pub fn watch(&self) -> Box<dyn Fn() -> Option<u64> + Send> {
        let activity = self.reader.activity();
        Box::new(move || activity.under_way())
    }

    /// A function that ends the writing of all threads.
    pub fn closer(&self) -> Box<dyn Fn() + Send> {
        let closer = self.writer.as_ref().map(DataFiles::closer);
        Box::new(move || closer.iter().for_each(super::Closer::close))
    }
}

impl Directory for Files {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.reader.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.reader.bytes_reusing(&mut self.last_read.borrow_mut(), file, offset, bytes)
    }

    fn is_copy(&self) -> bool {
        self.reader.is_copy
    }
}
