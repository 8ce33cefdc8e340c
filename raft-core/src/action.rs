//! The actions that a node hands to its host.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::entry::Entries;
use crate::error::Refused;
use crate::load::LoadRequest;
use crate::message::Envelope;
use crate::snapshot::{Chunk, SnapshotMeta};
use crate::types::{ChangeId, Index, LogId, Member, ReadId, Span, Term};
use crate::write::Persist;

/// Work that the host must perform. The host may perform each action as soon as it has polled it.
///
/// This enum is deliberately exhaustive: a new kind of work causes a compile error in every host, so that no host
/// ignores it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Action {
    /// Send the message. It may be lost, duplicated or reordered. On a network, give it to [`Links`](crate::wire::Links), because
    /// the core has no congestion control of its own.
    Send(Envelope),
    /// Perform the write, sync it, and pass its [`durable`](Persist::durable) to `handle_durable`.
    Persist(Persist),
    /// Write a chunk of an incoming snapshot to the snapshot's own file, in parallel with all other work, and sync it.
    /// Then call `handle_received`, or `handle_no_room` if the disk is full. Only the installation of the snapshot
    /// waits for this write.
    Receive(Chunk),
    /// Apply these entries in order, exactly once, and confirm with `handle_applied`. They are committed, and are
    /// durable on this node.
    Apply(Entries),
    /// Replace the state machine's state with this snapshot, then call `handle_applied` with the snapshot's last index.
    /// The snapshot is durable on this node: it was just received, or it was on disk at startup. No `Apply` follows
    /// until the host has made that call.
    Restore(SnapshotMeta),
    /// Read data back from the disk. Pass every result to `handle_loaded`, failures too.
    Load(LoadRequest),
    /// The read is confirmed. Answer it once the state machine has applied all entries through this index.
    ReadReady(ReadId, Index, ReadBasis),
    /// The read can't be answered. It had no effect.
    ReadFailed(ReadId, Refused),
    /// The proposal can never commit: a different entry was committed at its index, or an entry of a later term was
    /// committed at a lower index.
    Lost(LogId),
    /// The proposal's deadline passed, or a snapshot covers its index. It may have committed, may still commit, or may never
    /// commit. No other outcome is reported, but its entry may still come in an [`Action::Apply`].
    Unknown(LogId),
    /// A membership change that this node accepted has ended. Each accepted change produces exactly one such action,
    /// unless the core stops first, because a stopped core returns no more actions.
    ChangeEnded(ChangeId, ChangeOutcome),
    /// The node's role, term or leader changed.
    RoleChanged(RoleChange),
}

/// How a linearizable read was confirmed: by a quorum or by a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadBasis {
    /// After the read began, a majority answered the leader.
    Round,
    /// The leader held a lease. The read is linearizable only if the clocks stay within the bound of
    /// [`Config::lease_drift_ppm`](crate::Config::lease_drift_ppm).
    Lease,
}

/// How a membership change ended. See [`Raft::change_membership`](crate::Raft::change_membership).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeOutcome {
    /// The change is complete. The cluster has the requested members.
    Done,
    /// It was cancelled. The cluster has the members that it had before.
    Cancelled,
    /// The new voters did not catch up within `catch_up_timeout`, or too few voters replied in that time. The
    /// cluster has the members that it had before.
    TimedOut,
    /// This node lost the leadership before the change ended. The next leader completes the change if its log contains
    /// the joint configuration, and otherwise leaves the change unfinished. To be sure of the result, repeat the call
    /// at the next leader. If the cluster already has the requested members, that call completes immediately.
    LeaderChanged,
}

impl fmt::Display for ChangeOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ChangeOutcome::Done => "done",
            ChangeOutcome::Cancelled => "cancelled: the membership is unchanged",
            ChangeOutcome::TimedOut => "the new voters did not catch up in time: the membership is unchanged",
            ChangeOutcome::LeaderChanged => "the leader changed: repeat the change at the next one",
        })
    }
}

