//! Writes that must be durable before a node may send certain messages, and the proof that they are.

pub(crate) mod image;

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::entry::{Entries, Entry};
use crate::heard::{Knowledge, News};
use crate::membership::Configuration;
use crate::snapshot::{Discard, Resumed, SnapshotMeta};
use crate::types::{Boot, ClusterId, Epoch, Index, LogId, Member, Span, Term};

/// The term and the vote, which a node must not lose (Raft figure 2, "persistent state"). They are stored apart from the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HardState {
    /// The highest term seen.
    pub term: Term,
    /// This node's vote in that term.
    pub vote: Option<Member>,
    /// Whether the disk has lost data that the node had promised to keep. If so, the node abstains from elections until
    /// it is repaired.
    pub abstaining: bool,
    /// Whether the node has started from a [copy](crate::journal::Directory::is_copy) of its files, which may lack what
    /// it has promised. Until it has caught up with a leader or has been elected, its votes are
    /// [`GrantedByCopy`](crate::message::VoteDecision::GrantedByCopy).
    pub copied: bool,
}

/// Changes to the disk. They are written in the order of the fields, and a crash after any of them leaves a valid state.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Write {
    /// Replaces the hard state, in both copies.
    pub hard_state: Option<HardState>,
    /// Removes this entry and all entries after it.
    pub truncate_from: Option<Index>,
    /// Adds these consecutive entries after the last remaining one.
    pub append: Entries,
    /// One record that makes the snapshot current and discards the whole log; later entries start after the snapshot. The
    /// snapshot is complete and synced in a file of its own. A write with this record truncates and appends nothing.
    pub install: Option<Box<SnapshotMeta>>,
    /// Discards the beginning of the log, which a durable snapshot covers.
    pub discard_through: Option<Box<Discard>>,
    /// A boot number that another start of this member has already used, so that the next start must take a higher one.
    /// It is written with the hard state.
    pub used_boot: Option<Boot>,
}

impl Write {
    /// Whether nothing is to be written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hard_state.is_none()
            && self.truncate_from.is_none()
            && self.append.is_empty()
            && self.install.is_none()
            && self.discard_through.is_none()
    }
}

/// Numbers the writes of a boot, from 1 on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub(crate) struct WriteNumber(pub(crate) u64);

impl WriteNumber {
    pub(crate) fn next(self) -> WriteNumber {
        WriteNumber(self.0 + 1)
    }

    pub(crate) fn previous(self) -> WriteNumber {
        WriteNumber(self.0 - 1)
    }
}

/// A write for the host. Perform it, sync it, then pass [`durable`](Persist::durable) to `handle_durable`. Several writes may
/// share one sync.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "an unperformed write leaves the node silent"]
pub struct Persist {
    pub(crate) boot: Boot,
    pub(crate) number: WriteNumber,
    /// The changes to write.
    pub write: Write,
    /// What else the node knows now. It costs no write of its own.
    pub(crate) news: News,
}

impl Persist {
    /// Returns the proof that this write and all earlier writes are synced. Pass it to the core only once they are.
    /// This is the only way to create a [`Durable`].
    #[must_use]
    pub fn durable(&self) -> Durable {
        Durable { boot: self.boot, number: self.number }
    }
}

/// The proof that a write and all earlier writes are synced. The core ignores a repeated proof, and a proof from a
/// different boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Durable {
    pub(crate) boot: Boot,
    pub(crate) number: WriteNumber,
}

/// The owner of a data directory. It is written once, when the directory is initialised, and repeated in every file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The cluster's epoch.
    pub epoch: Epoch,
    /// The member: its id, and the incarnation that was chosen when the directory was created.
    pub member: Member,
}

