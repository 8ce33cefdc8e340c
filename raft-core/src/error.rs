//! One type for each kind of failure. [`Refused`]: a request can't be done now. [`Violation`]: a peer broke a rule of Raft.
//! [`RestoreError`]: the data on the disk can't be used. Bugs of this crate panic.

use alloc::string::String;
use core::fmt;

use crate::config::ConfigError;
use crate::message::StateDigest;
use crate::types::{Boot, FeatureLevel, LogId, Member, NodeId, Span, Term};

/// Why a node refuses a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Only the leader can handle the request. The field names the leader, if this node knows it.
    #[error(fmt = not_leader)]
    NotLeader(Option<Member>),
    /// The command is larger than `command_bytes_max`.
    #[error("the command has {bytes} bytes, more than the {bytes_max} allowed")]
    TooLarge {
        /// The command's bytes.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// A limit is reached; try again when earlier work is done.
    #[error("busy: {0}; try again later")]
    Busy(Limit),
    /// The request timed out, and had no effect.
    #[error("no answer in time")]
    TimedOut,
    /// Leadership changed before the answer came.
    #[error("the leader changed before the answer; try again")]
    LeaderChanged,
    /// The membership change is refused, for this reason.
    #[error("membership unchanged: {0}")]
    Membership(#[source] MembershipRefused),
    /// No other voter can take over the leadership now. Either no suitable voter has replied within an election
    /// timeout, or the requested server is not a voter.
    #[error("no other voter that has replied recently can take over")]
    NoSuccessor,
    /// This node is the leader, so no other node can send it a snapshot. Transfer the leadership first, or restart this
    /// node, which then rebuilds its state from its disk.
    #[error("this node leads, and no other node can send it a snapshot")]
    Leads,
    /// This node is the only voter, so no other node can send it a snapshot. Restart this node, which then rebuilds its
    /// state from its disk.
    #[error("this is the only voter, and no other node can send it a snapshot")]
    SoleVoter,
    /// The snapshot is refused, for this reason.
    #[error("the snapshot was rejected: {0}")]
    Snapshot(&'static str),
    /// The leader's version of the program cannot read the command. Send it after all members have been upgraded.
    #[error("the leader's version of the program cannot read this command; upgrade all members first")]
    Unencodable,
    /// The command would not be read back from the log as it was written. The text names the type and the field at fault.
    #[error("the command cannot be read back from storage: {0}")]
    Unreadable(String),
    /// The node or the replica has stopped, after a shutdown or a failure.
    #[error("this node has stopped; restart it")]
    Stopped,
}

fn not_leader(leader: &Option<Member>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match leader {
        Some(leader) => write!(f, "not the leader: ask {leader}"),
        None => write!(f, "not the leader, and no leader is known"),
    }
}

impl Refused {
    /// Whether a command or a query that met this refusal may succeed at the same node later.
    #[doc(hidden)]
    #[must_use]
    pub fn may_pass(&self) -> bool {
        matches!(self, Refused::NotLeader(_) | Refused::Busy(_) | Refused::TimedOut | Refused::LeaderChanged)
    }
}

/// Why a leader refuses a membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipRefused {
    /// Another change is in progress. Wait for it to end, or cancel it.
    #[error("another change is under way")]
    UnderWay,
    /// The leader has not committed an entry of its term yet. Try again in a moment.
    #[error("the leader is new; try again in a moment")]
    NotReady,
    /// The target has no voters.
    #[error("a cluster needs a voter")]
    NoVoters,
    /// The target names a server twice: with two incarnations, or as a voter and a learner.
    #[error("{0} is named twice")]
    Twice(NodeId),
    /// The list of members and their addresses is too large for a snapshot's metadata.
    #[error("there are too many members, or their addresses are too long")]
    TooLarge,
    /// Too few of the target's voters have replied within an election timeout, so the cluster would have no quorum
    /// after the change. Voters that are new to the cluster count as having replied. Set
    /// [`Target::is_forced`](crate::Target::is_forced) to make the change anyway.
    #[error("too few of the new voters have replied recently to form a quorum")]
    NoQuorum,
    /// The change can't be cancelled, because it is not in progress or its joint configuration is already in the log.
    #[error("there is no change that can still be cancelled")]
    TooLate,
    /// This member does not support the new feature level, or has not replied within an election timeout. Run a newer
    /// version on it, or remove it.
    #[error("{0} has not replied recently, or its version lacks the feature level")]
    OldVersion(Member),
}

/// A limit that keeps a node from taking more work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Too many proposals are pending. Either their number has reached [`Config::proposals_max`](crate::Config::proposals_max),
    /// or the [state machine](crate::replica::Replica::apply_wait), the [links or the disks](crate::replica::Replica::handle_link)
    /// could not complete another proposal in time.
    Proposals,
    /// The leader is transferring its leadership. It accepts proposals again if the transfer fails.
    Handover,
    /// The number of pending reads has reached [`Config::reads_max`](crate::Config::reads_max).
    Reads,
    /// The uncommitted entries have reached [`Config::uncommitted_bytes_max`](crate::Config::uncommitted_bytes_max).
    UncommittedBytes,
    /// The entries that are not durable yet have reached
    /// [`Config::unsynced_bytes_max`](crate::Config::unsynced_bytes_max).
    UnsyncedBytes,
    /// The leader's disk is too slow: its oldest unfinished write has been in progress for this long.
    OldestWrite(Span),
    /// This node's disk is low on free space. See [`Raft::handle_disk_low`](crate::Raft::handle_disk_low).
    DiskReserve,
    /// The number of requests in progress has reached
    /// [`ReplicaConfig::tickets_max`](crate::replica::ReplicaConfig::tickets_max).
    Tickets,
    /// Too many forwarded commands are waiting for the leader's answer. The limit is 4,096.
    Forwards,
    /// The command was forwarded, and the leader has reached one of its own limits.
    OfLeader,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limit::Proposals => {
                write!(f, "proposals_max is reached, or the state machine, a disk or a link is behind")
            }
            Limit::Handover => write!(f, "the leadership is being handed over"),
            Limit::Reads => write!(f, "reads_max is reached"),
            Limit::UncommittedBytes => write!(f, "uncommitted_bytes_max is reached"),
            Limit::UnsyncedBytes => write!(f, "unsynced_bytes_max is reached"),
            Limit::OldestWrite(age) => {
                write!(
                    f,
                    "the disk is behind, and its oldest write has been under way for {} ms",
                    age.0 / 1_000
                )
            }
            Limit::DiskReserve => write!(f, "the disk is nearly full"),
            Limit::Tickets => write!(f, "tickets_max is reached"),
            Limit::Forwards => write!(f, "the leader has left too many commands without an answer"),
            Limit::OfLeader => write!(f, "the leader is not accepting commands at the moment"),
        }
    }
}

