//! An independent reading of Raft: a slow, plain server, written from the paper alone, gets the same messages as a node, and must agree with
//! it after each event.
//!
//! The other oracles never ask the core. This one compares the state that the core shows: term, vote, role, log and commit index. The folder
//! `paper` has the model. It shares no code and no type with the core, and gets numbers and lists of them. This file translates.
//!
//! - `log.rs` and `message.rs`: the words of the paper;
//! - `server.rs`: its rules;
//! - `comparison.rs` and `sent.rs`: which rule explains what a node did, and what the paper leaves to the node.
//!
//! Disks are left out: a node that starts is taken as it is. The other oracles compare it with what it promised.
//!
//! The model follows each node and is not a cluster of its own, because the paper leaves open when a server campaigns and which messages
//! it handles. It is checked last, so that each of the other rules must still prove that it catches its planted bugs.

mod comparison;
mod log;
mod message;
mod sent;
mod server;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use raft_core::message::{Envelope, Message as CoreMessage};
use raft_core::{Configuration, Index, LogId, Member, MemberSet, Payload, Raft, RoleName, Status};
use xxhash_rust::xxh3::xxh3_64;

use self::comparison::Comparison;
use self::log::{Content, Entry, Log, Members, Name, Place};
use self::message::{Message, Received, State};
use self::server::{Role, Server};
use super::{Failure, Oracles};

/// A node, as the paper sees it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Paper {
    /// None until the node has run for the first time since its start.
    comparison: Option<Comparison>,
    /// The message that the node handles now.
    received: Option<Received>,
    /// The last entry at the last comparison in this event.
    compared: Option<LogId>,
    /// What the node did against the paper in this event.
    difference: Option<Failure>,
}

impl Oracles {
    /// A node has handled something. Call this before each message that it sends.
    pub fn handled(&mut self, node: usize, raft: &Raft) {
        let paper = &mut self.papers[node];
        // Between two messages, only the log can change: a new leader takes the commands that waited.
        let status = raft.status();
        if paper.compared == Some(status.last) {
            return;
        }
        let received = paper.received.take();
        let state = state(&status);
        paper.compared = Some(status.last);
        if let Some(comparison) = &mut paper.comparison {
            let log_from = |index| raft.entries(Index(index)).map(entry).collect();
            let compared = comparison.compare(received.as_ref(), &state, log_from);
            paper.difference = paper.difference.take().or(compared.err());
        } else {
            paper.comparison = Some(Comparison::new(started(raft, &status, &state), state.is_damaged));
        }
    }

    /// Reports any deviation from the model of the Raft paper, at the end of an event. Call this last, because another
    /// oracle that objects to the event's messages gives a more informative failure.
    ///
    /// # Errors
    /// The node did something that the paper does not allow.
    pub fn check_paper(&mut self, node: usize) -> Result<(), Failure> {
        let paper = &mut self.papers[node];
        paper.compared = None;
        paper.difference.take().map_or(Ok(()), Err)
    }
}

impl Paper {
    /// A message reaches the node, before the node handles it.
    pub(crate) fn delivered(&mut self, envelope: &Envelope) {
        let message = translate(&envelope.message);
        self.received = message.map(|message| Received { from: name(envelope.from), message });
    }

    /// The node sends a message.
    pub(crate) fn sent(&mut self, envelope: &Envelope) {
        if let (None, Some(comparison)) = (&self.difference, &self.comparison)
            && let Some(message) = translate(&envelope.message)
        {
            self.difference = comparison.compare_sent(name(envelope.to), &message).err();
        }
    }
}

/// The server of the paper for a node that has just started. What the node has read from its disk is taken as it is.
fn started(raft: &Raft, status: &Status, state: &State) -> Server {
    let first = status.log_start;
    let included = raft.id_at(first.previous()).map_or(Place::default(), place);
    let terms = (first.0..=status.last.index.0).filter_map(|index| Some(raft.id_at(Index(index))?.term.0));
    let configurations = raft.configurations().iter();
    let members = configurations.map(|(at, configuration)| (at.0, members(configuration))).collect();
    let log = Log::read(included, terms, members);
    Server {
        name: name(status.member),
        role: state.role,
        current_term: state.term,
        voted_for: state.voted_for,
        log,
        commit_index: state.commit,
        ..Server::default()
    }
}

