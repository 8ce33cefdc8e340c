//! The jobs that write and read snapshots, and what the content of one is.
//!
//! ```text
//! content = length of the session table (7 bytes, little-endian), its version (0 for version 1), session table, the state machine's own bytes
//!         | nothing, in a checkpoint
//! ```

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use core::cell::Cell;
use core::fmt;

use crate::journal::{
    DiskOp, LoadPlan, ReadBytes, RestorePlan, SnapshotPlan, SnapshotWriteError, WrittenSnapshot,
};
use crate::load::{LoadRequest, Loaded};
use crate::membership::Configuration;
use crate::replica::StateMachine;
use crate::replica::sessions::Sessions;
use crate::replica::store::StoreError;
use crate::replica::types::{ReadBack, check_stored, stored_state};
use crate::snapshot::{Sink, Source, SourceError};
use crate::types::LogId;

/// The version of the session table that is written.
const TABLE_VERSION: u8 = 2;

/// A snapshot to write, on any thread. Pass the result to `handle_snapshot_written`.
#[derive(Clone)]
pub struct SnapshotJob<I> {
    pub(super) plan: SnapshotPlan,
    pub(super) last: LogId,
    pub(super) configuration: Configuration,
    /// None in a checkpoint.
    pub(super) content: Option<Box<(Sessions, I)>>,
    /// About how long the copy of a state on disk is, if its store tells.
    pub(super) copy_bytes: Option<u64>,
    pub(super) read_back: ReadBack,
    pub(super) write: fn(&I, &mut dyn Sink) -> Result<(), StoreError>,
}

impl<I> fmt::Debug for SnapshotJob<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "snapshot of {}", self.last)
    }
}

impl<I> SnapshotJob<I> {
    /// The last entry that it covers.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.last
    }

    /// Writes and syncs the file. `perform` does one operation on the data directory, as for a batch. Nothing else writes to
    /// this file, so the operations may run in parallel with the batches.
    ///
    /// # Errors
    /// If `perform` failed, call `handle_disk_failed`, or `handle_snapshot_put_off` if the disk was merely full. If the
    /// state machine failed, or wrote different bytes in its second pass, call `handle_snapshot_failed`.
    pub fn write<E>(
        &self,
        perform: &mut dyn FnMut(DiskOp) -> Result<(), E>,
    ) -> Result<WrittenSnapshot, SnapshotWriteError<E>> {
        self.write_within(0, perform)
    }

    /// Writes the same file as `write`, but in a single pass if the state is on disk and its copy is known to fit in
    /// `room_bytes`.
    ///
    /// The file is then created empty, and grows. If it outgrows `room_bytes` after all, it is created again at its
    /// full length, as [`write`](SnapshotJob::write) does.
    ///
    /// # Errors
    /// As for `write`.
    pub fn write_within<E>(
        &self,
        room_bytes: u64,
        perform: &mut dyn FnMut(DiskOp) -> Result<(), E>,
    ) -> Result<WrittenSnapshot, SnapshotWriteError<E>> {
        let room_bytes =
            if self.copy_bytes.is_some_and(|bytes| bytes <= room_bytes) { room_bytes } else { 0 };
        let (failed, is_checked) = (Cell::new(None), Cell::new(false));
        let content = |out: &mut dyn Sink| {
            let Some((sessions, image)) = self.content.as_deref() else { return };
            let write = |out: &mut dyn Sink| (self.write)(image, out);
            // A second pass must write the same bytes, so only the first one is checked.
            let checked = |out: &mut dyn Sink| match is_checked.replace(true) {
                true => write(out),
                false => self.read_back.write(sessions.types().state_shape(), &write, out),
            };
            write_content(sessions, &|out| failed.set(failed.take().or_else(|| checked(out).err())), out);
        };
        let written = self.plan.write_within(room_bytes, self.last, &self.configuration, &content, perform);
        failed.take().map_or(written, |error| Err(SnapshotWriteError::Content(error.to_string())))
    }
}