/// A peer broke a rule of Raft, or sent an impossible message. The node drops the message, reports the violation and goes on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// A message for another cluster, epoch or member, or from this member itself.
    #[error("a message for another cluster, epoch or member")]
    Misaddressed,
    /// A request from a server whose id is in the configuration with a different incarnation. The server has lost its
    /// disk, and has not been added as a new member yet.
    #[error("a message from {0}, which is not a member")]
    Stranger(Member),
    /// A message with a lower boot number than an earlier message from this peer. Either the peer's disk was restored
    /// from an old backup, or the message is very old.
    #[error(
        "{member} sent boot number {seen} after {known}: an old message, or a disk restored from a backup"
    )]
    BootWentBack {
        /// The peer.
        member: Member,
        /// The peer's highest boot so far.
        known: Boot,
        /// The boot in the message.
        seen: Boot,
    },
    /// A message whose boot number is further above the peer's last known boot number than restarts can explain. See
    /// [`Boot::AHEAD_MAX`].
    #[error("{member} sent boot number {seen} after {known}: no member restarts that often")]
    ImpossibleBoot {
        /// The peer.
        member: Member,
        /// The peer's highest boot so far, zero if none is known.
        known: Boot,
        /// The boot in the message.
        seen: Boot,
    },
    /// A term beyond [`Term::MAX`], or more than [`Term::AHEAD_MAX`] ahead of this node's.
    #[error("a message of the impossible term {0}")]
    ImpossibleTerm(Term),
    /// Entries that are not consecutive, or whose terms decrease or exceed the message's term.
    #[error("entries out of order at {0}")]
    MalformedEntries(LogId),
    /// Two leaders in one term (Raft §5.2, Election Safety).
    #[error("two leaders in {term}: {known} and {other}")]
    TwoLeaders {
        /// The term.
        term: Term,
        /// The known leader.
        known: Member,
        /// The other leader.
        other: Member,
    },
    /// An append would replace a committed entry (Raft §5.4, Leader Completeness).
    #[error(fmt = committed_conflict)]
    CommittedConflict {
        /// The entry here.
        ours: LogId,
        /// The entry in the message.
        theirs: LogId,
    },
    /// An append would replace an entry that the same leader confirmed earlier in this term (Raft §5.3, Leader Append-Only).
    #[error("the leader would replace {ours}, which it had confirmed itself, by {theirs}")]
    LeaderRewrote {
        /// The entry here.
        ours: LogId,
        /// The entry in the message.
        theirs: LogId,
    },
    /// An acknowledgement of an index beyond the end of the leader's log.
    #[error("{0} acknowledged entries that do not exist")]
    AcknowledgedBeyondLog(Member),
    /// A snapshot chunk that lies outside its snapshot, or that belongs to a snapshot with impossible metadata.
    #[error("a piece of an impossible snapshot of {0}")]
    MalformedSnapshot(LogId),
    /// A leader's snapshot is longer than this node accepts; see
    /// [`Config::snapshot_bytes_max`](crate::config::Config::snapshot_bytes_max).
    #[error(
        "a snapshot of {last} with {bytes} bytes, and snapshot_bytes_max is {bytes_max}: raise it on every member if \
         the state is so large"
    )]
    SnapshotTooLarge {
        /// The snapshot's last entry.
        last: LogId,
        /// The snapshot's length.
        bytes: u64,
        /// The longest snapshot that this node accepts.
        bytes_max: u64,
    },
    /// A complete snapshot arrived, and its digest is wrong: the sender's disk, or its state machine's `write`, can't be
    /// trusted. The node requests the snapshot again.
    #[error("a snapshot from {0} does not match its digest; requesting it again")]
    SnapshotDigest(Member),
    /// A member's state differs from this node's state after the same entries. No majority of the voters agrees on a
    /// state, so it is unknown which state is wrong.
    #[error(
        "the state of {member} differs from ours, and no majority agrees on one (entry/state/sessions: {theirs} \
         there, {ours} here)"
    )]
    StatesDiffer {
        /// The member.
        member: Member,
        /// The digest here.
        ours: StateDigest,
        /// The member's digest.
        theirs: StateDigest,
    },
    /// A message that only a `Replica` handles was passed to `Raft`: a forwarded command, the answer to one, or a state
    /// digest.
    #[error("a message kind that the replica handles")]
    NotForTheCore,
}

