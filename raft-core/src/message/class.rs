//! What kind of message it is, and what it answers.

use super::Message;
use crate::types::{Round, Term};

/// The kinds of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageClass {
    /// A candidate or pre-candidate requests a vote.
    Campaign,
    /// A voter answers a candidate or pre-candidate.
    Vote,
    /// A leader sends entries, a snapshot or a heartbeat, or asks its successor to campaign.
    Replication,
    /// A follower answers its leader, and so recognises it.
    ReplicationAnswer,
    /// A follower sends a request to its leader.
    Request,
    /// The leader answers a request.
    RequestAnswer,
    /// Any node answers a sender whose term is over.
    StaleTerm,
    /// A member that has just started asks which promises the others have seen from it.
    Recall,
    /// Any node reports the promises that it has seen from the receiver.
    RecallAnswer,
    /// The members compare their states, in any term.
    Comparison,
}

impl Message {
    /// The term that the message carries.
    #[must_use]
    pub fn term(&self) -> Term {
        match self {
            Message::PreVote(m) => m.term,
            Message::PreVoteAnswer(m) => m.term,
            Message::RequestVote(m) => m.term,
            Message::VoteAnswer(m) => m.term,
            Message::Append(m) => m.term,
            Message::AppendAcknowledgement(m) => m.term,
            Message::AppendRejection(m) => m.term,
            Message::Heartbeat(m) => m.term,
            Message::HeartbeatAnswer(m) => m.term,
            Message::StaleTerm(m) => m.term,
            Message::ReadIndex(m) => m.term,
            Message::ReadIndexAnswer(m) => m.term,
            Message::Abstention(m) => m.term,
            Message::AbstentionAnswer(m) => m.term,
            Message::Forward(m) => m.term,
            Message::ForwardAnswer(m) => m.term,
            Message::SnapshotChunk(m) => m.term,
            Message::SnapshotChunkAnswer(m) => m.term,
            Message::TimeoutNow(m) => m.term,
            Message::NotMember(m) => m.term,
            Message::FitnessReport(m) => m.term,
            Message::Recall(m) => m.term,
            Message::RecallAnswer(m) => m.term,
            Message::StateDigest(m) => m.last.term,
            Message::DigestRequest(_) => Term(0),
            Message::SnapshotRequest(m) => m.term,
            Message::Quiesce(m) => m.term,
            Message::Wake(m) => m.term,
        }
    }

