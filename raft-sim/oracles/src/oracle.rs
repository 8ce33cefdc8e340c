//! The *oracles*: checks that run after each event, and detect anything that Raft forbids.
//!
//! **The oracles never ask the core for its state.** They see only the messages that nodes send, the bytes on the
//! *medium* (those that survive every power loss), and the commands that the state machines apply. From these they
//! build their own history, the *ghost*, and an *image* of each member's durable state. Each source file checks one
//! property, and begins with the sentence of the Raft paper that states that property. The properties that every Raft has
//! are in the module `invariants`, and the oracles supply their evidence.
//!
//! `paper.rs` is the exception: it compares the state that the core shows with a model of the paper.
//!
//! In the source, `oracle.rs` handles messages, and `syncs.rs` handles disk syncs. A method that concerns only one
//! property is in that property's file.
//!
//! The oracles are sound: they never fail a correct execution. Where a correct execution is surprising, the source file
//! explains it. They are also incremental: the cost of a call is proportional to the message or to the newly synced
//! bytes.

mod abstaining;
mod ack_durable;
mod alone;
mod apply;
mod commit_quorum;
mod configuration;
mod durability;
mod election_safety;
mod ghost;
mod image;
mod in_force;
mod leader_completeness;
mod log_matching;
mod medium;
mod member_model;
mod monotonic;
mod orphans;
mod paper;
mod quorum;
mod read_index;
mod read_state;
mod reads;
mod rollback;
mod sealed;
mod sessions;
#[cfg(feature = "groups")]
#[doc(hidden)]
pub mod shared;
mod snapshot;
mod syncs;
#[cfg(test)]
mod tests;
mod vote_durable;
mod vote_up_to_date;
mod words;

use raft_core::message::{Append, Envelope, Heartbeat, Message, VoteDecision};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Configuration, Index, Member, Term};

use self::ghost::Ghost;
use self::member_model::MemberModel;
use self::paper::Paper;
#[doc(hidden)]
pub use self::quorum::{elects_with, is_quorum};
use self::sessions::Sessions;
use crate::invariants::Violated;

pub use self::alone::Alone;
pub use self::medium::Medium;

/// A failure that an oracle found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The name of the oracle.
    pub oracle: &'static str,
    /// What happened, and to which member.
    pub what: String,
}

impl<N> From<Violated<N>> for Failure {
    fn from(violated: Violated<N>) -> Failure {
        Failure { oracle: violated.rule, what: violated.what }
    }
}

fn fail<T>(oracle: &'static str, what: String) -> Result<T, Failure> {
    Err(Failure { oracle, what })
}

fn holds(condition: bool, oracle: &'static str, what: impl FnOnce() -> String) -> Result<(), Failure> {
    if condition { Ok(()) } else { fail(oracle, what()) }
}

/// Whether an append is the repeat of one long entry, which says nothing about the commit index.
fn is_bare(append: &Append) -> bool {
    (append.round.0, append.commit.0, append.entries.len()) == (0, 0, 1)
}

/// A message may leave only when the state that it depends on is durable.
fn check_durable(model: &mut MemberModel, envelope: &Envelope) -> Result<(), Failure> {
    match &envelope.message {
        Message::RequestVote(request) => vote_durable::check_request(model, request)?,
        Message::VoteAnswer(answer) if answer.decision.is_granted() => {
            vote_durable::check_vote(model, answer.term, envelope.to)?;
        }
        Message::VoteAnswer(_)
        | Message::PreVoteAnswer(_)
        | Message::AppendAcknowledgement(_)
        | Message::AppendRejection(_)
        | Message::HeartbeatAnswer(_)
        | Message::ReadIndexAnswer(_)
        | Message::NotMember(_)
        | Message::AbstentionAnswer(_) => ack_durable::gated(model, &envelope.message)?,
        // A leader's or a pre-candidate's messages promise nothing beyond the durable state that other rules check. A
        // stale-term message promises nothing at all.
        Message::PreVote(_)
        | Message::Append(_)
        | Message::Heartbeat(_)
        | Message::Quiesce(_)
        | Message::StaleTerm(_)
        | Message::ReadIndex(_)
        | Message::Abstention(_)
        | Message::Forward(_)
        | Message::ForwardAnswer(_)
        | Message::SnapshotChunk(_)
        | Message::SnapshotChunkAnswer(_)
        | Message::TimeoutNow(_)
        | Message::FitnessReport(_)
        | Message::Recall(_)
        | Message::RecallAnswer(_)
        | Message::StateDigest(_)
        | Message::DigestRequest(_)
        | Message::SnapshotRequest(_)
        | Message::Wake(_) => return Ok(()),
    }
    monotonic::gated(model, &envelope.message)
}

