//! The durable state of a node, read from its medium: its newest hard state, its log as terms and digests, its snapshot.

use std::collections::BTreeMap;

use raft_core::snapshot::{Discard, SnapshotMeta};
use raft_core::{Boot, Entry, HardState, Index, LogId, Member, Payload, Term};
use xxhash_rust::xxh3::xxh3_64;

/// An entry, as the oracles store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    /// Its term.
    pub(crate) term: Term,
    /// A hash of all of it.
    pub(crate) digest: u64,
}

impl Held {
    /// The stored form of an entry.
    pub(crate) fn of(entry: &Entry) -> Held {
        let content = match &entry.payload {
            Payload::Command(command) => xxh3_64(command),
            Payload::Noop | Payload::Configuration(_) => {
                let bytes = postcard::to_allocvec(&entry.payload);
                !xxh3_64(&bytes.expect("an entry in memory always encodes into a Vec"))
            }
        };
        Held {
            term: entry.term,
            digest: xxh3_64([entry.term.0, entry.index.0, content].map(u64::to_le_bytes).as_flattened()),
        }
    }
}

/// A log from index 1 on. It also contains the entries that a snapshot covers, taken from the committed log.
///
/// The log of a recorded node begins later: the entries before are not known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Log {
    /// How many entries at the beginning are not known.
    unknown: u64,
    /// The entry at index `i` is at `i - unknown - 1`.
    held: Vec<Held>,
}

impl Log {
    /// A log that ends with this entry, of which nothing else is known.
    pub(crate) fn ending_with(last: LogId) -> Log {
        let known = last.index.0 > 0;
        let held = known.then_some(Held { term: last.term, digest: 0 }).into_iter().collect();
        Log { unknown: last.index.0.saturating_sub(1), held }
    }

    fn place(&self, index: Index) -> Option<usize> {
        usize::try_from(index.0.checked_sub(self.unknown + 1)?).ok()
    }

    /// The entry at an index; none at 0, past the end, and where it is not known.
    pub(crate) fn get(&self, index: Index) -> Option<Held> {
        self.held.get(self.place(index)?).copied()
    }

    /// The last index.
    pub(crate) fn end(&self) -> Index {
        Index(self.unknown + self.held.len() as u64)
    }

    /// The last entry's identity, zero for an empty log.
    pub(crate) fn last(&self) -> LogId {
        LogId { term: self.held.last().map_or(Term(0), |held| held.term), index: self.end() }
    }

    /// The last entry whose term is below `term`, zero if there is none.
    pub(crate) fn last_below(&self, term: Term) -> LogId {
        let count = self.held.partition_point(|held| held.term < term);
        let Some(last) = count.checked_sub(1).and_then(|place| self.held.get(place)) else {
            return LogId::default();
        };
        LogId { term: last.term, index: Index(self.unknown + count as u64) }
    }

    /// The last index with an entry of exactly that term, zero if there is none.
    pub(crate) fn last_of(&self, term: Term) -> Index {
        let last = self.last_below(term.next());
        if last.term == term { last.index } else { Index(0) }
    }

    /// The beginning of the log through an index; none if the log is shorter.
    pub(crate) fn prefix(&self, through: Index) -> Option<Log> {
        let held = self.held.get(..self.place(through.next())?)?.to_vec();
        Some(Log { unknown: self.unknown, held })
    }

    /// Adds an entry at the end.
    pub(crate) fn push(&mut self, held: Held) {
        self.held.push(held);
    }

    /// Removes the entry at `from` and all after it.
    pub(crate) fn truncate(&mut self, from: Index) {
        self.unknown = self.unknown.min(from.0.saturating_sub(1));
        self.held.truncate(self.place(from).unwrap_or(0));
    }

    /// The entries of `from..=through`, if the log has them all.
    pub(crate) fn slice(&self, from: Index, through: Index) -> Option<&[Held]> {
        self.held.get(self.place(from)?..self.place(through.next())?)
    }

    /// Each entry with its identity and that of the entry before it.
    pub(crate) fn ids(&self) -> impl Iterator<Item = (LogId, Held, LogId)> + '_ {
        let mut previous = LogId::default();
        self.held.iter().map(move |held| {
            let id = LogId { term: held.term, index: previous.index.next() };
            (id, *held, std::mem::replace(&mut previous, id))
        })
    }

    /// The first index that this log has and the other lacks or holds differently.
    pub(crate) fn first_lost_in(&self, other: &Log) -> Option<Index> {
        let same = self.held.iter().zip(&other.held).take_while(|(a, b)| a == b).count();
        (same < self.held.len()).then_some(Index(same as u64 + 1))
    }
}

impl FromIterator<Held> for Log {
    fn from_iter<I: IntoIterator<Item = Held>>(held: I) -> Log {
        Log { unknown: 0, held: held.into_iter().collect() }
    }
}

/// A hard state as a record on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HardRecord {
    /// Numbers the records of a data directory.
    pub(crate) sequence: u64,
    /// The boot that wrote it.
    pub(crate) boot: Boot,
    /// The hard state itself.
    pub(crate) state: HardState,
}

/// One step of a durable log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogChange {
    /// Removes the entry at this index and all entries after it.
    Truncate(Index),
    /// Adds this entry.
    Append(Entry),
    /// Replaces the whole log by the snapshot in this file.
    Install(u64, SnapshotMeta),
    /// Discards the beginning of the log, which the snapshot in this file covers.
    Discard(u64, Discard),
}

/// The durable image of a node, valid until the node's next recovery. Unnoticed rot does not change the image.
#[derive(Clone, Debug, Default)]
pub(crate) struct Image {
    /// The newest hard state.
    pub(crate) hard: Option<HardRecord>,
    /// Every vote that was ever durable, by term.
    pub(crate) votes: BTreeMap<Term, Member>,
    /// The log.
    pub(crate) log: Log,
    /// The snapshot in the newest record that refers to one.
    pub(crate) snapshot: Option<SnapshotMeta>,
}

impl Image {
    /// The term that a recovery would find: the term of the hard state or of the last entry, whichever is higher.
    pub(crate) fn term(&self) -> Term {
        self.hard.map_or(Term(0), |hard| hard.state.term).max(self.log.last().term)
    }

    /// A hard state is durable, and with it its vote.
    pub(crate) fn note_vote(&mut self, state: &HardState) {
        self.votes.extend(state.vote.map(|vote| (state.term, vote)));
    }

    /// Whether the node abstains.
    pub(crate) fn abstaining(&self) -> bool {
        self.hard.is_some_and(|hard| hard.state.abstaining)
    }
}

/// What a snapshot covers; nothing without one.
pub(crate) fn last_covered(snapshot: &Option<SnapshotMeta>) -> LogId {
    snapshot.as_ref().map_or(LogId::default(), |snapshot| snapshot.last)
}
