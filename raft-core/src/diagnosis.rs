//! Why a node does not do what is expected of it, for people and their tools.

use alloc::vec::Vec;
use core::fmt;

use crate::action::{RoleName, Status};
use crate::membership::Configuration;
use crate::message::VoteDecision;
use crate::raft::StopCause;
use crate::types::{Index, Member, Span};

/// All that a node knows about its own progress: see [`Raft::diagnose`](crate::Raft::diagnose). Its text has a line for each subject.
#[derive(Clone, Debug)]
pub struct Diagnosis {
    /// The summary that hosts use.
    pub status: Status,
    /// Its cluster is idle, and sends nothing: see [`Config::quiescence`](crate::Config::quiescence).
    pub is_quiet: bool,
    /// The configuration in force, and the index of its entry.
    pub configuration: (Index, Configuration),
    /// The last committed configuration. It is the one in force unless the members are changing.
    pub committed_configuration: (Index, Configuration),
    /// The votes of a candidate, or the answers to a pre-candidate.
    pub votes: Vec<(Member, VoteDecision)>,
    /// A leader's view of each peer.
    pub peers: Vec<PeerReport>,
    /// Messages that wait until a write is durable.
    pub held: Vec<HeldMessage>,
    /// Why the node does not lead.
    pub leads: Result<(), Obstacle>,
    /// Why it would not vote for a candidate of the next term whose log has everything.
    pub votes_now: Result<(), Obstacle>,
    /// Why not all of its log is committed, as far as it knows.
    pub commits: Result<(), Obstacle>,
    /// Why not all that is committed is applied.
    pub applies: Result<(), Obstacle>,
}

/// A leader's view of one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerReport {
    /// The peer.
    pub member: Member,
    /// How it is sent entries.
    pub mode: PeerMode,
    /// The match index: the logs agree through here, and the peer's is durable.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    /// Appends without an acknowledgement.
    pub appends: usize,
    /// The bytes of entries in them.
    pub bytes: u64,
    /// The usual time from an append to its acknowledgement. None before the first one.
    pub round_trip: Option<Span>,
    /// How long ago the peer last answered. None before its first answer.
    pub heard_ago: Option<Span>,
}

/// How a peer is sent entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerMode {
    /// One append at a time, until the leader knows where the logs agree.
    Probe,
    /// Appends ahead of their acknowledgements.
    Pipeline,
    /// A snapshot.
    Snapshot,
}

/// A message that waits until a write is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldMessage {
    /// Its name.
    pub message: &'static str,
    /// Its receiver.
    pub to: Member,
    /// The number of the write in this boot.
    pub write: u64,
}

/// What keeps a node from something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It has stopped.
    Stopped(StopCause),
    /// It has just started, and asks the others what they have heard of it.
    Recall,
    /// Its disk was damaged, and is not repaired yet: through this index, if a leader has told.
    Abstains(Option<Index>),
    /// It is no voter, as far as it knows.
    NoVoter,
    /// Another node leads.
    Follows(Member),
    /// It knows no leader.
    NoLeader,
    /// It heard a leader this long ago, or started, and is patient.
    LeaderHeard(Span),
    /// It has no majority of votes.
    Votes,
    /// It campaigns after this span, unless a leader is heard.
    Timer(Span),
    /// A write is not durable: its number in this boot, and for how long the disk has had it.
    Disk(u64, Span),
    /// No majority has answered this leader for so long.
    NoQuorum(Span),
    /// A majority has answered, and not acknowledged everything.
    Acknowledgements,
    /// Its leader has not confirmed more.
    LeaderCommit(Member),
    /// The state machine has entries or a snapshot to apply.
    StateMachine,
    /// Entries are read back from the disk.
    Load,
    /// The state machine is damaged, and waits for a snapshot of the leader.
    Snapshot,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Stopped(cause) => write!(f, "it has stopped: {cause:?}"),
            Obstacle::Recall => write!(f, "it has just started, and is checking its disk for a rollback"),
            Obstacle::Abstains(None) => write!(f, "it abstains: its damaged disk waits for a leader"),
            Obstacle::Abstains(Some(through)) => {
                write!(f, "it abstains until its damaged disk is repaired through {through}")
            }
            Obstacle::NoVoter => write!(f, "it is no voter"),
            Obstacle::Follows(leader) => write!(f, "{leader} leads"),
            Obstacle::NoLeader => write!(f, "it knows no leader"),
            Obstacle::LeaderHeard(span) => {
                write!(f, "it heard from a leader, or started, {} ago", Time(*span))
            }
            Obstacle::Votes => write!(f, "it has no majority of votes"),
            Obstacle::Timer(span) => write!(f, "it campaigns in {} if no leader is heard", Time(*span)),
            Obstacle::Disk(number, span) => {
                write!(f, "it waits for the disk: write {number}, for {}", Time(*span))
            }
            Obstacle::NoQuorum(span) => write!(f, "no quorum heard for {}", Time(*span)),
            Obstacle::Acknowledgements => write!(f, "a majority has not acknowledged everything"),
            Obstacle::LeaderCommit(leader) => write!(f, "{leader} has not confirmed more"),
            Obstacle::StateMachine => write!(f, "the state machine has not applied everything"),
            Obstacle::Load => write!(f, "entries are read back from the disk"),
            Obstacle::Snapshot => write!(f, "the state is damaged, and waits for a snapshot"),
        }
    }
}

