//! Another cluster on the same network. Its members have the same numbers and incarnations as ours, and it is ahead. It differs
//! only in its id, or it is the same cluster in another epoch, as after a recovery from a lost quorum.
//!
//! Its messages are made from ours, so that they always fit the situation: they grant the requested vote, acknowledge more
//! entries, and have a higher commit index.

use bytes::Bytes;
use raft_core::message::{Envelope, Fitness, ForwardOutcome, ForwardRefusal, Message, VoteDecision};
use raft_core::replica::command::{Origin, ReplicaCommand, split_stamp};
use raft_core::{Boot, ClusterId, Epoch, Index, Round, Term};

use super::{Cue, Host};
use crate::choices::{Choices, Stream};

/// The other cluster is ahead by this many entries.
const AHEAD: u64 = 3;

/// The other cluster.
#[derive(Clone, Debug)]
pub(crate) struct Foreign {
    stream: Stream,
}

impl Foreign {
    pub(super) fn new(choices: &mut Choices) -> Foreign {
        Foreign { stream: choices.stream("foreign", 0, 0) }
    }
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    if let Cue::Sent { node, envelope } = cue {
        send_foreign(host, node, envelope);
    }
}

/// Now and then, a message of the other cluster follows one of ours.
fn send_foreign(host: &mut Host<'_, '_>, node: usize, envelope: &Envelope) {
    let stream = host.faults.foreign.stream;
    if host.env.is_closing() || !host.env.choices.chance(stream, host.env.setup.network.foreign_ppm) {
        return;
    }
    let mut foreign = Envelope { message: ahead(&envelope.message), ..envelope.clone() };
    // From this message, a node learns that its epoch is over: see `closing/lost_quorum.rs`.
    let ends_epoch = matches!(foreign.message, Message::RecallAnswer(_));
    if host.env.choices.below(stream, 2) == 0 || ends_epoch {
        foreign.cluster = ClusterId(envelope.cluster.0 ^ 2);
    } else {
        foreign.epoch = Epoch(envelope.epoch.0 + 1);
    }
    host.send_datagrams(node, &foreign);
}

/// The same message, as a member of a cluster that is ahead would send it.
fn ahead(message: &Message) -> Message {
    let later = |index: Index| Index(index.0 + AHEAD);
    let mut message = message.clone();
    match &mut message {
        Message::PreVote(m) => (m.term, m.last.term) = (Term(m.term.0 + 1), Term(m.last.term.0 + 1)),
        Message::PreVoteAnswer(m) => m.decision = VoteDecision::Granted,
        Message::RequestVote(m) => (m.term, m.last.term) = (Term(m.term.0 + 1), Term(m.last.term.0 + 1)),
        Message::VoteAnswer(m) => m.decision = VoteDecision::Granted,
        Message::Append(m) => m.commit = later(m.commit),
        Message::AppendAcknowledgement(m) => (m.matched, m.round) = (later(m.matched), Round(m.round.0 + 1)),
        Message::AppendRejection(m) => m.round = Round(m.round.0 + 1),
        Message::Heartbeat(m) | Message::Quiesce(m) => m.commit = later(m.commit),
        Message::HeartbeatAnswer(m) => m.round = Round(m.round.0 + 1),
        Message::ReadIndexAnswer(m) => m.round = Round(m.round.0 + 1),
        Message::AbstentionAnswer(m) => m.last = Index(0),
        Message::StaleTerm(m) => m.term = Term(m.term.0 + 1),
        Message::SnapshotChunkAnswer(m) => m.received += AHEAD,
        Message::Forward(m) => {
            m.request += AHEAD;
            m.command = m.command.as_ref().map(|command| another_command(command, m.request));
        }
        Message::ForwardAnswer(m) => m.outcome = ForwardOutcome::Refused(ForwardRefusal::Busy),
        Message::NotMember(m) => m.committed.index = later(m.committed.index),
        Message::FitnessReport(m) => m.fitness = Fitness::Fit { priority: u8::MAX },
        Message::RecallAnswer(m) => m.heard.boot = Boot(m.heard.boot.0 + AHEAD),
        Message::StateDigest(m) => m.state += AHEAD,
        Message::SnapshotRequest(m) => m.least = Index(1),
        Message::ReadIndex(_)
        | Message::Abstention(_)
        | Message::SnapshotChunk(_)
        | Message::TimeoutNow(_)
        | Message::Recall(_)
        | Message::DigestRequest(_)
        | Message::Wake(_) => {}
    }
    message
}

/// A command of another client for the same state machine, with another number and without a session.
fn another_command(bytes: &Bytes, request: u64) -> Bytes {
    let another = |origin: Option<Origin>| origin.map(|origin| Origin { request, ..origin });
    let command = match split_stamp(bytes).and_then(|(_, command)| ReplicaCommand::decode(command)) {
        Ok(ReplicaCommand::Open { origin }) => ReplicaCommand::Open { origin: another(origin) },
        Ok(ReplicaCommand::Command { origin, body, .. }) => {
            ReplicaCommand::Command { session: None, origin: another(origin), body }
        }
        Ok(ReplicaCommand::Close { session, origin }) => {
            ReplicaCommand::Close { session, origin: another(origin) }
        }
        Err(_) => return bytes.clone(),
    };
    command.encode().map_or_else(|_| bytes.clone(), Bytes::from)
}
