//! A directory, written and read with the system calls that raft-net uses.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;

use raft_compare::tally::Tally;
use raft_core::journal::{Directory, DiskOp, ReadFailed};
use raft_core::replica::store::StoreError;
use raft_groups::{Host, Seat};
use rustix::fs::{FallocateFlags, fallocate};

use crate::meter::SYNCS;

const OPEN_FILES_MAX: usize = 8;
/// Bytes of zeros written at once.
const ZEROS: usize = 256 << 10;

pub struct Files {
    path: PathBuf,
    open: BTreeMap<String, File>,
    /// As in raft-net, only the files of small batches are filled with zeros. All others are only allocated.
    pub writes_zeros: bool,
    /// As in raft-net, the file of the last read stays open while further jobs wait.
    pub last_read: RefCell<Option<(String, File)>>,
}

impl Files {
    pub fn new(path: &Path) -> Files {
        Files { path: path.into(), open: BTreeMap::new(), writes_zeros: true, last_read: RefCell::default() }
    }

    pub fn for_another_thread(&self) -> Files {
        Files::new(&self.path)
    }

    fn execute(&mut self, op: &DiskOp) -> io::Result<()> {
        if matches!(op, DiskOp::Sync { .. } | DiskOp::SyncDirectory) {
            SYNCS.fetch_add(1, Relaxed);
        }
        match op {
            DiskOp::Create { file, bytes } => create(&self.path.join(file), *bytes, self.writes_zeros),
            DiskOp::Write { file, offset, bytes } => self.file(file)?.write_all_at(bytes, *offset),
            DiskOp::Sync { file } => self.file(file)?.sync_data(),
            DiskOp::SyncDirectory => File::open(&self.path)?.sync_all(),
            DiskOp::Remove { file } => {
                self.open.remove(file);
                match fs::remove_file(self.path.join(file)) {
                    Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                    result => result,
                }
            }
        }
    }

    fn file(&mut self, name: &str) -> io::Result<&File> {
        if !self.open.contains_key(name) {
            if self.open.len() == OPEN_FILES_MAX {
                self.open.pop_first();
            }
            self.open.insert(name.into(), File::options().write(true).open(self.path.join(name))?);
        }
        Ok(&self.open[name])
    }
}

impl Host<Tally> for Files {
    fn perform(&mut self, op: &DiskOp) -> Result<(), String> {
        self.execute(op).map_err(|error| format!("{} can't be written: {error}", self.path.display()))
    }

    fn open_state(&mut self, _: &Seat) -> Result<Tally, StoreError> {
        Ok(Tally::default())
    }
}

impl Directory for Files {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        let entries = fs::read_dir(&self.path).map_err(read_failed)?;
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        let mut names = names.collect::<io::Result<Vec<_>>>().map_err(read_failed)?;
        names.sort_unstable();
        Ok(names)
    }

    fn read(&self, file: &str, offset: u64, count: u64) -> Result<Vec<u8>, ReadFailed> {
        let (mut last, mut bytes) = (self.last_read.borrow_mut(), Vec::new());
        let kept = match last.take().filter(|(name, _)| name == file) {
            Some(kept) => kept,
            None => (file.into(), File::open(self.path.join(file)).map_err(read_failed)?),
        };
        let (_, file) = last.insert(kept);
        while (bytes.len() as u64) < count {
            let filled = bytes.len();
            bytes.resize(filled + (count - filled as u64).min(ZEROS as u64) as usize, 0);
            let added = file.read_at(&mut bytes[filled..], offset + filled as u64).map_err(read_failed)?;
            bytes.truncate(filled + added);
            if added == 0 {
                break;
            }
        }
        Ok(bytes)
    }
}

fn read_failed(error: io::Error) -> ReadFailed {
    if error.kind() == ErrorKind::NotFound {
        ReadFailed::Missing
    } else {
        ReadFailed::Failed(error.to_string())
    }
}

/// The zeros are written, so that later syncs write no metadata.
fn create(path: &Path, bytes: u64, writes_zeros: bool) -> io::Result<()> {
    let file = File::create(path)?;
    if bytes > 0 {
        fallocate(&file, FallocateFlags::empty(), 0, bytes)?;
    }
    if !writes_zeros {
        return Ok(());
    }
    let zeros = vec![0; ZEROS.min(bytes as usize)];
    (0..bytes)
        .step_by(ZEROS)
        .try_for_each(|at| file.write_all_at(&zeros[..ZEROS.min((bytes - at) as usize)], at))
}
