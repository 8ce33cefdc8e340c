//! A journal whose writes go to a log of many groups. It keeps its queue and its snapshot files.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use super::{Journal, LogFiles, Position, UnderWay};
use crate::error::RestoreError;
use crate::heard::Knowledge;
use crate::journal::hard_state::{HardStateRecord, LogMark};
use crate::journal::layout::Layout;
use crate::journal::segment::Base;
use crate::journal::snapshot::{self, Home, Incoming};
use crate::journal::snapshot_files::SnapshotFiles;
use crate::journal::{Directory, JournalConfig};
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::{Boot, Index, LogId, Span};
use crate::write::{Durable, HardState, Identity, Restored, Write};

/// What the shared log has of one replica, durably. The fields are those of [`Restored`].
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "see `Restored`")]
pub struct SharedStart {
    pub identity: Identity,
    pub boot: Boot,
    pub hard_state: HardState,
    pub grant: Span,
    pub founding: Configuration,
    /// With the serial of its file.
    pub snapshot: Option<(u64, SnapshotMeta)>,
    pub base: LogId,
    pub term_starts: Vec<LogId>,
    pub last: LogId,
    pub configurations: Vec<(Index, Configuration)>,
    pub knowledge: Knowledge,
}

/// A write for the shared log. It changes the entries or the snapshot, and never both.
#[derive(Debug)]
pub struct SharedWrite {
    /// The changes.
    pub write: Write,
    /// The longest lease grant that may run. It is stored with the hard state, if the write has one.
    pub grant: Span,
    /// The serial of the snapshot that it names, or 0.
    pub serial: u64,
    /// The serials of the files that may go once it is durable.
    pub outdated: Vec<u64>,
}

/// The serial in the name of a snapshot's file.
#[must_use]
pub fn snapshot_serial(name: &str) -> Option<u64> {
    snapshot::parse_name(name)
}

impl SharedStart {
    /// Checks the snapshot, and makes what a replica starts from. No file has a serial above `last_serial`.
    ///
    /// # Errors
    /// The snapshot is damaged, can't be read now, or is of a later version.
    pub fn open(
        self,
        directory: &dyn Directory,
        last_serial: u64,
    ) -> Result<(Journal, Restored), RestoreError> {
        let SharedStart { identity, boot, hard_state, base, last, .. } = self;
        let mut files = LogFiles { snapshots: SnapshotFiles::new(last_serial, None), ..LogFiles::default() };
        if let Some((serial, snapshot)) = &self.snapshot {
            check_snapshot(Home::new(identity, *serial), snapshot, directory)?;
            files.snapshots.complete.insert(*serial, snapshot.clone().into());
            files.base = Base { file: *serial, last: snapshot.last, through: base };
        }
        let newest =
            HardStateRecord { identity_digest: 0, sequence: 0, boot, hard_state, mark: LogMark::default() };
        let nowhere = Position { segment: 0, file: String::new(), offset: 0, bytes: 0, last_batch: 0 };
        let config = JournalConfig::default();
        let journal = Journal::new(config, identity, newest, nowhere, last.index, files, &self.knowledge);
        let restored = Restored {
            identity,
            epoch: identity.epoch,
            boot,
            hard_state,
            grant: self.grant,
            founding: self.founding,
            snapshot: self.snapshot.map(|(_, snapshot)| snapshot),
            base,
            term_starts: self.term_starts,
            last,
            configurations: self.configurations,
            entries: Vec::new(),
            knowledge: self.knowledge,
            resumed: None,
        };
        Ok((journal, restored))
    }
}

fn check_snapshot(home: Home, named: &SnapshotMeta, directory: &dyn Directory) -> Result<(), RestoreError> {
    let file = snapshot::file_name(home.serial);
    match snapshot::verify(home, directory, Layout::Current) {
        Ok(found) if found == *named => Ok(()),
        Ok(_) => {
            let what = "it is not the snapshot that the shared log names".into();
            Err(RestoreError::Damaged { file, offset: 0, what })
        }
        Err(unread) => Err(unread.into_damage(file)?.into()),
    }
}

