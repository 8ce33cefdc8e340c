//! The applied commands, read from the log page by page. A reader is only an index, so the node keeps nothing for it.
//!
//! The log also has commands that were not applied: the repeats of a session, and those of an expired one. Only the session table of that
//! moment tells which. So the node notes them as it applies the log, and has no answer for a session's command that it has not applied itself.

use alloc::boxed::Box;
use alloc::collections::VecDeque;

use bytes::Bytes;
use raft_core::journal::ReadBytes;
use raft_core::replica::command::{ReplicaCommand, split_stamp};
use raft_core::replica::{LoadJob, StateMachine, Worked};
use raft_core::{Entry, Index, Loaded, Payload, Raft};

use crate::service::View;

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

impl Page {
    /// A page without a command, which ends before this index.
    #[must_use]
    pub fn empty(next: Index) -> Page {
        Page { commands: VecDeque::new(), next }
    }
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
pub(crate) enum Fed {
    /// Its entries were in memory.
    Now(Result<Page, Unfed>),
    /// They are on the disk.
    Load(Box<PagePlan>),
}

/// A page whose entries the host must read from its log. It may read fewer, but at least the first one.
pub struct PagePlan {
    /// The first entry.
    pub from: Index,
    /// The last entry that the page may have.
    pub through: Index,
    skipped: Skipped,
}

impl PagePlan {
    /// About this many bytes of entries fill a page.
    pub const BYTES: u64 = PAGE_BYTES;

    /// The page of the entries that were read.
    ///
    /// # Errors
    /// [`Unfed`].
    pub fn page(&self, entries: &[Entry]) -> Result<Page, Unfed> {
        if entries.is_empty() {
            return Err(Unfed::Unread);
        }
        self.skipped.page(self.from, &mut entries.iter(), u64::MAX)
    }
}

/// Reads a page from the journal of a node, on any thread.
pub struct FeedJob {
    pub(crate) load: LoadJob,
    pub(crate) plan: Box<PagePlan>,
}

impl FeedJob {
    /// # Errors
    /// [`Unfed`].
    pub fn run(&self, read: &mut ReadBytes<'_>) -> Result<Page, Unfed> {
        let outcome = self.load.run(read);
        let Loaded::Entries(entries) = outcome.loaded() else { return Err(Unfed::Unread) };
        self.plan.page(entries)
    }
}

impl Fed {
    /// None while no entry from this index on is applied.
    pub(crate) fn of(view: &View<'_>, from: Index) -> Option<Fed> {
        let (&View { raft, applied, skipped, .. }, from) = (view, from.max(Index(1)));
        let log_start = raft.status().log_start;
        // Until the snapshot is restored, it is not known from which index on this member will have all commands.
        if applied < raft.snapshot_last().index && from < log_start {
            return None;
        }
        // All commands of a term are skipped if its leader had other types, and only the last such term is known.
        let may_be_skipped = from < skipped.known_from
            && raft.id_at(from).is_some_and(|first| Some(first.term) <= view.skipped_term);
        if from < log_start || may_be_skipped {
            return Some(Fed::Now(Err(Unfed::Gone(log_start.max(skipped.known_from)))));
        }
        let count = applied.0.checked_sub(from.0)?.min(LOADED_ENTRIES - 1) + 1;
        if raft.entries(from).next().is_some_and(|first| first.index == from) {
            let mut entries = raft.entries(from).take(count.min(PAGE_ENTRIES) as usize);
            return Some(Fed::Now(skipped.page(from, &mut entries, PAGE_BYTES)));
        }
        let end = Index(from.0 + count);
        let indexes = skipped.indexes.range(skipped.count_before(from)..skipped.count_before(end));
        let skipped = Skipped { indexes: indexes.copied().collect(), ..*skipped };
        Some(Fed::Load(Box::new(PagePlan { from, through: end.previous(), skipped })))
    }
}

/// The commands in the log that did not reach the state machine.
pub struct Skipped {
    /// Nothing is known of the entries before this one.
    known_from: Index,
    /// Ascending.
    indexes: VecDeque<Index>,
}

impl Skipped {
    /// For a state that comes from a store or a snapshot.
    #[must_use]
    pub fn after(applied: Index) -> Skipped {
        Skipped { known_from: applied.next(), indexes: VecDeque::new() }
    }

    /// Call it with each result of the applier.
    pub fn note<S: StateMachine>(&mut self, worked: &Worked<S>, raft: &Raft) {
        if let Some(last) = worked.restored_through() {
            *self = Skipped::after(last);
        }
        worked
            .applied_entries()
            .filter(|(_, is_skipped)| *is_skipped)
            .for_each(|(index, _)| self.push(index, raft.status().log_start));
    }

    /// Notes one skipped command, and forgets those that the log no longer has.
    pub fn push(&mut self, index: Index, log_start: Index) {
        self.indexes.drain(..self.count_before(log_start));
        self.indexes.push_back(index);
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
        let (mut page, mut bytes) = (Page::empty(from), 0);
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
