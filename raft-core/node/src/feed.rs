//! The applied commands, read from the log page by page. A reader is only an index, so the node keeps nothing for it.
//!
//! The log also has commands that were not applied: the repeats of a session, and those of an expired one. Only the session table of that
//! moment tells which. So the node notes them as it applies the log, and has no answer for a session's command that it has not applied itself.

use alloc::boxed::Box;
use alloc::collections::VecDeque;

use bytes::Bytes;
use raft_core::journal::ReadBytes;
use raft_core::replica::command::{ReplicaCommand, split_stamp};
use raft_core::replica::erased::Erased;
use raft_core::replica::{LoadJob, Replica, Worked};
use raft_core::{Entry, Index, Loaded, Payload};

/// A page from memory covers at most so many entries. It ends with the entry that reaches so many bytes.
const PAGE_ENTRIES: u64 = 1_024;
const PAGE_BYTES: u64 = 256 << 10;
/// A page from the disk goes on to the end of its batch, within so many entries: a batch can only be read whole.
const LOADED_ENTRIES: u64 = 1 << 16;

/// All commands that were applied between two indexes.
#[derive(Debug)]
pub struct Page {
    /// Each with its index, as the state machine encodes it.
    pub commands: VecDeque<(Index, Bytes)>,
    /// Where the next page begins.
    pub next: Index,
}

/// Why there is no page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfed {
    /// This node has the commands only from this index on.
    Gone(Index),
    /// A file is damaged, or was replaced after the job was made.
    Unread,
    /// This node is no member any more, and has no further command.
    Removed,
}

/// The way to a page.
pub enum Fed {
    /// Its entries were in memory.
    Now(Result<Page, Unfed>),
    /// They are on the disk.
    Load(Box<FeedJob>),
}

/// Reads a page, on any thread.
pub struct FeedJob {
    load: LoadJob,
    from: Index,
    skipped: Skipped,
}

impl FeedJob {
    /// # Errors
    /// [`Unfed`].
    pub fn run(&self, read: &mut ReadBytes<'_>) -> Result<Page, Unfed> {
        let outcome = self.load.run(read);
        let Loaded::Entries(entries) = outcome.loaded() else { return Err(Unfed::Unread) };
        self.skipped.page(self.from, &mut entries.iter(), u64::MAX)
    }
}

/// The commands in the log that did not reach the state machine.
pub(crate) struct Skipped {
    /// Nothing is known of the entries before this one.
    known_from: Index,
    /// Ascending.
    indexes: VecDeque<Index>,
}

impl Skipped {
    /// For a state that comes from a store or a snapshot.
    pub(crate) fn after(applied: Index) -> Skipped {
        Skipped { known_from: applied.next(), indexes: VecDeque::new() }
    }

    pub(crate) fn note(&mut self, worked: &Worked<Erased>, log_start: Index) {
        if let Some(last) = worked.restored() {
            *self = Skipped::after(last);
        }
        self.indexes.drain(..self.count_before(log_start));
        self.indexes.extend(worked.entries().filter_map(|(index, is_skipped)| is_skipped.then_some(index)));
    }

    /// None while no entry from this index on is applied.
    pub(crate) fn feed(&self, replica: &Replica<Erased>, from: Index) -> Option<Fed> {
        let (raft, from) = (replica.raft(), from.max(Index(1)));
        let log_start = raft.standing().log_start;
        // Until the snapshot is restored, it is not known from which index on this member will have all commands.
        if replica.applied() < raft.snapshot_last().index && from < log_start {
            return None;
        }
        if from < log_start {
            return Some(Fed::Now(Err(Unfed::Gone(log_start.max(self.known_from)))));
        }
        let count = replica.applied().0.checked_sub(from.0)?.min(LOADED_ENTRIES - 1) + 1;
        if raft.entries(from).next().is_some_and(|first| first.index == from) {
            let mut entries = raft.entries(from).take(count.min(PAGE_ENTRIES) as usize);
            return Some(Fed::Now(self.page(from, &mut entries, PAGE_BYTES)));
        }
        let end = Index(from.0 + count);
        let indexes = self.indexes.range(self.count_before(from)..self.count_before(end)).copied().collect();
        let load = replica.read_back(from, end.previous(), PAGE_BYTES);
        Some(Fed::Load(Box::new(FeedJob { load, from, skipped: Skipped { indexes, ..*self } })))
    }

    fn count_before(&self, index: Index) -> usize {
        self.indexes.partition_point(|skipped| *skipped < index)
    }

    fn page(
        &self,
        from: Index,
        entries: &mut dyn Iterator<Item = &Entry>,
        enough: u64,
    ) -> Result<Page, Unfed> {
        let (mut page, mut bytes) = (Page { commands: VecDeque::new(), next: from }, 0);
        while let Some(entry) = entries.next().filter(|_| bytes < enough) {
            match self.command_of(entry) {
                Ok(command) => page.commands.extend(command.map(|command| (entry.index, command))),
                Err(unfed) if page.next == from => return Err(unfed),
                Err(_) => break,
            }
            (page.next, bytes) = (entry.index.next(), bytes + entry.size());
        }
        Ok(page)
    }

    /// What an entry has given to the state machine.
    fn command_of(&self, entry: &Entry) -> Result<Option<Bytes>, Unfed> {
        let Payload::Command(bytes) = &entry.payload else { return Ok(None) };
        let (_, command) = split_stamp(bytes).map_err(|_| Unfed::Unread)?;
        if command.is_empty() || self.indexes.binary_search(&entry.index).is_ok() {
            return Ok(None);
        }
        match ReplicaCommand::decode(command).map_err(|_| Unfed::Unread)? {
            ReplicaCommand::Command { session: Some(_), .. } if entry.index < self.known_from => {
                Err(Unfed::Gone(self.known_from))
            }
            ReplicaCommand::Command { body, .. } => Ok(Some(bytes.slice_ref(body))),
            ReplicaCommand::Open { .. } | ReplicaCommand::Close { .. } => Ok(None),
        }
    }
}