/// Writes the content of a snapshot.
pub(in crate::replica) fn write_content(
    sessions: &Sessions,
    state: &dyn Fn(&mut dyn Sink),
    out: &mut dyn Sink,
) {
    let sessions = sessions.encode();
    out.write(&(sessions.len() as u64 | u64::from(TABLE_VERSION) << 56).to_le_bytes());
    out.write(&sessions);
    state(out);
}

/// Reads the beginning of a content with so many bytes.
pub(in crate::replica) fn read_sessions(
    source: &mut dyn Source,
    bytes: u64,
) -> Result<Sessions, SourceError> {
    if bytes == 0 {
        let what = "it is a checkpoint: the state is in a store on disk, and only the state machine of that store can use it";
        return Err(SourceError { what: String::from(what) });
    }
    let mut length = [0; 8];
    read_exactly(source, &mut length)?;
    let version = core::mem::take(&mut length[7]).max(1);
    if version > TABLE_VERSION {
        return Err(SourceError {
            what: format!("its session table has version {version}; start a newer release"),
        });
    }
    let length = u64::from_le_bytes(length);
    if length > bytes {
        return Err(SourceError { what: format!("a session table of {length} bytes") });
    }
    let mut table = vec![0; length as usize];
    read_exactly(source, &mut table)?;
    Sessions::decode(&table, version)
        .ok_or_else(|| SourceError { what: String::from("the session table can't be read") })
}

/// A snapshot to read into a state machine, on any thread. Pass the result to `handle_restored`.
#[derive(Clone, Debug)]
pub struct RestoreJob {
    pub(in crate::replica) plan: RestorePlan,
    pub(in crate::replica) last: LogId,
}

/// The state and the sessions that a snapshot contains.
#[derive(Clone, Debug)]
pub struct RestoredState<S> {
    pub(in crate::replica) state: S,
    pub(in crate::replica) sessions: Sessions,
}

impl RestoreJob {
    /// The last entry that the snapshot covers.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.last
    }

    /// Reads the beginning of the content.
    pub(in crate::replica) fn read_sessions(&self, source: &mut dyn Source) -> Result<Sessions, SourceError> {
        let sessions = read_sessions(source, self.plan.snapshot().length)?;
        // The digest of a snapshot does not cover its last entry, so a faulty leader may have named another one.
        let used = sessions.last_use();
        if used > self.last.index {
            let what = format!("it ends at {}, and a session was used at {used}", self.last);
            return Err(SourceError { what });
        }
        Ok(sessions)
    }

    /// Reads the snapshot. `read` returns the requested number of bytes of a file in the data directory, from an offset on.
    ///
    /// # Errors
    /// The file can't be read, differs from the file that was written, or is refused by the state machine's `restore`.
    pub fn read<S: StateMachine>(&self, read: &mut ReadBytes<'_>) -> Result<RestoredState<S>, SourceError> {
        let mut source = self.plan.open(read);
        let sessions = self.read_sessions(&mut source)?;
        check_stored::<S>(&sessions).map_err(|what| SourceError { what })?;
        let state = S::restore(&mut stored_state(&mut source, &sessions))?;
        source.finish()?;
        Ok(RestoredState { state, sessions })
    }
}

fn read_exactly(source: &mut dyn Source, buffer: &mut [u8]) -> Result<(), SourceError> {
    if source.read(buffer)? == buffer.len() {
        Ok(())
    } else {
        Err(SourceError { what: String::from("it ends too early") })
    }
}

/// A part of the log or of a snapshot to read back, on any thread. Pass the result to `handle_loaded`.
#[derive(Clone, Debug)]
pub struct LoadJob {
    pub(in crate::replica) request: LoadRequest,
    pub(in crate::replica) plan: LoadPlan,
}

/// The result of a [`LoadJob`].
#[derive(Clone, Debug)]
pub struct LoadOutcome {
    pub(in crate::replica) request: LoadRequest,
    pub(in crate::replica) loaded: Loaded,
}