    /// The message's name, for transcripts and counters.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Message::PreVote(_) => "PreVote",
            Message::PreVoteAnswer(_) => "PreVoteAnswer",
            Message::RequestVote(_) => "RequestVote",
            Message::VoteAnswer(_) => "VoteAnswer",
            Message::Append(_) => "Append",
            Message::AppendAcknowledgement(_) => "AppendAcknowledgement",
            Message::AppendRejection(_) => "AppendRejection",
            Message::Heartbeat(_) => "Heartbeat",
            Message::HeartbeatAnswer(_) => "HeartbeatAnswer",
            Message::StaleTerm(_) => "StaleTerm",
            Message::ReadIndex(_) => "ReadIndex",
            Message::ReadIndexAnswer(_) => "ReadIndexAnswer",
            Message::Abstention(_) => "Abstention",
            Message::AbstentionAnswer(_) => "AbstentionAnswer",
            Message::Forward(_) => "Forward",
            Message::ForwardAnswer(_) => "ForwardAnswer",
            Message::SnapshotChunk(_) => "SnapshotChunk",
            Message::SnapshotChunkAnswer(_) => "SnapshotChunkAnswer",
            Message::TimeoutNow(_) => "TimeoutNow",
            Message::NotMember(_) => "NotMember",
            Message::FitnessReport(_) => "FitnessReport",
            Message::Recall(_) => "Recall",
            Message::RecallAnswer(_) => "RecallAnswer",
            Message::StateDigest(_) => "StateDigest",
            Message::DigestRequest(_) => "DigestRequest",
            Message::SnapshotRequest(_) => "SnapshotRequest",
            Message::Quiesce(_) => "Quiesce",
            Message::Wake(_) => "Wake",
        }
    }

    /// The kind of the message.
    #[must_use]
    pub fn class(&self) -> MessageClass {
        match self {
            Message::PreVote(_) | Message::RequestVote(_) => MessageClass::Campaign,
            Message::PreVoteAnswer(_) | Message::VoteAnswer(_) | Message::NotMember(_) => MessageClass::Vote,
            Message::Append(_)
            | Message::Heartbeat(_)
            | Message::SnapshotChunk(_)
            | Message::TimeoutNow(_)
            | Message::Quiesce(_) => MessageClass::Replication,
            Message::AppendAcknowledgement(_)
            | Message::AppendRejection(_)
            | Message::HeartbeatAnswer(_)
            | Message::SnapshotChunkAnswer(_) => MessageClass::ReplicationAnswer,
            Message::ReadIndex(_)
            | Message::Abstention(_)
            | Message::Forward(_)
            | Message::FitnessReport(_)
            | Message::SnapshotRequest(_)
            | Message::Wake(_) => MessageClass::Request,
            Message::ReadIndexAnswer(_) | Message::AbstentionAnswer(_) | Message::ForwardAnswer(_) => {
                MessageClass::RequestAnswer
            }
            Message::StaleTerm(_) => MessageClass::StaleTerm,
            Message::Recall(_) => MessageClass::Recall,
            Message::RecallAnswer(_) => MessageClass::RecallAnswer,
            Message::StateDigest(_) | Message::DigestRequest(_) => MessageClass::Comparison,
        }
    }

    /// The term that the sender promises to keep: it is durable when the message leaves.
    #[must_use]
    pub fn promised_term(&self) -> Option<Term> {
        match self {
            Message::PreVoteAnswer(_)
            | Message::RequestVote(_)
            | Message::VoteAnswer(_)
            | Message::Append(_)
            | Message::AppendAcknowledgement(_)
            | Message::AppendRejection(_)
            | Message::Heartbeat(_)
            | Message::HeartbeatAnswer(_)
            | Message::StaleTerm(_)
            | Message::ReadIndexAnswer(_)
            | Message::AbstentionAnswer(_)
            | Message::SnapshotChunk(_)
            | Message::TimeoutNow(_)
            | Message::NotMember(_)
            | Message::Quiesce(_) => Some(self.term()),
            Message::PreVote(_)
            | Message::ReadIndex(_)
            | Message::Abstention(_)
            | Message::Forward(_)
            | Message::ForwardAnswer(_)
            | Message::SnapshotChunkAnswer(_)
            | Message::FitnessReport(_)
            | Message::Recall(_)
            | Message::RecallAnswer(_)
            | Message::StateDigest(_)
            | Message::DigestRequest(_)
            | Message::SnapshotRequest(_)
            | Message::Wake(_) => None,
        }
    }

    /// The round of heartbeats that this message answers and confirms (thesis §6.4).
    #[must_use]
    pub fn confirmed_round(&self) -> Option<Round> {
        self.round().filter(|_| self.class() == MessageClass::ReplicationAnswer)
    }

    /// The round of the receiver's question that this message answers, for the questions that [`Round`]s number in one
    /// sequence. Once a later question is answered, an answer to an earlier one is not needed.
    pub(crate) fn answered_question(&self) -> Option<Round> {
        self.round().filter(|_| matches!(self.class(), MessageClass::Vote | MessageClass::RequestAnswer))
    }

    /// The round that the message carries, if it has one.
    fn round(&self) -> Option<Round> {
        match self {
            Message::PreVote(m) => Some(m.round),
            Message::PreVoteAnswer(m) => Some(m.round),
            Message::Append(m) => Some(m.round),
            Message::AppendAcknowledgement(m) => Some(m.round),
            Message::AppendRejection(m) => Some(m.round),
            Message::Heartbeat(m) | Message::Quiesce(m) => Some(m.round),
            Message::HeartbeatAnswer(m) => Some(m.round),
            Message::StaleTerm(m) => Some(m.round),
            Message::ReadIndex(m) => Some(m.round),
            Message::ReadIndexAnswer(m) => Some(m.round),
            Message::Abstention(m) => Some(m.round),
            Message::AbstentionAnswer(m) => Some(m.round),
            Message::SnapshotChunk(m) => Some(m.round),
            Message::NotMember(m) => Some(m.round),
            Message::RequestVote(_)
            | Message::VoteAnswer(_)
            | Message::Forward(_)
            | Message::ForwardAnswer(_)
            | Message::SnapshotChunkAnswer(_)
            | Message::TimeoutNow(_)
            | Message::FitnessReport(_)
            | Message::Recall(_)
            | Message::RecallAnswer(_)
            | Message::StateDigest(_)
            | Message::DigestRequest(_)
            | Message::SnapshotRequest(_)
            | Message::Wake(_) => None,
        }
    }

    /// Whether this message is a reply. A reply must carry the boot number of the request's sender.
    #[must_use]
    pub fn is_answer(&self) -> bool {
        match self.class() {
            MessageClass::Vote
            | MessageClass::ReplicationAnswer
            | MessageClass::RequestAnswer
            | MessageClass::StaleTerm
            | MessageClass::RecallAnswer => true,
            MessageClass::Campaign
            | MessageClass::Replication
            | MessageClass::Request
            | MessageClass::Recall
            | MessageClass::Comparison => false,
        }
    }
}
