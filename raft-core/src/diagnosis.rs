//! Reports that explain why a node is not leading, voting, committing or applying, for operators and their tools.

use alloc::vec::Vec;
use core::fmt;

use crate::action::{RoleName, Status};
use crate::membership::Configuration;
use crate::message::VoteDecision;
use crate::stop::StopReason;
use crate::types::{Index, Member, Span};

/// Everything that a node knows about its own progress, as returned by [`Raft::diagnose`](crate::Raft::diagnose). The
/// `Display` text has one line for each topic.
#[derive(Clone, Debug)]
pub struct Diagnosis {
    /// The summary that hosts use.
    pub status: Status,
    /// Whether the node is quiescent: its cluster is idle and sends no messages. See
    /// [`Config::quiescence`](crate::Config::quiescence).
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
    /// `Ok` if the node is the leader, and otherwise the reason why it is not.
    pub leads: Result<(), Obstacle>,
    /// `Ok` if the node would vote for an up-to-date candidate of the next term, and otherwise the reason why it would
    /// not.
    pub votes_now: Result<(), Obstacle>,
    /// `Ok` if the node knows that its entire log is committed, and otherwise the reason why it is not.
    pub commits: Result<(), Obstacle>,
    /// `Ok` if the node has applied all committed entries, and otherwise the reason why it has not.
    pub applies: Result<(), Obstacle>,
}

/// A leader's view of one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerReport {
    /// The peer.
    pub member: Member,
    /// How it is sent entries.
    pub mode: PeerMode,
    /// The match index: the peer's log agrees with the leader's, and is durable, through this index.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    /// The number of appends that the peer has not acknowledged yet.
    pub appends: usize,
    /// The bytes of entries in those appends.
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
    /// Appends are pipelined: the leader sends more without waiting for acknowledgements.
    Pipeline,
    /// The peer is being sent a snapshot.
    Snapshot,
}

/// A message that waits until a write is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldMessage {
    /// Its name.
    pub message: &'static str,
    /// Its receiver.
    pub to: Member,
    /// The sequence number of the write that it waits for, counted since the node started.
    pub write: u64,
}

/// What prevents a node from leading, voting, committing or applying.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It has stopped.
    Stopped(StopReason),
    /// The node has just started, and is asking the other members whether its disk was rolled back.
    Recall,
    /// The node abstains because its disk was damaged and has not been repaired yet. The field is the index that the
    /// repair must reach, once a leader has sent it.
    Abstains(Option<Index>),
    /// The node has started from a copy of its files, so its vote counts only if all voters take part in the election.
    Copied,
    /// The node is not a voter, as far as it knows.
    NoVoter,
    /// This member is the leader.
    Follows(Member),
    /// It knows no leader.
    NoLeader,
    /// The node heard from a leader, or started, this long ago. That is too recent for it to vote for another node.
    LeaderHeard(Span),
    /// It has no majority of votes.
    Votes,
    /// The node will start an election after this time, unless it hears from a leader.
    Timer(Span),
    /// A write is not durable yet. The fields are the write's sequence number since the node started, and how long it
    /// has been in progress.
    Disk(u64, Span),
    /// This leader has had no reply from a majority for this long.
    NoQuorum(Span),
    /// A majority is replying, but has not acknowledged all entries yet.
    Acknowledgements,
    /// The node's leader has not reported a higher commit index.
    LeaderCommit(Member),
    /// The state machine has entries or a snapshot to apply.
    StateMachine,
    /// Entries are being read back from disk.
    Load,
    /// The state machine is damaged, and waits for a snapshot of the leader.
    Snapshot,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Stopped(reason) => write!(f, "it has stopped: {reason}"),
            Obstacle::Recall => write!(f, "it has just started, and is checking its disk for a rollback"),
            Obstacle::Abstains(None) => write!(f, "it abstains: its damaged disk waits for a leader"),
            Obstacle::Abstains(Some(through)) => {
                write!(f, "it abstains until its damaged disk is repaired through {through}")
            }
            Obstacle::Copied => {
                write!(f, "its files are copies, so its vote counts only if all voters are running")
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
