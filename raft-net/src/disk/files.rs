//! The files of a data directory. This module performs the journal's operations as system calls.

#[cfg(feature = "groups")]
pub(super) mod shared;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

use raft_core::journal::{Directory, DiskOp, ReadFailed};
use rustix::io::Errno;

use super::inventory::{Inventory, check_same};
use super::lock::Lock;
use super::{Activity, Faults, descriptors, origin, removal};
use crate::error::{DirectoryError, failed};

/// The most synced files that stay open. Files that are not synced yet always stay open. A batch uses two hard-state files and
/// one or two segments.
const OPEN_FILES_MAX: usize = 8;

/// Bytes of zeros written at once.
const ZEROS: usize = 256 << 10;

/// The most bytes read at once.
const READ_BYTES_MAX: u64 = 256 << 10;

/// A file is synced after this many written bytes, even without a request. Otherwise one late sync would write all the bytes at
/// once, and the next batch of the journal on the same disk would wait for it.
const UNSYNCED_BYTES_MAX: u64 = 4 << 20;

/// A locked data directory and its open files.
#[derive(Debug)]
pub(crate) struct DataFiles {
    path: PathBuf,
    /// The directory itself, open so that it can be synced.
    directory: File,
    open: BTreeMap<String, OpenFile>,
    /// Whether [`create`] writes the zeros of a new file, or only allocates room for them.
    writes_zeros: bool,
    /// When this thread last replaced the file [`origin`], and whether it has synced a file since.
    origin_renewed: Instant,
    has_synced: bool,
    activity: Activity,
    faults: Faults,
    shared: Arc<Shared>,
    #[cfg(feature = "groups")]
    remover: Option<removal::Remover>,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    /// Bytes written since the last sync, or none if the file is synced. A file that is not synced stays open: the operating
    /// system reports a failed write only to the file handles that were open at that time. So a sync with a later handle could
    /// succeed after a loss.
    unsynced: Option<u64>,
}

/// The state that all threads share that write to one directory.
#[derive(Debug)]
struct Shared {
    /// Whether all writing has ended, because an operation failed or the node stops.
    closed: AtomicBool,
    inventory: Inventory,
    /// The directory's lock. It is released when the last thread ends.
    _lock: Lock,
}

impl DataFiles {
    pub(crate) fn new(path: &Path, lock: Lock, faults: Faults) -> Result<DataFiles, DirectoryError> {
        let unopened = |error| failed(path, "open", error);
        let directory = File::open(path).map_err(unopened)?;
        let inventory = Inventory::take(path).map_err(unopened)?;
        let shared = Arc::new(Shared { closed: AtomicBool::new(false), inventory, _lock: lock });
        let activity = Activity::new("raft-journal");
        Ok(DataFiles {
            path: path.to_path_buf(),
            directory,
            open: BTreeMap::new(),
            writes_zeros: true,
            origin_renewed: Instant::now(),
            has_synced: false,
            activity,
            faults,
            shared,
            #[cfg(feature = "groups")]
            remover: None,
        })
    }

    /// The same directory for another thread that writes snapshots.
    pub(crate) fn for_another_thread(&self, name: &'static str) -> io::Result<DataFiles> {
        Ok(DataFiles {
            path: self.path.clone(),
            directory: self.directory.try_clone()?,
            open: BTreeMap::new(),
            writes_zeros: false,
            origin_renewed: self.origin_renewed,
            has_synced: false,
            activity: Activity::new(name),
            faults: self.faults.clone(),
            shared: Arc::clone(&self.shared),
            #[cfg(feature = "groups")]
            remover: self.remover.clone(),
        })
    }

    /// A switch that stops the writing of all threads to this directory.
    pub(crate) fn closer(&self) -> Closer {
        Closer(Arc::downgrade(&self.shared))
    }

    /// Shows the operations of this thread.
    pub(crate) fn activity(&self) -> Activity {
        self.activity.clone()
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.path
    }

