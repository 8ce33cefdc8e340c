//! A read sees everything that was committed before the read arrived. Its leader needs the confirmation of a quorum: after the
//! read arrived, the leader sent a new round, and a majority, the leader included, answered it (thesis §6.4, step 3: "it issues a
//! new round of heartbeats and waits for their acknowledgments from a majority of the cluster").
//!
//! Two rules check this, without information from the core:
//! - `stale-read`: the node that answers has applied every command that was committed when the read arrived;
//! - `read-round`: rounds are numbers in messages, and grow. Between the read and its answer, a quorum answered a round that the
//!   leader had not sent when the read arrived. A follower's read needs its leader's answer instead, to a question that the
//!   follower had not sent when the read arrived.
//!
//! A read under a lease needs no round: the rule `lease` checks that lease.
//!
//! The second rule finds a leader that answers without a quorum in every run, even if no other leader exists at that time.
//!
//! A stale read needs a rare coincidence, so its cause is checked at every read: a quorum answered a round that began after the read.

use std::sync::Arc;

use raft_core::message::{Envelope, Message, ReadIndexAnswer};
use raft_core::replica::Ticket;
use raft_core::{Index, ReadBasis, Term};

use super::ghost::Ghost;
use super::member_model::MemberModel;
use super::quorum::{is_quorum, quorum_value};
use super::read_state::Read;
use super::{Failure, Oracles, fail, holds};

/// A message leaves.
pub(crate) fn check_sent(ghost: &Ghost, model: &mut MemberModel, envelope: &Envelope) -> Result<(), Failure> {
    let reads = &mut model.reads;
    if let Message::Append(m) = &envelope.message {
        reads.sent = reads.sent.max((m.term, m.round));
    } else if let Message::Heartbeat(m) | Message::Quiesce(m) = &envelope.message {
        reads.sent = reads.sent.max((m.term, m.round));
    } else if let Message::SnapshotChunk(m) = &envelope.message {
        reads.sent = reads.sent.max((m.term, m.round));
    } else if let Message::ReadIndex(m) = &envelope.message {
        reads.question = reads.question.max(m.round);
    } else if let Message::ReadIndexAnswer(m) = &envelope.message {
        return forwarded_answered(ghost, model, envelope, m);
    }
    Ok(())
}

/// A message arrives.
pub(crate) fn note_received(ghost: &Ghost, model: &mut MemberModel, envelope: &Envelope) {
    if envelope.to != model.member || (envelope.message.is_answer() && envelope.to_boot != model.boot) {
        return;
    }
    if let Message::ReadIndex(m) = &envelope.message {
        let key = (envelope.from, envelope.from_boot, m.round);
        model.reads.questions.entry(key).or_insert(model.reads.sent);
        return;
    }
    if let Message::ReadIndexAnswer(m) = &envelope.message {
        for read in model.reads.open.values_mut() {
            read.is_confirmed |= read.question < m.round;
        }
    }
    let Some(round) = envelope.message.confirmed_round() else { return };
    let term = envelope.message.term();
    let newest = model.reads.answered.entry(envelope.from).or_default();
    *newest = (*newest).max((term, round));
    // An answer to an older round can commit a joint configuration, and then the newer answers of others are enough.
    if (term, round) > model.reads.confirmed || ghost.configurations.len() > 1 {
        note_confirmed(ghost, model, term);
    }
}

/// Notes which round a quorum has answered by now, in a term that this member leads. A later configuration may have other voters,
/// but what is confirmed stays so.
fn note_confirmed(ghost: &Ghost, model: &mut MemberModel, term: Term) {
    let reads = &model.reads;
    let answered = |voter| {
        let newest = if voter == model.member { Some(&reads.sent) } else { reads.answered.get(&voter) };
        newest.copied().filter(|(of, _)| *of == term).unwrap_or_default()
    };
    let rounds = ghost.in_force(model, term).map(|configuration| quorum_value(configuration, answered));
    model.reads.confirmed = rounds.max().unwrap_or_default().max(reads.confirmed);
}

/// The log of a member grew on its medium. A leader can thereby commit a joint configuration, and append the one that ends it. Then
/// the answers of the new voters are enough.
pub(crate) fn log_grew(ghost: &Ghost, model: &mut MemberModel) {
    if ghost.configurations.len() > 1 {
        note_confirmed(ghost, model, model.reads.sent.0);
        let is_alone = is_alone(ghost, model);
        model.reads.open.values_mut().for_each(|read| read.is_confirmed |= is_alone);
    }
}

/// Whether this member leads as the sole voter.
fn is_alone(ghost: &Ghost, model: &MemberModel) -> bool {
    let is_sole = |configuration: &Arc<_>| is_quorum(configuration, |voter| voter == model.member);
    ghost.led_silently(model).is_some_and(|term| ghost.in_force(model, term).any(is_sole))
}

/// A leader answers another member's question.
fn forwarded_answered(
    ghost: &Ghost,
    model: &MemberModel,
    envelope: &Envelope,
    answer: &ReadIndexAnswer,
) -> Result<(), Failure> {
    let key = (envelope.to, envelope.to_boot, answer.round);
    let (member, to) = (model.member, envelope.to);
    let Some(sent) = model.reads.questions.get(&key) else {
        return fail("read-round", format!("{member} answers {to}, which asked nothing"));
    };
    let confirmed = model.reads.confirmed;
    let is_confirmed = confirmed.0 == answer.term && confirmed > *sent;
    holds(is_confirmed || is_alone(ghost, model), "read-round", || {
        format!("{member} in {} answers {to} without a quorum that answered after the question", answer.term)
    })
}

/// The last command that was committed when this read arrived, if this member has not applied it.
fn missing(ghost: &Ghost, model: &MemberModel, read: &Read) -> Option<Index> {
    Some(ghost.applied.last_through(read.due)).filter(|due| model.applied < *due)
}

impl Oracles {
    /// A client's read reaches a node, before the node can answer.
    pub fn read_asked(&mut self, node: usize, ticket: Ticket) {
        let (ghost, model) = (&self.ghost, &mut self.models[self.places[node]]);
        let (sent, question) = (model.reads.sent, model.reads.question);
        let read = Read { due: ghost.committed.end(), sent, question, is_confirmed: is_alone(ghost, model) };
        model.reads.open.insert(ticket, read);
    }

    /// A node answers a client's read.
    ///
    /// # Errors
    /// The answer may be older than the read.
    pub fn read_answered(&mut self, node: usize, ticket: Ticket, basis: ReadBasis) -> Result<(), Failure> {
        let (ghost, model) = (&self.ghost, &mut self.models[self.places[node]]);
        let member = model.member;
        let Some(read) = model.reads.open.remove(&ticket) else {
            return fail("read-round", format!("{member} answers a read that nobody asked"));
        };
        if let Some(due) = missing(ghost, model, &read) {
            let what = format!(
                "{member} answers a read at {}; the command at {due} was committed when it was asked",
                model.applied
            );
            return fail("stale-read", what);
        }
        // Whether a leader may have a lease is checked at each election.
        let is_confirmed =
            basis == ReadBasis::Lease || read.is_confirmed || model.reads.confirmed > read.sent;
        holds(is_confirmed || is_alone(ghost, model), "read-round", || {
            format!("{member} answers a read without a quorum that answered after the question")
        })
    }

    /// A request of a client ended without an answer to a read.
    pub fn read_ended(&mut self, node: usize, ticket: Ticket) {
        self.models[self.places[node]].reads.open.remove(&ticket);
    }
}