/// All oracles of one cluster.
#[derive(Clone, Debug)]
pub struct Oracles {
    ghost: Ghost,
    /// By member. A node whose disk is wiped becomes a new member.
    models: Vec<MemberModel>,
    /// By node, the place of its present member in `models`.
    places: Vec<usize>,
    sessions: Sessions,
    /// By node.
    papers: Vec<Paper>,
}

impl Oracles {
    /// Creates the oracles for nodes that have sent nothing yet. `members` gives the identity of each node. Members
    /// that are not in the initial configuration `founding` join later, and their directories begin without a
    /// configuration.
    #[must_use]
    pub fn new(founding: &Configuration, members: &[Member]) -> Oracles {
        Oracles {
            ghost: Ghost::new(founding),
            models: members.iter().map(|member| MemberModel::new(*member)).collect(),
            places: (0..members.len()).collect(),
            sessions: Sessions::default(),
            papers: vec![Paper::default(); members.len()],
        }
    }

    /// The end of the log that is known to be committed.
    #[must_use]
    pub fn committed(&self) -> Index {
        self.ghost.committed.end()
    }

    /// The term of the entry that is committed at an index.
    #[doc(hidden)]
    #[must_use]
    pub fn committed_term(&self, index: Index) -> Option<raft_core::Term> {
        self.ghost.committed.get(index).map(|held| held.term)
    }

    /// A node sends a message. Call this when the message leaves, before the message can reach another node.
    ///
    /// # Errors
    /// The message shows that its sender broke a rule.
    pub fn sent(&mut self, node: usize, envelope: &Envelope) -> Result<(), Failure> {
        self.check_sent(self.places[node], envelope)?;
        self.papers[node].sent(envelope);
        Ok(())
    }

