//! A message leaves as one datagram. The rules learn what it promises, and the page what it says.

use raft_0_7::eraftpb::{Message, MessageType as Type};
use raft_sim::subject::{Fact, Io};
use raft_sim::trace::Facts;

use super::Host;
use crate::library::encode;

/// The messages that travel between these hosts.
pub(crate) const MESSAGES: [(Type, &str); 12] = [
    (Type::MsgRequestPreVote, "MsgRequestPreVote"),
    (Type::MsgRequestPreVoteResponse, "MsgRequestPreVoteResponse"),
    (Type::MsgRequestVote, "MsgRequestVote"),
    (Type::MsgRequestVoteResponse, "MsgRequestVoteResponse"),
    (Type::MsgAppend, "MsgAppend"),
    (Type::MsgAppendResponse, "MsgAppendResponse"),
    (Type::MsgHeartbeat, "MsgHeartbeat"),
    (Type::MsgHeartbeatResponse, "MsgHeartbeatResponse"),
    (Type::MsgSnapshot, "MsgSnapshot"),
    (Type::MsgTimeoutNow, "MsgTimeoutNow"),
    (Type::MsgReadIndex, "MsgReadIndex"),
    (Type::MsgReadIndexResp, "MsgReadIndexResp"),
];

impl Host<'_> {
    pub(super) fn send(&mut self, io: &mut Io<'_>, message: &Message) {
        let Message { msg_type, to, term, index, reject, .. } = *message;
        match msg_type {
            Type::MsgRequestVote => io.report(Fact::Voted { term, candidate: io.id() }),
            Type::MsgRequestVoteResponse if !reject => io.report(Fact::Voted { term, candidate: to }),
            Type::MsgAppendResponse if !reject => io.report(Fact::Acknowledged { term, through: index }),
            Type::MsgSnapshot => self.snapshots_sent.push(to),
            _ => {}
        }
        io.send(to, &encode(message), facts(message));
    }
}

fn facts(message: &Message) -> Facts {
    let kind = message.msg_type;
    let (_, name) =
        MESSAGES.iter().find(|(known, _)| *known == kind).expect("no proposal or transfer is forwarded");
    let is_answer = [Type::MsgRequestPreVoteResponse, Type::MsgRequestVoteResponse, Type::MsgAppendResponse];
    let (given, snapshot) =
        (|value: u64| (value > 0).then_some(value), message.get_snapshot().get_metadata());
    Facts {
        name,
        term: given(message.term),
        index: given(message.index.max(snapshot.index)),
        index_term: given(message.log_term.max(snapshot.term)),
        count: (kind == Type::MsgAppend).then_some(message.entries.len() as u64),
        commit: given(message.commit),
        yes: is_answer.contains(&kind).then_some(!message.reject),
    }
}