    /// Whether all writing has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.shared.closed.load(Ordering::SeqCst)
    }

    /// Performs one operation. After the first failure, no thread performs an operation on this directory.
    pub(crate) fn perform(&mut self, op: &DiskOp) -> io::Result<()> {
        if self.shared.closed.load(Ordering::SeqCst) {
            return Err(io::Error::other("an operation on this directory failed before, or the node stops"));
        }
        let performed = self.activity.clone().during(|| {
            descriptors::wait_for_one(|| {
                if self.shared.closed.load(Ordering::SeqCst) {
                    return Err(io::Error::other("the node stops"));
                }
                let performed = self.perform_now(op);
                // The files that this thread keeps open are its reserve of descriptors. After any other error, the time to close
                // them would be time in which the other threads go on.
                if performed.as_ref().is_err_and(descriptors::is_lack) {
                    self.close_synced();
                }
                performed
            })
        });
        if performed.is_err() {
            self.shared.closed.store(true, Ordering::SeqCst);
        }
        performed
    }

    /// As [`perform`](DataFiles::perform), but a full disk is not a failure. Returns whether there was room. If not, the caller
    /// must discard the file: none of its bytes count, synced or not.
    pub(crate) fn perform_if_room(&mut self, op: &DiskOp) -> io::Result<bool> {
        if self.shared.closed.load(Ordering::SeqCst) {
            return self.perform(op).map(|()| true);
        }
        let grows = match op {
            DiskOp::Create { file, .. } | DiskOp::Write { file, .. } | DiskOp::Sync { file } => Some(file),
            DiskOp::Remove { .. } | DiskOp::SyncDirectory => None,
        };
        match (self.activity.clone().during(|| self.perform_now(op)), grows) {
            (Ok(()), _) => Ok(true),
            (Err(error), Some(file)) if is_no_room(&error) => {
                self.open.remove(file);
                Ok(false)
            }
            (Err(error), _) if descriptors::is_lack(&error) => self.perform(op).map(|()| true),
            (Err(error), _) => {
                self.shared.closed.store(true, Ordering::SeqCst);
                Err(error)
            }
        }
    }

    /// Fails like an operation if the directory or a needed file is gone, or if the directory or an open file was replaced.
    pub(crate) fn check_present(&self) -> io::Result<()> {
        if self.shared.closed.load(Ordering::SeqCst) {
            return Ok(());
        }
        let checked = self.activity.during(|| {
            let inventory = &self.shared.inventory;
            let files = inventory.check().and_then(|()| {
                self.open.iter().try_for_each(|(name, open)| inventory.check_open(name, &open.file))
            });
            // Last, since a directory that is moved amid the check is why its files are missing.
            check_same(&self.path, &self.directory).and(files)
        });
        checked.inspect_err(|_| self.shared.closed.store(true, Ordering::SeqCst))
    }

    /// Declares these files to be the originals. Call it only after a recovery has recorded whether they were copies.
    ///
    /// A full disk must not stop the node, so a failure is only logged.
    pub(crate) fn renew_origin(&mut self) {
        (self.origin_renewed, self.has_synced) = (Instant::now(), false);
        let renew = || check_same(&self.path, &self.directory).and_then(|()| origin::renew(&self.path));
        if !self.shared.closed.load(Ordering::SeqCst)
            && let Err(error) = self.activity.during(renew)
        {
            tracing::debug!(directory = %self.path.display(), %error, "the file `origin` can't be replaced");
        }
    }

    /// Repeats that from time to time, if the earlier copies have become out of date.
    pub(crate) fn refresh_origin(&mut self) {
        if self.has_synced && self.origin_renewed.elapsed() >= origin::RENEW_EVERY {
            self.renew_origin();
        }
    }

    /// The path of a file that is about to be changed. A directory that has taken the place of this one must stay as it is.
    fn path_of(&self, name: &str) -> io::Result<PathBuf> {
        check_same(&self.path, &self.directory).map(|()| self.path.join(name))
    }

    /// Closes all synced files. Another thread may remove one, and the disk frees its room only after it is closed.
    pub(crate) fn close_synced(&mut self) {
        self.open.retain(|_, open| open.unsynced.is_some());
    }

    fn perform_now(&mut self, op: &DiskOp) -> io::Result<()> {
        self.faults.before(op)?;
        match op {
            DiskOp::Create { file, bytes } => {
                let made = create(&self.path_of(file)?, *bytes, self.writes_zeros)?;
                self.shared.inventory.note_created(file);
                self.keep(file, OpenFile { file: made, unsynced: Some(0) });
                Ok(())
            }
            DiskOp::Write { file, offset, bytes } => {
                let opened = self.file(file)?;
                let unsynced = opened.unsynced.unwrap_or(0) + bytes.len() as u64;
                opened.unsynced = Some(unsynced);
                opened.file.write_all_at(bytes, *offset)?;
                if unsynced >= UNSYNCED_BYTES_MAX { opened.sync() } else { Ok(()) }
            }
            DiskOp::Sync { file } => {
                self.has_synced = true;
                self.file(file)?.sync()
            }
            DiskOp::Remove { file } => {
                let path = self.path_of(file)?;
                self.shared.inventory.note_removing(file);
                let opened = self.open.remove(file).map(|open| open.file);
                #[cfg(feature = "groups")]
                if let Some(remover) = &self.remover {
                    return remover.remove(&path, opened);
                }
                removal::remove(&path, opened)
            }
            DiskOp::SyncDirectory => self.directory.sync_all(),
        }
    }

    fn file(&mut self, name: &str) -> io::Result<&mut OpenFile> {
        if !self.open.contains_key(name) {
            let file = File::options().read(true).write(true).open(self.path_of(name)?)?;
            self.keep(name, OpenFile { file, unsynced: None });
        }
        self.open.get_mut(name).ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn keep(&mut self, name: &str, file: OpenFile) {
        // The newest segment has the last name, so this closes a hard-state file or an old segment. It is opened again when it is
        // needed.
        while self.open.len() >= OPEN_FILES_MAX {
            let synced =
                self.open.iter().find(|(_, open)| open.unsynced.is_none()).map(|(name, _)| name.clone());
            let Some(synced) = synced else { break };
            self.open.remove(&synced);
        }
        self.open.insert(String::from(name), file);
    }
}