/// How serious a [`Violation`] is for the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The message was useless, and the cluster is as safe as before. No action is needed at once. If the number of such
    /// messages keeps growing, check the addresses, settings and versions of the members.
    Harmless,
    /// There are two possible causes. If the message is older than its sender's last restart, it is harmless. If the sender's
    /// disk is an old copy, the case is as serious as [`SafetyBroken`](Severity::SafetyBroken). With a transport that drops
    /// such old messages, the cause is always the old copy.
    OldMessageOrDisk,
    /// Proof that a member lacks data that it acknowledged, or that its state differs from the leader's. Either a disk
    /// was lost, restored or copied, or there is a bug. Acknowledged client writes may be lost, and members may diverge
    /// permanently. Stop writing, keep all data directories, and find the member that is not running on its own, most
    /// recent data.
    SafetyBroken,
}

fn committed_conflict(ours: &LogId, theirs: &LogId, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if ours == theirs {
        write!(f, "the term of the committed entry {ours} has a second leader")
    } else {
        write!(f, "an append would replace the committed entry {ours} by {theirs}")
    }
}

impl Violation {
    /// How serious the violation is for the cluster, and so how urgently a host should report it.
    #[must_use]
    pub fn severity(&self) -> Severity {
        match self {
            Violation::Misaddressed
            | Violation::Stranger(_)
            | Violation::ImpossibleBoot { .. }
            | Violation::ImpossibleTerm(_)
            | Violation::MalformedEntries(_)
            | Violation::MalformedSnapshot(_)
            | Violation::SnapshotTooLarge { .. }
            | Violation::NotForTheCore => Severity::Harmless,
            Violation::BootWentBack { .. } => Severity::OldMessageOrDisk,
            // A follower acknowledges only entries that are in the log of a leader of this term. If this leader lacks them,
            // the term has another leader.
            Violation::AcknowledgedBeyondLog(_)
            | Violation::TwoLeaders { .. }
            | Violation::CommittedConflict { .. }
            | Violation::LeaderRewrote { .. }
            | Violation::SnapshotDigest(_)
            | Violation::StatesDiffer { .. } => Severity::SafetyBroken,
        }
    }
}

