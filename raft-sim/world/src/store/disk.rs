//! The files of a store: a virtual disk with the operations of a file system, and the faults that strike them.

use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::dice::Dice;
use crate::disk::{DiskError, SECTOR, VirtualDisk};

/// The longest file, so that a wrong offset is an error and takes no memory.
const FILE_BYTES_MAX: u64 = 1 << 30;
/// One power loss in this many tears sectors.
const TEAR_ODDS: u64 = 4;

/// A directory on the simulated disk of one process. Clones are handles to the same directory.
///
/// It behaves as POSIX allows. After a power loss, each 512-byte sector that was written since its file's last
/// [`sync`](Disk::sync) has either its old or its new content. In some runs, such a sector can also be torn: half old
/// and half new. The file's length can also be the old or the new one. Each change of a name since the last
/// [`sync_directory`](Disk::sync_directory) either survives or is undone. A failed write may have written part of its
/// data.
///
/// Once its process has ended, every operation fails and has no effect.
#[derive(Clone, Default)]
pub struct Disk(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    files: VirtualDisk,
    fuse: Option<Fuse>,
    /// The first mishap that has struck.
    struck: Option<Mishap>,
    is_full: bool,
    is_over: bool,
}

/// What is to strike a disk. It is public only for the test of raft-sim's adapter for redb.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Fuse {
    /// At least so many operations that change something succeed before.
    pub after: u64,
    pub mishap: Mishap,
    /// A write that it strikes gets as far as so many sectors, modulo its length. The number is below 64.
    pub sectors: u64,
}

impl Fuse {
    /// A fuse that strikes within about `1 << octaves` operations.
    pub(crate) fn draw(octaves: u64, d: &mut Dice) -> Fuse {
        let mishap = d.pick(&[Mishap::Crash, Mishap::Crash, Mishap::Error, Mishap::Full]);
        Fuse { after: d.octaves(octaves) - 1, mishap, sectors: d.below(64) }
    }

    /// A store that writes many pages has few syncs, and most is at stake in them. So a quarter of the fuses waits for a sync, and
    /// another quarter for the sync of a file that has grown.
    fn strikes(self, operation: Operation) -> bool {
        self.after == 0
            && match self.sectors {
                0..32 => true,
                32..48 => matches!(operation, Operation::Sync | Operation::SyncOfGrowth),
                48.. => operation == Operation::SyncOfGrowth,
            }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Operation {
    Growth,
    Sync,
    SyncOfGrowth,
    Other,
}

impl Operation {
    fn write(grows: bool) -> Operation {
        if grows { Operation::Growth } else { Operation::Other }
    }
}

#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    /// The process ends in the operation.
    Crash,
    /// The one operation fails.
    Error,
    /// No file grows any more.
    Full,
}

impl Disk {
    /// Creates an empty file, replacing any file with this name.
    ///
    /// # Errors
    /// If the simulator injects a fault, the process has ended, or a named file does not exist. The same applies to all
    /// other methods.
    pub fn create(&self, file: &str) -> io::Result<()> {
        self.begin(|_| Operation::Growth)?.files.create(file, 0);
        Ok(())
    }