impl OpenFile {
    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()?;
        self.unsynced = None;
        Ok(())
    }
}

/// Ends all writing to a directory.
#[derive(Debug)]
pub(crate) struct Closer(Weak<Shared>);

impl Closer {
    /// Makes all later operations fail. Operations that are under way still finish.
    pub(crate) fn close(&self) {
        if let Some(shared) = self.0.upgrade() {
            shared.closed.store(true, Ordering::SeqCst);
        }
    }
}

/// Reads a data directory.
#[derive(Clone, Debug)]
pub(crate) struct DataReader {
    path: PathBuf,
    /// Files that do not belong to the journal.
    hidden: &'static [&'static str],
    is_copy: bool,
    activity: Activity,
}

impl DataReader {
    pub(crate) fn new(path: PathBuf, hidden: &'static [&'static str]) -> DataReader {
        DataReader { path, hidden, is_copy: false, activity: Activity::new("raft-reads") }
    }

    /// Finds out whether the files are copies, for the recovery of a start. The caller must hold the directory's lock.
    pub(crate) fn check_origin(&mut self) {
        self.is_copy = origin::is_copy(&self.path);
        if self.is_copy {
            tracing::warn!(
                directory = %self.path.display(),
                "the files are copies, and may be out of date; until this node has caught up with a leader, it helps to elect one \
                 only if all voters are running"
            );
        }
    }

    pub(crate) fn for_another_thread(&self, name: &'static str) -> DataReader {
        DataReader { activity: Activity::new(name), ..self.clone() }
    }

    /// Shows the operations of the reading thread.
    pub(crate) fn activity(&self) -> Activity {
        self.activity.clone()
    }

    /// Reads `count` bytes of a file from `offset` on, or fewer if the file ends before. The file stays open in `last` for the
    /// next call.
    fn bytes_reusing(
        &self,
        last: &mut Option<(String, File)>,
        file: &str,
        offset: u64,
        count: u64,
    ) -> Result<Vec<u8>, ReadFailed> {
        let read = || {
            let kept = last.take().filter(|(name, _)| name == file);
            let (_, opened) = last.insert(match kept {
                Some(kept) => kept,
                None => (file.into(), descriptors::wait_for_one(|| File::open(self.path.join(file)))?),
            });
            let bytes = read_range(opened, offset, count)?;
            if (bytes.len() as u64) < count && removal::is_removed(opened) {
                return Err(ErrorKind::NotFound.into());
            }
            Ok(bytes)
        };
        self.activity.during(read).map_err(read_failed)
    }

    /// The same bytes, from the medium.
    pub(super) fn uncached(&self, file: &str, offset: u64, count: u64) -> io::Result<Vec<u8>> {
        self.activity.during(|| super::uncached::read(&self.path.join(file), offset, count))
    }

    pub(super) fn directory(&self) -> &Path {
        &self.path
    }
}

impl Directory for DataReader {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(read_failed)? {
            let entry = entry.map_err(read_failed)?;
            // The journal creates no names that are not UTF-8.
            let Ok(name) = entry.file_name().into_string() else { continue };
            if entry.file_type().map_err(read_failed)?.is_file() && !self.hidden.contains(&name.as_str()) {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.bytes_reusing(&mut None, file, offset, bytes)
    }

