//! The log of a server (Raft §5.3), whose beginning a snapshot may have replaced (§7), and the members that it names (§6).

use std::fmt;
use std::sync::Arc;

/// A server. A machine that lost its disk comes back as another server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) machine: u64,
    pub(crate) disk: u64,
}

/// In the words of the other oracles.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}x{}", self.machine, self.disk)
    }
}

/// Names an entry. Before the first entry, both numbers are 0.
///
/// The order says which of two logs is more up-to-date, by their last entries: "If the logs have last entries with different terms,
/// then the log with the later term is more up-to-date. If the logs end with the same term, then whichever log is longer is more
/// up-to-date" (Raft §5.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{}.i{}", self.term, self.index)
    }
}

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Members {
    /// C_new: the voters.
    pub(crate) new: Vec<Name>,
    /// C_old: during joint consensus, the voters until now; otherwise empty.
    pub(crate) old: Vec<Name>,
    /// "The new servers join the cluster as non-voting members" (Raft §6).
    pub(crate) non_voting: Vec<Name>,
}

impl Members {
    /// "Agreement (for elections and entry commitment) requires separate majorities from both the old and new configurations"
    /// (Raft §6).
    pub(crate) fn is_majority(&self, agrees: impl Fn(Name) -> bool) -> bool {
        let of = |servers: &[Name]| {
            let count = servers.iter().filter(|name| agrees(**name)).count();
            count > servers.len() / 2
        };
        of(&self.new) && (self.old.is_empty() || of(&self.old))
    }

    pub(crate) fn has(&self, name: Name) -> bool {
        [&self.new, &self.old, &self.non_voting].into_iter().any(|servers| servers.contains(&name))
    }
}

/// What an entry holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// A command for the state machine, as a hash. Equal commands have equal hashes.
    Command(u64),
    /// New members.
    Members(Arc<Members>),
    /// The entry was on the disk when the server started, and was not looked at.
    Unread,
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) term: u64,
    pub(crate) content: Content,
}

impl Entry {
    /// Whether two entries are the same, as far as they are known.
    pub(crate) fn is(&self, other: &Entry) -> bool {
        let is_unread = [self, other].into_iter().any(|entry| entry.content == Content::Unread);
        self.term == other.term && (is_unread || self.content == other.content)
    }
}

/// "log[]: each entry contains command for state machine, and term when entry was received by leader (first index is 1)" (Raft
/// figure 2).
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    /// "The snapshot replaces all entries up through and including this index" (lastIncludedIndex, Raft figure 13).
    included: Place,
    /// The entries after it.
    entries: Vec<Entry>,
    /// The members as of the beginning or of a snapshot, then those that later entries name, each with its index.
    members: Vec<(u64, Arc<Members>)>,
}

impl Log {
    /// A log that begins after a snapshot, or with the first entry. `members` are those of the beginning.
    pub(crate) fn after(included: Place, members: Arc<Members>) -> Log {
        Log { included, entries: Vec::new(), members: vec![(included.index, members)] }
    }

    /// A log that was on a disk, with entries of these terms.
    pub(crate) fn read(
        included: Place,
        terms: impl Iterator<Item = u64>,
        members: Vec<(u64, Arc<Members>)>,
    ) -> Log {
        let entries = terms.map(|term| Entry { term, content: Content::Unread }).collect();
        Log { included, entries, members }
    }

    pub(crate) fn last(&self) -> Place {
        match self.entries.last() {
            Some(entry) => Place { term: entry.term, index: self.included.index + self.entries.len() as u64 },
            None => self.included,
        }
    }

    /// The index of the first entry that no snapshot has replaced.
    pub(crate) fn first(&self) -> u64 {
        self.included.index + 1
    }

    /// Where an entry is in `entries`.
    fn at(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.first())?).ok()
    }

    /// Whether the log contains this entry. What a snapshot covers is committed, and then the logs of all leaders contain it.
    pub(crate) fn has(&self, place: Place) -> bool {
        match self.at(place.index) {
            Some(at) => self.entries.get(at).is_some_and(|entry| entry.term == place.term),
            None => place.index < self.included.index || place == self.included,
        }
    }

    /// The entries from an index on.
    pub(crate) fn from(&self, index: u64) -> &[Entry] {
        self.at(index).and_then(|at| self.entries.get(at..)).unwrap_or_default()
    }

    /// "The latest configuration in its log, regardless of whether the entry is committed" (Raft §6).
    pub(crate) fn members(&self) -> &Arc<Members> {
        &self.members[self.members.len() - 1].1
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        self.entries.push(entry);
        if let Some(Entry { content: Content::Members(members), .. }) = self.entries.last() {
            self.members.push((self.last().index, members.clone()));
        }
    }

    /// Removes the entry at this index and all that follow it.
    pub(crate) fn delete_from(&mut self, index: u64) {
        if let Some(at) = self.at(index) {
            self.entries.truncate(at);
            self.members.retain(|(of, _)| *of < index);
        }
    }
}
