//! The messages between members.

mod class;

use alloc::boxed::Box;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::entry::Entries;
use crate::heard::Heard;
use crate::membership::Configuration;
use crate::snapshot::SnapshotMeta;
use crate::types::{Boot, ClusterId, Epoch, FeatureLevel, Index, LogId, Member, Nonce, Round, Span, Term};

pub use crate::types::VoteDecision;
pub use class::MessageClass;

/// A message with its sender and its receiver. A node drops a message that is not addressed to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The cluster of the sender.
    pub cluster: ClusterId,
    /// The cluster's epoch.
    pub epoch: Epoch,
    /// The sender.
    pub from: Member,
    /// The sender's boot.
    pub from_boot: Boot,
    /// The receiver.
    pub to: Member,
    /// In a reply, the boot number from the request, so that a node can drop replies to requests from before its
    /// restart. In a request, zero.
    pub to_boot: Boot,
    /// The message.
    pub message: Message,
}

/// A message without its addresses. New variants are added only at the end, because the position of a variant is its
/// number on the wire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the receiver would vote for the sender (thesis §9.6). It changes nothing at the receiver.
    PreVote(PreVote),
    /// The answer to a pre-vote.
    PreVoteAnswer(PreVoteAnswer),
    /// A candidate requests a vote (Raft §5.2, figure 2).
    RequestVote(RequestVote),
    /// The answer to a RequestVote.
    VoteAnswer(VoteAnswer),
    /// AppendEntries (Raft §5.3). Without entries it is a probe.
    Append(Append),
    /// The follower's log agrees with the leader's, and is durable, through an index.
    AppendAcknowledgement(AppendAcknowledgement),
    /// The follower's log does not match at the append's previous entry.
    AppendRejection(AppendRejection),
    /// Shows that the leader is alive. It does not compare logs.
    Heartbeat(Heartbeat),
    /// The answer to a heartbeat. It acknowledges no entries.
    HeartbeatAnswer(HeartbeatAnswer),
    /// The answer to a leader or candidate of an old term. It carries the current term.
    StaleTerm(StaleTerm),
    /// A follower requests a read index from its leader (thesis §6.4).
    ReadIndex(ReadIndex),
    /// The answer to a ReadIndex.
    ReadIndexAnswer(ReadIndexAnswer),
    /// A damaged node requests the last index of the log from its leader.
    Abstention(Abstention),
    /// The answer to an Abstention.
    AbstentionAnswer(AbstentionAnswer),
    /// A command that a follower sends on to its leader. Handled by the replica.
    Forward(Forward),
    /// The leader's answer to a Forward. Handled by the replica.
    ForwardAnswer(ForwardAnswer),
    /// A chunk of the leader's snapshot (Raft §7, InstallSnapshot).
    SnapshotChunk(SnapshotChunk),
    /// How much of the snapshot the follower has received. An AppendAcknowledgement confirms the installation.
    SnapshotChunkAnswer(SnapshotChunkAnswer),
    /// The leader asks its successor to campaign at once (thesis §3.10).
    TimeoutNow(TimeoutNow),
    /// Tells a server that it was removed from the cluster, in reply to its pre-vote or its [`Wake`].
    NotMember(NotMember),
    /// A follower tells its leader whether it could lead, and with which priority.
    FitnessReport(FitnessReport),
    /// A member that has just started asks which promises the receiver has seen from it, to detect whether its own disk
    /// was rolled back.
    Recall(Recall),
    /// The reply to a `Recall`, and to messages from a boot that a later boot has superseded.
    RecallAnswer(RecallAnswer),
    /// The digest of the sender's state, for all other members. Handled by the replica.
    StateDigest(StateDigest),
    /// A follower whose state machine is damaged asks its leader for a snapshot.
    SnapshotRequest(SnapshotRequest),
    /// A heartbeat from an idle leader that is about to stop sending heartbeats. Its followers need not expect another
    /// one.
    Quiesce(Heartbeat),
    /// Wakes a quiescent receiver. The sender was quiescent and has received a request, or hears from no leader.
    Wake(Wake),
    /// Arranges a comparison of the states. Handled by the replica.
    DigestRequest(DigestRequest),
}

/// See [`Message::PreVote`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreVote {
    /// The sender's term. The sender would campaign in the next term.
    pub term: Term,
    /// The sequence number of the pre-vote within this boot, so that a reply to an earlier pre-vote does not count.
    pub round: Round,
    /// The sender's last entry.
    pub last: LogId,
}

/// See [`Message::PreVoteAnswer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreVoteAnswer {
    /// The answering node's term.
    pub term: Term,
    /// The round of the request.
    pub round: Round,
    /// How the receiver would vote.
    pub decision: VoteDecision,
}

/// See [`Message::RequestVote`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestVote {
    /// The candidate's term.
    pub term: Term,
    /// The candidate's last entry (Raft §5.4.1).
    pub last: LogId,
    /// The present leader requested this campaign, so the receiver considers it although it has a leader (thesis §3.10).
    pub transfer: bool,
}