impl Journal {
    /// Continues the newest snapshot transfer among the files with these serials, and returns its serial. Call it on the result of
    /// [`SharedStart::open`].
    #[doc(hidden)]
    pub fn resume_transfer(
        &mut self,
        disk: &mut Restored,
        directory: &dyn Directory,
        serials: &[u64],
    ) -> Option<u64> {
        let resume = |serial: &u64| {
            Incoming::resume(Home::new(disk.identity, *serial), directory, self.base.last.index)
        };
        let others = serials.iter().filter(|serial| **serial != self.base.file);
        let (incoming, resumed) = others.filter_map(resume).max_by_key(|(incoming, _)| incoming.serial)?;
        let serial = incoming.serial;
        self.snapshots.resume(incoming);
        disk.resumed = Some(Box::new(resumed));
        Some(serial)
    }

    /// Prefetches the fields that a write uses if it bypasses the queue.
    #[inline(always)]
    pub(crate) fn prefetch(&self) {
        crate::prefetch::prefetch_bytes(self, mem::offset_of!(Journal, config));
    }

    /// As [`handle_batch_done`](Journal::handle_batch_done). The shared log keeps the position of its batches itself.
    #[inline]
    pub(crate) fn end_shared_batch(&mut self) -> Option<Durable> {
        if self.is_poisoned { self.handle_batch_done() } else { self.under_way.take()?.durable }
    }

    #[inline]
    pub(crate) fn has_write(&self) -> bool {
        !self.queue.is_empty()
    }

    /// The shared log has taken entries through this index directly from the core. The host returns their proof itself.
    #[inline]
    pub(crate) fn note_bypassed(&mut self, last: Index) {
        assert!(self.queue.is_empty() && last > self.last_index, "no write overtakes another one");
        (self.last_index, self.written_through) = (last, last);
    }

    pub(crate) fn knowledge(&self) -> &Knowledge {
        &self.knowledge
    }

    /// The next write for the batch that is being made. The shared log records a snapshot before the entries of its batch, so one that
    /// follows entries waits for the next batch.
    pub(crate) fn take_write(&mut self, follows_entries: bool) -> Option<SharedWrite> {
        let news = self.queue.front()?.news.clone();
        let grant = news.grant;
        let (file, first) = (self.next_snapshot_file(), &mut self.queue.front_mut()?.write);
        let has_entries = first.truncate_from.is_some() || !first.append.is_empty();
        if file.is_some() && follows_entries && !has_entries {
            return None;
        }
        self.knowledge.take(news);
        let batch = self.under_way.get_or_insert(UnderWay { durable: None, attests: 0, snapshots: 0 });
        let write = if file.is_some() && has_entries {
            let rest = Write { discard_through: first.discard_through.take(), ..Write::default() };
            mem::replace(first, rest)
        } else {
            let persist = self.queue.pop_front()?;
            batch.durable = Some(persist.durable());
            if self.queue.is_empty() {
                self.queue.shrink_to_fit(); // Most writes of a group bypass the queue.
            }
            persist.write
        };
        let kept = write.truncate_from.map_or(self.written_through, Index::previous);
        self.written_through = write.append.last().map_or(kept, |entry| entry.index);
        let (last, through) = match (&write.install, &write.discard_through) {
            (Some(snapshot), _) => {
                self.written_through = snapshot.last.index;
                (snapshot.last, snapshot.last)
            }
            (None, Some(discard)) => (discard.snapshot.last, discard.through),
            (None, None) => return Some(SharedWrite { write, grant, serial: 0, outdated: Vec::new() }),
        };
        batch.snapshots += 1;
        let serial = file.expect("it was complete when the write was submitted");
        let before = mem::replace(&mut self.base, Base { file: serial, last, through }).file;
        Some(SharedWrite { write, grant, serial, outdated: self.snapshots.take_outdated(serial, before) })
    }

    pub(crate) fn remove_snapshot(&mut self, serial: u64) {
        self.snapshots.remove(serial);
    }
}
