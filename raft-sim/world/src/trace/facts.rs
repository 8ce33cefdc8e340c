//! What a message says, as far as people want to know it.

use raft_core::message::{ForwardOutcome, Message, Reception};
use raft_core::{Index, LogId, Term};
use serde::Serialize;

/// The fields of a message that a trace shows. A field that the message does not have is `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Facts {
    /// The kind of the message.
    pub name: &'static str,
    /// Its term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The index of the entry that the message refers to. Depending on the message, that is the candidate's last entry,
    /// the entry before those of an append, the entry through which the logs agree, the missing entry, or the last
    /// entry of a snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// The term of that entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index_term: Option<u64>,
    /// The number of entries in the message, or of snapshot bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The commit index of a leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<u64>,
    /// Whether the answer is yes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub yes: Option<bool>,
}

impl Facts {
    fn new(name: &'static str) -> Facts {
        Facts { name, ..Facts::default() }
    }

    fn term(self, term: Term) -> Facts {
        Facts { term: Some(term.0), ..self }
    }

    fn entry(self, entry: LogId) -> Facts {
        Facts { index: Some(entry.index.0), index_term: Some(entry.term.0), ..self }
    }

    fn index(self, index: Index) -> Facts {
        Facts { index: Some(index.0), ..self }
    }

    fn commit(self, commit: Index) -> Facts {
        Facts { commit: Some(commit.0), ..self }
    }

    fn count(self, count: u64) -> Facts {
        Facts { count: Some(count), ..self }
    }

    fn yes(self, yes: bool) -> Facts {
        Facts { yes: Some(yes), ..self }
    }

    /// The facts of a message.
    #[doc(hidden)]
    pub fn of(message: &Message) -> Facts {
        let facts = Facts::new(message.name());
        match message {
            Message::PreVote(m) => facts.term(m.term).entry(m.last),
            Message::PreVoteAnswer(m) => facts.term(m.term).yes(m.decision.is_granted()),
            Message::RequestVote(m) => facts.term(m.term).entry(m.last),
            Message::VoteAnswer(m) => facts.term(m.term).yes(m.decision.is_granted()),
            Message::Append(m) => {
                facts.term(m.term).entry(m.previous).count(m.entries.len() as u64).commit(m.commit)
            }
            Message::AppendAcknowledgement(m) => facts.term(m.term).index(m.matched),
            Message::AppendRejection(m) => facts.term(m.term).entry(m.refused),
            Message::Heartbeat(m) | Message::Quiesce(m) => facts.term(m.term).commit(m.commit),
            Message::HeartbeatAnswer(m) => facts.term(m.term),
            Message::StaleTerm(m) => facts.term(m.term),
            Message::ReadIndex(m) => facts.term(m.term),
            Message::ReadIndexAnswer(m) => facts.term(m.term).index(m.index),
            Message::Abstention(m) => facts.term(m.term),
            Message::AbstentionAnswer(m) => facts.term(m.term).index(m.last),
            Message::Forward(m) => facts.term(m.term),
            Message::ForwardAnswer(m) => match m.outcome {
                ForwardOutcome::Accepted(entry) => facts.term(m.term).entry(entry).yes(true),
                ForwardOutcome::Refused(_) => facts.term(m.term).yes(false),
            },
            Message::SnapshotChunk(m) => {
                facts.term(m.term).entry(m.snapshot.last).count(m.bytes.len() as u64)
            }
            Message::SnapshotChunkAnswer(m) => {
                let goes_on = m.reception == Reception::GoesOn;
                facts.term(m.term).entry(m.snapshot).count(m.received).yes(goes_on)
            }
            Message::TimeoutNow(m) => facts.term(m.term),
            Message::NotMember(m) => facts.term(m.term).entry(m.committed),
            Message::FitnessReport(m) => facts.term(m.term),
            Message::Recall(m) => facts.term(m.term),
            Message::RecallAnswer(m) => facts.term(m.term),
            Message::StateDigest(m) => facts.entry(m.last),
            Message::SnapshotRequest(m) => facts.term(m.term).index(m.least),
            Message::DigestRequest(_) => facts,
            Message::Wake(m) => facts.term(m.term),
        }
    }
}