fn state(status: &Status) -> State {
    State {
        role: match status.role {
            // The paper has no pre-votes: a server that only asks for them follows.
            RoleName::Follower | RoleName::PreCandidate => Role::Follower,
            RoleName::Candidate => Role::Candidate,
            RoleName::Leader => Role::Leader,
        },
        term: status.term.0,
        voted_for: status.vote.map(name),
        first: status.log_start.0,
        last: place(status.last),
        commit: status.commit.0,
        is_damaged: status.abstaining || status.copied,
    }
}

/// A message in the words of the paper. None if the paper has nothing like it, and its term changes no term.
fn translate(message: &CoreMessage) -> Option<Message> {
    Some(match message {
        CoreMessage::RequestVote(m) => Message::RequestVote { term: m.term.0, last: place(m.last) },
        CoreMessage::VoteAnswer(m) => {
            Message::RequestVoteReply { term: m.term.0, is_granted: m.decision.is_granted() }
        }
        CoreMessage::Append(m) => Message::AppendEntries {
            term: m.term.0,
            previous: place(m.previous),
            entries: m.entries.iter().map(entry).collect(),
            leader_commit: m.commit.0,
        },
        CoreMessage::Heartbeat(m) | CoreMessage::Quiesce(m) => {
            Message::Heartbeat { term: m.term.0, leader_commit: m.commit.0 }
        }
        CoreMessage::AppendAcknowledgement(m) => Message::Success { term: m.term.0, matched: m.matched.0 },
        CoreMessage::AppendRejection(m) => Message::Failure { term: m.term.0, previous: place(m.refused) },
        CoreMessage::SnapshotChunk(m) => Message::InstallSnapshot {
            term: m.term.0,
            included: place(m.snapshot.last),
            members: members(&m.snapshot.configuration),
        },
        CoreMessage::NotMember(m) => Message::Committed { term: m.term.0, last: place(m.committed) },
        CoreMessage::PreVote(m) => Message::PreVote { term: m.term.0, last: place(m.last) },
        CoreMessage::PreVoteAnswer(m) => {
            Message::PreVoteReply { term: m.term.0, is_granted: m.decision.is_granted() }
        }
        CoreMessage::HeartbeatAnswer(_)
        | CoreMessage::StaleTerm(_)
        | CoreMessage::ReadIndex(_)
        | CoreMessage::ReadIndexAnswer(_)
        | CoreMessage::Abstention(_)
        | CoreMessage::AbstentionAnswer(_)
        | CoreMessage::SnapshotChunkAnswer(_)
        | CoreMessage::TimeoutNow(_)
        | CoreMessage::FitnessReport(_)
        | CoreMessage::SnapshotRequest(_)
        | CoreMessage::Wake(_) => Message::Other { term: message.term().0 },
        CoreMessage::Forward(_)
        | CoreMessage::ForwardAnswer(_)
        | CoreMessage::Recall(_)
        | CoreMessage::RecallAnswer(_)
        | CoreMessage::StateDigest(_)
        | CoreMessage::DigestRequest(_) => return None,
    })
}

fn name(member: Member) -> Name {
    Name { machine: member.id.0, disk: member.incarnation.0 }
}

fn place(id: LogId) -> Place {
    Place { term: id.term.0, index: id.index.0 }
}

fn entry(entry: &raft_core::Entry) -> Entry {
    let content = match &entry.payload {
        Payload::Noop => Content::Command(0),
        Payload::Command(command) => Content::Command(xxh3_64(command)),
        Payload::Configuration(configuration) => Content::Members(members(configuration)),
    };
    Entry { term: entry.term.0, content }
}

fn members(configuration: &Configuration) -> Arc<Members> {
    let names = |set: &MemberSet| set.iter().map(name).collect();
    let Configuration { voters, outgoing, learners, .. } = configuration;
    Arc::new(Members { new: names(voters), old: names(outgoing), non_voting: names(learners) })
}