/// The state that recovery read from a disk. It is durable, and a node can start from it. Only [`crate::journal`] makes one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The owner of the disk.
    pub(crate) identity: Identity,
    /// The identity's epoch, or a later one that was founded on this disk.
    pub(crate) epoch: Epoch,
    /// This boot's number, already synced.
    pub(crate) boot: Boot,
    /// The last hard state.
    pub(crate) hard_state: HardState,
    /// The longest lease grant that may still run.
    pub(crate) grant: Span,
    /// The founding configuration, in force until the log holds another.
    pub(crate) founding: Configuration,
    /// The current snapshot, complete and checked.
    pub(crate) snapshot: Option<SnapshotMeta>,
    /// The log starts after this entry, which is at most the snapshot's last one.
    pub(crate) base: LogId,
    /// The first entry of each term after `base`.
    pub(crate) term_starts: Vec<LogId>,
    /// The log's last entry, or `base`. At least the snapshot's last.
    pub(crate) last: LogId,
    /// The configurations in the log after `base`, with the index of their entry.
    pub(crate) configurations: Vec<(Index, Configuration)>,
    /// The newest entries, consecutive through `last`. Older entries are read back when they are needed.
    pub(crate) entries: Vec<Entry>,
    /// What the node knew beyond its log.
    pub(crate) knowledge: Knowledge,
    /// A snapshot whose transfer goes on.
    pub(crate) resumed: Option<Box<Resumed>>,
}

impl Restored {
    /// The owner of the disk.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// This boot's number.
    #[must_use]
    pub fn boot(&self) -> Boot {
        self.boot
    }

    /// The last hard state.
    #[must_use]
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// The longest lease grant of the previous process that may still be running.
    #[doc(hidden)]
    #[must_use]
    pub fn lease_grant(&self) -> Span {
        self.grant
    }

    /// The current snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Option<&SnapshotMeta> {
        self.snapshot.as_ref()
    }

    /// The newest configuration that the node knows. Empty for a server that joins and has not heard from a leader yet.
    #[must_use]
    pub fn configuration(&self) -> &Configuration {
        let of_snapshot = self.snapshot.as_ref().map(|snapshot| &snapshot.configuration);
        let of_log = self.configurations.last().map(|(_, configuration)| configuration);
        of_log.or(of_snapshot).unwrap_or(&self.founding)
    }

    /// What the node knew beyond its log, when it last wrote a batch.
    #[must_use]
    pub fn knowledge(&self) -> &Knowledge {
        &self.knowledge
    }

    /// The log starts after this entry.
    #[must_use]
    pub fn base(&self) -> LogId {
        self.base
    }

    /// The first entry of each term after the base.
    #[must_use]
    pub fn term_starts(&self) -> &[LogId] {
        &self.term_starts
    }

    /// The log's last entry.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.last
    }

    /// The newest entries of the log, consecutive: all of them, or as many as
    /// [`JournalConfig::recovered_bytes_max`](crate::journal::JournalConfig::recovered_bytes_max) allows.
    #[must_use]
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }
}

#[cfg(test)]
impl Restored {
    /// A disk without a snapshot, whose whole log is in memory.
    pub(crate) fn of_log(
        identity: Identity,
        boot: Boot,
        hard_state: HardState,
        founding: Configuration,
        entries: Vec<Entry>,
    ) -> Restored {
        let mut term_starts: Vec<LogId> = Vec::new();
        let mut configurations = Vec::new();
        for entry in &entries {
            if term_starts.last().is_none_or(|start| start.term < entry.term) {
                term_starts.push(entry.id());
            }
            if let crate::entry::Payload::Configuration(configuration) = &entry.payload {
                configurations.push((entry.index, (**configuration).clone()));
            }
        }
        let base = LogId::default();
        let last = crate::entry::last_id(base, &entries);
        Restored {
            identity,
            epoch: identity.epoch,
            boot,
            hard_state,
            grant: Span(0),
            founding,
            snapshot: None,
            base,
            term_starts,
            last,
            configurations,
            entries,
            knowledge: Knowledge::default(),
            resumed: None,
        }
    }
}