    /// The names of all files, in order.
    pub fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.alive()?.files.names().map(str::to_owned).collect())
    }

    /// The length of a file.
    pub fn len(&self, file: &str) -> io::Result<u64> {
        Ok(self.alive()?.files.read(file).ok_or(ErrorKind::NotFound)?.len() as u64)
    }

    /// Reads `count` bytes at `offset`, or fewer if the file ends first.
    pub fn read(&self, file: &str, offset: u64, count: u64) -> io::Result<Vec<u8>> {
        let state = self.alive()?;
        let bytes = state.files.read(file).ok_or(ErrorKind::NotFound)?;
        let at = |offset: u64| offset.min(bytes.len() as u64) as usize;
        Ok(bytes[at(offset)..at(offset.saturating_add(count))].to_vec())
    }

    /// Writes bytes at any offset. The file grows if it must, to 1 GiB at most.
    pub fn write(&self, file: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let end = offset.checked_add(bytes.len() as u64).filter(|end| *end <= FILE_BYTES_MAX);
        let (end, length) = (end.ok_or(ErrorKind::FileTooLarge)?, self.len(file)?);
        let mut state = self.alive()?;
        let sectors = state.fuse.map_or(0, |fuse| fuse.sectors) as usize % (bytes.len() / SECTOR + 1);
        let result = state.operate(Operation::write(end > length));
        let is_full = result.as_ref().is_err_and(|error| error.kind() == ErrorKind::StorageFull);
        let written = if result.is_ok() { bytes } else { &bytes[..sectors * SECTOR] };
        if !is_full && !written.is_empty() {
            state.files.write_bytes(file, offset as usize, written).map_err(missing)?;
        }
        result
    }

    /// Truncates a file, or extends it with zeros.
    pub fn set_len(&self, file: &str, length: u64) -> io::Result<()> {
        if length > FILE_BYTES_MAX {
            return Err(ErrorKind::FileTooLarge.into());
        }
        let grows = |files: &VirtualDisk| files.read(file).is_some_and(|bytes| length > bytes.len() as u64);
        let mut state = self.begin(|files| Operation::write(grows(files)))?;
        state.files.set_len(file, length as usize).map_err(missing)
    }

    /// Makes the content and the length of a file durable, but not its name. If a sync fails, a later sync still writes
    /// the data.
    pub fn sync(&self, file: &str) -> io::Result<()> {
        let operation = |files: &VirtualDisk| match (files.durable(file), files.read(file)) {
            (Some(durable), Some(written)) if durable.len() < written.len() => Operation::SyncOfGrowth,
            _ => Operation::Sync,
        };
        let mut state = self.begin(operation)?;
        state.files.settle_length(file).and_then(|()| state.files.sync(file)).map_err(missing)
    }

    /// Renames a file, replacing any file with the new name.
    pub fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.begin(|_| Operation::Other)?.files.rename(from, to).map_err(missing)
    }

    /// Removes a file.
    pub fn remove(&self, file: &str) -> io::Result<()> {
        self.begin(|_| Operation::Other)?.files.remove(file).map_err(missing)
    }

    /// Makes all creations, renames and removals durable, like an fsync of the directory.
    pub fn sync_directory(&self) -> io::Result<()> {
        self.begin(|_| Operation::Sync)?.files.sync_directory();
        Ok(())
    }

    /// Locks the disk for an operation that changes it, unless a fault strikes that operation.
    fn begin(&self, operation: impl FnOnce(&VirtualDisk) -> Operation) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.alive()?;
        let operation = operation(&state.files);
        state.operate(operation)?;
        Ok(state)
    }

    fn alive(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state();
        if state.is_over { Err(io::Error::other("the process has ended")) } else { Ok(state) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The simulator's end.
#[doc(hidden)]
impl Disk {
    pub fn of_process(files: VirtualDisk, fuse: Option<Fuse>) -> Disk {
        Disk(Arc::new(Mutex::new(State { files, fuse, ..State::default() })))
    }

    /// Ends the process, and returns the disk of the next one. With `survives`, the power fails between the two.
    #[doc(hidden)]
    #[must_use]
    pub fn for_next_process(&self, survives: Option<&mut dyn FnMut() -> bool>) -> Disk {
        let mut files = self.end();
        survives.into_iter().for_each(|survives| lose_power(&mut files, None, survives));
        Disk::of_process(files, None)
    }

    /// The same with a power loss of any kind: all, some or none of the unsynced sectors survive, and some may be torn.
    pub(crate) fn after_power_loss(&self, d: &mut Dice) -> Disk {
        let mut files = self.end();
        let tear = d.one_in(TEAR_ODDS).then(|| 1 + d.place(SECTOR - 1));
        let same_for_all = d.pick(&[Some(false), None, None, Some(true)]);
        lose_power(&mut files, tear, &mut || same_for_all.unwrap_or_else(|| d.one_in(2)));
        Disk::of_process(files, None)
    }

    /// A fault strikes one of the next operations.
    pub(crate) fn arm(&self, fuse: Fuse) {
        self.state().fuse = Some(fuse);
    }

    /// No fault strikes any more.
    pub(crate) fn heal(&self) {
        let mut state = self.state();
        (state.fuse, state.is_full) = (None, false);
    }

    pub(crate) fn struck(&self) -> Option<Mishap> {
        self.state().struck
    }

    /// The process ends. What its destructors do has no effect.
    pub fn end(&self) -> VirtualDisk {
        let mut state = self.state();
        state.is_over = true;
        std::mem::take(&mut state.files)
    }
}

impl State {
    fn operate(&mut self, operation: Operation) -> io::Result<()> {
        let grows = operation == Operation::Growth;
        let mut mishap = self.fuse.take_if(|fuse| fuse.strikes(operation)).map(|fuse| fuse.mishap);
        self.fuse.iter_mut().for_each(|fuse| fuse.after = fuse.after.saturating_sub(1));
        self.is_full |= mishap.take_if(|mishap| *mishap == Mishap::Full).is_some();
        let Some(mishap) = mishap.or((self.is_full && grows).then_some(Mishap::Full)) else { return Ok(()) };
        self.struck.get_or_insert(mishap);
        self.is_over = mishap == Mishap::Crash;
        Err(if mishap == Mishap::Full {
            ErrorKind::StorageFull.into()
        } else {
            io::Error::other("the disk has failed")
        })
    }
}

fn missing(_: DiskError) -> io::Error {
    ErrorKind::NotFound.into()
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Disk")
    }
}

/// The power of a store's disk fails. With `tear`, so many bytes of one unsynced sector in each file are new.
fn lose_power(files: &mut VirtualDisk, tear: Option<usize>, survives: &mut dyn FnMut() -> bool) {
    for file in files.names().map(str::to_owned).collect::<Vec<_>>() {
        if survives() {
            let _ = files.settle_length(&file); // It has that name.
        }
        if let Some(bytes) = tear {
            files.tear(&file, bytes);
        }
    }
    files.power_loss(survives);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_power_loss(disk: &Disk, survives: bool) -> Disk {
        let mut files = disk.end();
        lose_power(&mut files, None, &mut || survives);
        Disk::of_process(files, None)
    }

    #[test]
    fn only_what_was_synced_is_sure_to_survive() -> io::Result<()> {
        for (survives, left) in [(false, b"one".as_slice()), (true, b"o\0\0\0two")] {
            let disk = Disk::default();
            disk.create("new")?;
            disk.write("new", 0, b"one")?;
            disk.sync("new")?;
            disk.rename("new", "a")?;
            disk.sync_directory()?;
            disk.set_len("a", 1)?;
            disk.write("a", 4, b"two")?;
            disk.create("b")?;
            let next = after_power_loss(&disk, survives);
            assert_eq!(next.read("a", 0, u64::MAX)?, left);
            assert_eq!(next.names()?.len(), 1 + usize::from(survives));
            assert!(disk.write("a", 0, b"late").is_err(), "its process has ended");
        }
        Ok(())
    }

    #[test]
    fn a_fuse_may_wait_for_a_sync_or_for_that_of_a_growth() {
        for (sectors, passed) in [(0, 2), (32, 3), (48, 5)] {
            let disk = Disk::of_process(
                VirtualDisk::default(),
                Some(Fuse { after: 2, mishap: Mishap::Crash, sectors }),
            );
            let results = [
                disk.create("a"),
                disk.sync_directory(),
                disk.set_len("a", 0),
                disk.sync("a"),
                disk.set_len("a", 9),
                disk.sync("a"),
            ];
            assert_eq!(results.iter().position(Result::is_err), Some(passed));
        }
    }

    #[test]
    fn each_mishap_strikes_in_its_own_way() -> io::Result<()> {
        // The bytes of the write that is struck; whether a later write inside the file succeeds, and one at its end.
        let cases = [
            (Mishap::Crash, 512, false, false),
            (Mishap::Error, 512, true, true),
            (Mishap::Full, 0, true, false),
        ];
        for (mishap, written, overwrites, grows) in cases {
            let disk = Disk::of_process(VirtualDisk::default(), Some(Fuse { after: 2, mishap, sectors: 1 }));
            disk.create("a")?;
            disk.write("a", 0, &[1])?;
            assert!(disk.write("a", 1, &[2; 2_000]).is_err() && disk.struck() == Some(mishap));
            assert_eq!(
                (disk.write("a", 0, &[1]).is_ok(), disk.write("a", 9_000, &[3]).is_ok()),
                (overwrites, grows)
            );
            assert_eq!(
                disk.end().read("a").map(|bytes| bytes.iter().filter(|byte| **byte == 2).count()),
                Some(written)
            );
        }
        Ok(())
    }
}