/// A span in the unit that people would use.
struct Time(Span);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.0 {
            micros @ 0..1_000 => write!(f, "{micros} us"),
            micros @ 1_000..1_000_000 => write!(f, "{} ms", micros / 1_000),
            micros => write!(f, "{}.{} s", micros / 1_000_000, micros / 100_000 % 10),
        }
    }
}

/// A configuration on one line.
struct Members<'a>(&'a (Index, Configuration));

impl fmt::Display for Members<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (at, configuration) = self.0;
        write!(f, "{:?}", configuration.voters)?;
        if configuration.is_joint() {
            write!(f, " and, until the change is done, {:?}", configuration.outgoing)?;
        }
        if !configuration.learners.is_empty() {
            write!(f, ", learners {:?}", configuration.learners)?;
        }
        write!(f, ", as of {at}")
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = &self.status;
        let role = match status.role {
            RoleName::Leader => "leads",
            RoleName::Follower => "follows",
            RoleName::PreCandidate => "asks for pre-votes",
            RoleName::Candidate => "is a candidate",
        };
        let quiet = if self.is_quiet { ", and is quiescent" } else { "" };
        writeln!(f, "{} {role} in {}{quiet}", status.member, status.term)?;
        let answer = |result: &Result<(), Obstacle>, f: &mut fmt::Formatter<'_>| match result {
            Ok(()) => writeln!(f, "yes"),
            Err(obstacle) => writeln!(f, "no: {obstacle}"),
        };
        let questions = [
            ("leads", &self.leads),
            ("would vote", &self.votes_now),
            ("all committed", &self.commits),
            ("all applied", &self.applies),
        ];
        for (question, result) in questions {
            write!(f, "  {question:<14} ")?;
            answer(result, f)?;
        }
        let Status { log_start, last, durable, commit, applied, .. } = status;
        writeln!(
            f,
            "  {:<14} {log_start} to {last}; durable through {durable}, committed {commit}, applied {applied}",
            "log"
        )?;
        writeln!(f, "  {:<14} {}", "members", Members(&self.configuration))?;
        if self.committed_configuration.0 != self.configuration.0 {
            writeln!(f, "  {:<14} {}", "  committed", Members(&self.committed_configuration))?;
        }
        for (member, decision) in &self.votes {
            writeln!(f, "  {:<14} {member}: {decision:?}", "vote")?;
        }
        for peer in &self.peers {
            let PeerReport { member, mode, matched, next, appends, bytes, round_trip, heard_ago } = peer;
            write!(f, "  {:<14} {member}: {mode:?}, matched {matched}, next {next}", "peer")?;
            write!(f, ", under way {appends} ({bytes} bytes)")?;
            if let Some(round_trip) = round_trip {
                write!(f, ", round trip {}", Time(*round_trip))?;
            }
            match heard_ago {
                Some(span) => writeln!(f, ", heard {} ago", Time(*span))?,
                None => writeln!(f, ", never heard")?,
            }
        }
        for HeldMessage { message, to, write } in &self.held {
            writeln!(f, "  {:<14} {message} to {to}, until write {write} is durable", "held back")?;
        }
        Ok(())
    }
}
