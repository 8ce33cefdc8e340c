//! What the model is told: messages, and the state that a node shows.

use std::sync::Arc;

use super::log::{Entry, Members, Name, Place};
use super::server::Role;

/// A message, in the words of the paper.
#[derive(Clone, Debug)]
pub(crate) enum Message {
    /// A candidate asks for a vote, and names its last entry (Raft figure 2).
    RequestVote { term: u64, last: Place },
    /// The reply to a RequestVote.
    RequestVoteReply { term: u64, is_granted: bool },
    /// A leader sends the entries that follow `previous` (Raft figure 2).
    AppendEntries { term: u64, previous: Place, entries: Vec<Entry>, leader_commit: u64 },
    /// AppendEntries of a leader that compares no logs now. What the logs agreed on before still holds.
    Heartbeat { term: u64, leader_commit: u64 },
    /// The reply to an AppendEntries that succeeded: the logs are the same through `matched`.
    Success { term: u64, matched: u64 },
    /// The reply to an AppendEntries that failed: the log does not contain `previous`.
    Failure { term: u64, previous: Place },
    /// A leader sends a snapshot that replaces all entries through `included` (Raft figure 13).
    InstallSnapshot { term: u64, included: Place, members: Arc<Members> },
    /// The question whether the receiver would vote for the sender (thesis §9.6). It changes nothing.
    PreVote { term: u64, last: Place },
    /// The reply to a PreVote.
    PreVoteReply { term: u64, is_granted: bool },
    /// Everything through this entry is committed. The paper leaves it open how a removed server learns that (§6).
    Committed { term: u64, last: Place },
    /// Any other message. Only its term counts.
    Other { term: u64 },
}

impl Message {
    /// The term of its sender.
    pub(crate) fn term(&self) -> u64 {
        match self {
            Message::RequestVote { term, .. }
            | Message::RequestVoteReply { term, .. }
            | Message::AppendEntries { term, .. }
            | Message::Heartbeat { term, .. }
            | Message::Success { term, .. }
            | Message::Failure { term, .. }
            | Message::InstallSnapshot { term, .. }
            | Message::PreVote { term, .. }
            | Message::PreVoteReply { term, .. }
            | Message::Committed { term, .. }
            | Message::Other { term } => *term,
        }
    }
}

/// A message, and who sent it.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub(crate) from: Name,
    pub(crate) message: Message,
}

/// The state of a node after an event.
#[derive(Clone, Copy, Debug)]
pub(crate) struct State {
    pub(crate) role: Role,
    pub(crate) term: u64,
    pub(crate) voted_for: Option<Name>,
    /// The index of the first entry that no snapshot has replaced.
    pub(crate) first: u64,
    pub(crate) last: Place,
    pub(crate) commit: u64,
    /// Its disk lost something. The paper knows no such server: until it is repaired, its term and its vote are taken as they are.
    pub(crate) is_damaged: bool,
}