/// See [`Message::VoteAnswer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteAnswer {
    /// The term in which the vote was given or refused.
    pub term: Term,
    /// How the voter decided.
    pub decision: VoteDecision,
}

/// See [`Message::Append`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// The leader's term.
    pub term: Term,
    /// The leader's round.
    pub round: Round,
    /// The entry before the first of `entries`.
    pub previous: LogId,
    /// Consecutive entries after `previous`.
    pub entries: Entries,
    /// The leader's commit index.
    pub commit: Index,
}

/// See [`Message::AppendAcknowledgement`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendAcknowledgement {
    /// The leader's term.
    pub term: Term,
    /// The highest round received from this leader.
    pub round: Round,
    /// The follower's log agrees with the leader's, and is durable, through this index.
    pub matched: Index,
    /// What the follower says of itself.
    pub follower: FollowerState,
}

/// See [`Message::AppendRejection`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendRejection {
    /// The leader's term.
    pub term: Term,
    /// The round of the rejected append.
    pub round: Round,
    /// The entry that the follower lacks: the append's previous entry.
    pub refused: LogId,
    /// Where the leader should probe next: the follower's last entry with a lower index than the refused entry and at most
    /// its term. Each divergent term costs one round trip.
    pub hint: LogId,
    /// The follower's last index. The leader uses it to find the missing appends. It never raises the match index.
    pub last: Index,
}

/// See [`Message::Heartbeat`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The leader's term.
    pub term: Term,
    /// The leader's round.
    pub round: Round,
    /// The leader's commit index. The follower uses it only as far as its log is confirmed to match this leader's.
    pub commit: Index,
}

/// See [`Message::HeartbeatAnswer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatAnswer {
    /// The leader's term.
    pub term: Term,
    /// The highest round received.
    pub round: Round,
    /// Whether the follower is quiescent: it is idle and expects no heartbeat. See [`Message::Quiesce`].
    pub is_quiet: bool,
    /// What the follower says of itself.
    pub follower: FollowerState,
}

/// What a follower repeats in each acknowledgement and each answer to a heartbeat, because any of them can be lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowerState {
    /// The latest feature level that the follower supports.
    pub feature_level: FeatureLevel,
    /// For how long after it received the answered round the follower helps no other candidate. It is zero if the
    /// follower has leases off.
    pub lease_grant: Span,
    /// Whether its state machine has the cluster's state.
    pub state: StateCondition,
}

/// The condition of a follower's state machine, on which a change of the voters depends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateCondition {
    /// The follower knows of nothing wrong with it.
    #[default]
    Intact,
    /// The follower is a new member that has not yet applied the committed log, or whose state may lack data that is not
    /// in the log. It is not made a voter until an answer denies this.
    Unready,
    /// The follower waits for a snapshot that replaces its state. A change keeps another voter, which can send one.
    Damaged,
}

/// See [`Message::StaleTerm`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StaleTerm {
    /// The term of the node that answers.
    pub term: Term,
    /// The round of the request, or zero if it had none.
    pub round: Round,
}

/// See [`Message::ReadIndex`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadIndex {
    /// The follower's term.
    pub term: Term,
    /// The sequence number of the request within this boot.
    pub round: Round,
}

/// See [`Message::ReadIndexAnswer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadIndexAnswer {
    /// The leader's term.
    pub term: Term,
    /// The round of the request.
    pub round: Round,
    /// The read index. Once the follower has applied this index, it may answer the reads that it accepted before
    /// sending the request.
    pub index: Index,
}

/// See [`Message::Abstention`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Abstention {
    /// The damaged node's term.
    pub term: Term,
    /// The sequence number of the request within this boot.
    pub round: Round,
}

/// See [`Message::AbstentionAnswer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbstentionAnswer {
    /// The leader's term.
    pub term: Term,
    /// The round of the request.
    pub round: Round,
    /// The leader's last index when it answered.
    pub last: Index,
}

/// See [`Message::Forward`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forward {
    /// The term of the leader that the sender follows. A leader accepts only commands of its own term.
    pub term: Term,
    /// The sequence number of the forwarded command within this boot. The sender, its boot number and this number
    /// identify a command uniquely.
    pub request: u64,
    /// The command, as the replica encodes it. A repeat without the command only asks what the leader has decided.
    pub command: Option<Bytes>,
}

/// See [`Message::ForwardAnswer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardAnswer {
    /// The term of the node that answers.
    pub term: Term,
    /// The `request` number of the forwarded command.
    pub request: u64,
    /// The leader's decision.
    pub outcome: ForwardOutcome,
}

/// The state of a snapshot transfer at its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reception {
    /// The transfer continues.
    GoesOn,
    /// The beginning is missing: it never arrived, or the received bytes do not match the snapshot's digest.
    LacksBeginning,
    /// The disk has no space for the snapshot, and the received chunks have been deleted. The leader may start again
    /// later.
    NoRoom,
}

