//! The trace of a run: a sequence of typed [`Record`]s of what happened, and a hash of all events.
//!
//! Every view of a run is generated from these records: the text for people, the JSON lines for programs (see
//! `docs/reference/traces.md`), and the HTML page.

mod facts;
mod files;
mod plain;
mod shiviz;
mod watcher;
mod what;
mod words;
pub(crate) mod worlds;

use raft_core::Raft;
use raft_sim_oracles::failure::Culprit;

pub use facts::Facts;
pub(crate) use files::to_json;
#[doc(hidden)]
pub use plain::counted;
pub use plain::plain;
#[doc(hidden)]
pub use words::{names, seconds};

pub use what::{Arrival, DiskAction, Kind, Loss, OperationEnd, Role, What};

use watcher::Watcher;

/// What a [`What::Note`] is about when one replica of a multi-Raft node ends, while the process goes on.
#[doc(hidden)]
pub const REPLICA_ENDS: &str = "replica ends";

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The number of the simulator's event during which it happened. Several things may happen in one event.
    pub event: u64,
    /// Microseconds of virtual time.
    pub time: u64,
    /// The node to which it happened, counted from 1; none if it concerns no single node.
    pub node: Option<u8>,
    /// What happened.
    pub what: What,
}

/// The records of one cluster. If a run has several walks, that is the walk that failed, or else the first one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    is_on: bool,
    /// The number of nodes: the initial members, and those that may join.
    pub nodes: u8,
    /// The first this many nodes are the initial voters.
    pub voters: u8,
    /// The initial number of clients whose operations are recorded.
    pub clients: u32,
    /// The records, in chronological order.
    pub records: Vec<Record>,
    /// By number of the message: the place of its [`What::Sent`] in `records`.
    sent: Vec<usize>,
    watchers: Vec<Watcher>,
    /// The run has many groups, and the records are those of this group and of the nodes.
    #[doc(hidden)]
    pub group: Option<usize>,
    /// The processes are those of a subject.
    #[doc(hidden)]
    pub is_of_subject: bool,
    /// The operations of a user's clients that show why their history is wrong.
    #[doc(hidden)]
    pub operations: Vec<u64>,
    /// The node that broke a rule, if the run failed at one node.
    #[doc(hidden)]
    pub culprit: Option<Culprit>,
    /// The walk that the records are of.
    #[doc(hidden)]
    pub walk: Option<crate::steps::Walk>,
    /// The world of the run, and what only that world reports.
    #[doc(hidden)]
    pub world: worlds::WorldReport,
}

impl Trace {
    #[doc(hidden)]
    pub fn new(is_on: bool) -> Trace {
        Trace { is_on, ..Trace::default() }
    }

    #[doc(hidden)]
    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// Adds a record.
    #[doc(hidden)]
    pub fn add(&mut self, record: Record) {
        if let What::Sent { .. } = record.what {
            self.sent.push(self.records.len());
        }
        self.records.push(record);
    }

    /// The number of the next message.
    #[doc(hidden)]
    pub fn next_message(&self) -> u32 {
        self.sent.len() as u32
    }

    /// Returns the record in which the message with this number was sent, and the message's fields.
    #[must_use]
    pub fn sent(&self, message: u32) -> Option<(&Record, &Facts)> {
        let record = self.records.get(*self.sent.get(message as usize)?)?;
        let What::Sent { facts, .. } = &record.what else { return None };
        Some((record, facts))
    }

    /// What has changed in a node since the last look.
    #[doc(hidden)]
    pub fn changes(&mut self, node: usize, raft: &Raft) -> Vec<What> {
        self.watcher(node).look(raft)
    }

    /// The process of a node has ended. Its next one begins with what the disk has.
    #[doc(hidden)]
    pub fn forget(&mut self, node: usize) {
        if self.is_on {
            *self.watcher(node) = Watcher::default();
        }
    }

    fn watcher(&mut self, node: usize) -> &mut Watcher {
        if self.watchers.len() <= node {
            self.watchers.resize_with(node + 1, Watcher::default);
        }
        &mut self.watchers[node]
    }
}

/// A rolling hash over all events: equal runs have equal fingerprints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(pub u64);

impl Default for Fingerprint {
    fn default() -> Fingerprint {
        Fingerprint(0x9e37_79b9_7f4a_7c15)
    }
}

impl Fingerprint {
    /// Mixes in one word.
    pub fn add(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word) * 0xa076_1d64_78bd_642f;
        let folded = (product as u64) ^ ((product >> 64) as u64);
        self.0 = folded.rotate_left(23) ^ word;
    }
}