impl LoadJob {
    /// What is to be read.
    #[must_use]
    pub fn request(&self) -> &LoadRequest {
        &self.request
    }

    /// Reads the data. `read` returns the requested number of bytes of a file in the data directory, from an offset on.
    #[must_use]
    pub fn run(&self, read: &mut ReadBytes<'_>) -> LoadOutcome {
        LoadOutcome { request: self.request.clone(), loaded: self.plan.run(read) }
    }
}

impl LoadOutcome {
    /// The data, or the reason why there is none.
    #[must_use]
    pub fn loaded(&self) -> &Loaded {
        &self.loaded
    }
}

#[cfg(test)]
mod tests {
    use alloc::rc::Rc;

    use super::*;
    use crate::journal::{self, Directory, Files, Founding, JournalConfig, OnDamage, Recovery};
    use crate::{ClusterId, Epoch, Identity, Incarnation, Index, Member, NodeId, Term, Write};

    #[test]
    fn a_snapshot_whose_sessions_are_newer_than_its_last_entry_is_refused() {
        let member = Member { id: NodeId(1), incarnation: Incarnation(1) };
        let (identity, members) =
            (Identity { cluster: ClusterId(1), epoch: Epoch(0), member }, Configuration::of_voters([member]));
        let recover = |files: &mut Files| {
            let recovery =
                Recovery::start(JournalConfig::default(), files, OnDamage::Refuse).expect("it is whole");
            journal::perform(files, recovery.ops());
            recovery.finish()
        };
        let mut sessions = Sessions::default();
        let _ = sessions.open(Index(100), 1);
        let errors = [99, 100].map(|index| {
            let (mut files, last) = (Files::new(), LogId { term: Term(1), index: Index(index) });
            journal::perform(&mut files, &journal::initialise(identity, &members));
            let (mut journal, restored) = recover(&mut files);
            let content = |out: &mut dyn Sink| write_content(&sessions, &|_| (), out);
            let written = journal.plan_snapshot().write::<()>(last, &members, &content, &mut |op| {
                journal::perform(&mut files, &[op]);
                Ok(())
            });
            let written = written.expect("the disk takes all");
            journal.handle_snapshot_written(&written);
            let install = Write { install: Some(written.meta().clone().into()), ..Write::default() };
            journal::perform(
                &mut files,
                &Founding::first(&restored, last.term).ops(journal, &restored, install),
            );

            let plan = recover(&mut files).0.plan_restore().expect("there is a snapshot");
            let job = RestoreJob { plan, last };
            let mut read = |file: &str, offset, bytes| files.read(file, offset, bytes);
            job.read_sessions(&mut job.plan.open(&mut read)).err().map(|error| error.what)
        });
        assert_eq!(errors, [Some("it ends at t1.i99, and a session was used at i100".into()), None]);
    }

    #[test]
    fn a_state_is_read_once_if_it_is_known_to_fit() {
        let member = Member { id: NodeId(1), incarnation: Incarnation(1) };
        let passes = [Some(1 << 20), Some((1 << 20) + 1), None].map(|copy_bytes| {
            let passes = Rc::new(Cell::new(0));
            let job = SnapshotJob {
                plan: SnapshotPlan::new(Identity { cluster: ClusterId(1), epoch: Epoch(0), member }, 1),
                last: LogId::default(),
                configuration: Configuration::of_voters([member]),
                content: Some(Box::new((Sessions::default(), Rc::clone(&passes)))),
                copy_bytes,
                read_back: ReadBack::NEVER,
                write: |passes, _| {
                    passes.set(passes.get() + 1);
                    Ok(())
                },
            };
            job.write_within::<()>(1 << 20, &mut |_| Ok(())).expect("the disk takes all");
            passes.get()
        });
        assert_eq!(passes, [1, 2, 2]);
    }
}