    fn has_room(&self, bytes: u64) -> bool {
        super::room::free_bytes(&self.path).is_some_and(|free| free >= bytes)
    }

    fn is_copy(&self) -> bool {
        self.is_copy
    }
}

/// A short range takes one system call. `read_to_end` would take six for a single sector.
fn read_range(file: &File, offset: u64, count: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < count {
        // A caller may ask for much more than the file has, so the buffer grows in steps.
        let filled = bytes.len();
        bytes.resize(filled + (count - filled as u64).min(READ_BYTES_MAX) as usize, 0);
        let result = file.read_at(&mut bytes[filled..], offset + filled as u64);
        bytes.truncate(filled + *result.as_ref().unwrap_or(&0));
        match result {
            Ok(0) => break,
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(bytes)
}

pub(super) fn read_failed(error: io::Error) -> ReadFailed {
    if error.kind() == ErrorKind::NotFound {
        ReadFailed::Missing
    } else {
        ReadFailed::Failed(error.to_string())
    }
}

/// Whether an error means that the disk, a quota or a limit of the file system has no room.
fn is_no_room(error: &io::Error) -> bool {
    let full = [ErrorKind::StorageFull, ErrorKind::QuotaExceeded, ErrorKind::FileTooLarge];
    full.contains(&error.kind())
}

/// Creates a file of `bytes` zeros. For the journal the zeros are written: in blocks that are only allocated, each later
/// fdatasync would also have to write metadata. For snapshots they are not written: a snapshot has few syncs, and gigabytes of
/// zeros would double the disk's work.
fn create(path: &Path, bytes: u64, writes_zeros: bool) -> io::Result<File> {
    let file = File::options().read(true).write(true).create(true).truncate(true).mode(0o600).open(path)?;
    if bytes == 0 {
        return Ok(file);
    }
    // This gives one contiguous piece if the file system can, and reports a full disk before anything is written.
    match fs4::FileExt::allocate(&file, bytes) {
        Ok(()) if !writes_zeros => return Ok(file),
        Ok(()) => {}
        // Only zeros take the space then.
        Err(error) if is_unsupported(&error) => file.set_len(bytes)?,
        Err(error) => return Err(error),
    }
    let zeros = vec![0; ZEROS.min(usize::try_from(bytes).unwrap_or(ZEROS))];
    let mut at = 0;
    while at < bytes {
        let part = (bytes - at).min(zeros.len() as u64);
        file.write_all_at(&zeros[..part as usize], at)?;
        at += part;
    }
    Ok(file)
}

/// Whether an error means that the operating system or the file system can't preallocate. Compares error numbers, since not every
/// version of the standard library maps all of them to [`ErrorKind::Unsupported`].
fn is_unsupported(error: &io::Error) -> bool {
    // The first two are the same number on Linux, and different ones on other systems. The last one is the answer of
    // `posix_fallocate` on some systems; its other cause, a length of 0, is not possible here.
    let unsupported = [Errno::OPNOTSUPP, Errno::NOTSUP, Errno::NOSYS, Errno::INVAL];
    error.kind() == ErrorKind::Unsupported
        || Errno::from_io_error(error).is_some_and(|errno| unsupported.contains(&errno))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::lock;

    fn files() -> (tempfile::TempDir, DataFiles) {
        let directory = tempfile::tempdir().unwrap();
        let lock = lock::take(directory.path()).unwrap();
        let files = DataFiles::new(directory.path(), lock, Faults::default()).unwrap();
        (directory, files)
    }

    fn name(number: usize) -> String {
        format!("file-{number:02}")
    }

    fn create(number: usize) -> DiskOp {
        DiskOp::Create { file: name(number), bytes: 512 }
    }

    fn sync(number: usize) -> DiskOp {
        DiskOp::Sync { file: name(number) }
    }

    fn write(number: usize) -> DiskOp {
        DiskOp::Write { file: name(number), offset: 0, bytes: vec![1; 512] }
    }

    fn perform(files: &mut DataFiles, ops: impl IntoIterator<Item = DiskOp>) {
        for op in ops {
            files.perform(&op).unwrap();
        }
    }

    fn open(files: &DataFiles) -> Vec<&str> {
        files.open.keys().map(String::as_str).collect()
    }

    #[test]
    fn only_synced_files_make_room() {
        let (_directory, mut files) = files();
        perform(&mut files, (0..12).map(create));
        assert_eq!(files.open.len(), 12, "a created file is not synced");
        perform(&mut files, [0, 3, 7].map(sync));
        perform(&mut files, [write(3), create(12)]);
        let expected: Vec<String> = (0..13).filter(|number| ![0, 7].contains(number)).map(name).collect();
        assert_eq!(open(&files), expected, "written again, 3 stays");
        perform(&mut files, (1..13).filter(|number| *number != 7).map(sync));
        perform(&mut files, [create(13)]);
        assert_eq!(open(&files), [5, 6, 8, 9, 10, 11, 12, 13].map(name), "the first by name went");
        perform(&mut files, [write(0), sync(0)]);
        assert_eq!(
            fs::read(files.directory().join(name(0))).unwrap(),
            [1; 512],
            "what was closed is opened again"
        );
        assert_eq!(files.open.len(), OPEN_FILES_MAX);
    }

    /// If a snapshot of gigabytes was synced only at its end, the journal would wait for seconds.
    #[test]
    fn what_piles_up_is_synced_unasked() {
        let (_directory, mut files) = files();
        let part = UNSYNCED_BYTES_MAX / 4;
        let write =
            |count| DiskOp::Write { file: name(0), offset: count * part, bytes: vec![1; part as usize] };
        perform(&mut files, [DiskOp::Create { file: name(0), bytes: 0 }]);
        let mut unsynced = Vec::new();
        for count in 0..6 {
            perform(&mut files, [write(count)]);
            unsynced.push(files.open[&name(0)].unsynced.map(|bytes| bytes / part));
        }
        assert_eq!(unsynced, [Some(1), Some(2), Some(3), None, Some(1), Some(2)]);
    }

    #[test]
    fn a_new_file_is_zeros_whoever_made_it() {
        let (_directory, mut files) = files();
        let mut others = files.for_another_thread("another").unwrap();
        perform(&mut files, [create(0)]);
        perform(&mut others, [create(1)]);
        for number in [0, 1] {
            assert_eq!(fs::read(files.directory().join(name(number))).unwrap(), [0; 512]);
        }
    }

    #[test]
    fn only_files_that_others_took_away_are_missed() {
        let (_directory, mut files) = files();
        let mut others = files.for_another_thread("another").unwrap();
        perform(&mut others, [create(0), create(1)]);
        perform(&mut files, [DiskOp::Remove { file: name(0) }]);
        files.check_present().unwrap();
        fs::remove_file(files.directory().join(name(1))).unwrap();
        assert!(files.check_present().unwrap_err().to_string().contains("file-01 was removed"));
        assert!(others.perform(&create(2)).is_err(), "no thread goes on");
    }

    #[test]
    fn a_directory_that_took_the_place_of_this_one_is_not_changed() {
        for op in [create(0), write(0), DiskOp::Remove { file: name(0) }] {
            let ((directory, mut files), elsewhere) = (files(), tempfile::tempdir().unwrap());
            fs::rename(&directory, elsewhere.path().join("moved")).unwrap();
            fs::create_dir(&directory).unwrap();
            fs::write(directory.path().join(name(0)), "theirs").unwrap();
            assert!(files.perform(&op).unwrap_err().to_string().contains("was replaced"));
            assert_eq!(fs::read(directory.path().join(name(0))).unwrap(), b"theirs");
        }
    }

    #[test]
    fn a_file_system_that_cant_preallocate_is_told_by_its_number() {
        for errno in [Errno::OPNOTSUPP, Errno::NOTSUP, Errno::NOSYS, Errno::INVAL] {
            assert!(is_unsupported(&io::Error::from_raw_os_error(errno.raw_os_error())), "{errno}");
        }
        for errno in [Errno::NOSPC, Errno::IO, Errno::FBIG] {
            assert!(!is_unsupported(&io::Error::from_raw_os_error(errno.raw_os_error())), "{errno}");
        }
    }

    /// A recovery syncs a partly received snapshot, which another thread removes if its transfer does not resume.
    #[test]
    fn an_open_file_that_another_thread_has_removed_is_not_missed() {
        let (_directory, mut files) = files();
        perform(&mut files, [create(1), sync(1)]);
        perform(&mut files.for_another_thread("other").unwrap(), [DiskOp::Remove { file: name(1) }]);
        files.check_present().unwrap();
    }
}