/// Why a node can't start from the data on its disk. The `Display` text names the file, the offset and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The settings are invalid.
    #[error(transparent)]
    Config(ConfigError),
    /// One of the state machine's types cannot be read back from storage. The text names the type and the field.
    #[error("{0}")]
    Types(String),
    /// The directory was never initialised.
    #[error("the data directory is not initialised; initialise it first")]
    NotInitialised,
    /// A file belongs to another cluster, epoch or member.
    #[error("{file}: {what}; check the data directory and the configuration")]
    WrongIdentity {
        /// The file.
        file: String,
        /// What is wrong.
        what: String,
    },
    /// Data that was synced is damaged. To have the other members repair the log, recover with
    /// [`OnDamage::Abstain`](crate::journal::OnDamage::Abstain). The node then abstains from elections until it is
    /// repaired.
    #[error("{file}: damaged at byte {offset}: {what}{}", remedy_for_damage(.file))]
    Damaged {
        /// The file.
        file: String,
        /// The byte at which the damaged sector or record starts.
        offset: u64,
        /// What is wrong there.
        what: String,
    },
    /// Both copies of a hard-state record are damaged. The record may have been the newest, so a vote may be lost. Move the
    /// directory aside, and let the server rejoin as a new member.
    #[error(
        "both hard-state files are damaged in slot {slot}, which may have held the newest vote; move the directory \
         aside and let the server join again as a new member; but if no majority of other voters is left, keep it, \
         and force a bootstrap (raft-kv recover, or directory::plan_forced_bootstrap)"
    )]
    HardStateLost {
        /// The slot in both files.
        slot: u64,
    },
    /// Data is damaged at the only voter, so no peer can repair it. Use a forced bootstrap.
    ///
    /// The node decides that it is the only voter from the newest configuration that is left on its disk. If the damage
    /// destroyed a newer configuration with other voters, move the directory aside and replace the member instead.
    #[error(
        "{file}: damaged at byte {offset}, and as far as this disk shows, this is the only voter, so no peer can \
         repair it; if the cluster has other voters, move the directory aside and let the server replace itself, and \
         otherwise copy the directory, and force a bootstrap, whose plan shows what is intact (raft-kv recover, or \
         directory::plan_forced_bootstrap)"
    )]
    SoleVoterDamaged {
        /// The file.
        file: String,
        /// The byte at which the damage starts.
        offset: u64,
    },
    /// A file can't be read at all. Single unreadable sectors do not cause this error, because they count as damage.
    #[error("{file} can't be read: {what}; check the disk, then start again")]
    Unreadable {
        /// The file.
        file: String,
        /// The disk's error.
        what: String,
    },
    /// A file has a format version that this version does not know, or contradicts itself.
    #[error("{file}: {what}")]
    Unsupported {
        /// The file.
        file: String,
        /// What is wrong.
        what: String,
    },
    /// The member has stopped for a reason that needs an operator, and its directory has a
    /// [`StopMarker`](crate::journal::StopMarker).
    #[error("the member has stopped, and needs an operator: {reason}")]
    Stopped {
        /// Why it stopped, and what to do.
        reason: String,
    },
    /// The log has a feature level that this version does not know. Start a newer version.
    #[error(
        "the log needs feature level {}, and this version knows only {}; start a newer version",
        .needed.0,
        .known.0
    )]
    OldVersion {
        /// The level of the log.
        needed: FeatureLevel,
        /// The latest level that this version knows.
        known: FeatureLevel,
    },
    /// A forced bootstrap is not possible, because the newest configuration in the log does not name this member. The
    /// log may then lack any number of entries.
    #[error("the directory does not belong to a member of the cluster; use a member's directory")]
    NoMember,
}

fn remedy_for_damage(file: &str) -> &'static str {
    // Peers can't repair these two files, so their errors bring their own remedy.
    if ["identity", "founding"].contains(&file) {
        return "";
    }
    "; these bytes were synced. If a majority of the other voters is left, start the node as usual (OnDamage::Abstain), and \
     they repair it. Otherwise do not start it: copy the directory, and force a bootstrap (raft-kv recover, or \
     directory::plan_forced_bootstrap)"
}