/// The leader's decision about a forwarded command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForwardOutcome {
    /// The command is in the leader's log.
    Accepted(LogId),
    /// The command entered no log, and this request will never put it into one.
    Refused(ForwardRefusal),
}

/// Why a node refuses a forwarded command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForwardRefusal {
    /// The node does not lead in the term of the request.
    NotLeader,
    /// The node has reached one of its own limits, or has not received the command that it was asked about.
    Busy,
    /// The command is longer than the node's `command_bytes_max`.
    TooLarge,
    /// The bytes are not a command that every member can apply.
    Malformed,
    /// The node has stopped.
    Stopped,
}

/// See [`Message::SnapshotChunk`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// The leader's term.
    pub term: Term,
    /// The leader's round.
    pub round: Round,
    /// The snapshot that the chunk belongs to.
    pub snapshot: Box<SnapshotMeta>,
    /// The byte offset of the chunk in the snapshot's content.
    pub offset: u64,
    /// The chunk's bytes, which are empty if the snapshot is empty. After a complete snapshot, an empty chunk asks the
    /// follower to confirm that the snapshot is installed.
    pub bytes: Bytes,
}

/// See [`Message::SnapshotChunkAnswer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunkAnswer {
    /// The leader's term.
    pub term: Term,
    /// The last entry of the snapshot.
    pub snapshot: LogId,
    /// Its digest.
    pub digest: u64,
    /// The follower has all bytes before this offset.
    pub received: u64,
    /// The state of the transfer.
    pub reception: Reception,
}

/// See [`Message::TimeoutNow`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeoutNow {
    /// The leader's term.
    pub term: Term,
}

/// See [`Message::NotMember`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotMember {
    /// The answering node's term.
    pub term: Term,
    /// The round of the pre-vote, or 0 in the answer to a [`Wake`].
    pub round: Round,
    /// A committed entry that the removed server lacks. The configuration as of this entry does not include that
    /// server.
    pub committed: LogId,
}

/// See [`Message::FitnessReport`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FitnessReport {
    /// The leader's term.
    pub term: Term,
    /// Whether the follower could lead.
    pub fitness: Fitness,
}

/// Whether a follower could serve clients as the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fitness {
    /// It is restoring a snapshot, its state machine is behind, or its disk is low on space.
    Unfit,
    /// It could. A leader with a lower priority hands over.
    Fit {
        /// The follower's [`Config::priority`](crate::Config::priority).
        priority: u8,
    },
}

/// See [`Message::Wake`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wake {
    /// The sender's term.
    pub term: Term,
}

/// See [`Message::Recall`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recall {
    /// The sender's term. The receiver does not adopt it.
    pub term: Term,
    /// The nonce of the sender's boot.
    pub nonce: Nonce,
}

/// See [`Message::RecallAnswer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecallAnswer {
    /// The answering node's term. The receiver does not adopt it.
    pub term: Term,
    /// The nonce of the `Recall`, or zero if this message does not reply to one.
    pub nonce: Nonce,
    /// What the answering node has heard of the receiver.
    pub heard: Heard,
    /// The members that the answering node knows. The receiver may know fewer, and asks the others too.
    pub configuration: Box<Configuration>,
}

/// See [`Message::StateDigest`]. Two members that applied the same entries to equal states have equal digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// The last entry that the state contains.
    pub last: LogId,
    /// The digest of the state. See [`StateMachine::digest`](crate::replica::StateMachine::digest).
    pub state: u64,
    /// The digest of the session table.
    pub sessions: u64,
    /// Identifies how `state` was computed. Two versions of a program may have different methods.
    pub method: u64,
}

impl StateDigest {
    /// Whether two digests of the same index prove a difference. The states are compared only if the methods are equal.
    #[must_use]
    pub(crate) fn contradicts(self, other: StateDigest) -> bool {
        (self.last, self.sessions) != (other.last, other.sessions)
            || (self.method == other.method && self.state != other.state)
    }
}

/// See [`Message::DigestRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DigestRequest {
    /// The leader asks each member to take a digest after this entry, and to send it to all others.
    At(Index),
    /// A follower asks the leader for such a round, because no majority has agreed with its state yet.
    Wanted,
    /// A new member asks the leader for a round, and for the leader's digest at this index.
    Joining(Index),
    /// The leader tells a new member that it compares no states.
    Off,
}

/// For people who compare two of them: last entry, state, sessions.
impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:016x}/{:016x}", self.last, self.state, self.sessions)
    }
}

/// See [`Message::SnapshotRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotRequest {
    /// The leader's term.
    pub term: Term,
    /// The snapshot must cover all entries through this index, because the follower has applied them. 0 means that the
    /// follower no longer needs a snapshot.
    pub least: Index,
}
