//! What raft-rs reads through its trait `Storage`, and the records that make it durable.

use protobuf::Message as _;
use raft_0_7::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft_sim::subject::Store;
use serde::{Deserialize, Serialize};

use crate::library::{decode, encode};

/// The log and the state machine, in memory.
#[derive(Debug, Default)]
pub(crate) struct Storage {
    pub(crate) hard: HardState,
    /// The index and the term of the entry before `entries`.
    pub(crate) base: (u64, u64),
    pub(crate) entries: Vec<Entry>,
    /// Invariant: base.0 <= applied <= hard.commit
    pub(crate) applied: u64,
    /// As of `applied`.
    pub(crate) members: ConfState,
    /// As of `applied`.
    pub(crate) store: Store,
}

/// One change of the storage. The bytes are those of protobuf.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    Hard(Vec<u8>),
    /// It replaces the entry of its index, and all later ones.
    Entry(Vec<u8>),
    /// A snapshot from a leader. It replaces the whole log.
    Installed(Vec<u8>),
    /// A snapshot of this node. The later entries stay.
    Compacted(Vec<u8>),
}

impl Storage {
    /// The storage of a new node, whose log begins after this index and term.
    ///
    /// A node that is added later begins with the founders too, since no entry names them.
    pub(crate) fn new(founders: Vec<u64>, start: u64) -> Storage {
        Storage {
            hard: HardState { term: start, commit: start, ..HardState::default() },
            base: (start, start),
            applied: start,
            members: ConfState { voters: founders, ..ConfState::default() },
            ..Storage::default()
        }
    }

    /// Makes a change, whether it is new or read from the disk.
    pub(crate) fn change(&mut self, record: &Record) {
        match record {
            Record::Hard(bytes) => self.hard = decode(bytes),
            Record::Entry(bytes) => {
                let entry: Entry = decode(bytes);
                assert!(entry.index <= self.last() + 1, "entry {} leaves a gap in the log", entry.index);
                self.entries.truncate(self.place(entry.index));
                self.entries.push(entry);
            }
            Record::Installed(bytes) => {
                self.entries.clear();
                self.restore(&decode(bytes));
            }
            Record::Compacted(bytes) => {
                let snapshot: Snapshot = decode(bytes);
                self.entries.drain(..self.place(snapshot.get_metadata().index + 1));
                self.restore(&snapshot);
            }
        }
    }

    pub(crate) fn last(&self) -> u64 {
        self.base.0 + self.entries.len() as u64
    }

    /// None outside of the log and its base.
    pub(crate) fn term(&self, index: u64) -> Option<u64> {
        if index <= self.base.0 {
            return (index == self.base.0).then_some(self.base.1);
        }
        self.entries.get(self.place(index)).map(|entry| entry.term)
    }

    /// The entries from `low` to before `high` that fit the size, and at least one. None if some are compacted.
    pub(crate) fn slice(&self, low: u64, high: u64, bytes_max: u64) -> Option<&[Entry]> {
        let all = (low > self.base.0).then(|| &self.entries[self.place(low)..self.place(high)])?;
        let mut bytes = 0;
        let fitting = all.iter().take_while(|entry| {
            bytes += u64::from(entry.compute_size());
            bytes <= bytes_max
        });
        Some(&all[..fitting.count().max(1).min(all.len())])
    }

    /// A snapshot of the present state. An older one might not name its receiver, which would then refuse it.
    pub(crate) fn snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot { data: self.store.to_bytes().into(), ..Snapshot::default() };
        let metadata = snapshot.mut_metadata();
        metadata.index = self.applied;
        metadata.term =
            self.term(self.applied).expect("the last applied entry is in the log, or is its base");
        metadata.set_conf_state(self.members.clone());
        snapshot
    }

    pub(crate) fn hard_record(&self) -> Record {
        Record::Hard(encode(&self.hard))
    }

    fn restore(&mut self, snapshot: &Snapshot) {
        let metadata = snapshot.get_metadata();
        (self.base, self.applied) = ((metadata.index, metadata.term), metadata.index);
        self.members = metadata.get_conf_state().clone();
        self.store = Store::from_bytes(&snapshot.data).expect("a store wrote these bytes");
    }

    fn place(&self, index: u64) -> usize {
        (index - self.base.0 - 1) as usize
    }
}
