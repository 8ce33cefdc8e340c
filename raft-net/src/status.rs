//! The status of a node.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use raft_core::{
    Boot, ClusterId, Configuration, Entry, Epoch, Index, Member, Payload, PeerProgress, Status, Term,
    Violation, WaitsFor,
};

use crate::error::StopReason;

/// The status of a node, which is at most a few milliseconds old.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeStatus {
    /// Role, term, vote, leader and log.
    pub raft: Status,
    /// A leader's view of each peer. Empty in other roles.
    pub progress: Vec<PeerProgress>,
    /// The condition that the node waits for.
    pub waits_for: WaitsFor,
    /// The members in the latest configuration, whether or not it is committed. Their addresses are
    /// [`Contact`](crate::Contact)s in text form. The cluster's initial configuration has no addresses.
    pub configuration: Arc<Configuration>,
    /// The cluster.
    pub cluster: ClusterId,
    /// The cluster's epoch.
    pub epoch: Epoch,
    /// The member's boot number, which is 1 at its first start and rises at each restart.
    pub boot: Boot,
    /// The other members whose votes this node has received in its term.
    pub votes_for: Vec<Member>,
    /// The members that refused to vote for it.
    pub votes_against: Vec<Member>,
    /// The number of leader changes that this node has seen since it started.
    pub elections: u64,
    /// Disk statistics.
    pub disk: DiskFigures,
    /// Network statistics.
    pub network: NetworkFigures,
    /// Evidence that Raft's safety has been violated in this cluster. The list has the first violation of each kind,
    /// oldest first, and keeps it until the node stops.
    pub safety_broken: Vec<SafetyProof>,
    /// Whether this node was a member of the cluster and has been removed.
    pub is_removed: bool,
    /// Why the node stopped. None while it runs. A node that has stopped shows as a follower without a leader.
    pub stopped: Option<StopReason>,
}

/// Evidence that Raft's safety has been violated in this cluster: see
/// [`Severity::SafetyBroken`](raft_core::Severity::SafetyBroken).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SafetyProof {
    /// The kind of violation, as in `raft_violations_total`.
    pub kind: &'static str,
    /// The sender of the first message that revealed this kind of violation.
    pub from: Member,
    /// The violation in the first such message.
    pub first: Violation,
    /// When the first such message arrived.
    pub since: SystemTime,
    /// How many such messages arrived so far.
    pub count: u64,
}

impl SafetyProof {
    /// Instructions for the operator, which apply to every kind of safety violation.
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

/// Disk statistics since the node started, excluding the recovery at startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFigures {
    /// Batches performed.
    pub batches: u64,
    /// Calls of fdatasync and fsync.
    pub syncs: u64,
    /// Entries made durable.
    pub entries: u64,
    /// Bytes written, including padding and excluding snapshots.
    pub bytes: u64,
    /// Snapshots written.
    pub snapshots: u64,
    /// Microseconds that the last batch took.
    pub batch_us_last: u64,
    /// Microseconds that the slowest batch took.
    pub batch_us_max: u64,
    /// Microseconds that the last sync took.
    pub sync_us_last: u64,
    /// Microseconds that the slowest sync took.
    pub sync_us_max: u64,
    /// Whether the free space is below the reserve, so that the node refuses new commands: see
    /// [`DiskConfig::reserve_bytes`](crate::DiskConfig::reserve_bytes).
    pub is_low: bool,
}

/// Network statistics since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkFigures {
    /// All datagrams that arrived, valid or not.
    pub datagrams_in: u64,
    /// How often reading from the socket failed.
    pub receive_errors: u64,
    /// Datagrams handed to the kernel.
    pub datagrams_out: u64,
    /// Outgoing datagrams that were lost because the transport or the kernel refused them, or had no buffer space.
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

/// Statistics of [scrubbing](crate::Node::scrub).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubFigures {
    /// The number of completed passes over all files.
    pub rounds: u64,
    /// Bytes that were checked.
    pub bytes: u64,
    /// The number of damaged files found. A damaged file counts again in each pass until it is replaced.
    pub damaged_files: u64,
}