/// The role of a node (Raft §5.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RoleName {
    /// The node follows a leader, or waits for one.
    Follower,
    /// The node sends pre-votes, to find out whether it could win an election.
    PreCandidate,
    /// The node requests votes.
    Candidate,
    /// The node leads.
    Leader,
}

/// A change of role, term or leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleChange {
    /// The role now.
    pub role: RoleName,
    /// The term now.
    pub term: Term,
    /// The leader of that term, if known.
    pub leader: Option<Member>,
}

/// The condition that a node waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitsFor {
    /// Nothing: a follower has a leader, and a leader has committed its whole log.
    Nothing,
    /// Replies to the rollback check at startup.
    Recall,
    /// A leader: none is known in the node's term.
    Leader,
    /// To be added to the cluster: no configuration that this node knows names it, or it was removed.
    Membership,
    /// Votes of a majority, or answers to pre-votes.
    Votes,
    /// Its own disk: a candidate's vote, or entries to commit or to apply, are not durable yet.
    Disk,
    /// Acknowledgements of a majority for the entries above the commit index.
    Acknowledgements,
    /// The repair of its damaged log through this index. The index is `None` until a leader has sent it.
    Repair(Option<Index>),
    /// Its state machine, which has committed entries or a snapshot to apply.
    StateMachine,
    /// A snapshot from its leader, to replace its damaged state. See
    /// [`Raft::request_snapshot`](crate::Raft::request_snapshot).
    Snapshot,
}

impl fmt::Display for WaitsFor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WaitsFor::Nothing => write!(f, "nothing"),
            WaitsFor::Recall => write!(f, "what the other members have heard of it"),
            WaitsFor::Leader => write!(f, "a leader"),
            WaitsFor::Membership => write!(f, "to be added to the cluster"),
            WaitsFor::Votes => write!(f, "votes"),
            WaitsFor::Disk => write!(f, "its disk"),
            WaitsFor::Acknowledgements => write!(f, "acknowledgements of a majority"),
            WaitsFor::Repair(Some(index)) => write!(f, "the repair of its disk through entry {index}"),
            WaitsFor::Repair(None) => write!(f, "a leader that repairs its disk"),
            WaitsFor::StateMachine => write!(f, "its state machine"),
            WaitsFor::Snapshot => write!(f, "a snapshot of its leader"),
        }
    }
}

/// A leader's view of a peer's log (Raft figure 2: nextIndex and matchIndex).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerProgress {
    /// The peer.
    pub member: Member,
    /// The next entry to send.
    pub next: Index,
    /// The match index: the peer's log agrees with the leader's, and is durable, through this entry.
    pub matched: Index,
}

/// A summary of a node's state, for operators and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The node.
    pub member: Member,
    /// Its role.
    pub role: RoleName,
    /// Its term.
    pub term: Term,
    /// Its vote in that term.
    pub vote: Option<Member>,
    /// The leader of that term, if known.
    pub leader: Option<Member>,
    /// Whether the node abstains from elections, because its disk has lost data and has not been repaired yet.
    pub abstaining: bool,
    /// Whether the node has started from a copy of its files, and has not caught up with a leader since. Its vote then
    /// counts only if all voters take part in the election.
    pub copied: bool,
    /// The age of its oldest write that is not durable yet. None while everything is durable.
    pub oldest_write: Option<Span>,
    /// Its last entry.
    pub last: LogId,
    /// All entries through this index are synced.
    pub durable: Index,
    /// The commit index of this node's log.
    pub commit: Index,
    /// The highest index that the node knows to be committed. A follower that catches up may not have that entry yet.
    pub known_commit: Index,
    /// All entries through this index have been handed to the host to be applied.
    pub applying: Index,
    /// All entries through this index were confirmed by `handle_applied`.
    pub applied: Index,
    /// Bytes of the log's entries in memory.
    pub log_bytes: u64,
    /// The number of terms in the log.
    pub terms: usize,
    /// The index of the log's first entry. In an empty log, one above the last index.
    pub log_start: Index,
    /// The last entry that the current snapshot covers; index 0 without one.
    pub snapshot: LogId,
    /// The number of snapshot transfers that restarted because a newer snapshot replaced theirs.
    pub transfers_restarted: u64,
}