    fn check_sent(&mut self, place: usize, envelope: &Envelope) -> Result<(), Failure> {
        abstaining::check_sent(&self.ghost, &self.models[place], &envelope.message)?;
        reads::check_sent(&self.ghost, &mut self.models[place], envelope)?;
        check_durable(&mut self.models[place], envelope)?;
        let (ghost, model) = (&mut self.ghost, &mut self.models[place]);
        match &envelope.message {
            Message::RequestVote(request) => {
                let member = model.member;
                vote_up_to_date::check_request(ghost, member, request.term, request.last)?;
                Ok(ghost.votes.observe(member, request.term, member)?)
            }
            Message::VoteAnswer(answer) if answer.decision.is_granted() => {
                let (member, candidate) = (model.member, envelope.to);
                model.granted = Some((answer.term, candidate)).max(model.granted);
                // A copy may have forgotten a vote, and says so. The count of the votes allows for that.
                if answer.decision != VoteDecision::GrantedByCopy {
                    ghost.votes.observe(member, answer.term, candidate)?;
                }
                vote_up_to_date::check_vote(ghost, model, candidate, answer)
            }
            Message::Append(append) => self.check_append(place, append),
            Message::Heartbeat(Heartbeat { term, commit, .. })
            | Message::Quiesce(Heartbeat { term, commit, .. }) => self.check_leader(place, *term, *commit),
            Message::SnapshotChunk(chunk) => self.check_chunk(place, chunk.term, &chunk.snapshot),
            Message::AppendAcknowledgement(answer) => {
                ack_durable::check_acknowledgement(ghost, model, answer)?;
                ack_durable::remember(ghost, model, answer.term, answer.matched);
                Ok(())
            }
            Message::ReadIndex(question) => {
                read_index::note_question(ghost, envelope, question);
                Ok(())
            }
            Message::ReadIndexAnswer(answer) => read_index::check_answer(ghost, envelope, answer),
            Message::AbstentionAnswer(answer) => {
                abstaining::note_answer(ghost, envelope, answer);
                Ok(())
            }
            Message::TimeoutNow(request) => self.spoke_as_leader(place, request.term),
            Message::NotMember(answer) => {
                let (term, committed) = (answer.term, answer.committed);
                commit_quorum::committed(ghost, &self.models, &self.models[place], term, committed.index)?;
                configuration::check_removal(ghost, envelope, committed)
            }
            Message::VoteAnswer(_)
            | Message::PreVote(_)
            | Message::PreVoteAnswer(_)
            | Message::AppendRejection(_)
            | Message::HeartbeatAnswer(_)
            | Message::StaleTerm(_)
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
            | Message::Wake(_) => Ok(()),
        }
    }

    fn check_append(&mut self, place: usize, append: &Append) -> Result<(), Failure> {
        if is_bare(append) {
            self.spoke_as_leader(place, append.term)?;
        } else {
            self.check_leader(place, append.term, append.commit)?;
        }
        let (ghost, model) = (&mut self.ghost, &self.models[place]);
        log_matching::check_append(ghost, model.member, append)?;
        append.entries.iter().try_for_each(|entry| configuration::seen(ghost, model, entry))
    }

    /// A member applies or covers everything through `index`, outside of any message.
    fn takes_as_committed(&mut self, place: usize, index: Index) -> Result<(), Failure> {
        commit_quorum::committed(&mut self.ghost, &self.models, &self.models[place], Term::MAX, index)
    }

    fn check_leader(&mut self, place: usize, term: Term, commit: Index) -> Result<(), Failure> {
        self.spoke_as_leader(place, term)?;
        let (ghost, model) = (&mut self.ghost, &self.models[place]);
        monotonic::reported(ghost, model, term, commit)?;
        commit_quorum::committed(ghost, &self.models, model, term, commit)
    }

    fn spoke_as_leader(&mut self, place: usize, term: Term) -> Result<(), Failure> {
        let (ghost, model) = (&mut self.ghost, &self.models[place]);
        let is_first_word = election_safety::check_leader(ghost, model, term)?;
        if is_first_word { leader_completeness::elected(ghost, model, term) } else { Ok(()) }
    }

    fn check_chunk(&mut self, place: usize, term: Term, snapshot: &SnapshotMeta) -> Result<(), Failure> {
        self.spoke_as_leader(place, term)?;
        let (ghost, member) = (&mut self.ghost, self.models[place].member);
        snapshot::named(ghost, member, snapshot.last)?;
        configuration::in_snapshot(ghost, member, snapshot)?;
        log_matching::record_sent(ghost, member, term, snapshot.last)
    }

    /// A message reaches a running node, before the node handles it.
    pub fn delivered(&mut self, node: usize, envelope: &Envelope) {
        let model = &mut self.models[self.places[node]];
        if envelope.to == model.member {
            self.papers[node].delivered(envelope);
        }
        reads::note_received(&self.ghost, model, envelope);
        if let Message::VoteAnswer(answer) = &envelope.message
            && answer.decision.is_granted()
            && (envelope.to, envelope.to_boot) == (model.member, model.boot)
        {
            election_safety::note_vote(model, envelope.from, answer);
        }
    }
}
