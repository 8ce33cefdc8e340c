//! The status of a node.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use raft_core::{
    Boot, ClusterId, Configuration, Entry, Epoch, Index, Member, Payload, Status, Term, Violation,
};

use crate::error::StopReason;

/// The status of a node, at most some milliseconds old.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeStatus {
    /// Role, term, vote, leader and log; at a leader also the progress of its peers.
    pub raft: Status,
    /// The members of the cluster, as its latest configuration says, committed or not. Their addresses are [`Contact`](crate::Contact)s,
    /// which the founding configuration lacks.
    pub configuration: Arc<Configuration>,
    /// The cluster.
    pub cluster: ClusterId,
    /// The cluster's epoch.
    pub epoch: Epoch,
    /// The number of this start of the member, from 1 on.
    pub boot: Boot,
    /// The other members whose votes this node has received in its term.
    pub votes_for: Vec<Member>,
    /// The members that refused to vote for it.
    pub votes_against: Vec<Member>,
    /// How many changes of leader this node saw in this boot.
    pub elections: u64,
    /// Figures of the disk.
    pub disk: DiskFigures,
    /// Figures of the network.
    pub network: NetworkFigures,
    /// Proofs that the cluster's safety is broken: the first one of each kind, the oldest first. They stay until the node stops.
    pub safety_broken: Vec<SafetyProof>,
    /// The node was a member of the cluster, and is none any more.
    pub is_removed: bool,
    /// Why the node stopped. None while it runs. A node that has stopped shows as a follower without a leader.
    pub stopped: Option<StopReason>,
}

/// Proof that the cluster's safety is broken: see [`Severity::SafetyBroken`](raft_core::Severity::SafetyBroken).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SafetyProof {
    /// The kind of violation, as in `raft_violations_total`.
    pub kind: &'static str,
    /// The sender of the first such message.
    pub from: Member,
    /// The violation in the first such message.
    pub first: Violation,
    /// When the first such message arrived.
    pub since: SystemTime,
    /// How many such messages arrived so far.
    pub count: u64,
}

impl SafetyProof {
    /// What an operator should do about any proof.
    pub const CURE: &'static str = "a data directory was lost, restored or copied, or there is a bug: stop writing, stop \
                                    the node whose directory it is, and keep all directories";
}

impl fmt::Display for SafetyProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Proven(&self.first).fmt(f)
    }
}

/// Describes a violation that is not caused by a late message.
pub(crate) struct Proven<'a>(pub(crate) &'a Violation);

impl fmt::Display for Proven<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Violation::BootWentBack { member, known, seen } = self.0 {
            return write!(
                f,
                "{member} runs in boot {} after boot {}: its data directory is an old copy",
                seen.0, known.0
            );
        }
        self.0.fmt(f)
    }
}

/// Figures of the disk in this boot, without recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFigures {
    /// Batches performed.
    pub batches: u64,
    /// Calls of fdatasync and fsync.
    pub syncs: u64,
    /// Entries made durable.
    pub entries: u64,
    /// Bytes written, with padding, without snapshots.
    pub bytes: u64,
    /// Snapshots written.
    pub snapshots: u64,
    /// Bytes of the last snapshot's content.
    pub snapshot_bytes_last: u64,
    /// Microseconds that the last batch took.
    pub batch_us_last: u64,
    /// Microseconds that the slowest batch took.
    pub batch_us_max: u64,
    /// Microseconds that the last sync took.
    pub sync_us_last: u64,
    /// Microseconds that the slowest sync took.
    pub sync_us_max: u64,
    /// There is less room than the reserve, and the node takes no new commands: see [`DiskConfig::reserve_bytes`](crate::DiskConfig::reserve_bytes).
    pub is_low: bool,
}

/// Figures of the network in this boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkFigures {
    /// All datagrams that arrived, valid or not.
    pub datagrams_in: u64,
    /// How often reading from the socket failed.
    pub receive_errors: u64,
    /// Datagrams handed to the kernel.
    pub datagrams_out: u64,
    /// Datagrams for which the transport or the kernel had no room, or that it refused. They are lost.
    pub datagrams_unsent: u64,
    /// Messages given to the core.
    pub messages_in: u64,
    /// Messages sent by the core.
    pub messages_out: u64,
    /// Received datagrams and messages that were dropped, for any reason.
    pub dropped: u64,
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// Its index.
    pub index: Index,
    /// Its term.
    pub term: Term,
    /// Its kind: `noop`, `command` or `configuration`.
    pub kind: &'static str,
    /// The bytes of a command: an encoded [`ReplicaCommand`](raft_core::replica::command::ReplicaCommand).
    pub command: Option<Vec<u8>>,
}

impl LogLine {
    pub(crate) fn of(entry: &Entry) -> LogLine {
        let (kind, command) = match &entry.payload {
            Payload::Noop => ("noop", None),
            Payload::Command(bytes) => ("command", Some(bytes.to_vec())),
            Payload::Configuration(_) => ("configuration", None),
        };
        LogLine { index: entry.index, term: entry.term, kind, command }
    }
}

/// What [scrubbing](crate::Node::scrub) has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubFigures {
    /// Rounds over all files that have ended.
    pub rounds: u64,
    /// Bytes that were checked.
    pub bytes: u64,
    /// Files that were found damaged. One that is not replaced yet counts in each round.
    pub damaged_files: u64,
}
