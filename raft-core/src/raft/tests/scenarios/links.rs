//! Which messages a scenario loses or holds back.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::message::{Envelope, Message};
use crate::types::Index;

/// The kinds of messages that a scenario may name.
const KINDS: [&str; 23] = [
    "PreVote",
    "PreVoteAnswer",
    "RequestVote",
    "VoteAnswer",
    "Append",
    "AppendAcknowledgement",
    "AppendRejection",
    "Heartbeat",
    "HeartbeatAnswer",
    "StaleTerm",
    "ReadIndex",
    "ReadIndexAnswer",
    "SnapshotChunk",
    "SnapshotChunkAnswer",
    "TimeoutNow",
    "NotMember",
    "FitnessReport",
    "AbstentionAnswer",
    "Recall",
    "RecallAnswer",
    "SnapshotRequest",
    "Quiesce",
    "Wake",
];

pub(super) fn kind(word: &str) -> Result<&'static str, String> {
    KINDS.into_iter().find(|kind| *kind == word).ok_or_else(|| format!("there is no message `{word}`"))
}

/// What `show` and `hide` may name: a kind of message, or of work.
pub(super) fn shown(word: &str) -> Result<&'static str, String> {
    ["writes", "applies"].into_iter().find(|work| *work == word).map_or_else(|| kind(word), Ok)
}

/// What happens to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Arrives,
    Lost,
    Held,
}

/// What happens to some messages from now on.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) fate: Fate,
    pub(super) link: Link,
    /// All messages, if none is named.
    pub(super) kind: Option<&'static str>,
    /// Only appends with this entry or a later one.
    pub(super) from: Option<Index>,
}

impl Rule {
    pub(super) fn covers(&self, envelope: &Envelope) -> bool {
        let last = if let Message::Append(append) = &envelope.message { append.entries.last() } else { None };
        self.link.joins(envelope.from.id.0, envelope.to.id.0)
            && self.kind.is_none_or(|kind| kind == envelope.message.name())
            && self.from.is_none_or(|from| last.is_some_and(|last| last.index >= from))
    }
}

/// Connections between servers: `1->2,3` in one direction, `1-all` in both.
#[derive(Debug)]
pub(super) struct Link {
    /// No servers stand for all of them.
    from: Vec<u64>,
    to: Vec<u64>,
    is_two_way: bool,
}

impl Link {
    pub(super) fn parse(word: &str) -> Result<Link, String> {
        let wrong = || format!("`{word}` is no link: write 1-2, 1->2, 1->2,3 or 1->all");
        let (from, to) = word.split_once('-').ok_or_else(wrong)?;
        let end = |ids: &str| match ids {
            "all" => Ok(Vec::new()),
            ids => ids.split(',').map(|id| id.parse().map_err(|_| wrong())).collect(),
        };
        let one_way = to.strip_prefix('>');
        Ok(Link { from: end(from)?, to: end(one_way.unwrap_or(to))?, is_two_way: one_way.is_none() })
    }

    fn joins(&self, from: u64, to: u64) -> bool {
        let is_one_way = |from, to| {
            (self.from.is_empty() || self.from.contains(&from))
                && (self.to.is_empty() || self.to.contains(&to))
        };
        is_one_way(from, to) || (self.is_two_way && is_one_way(to, from))
    }
}

/// A number of a command.
pub(super) fn number(word: &str) -> Result<u64, String> {
    word.parse().map_err(|_| format!("`{word}` is not a number"))
}
