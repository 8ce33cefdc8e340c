//! Coverage marks: named situations that the simulation should reach.
//!
//! A mark is *evaluated* when the simulator tests its condition, and *hit* when the condition is true. If a mark is
//! never evaluated, the runs no longer reach the point at which it is tested. If it is evaluated but never hit, the
//! faults do not produce its situation. Each mark names an [`Ingredient`] that it needs, so a run without that
//! ingredient must not hit the mark.
//!
//! Marks are derived from messages, and from the status of the nodes before and after an event. They never fail a run,
//! so a wrong mark affects only the statistics.

mod overlaps;

use std::collections::{BTreeMap, BTreeSet};

use raft_core::message::{
    Append, AppendRejection, Envelope, Message, Reception, RequestVote, SnapshotChunk, VoteDecision,
};
use raft_core::{Boot, Index, LogId, Member, Raft, RoleName, Status, Term};
use raft_sim_oracles::sorted::Map;
use serde::{Deserialize, Serialize};

use overlaps::Overlaps;
pub(crate) use overlaps::Situation;

/// The feature or kind of fault that a run must have before it can hit a [`Mark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ingredient {
    /// A sole voter. (A candidate with peers requests votes only when its own vote is durable.)
    Alone,
    /// More than one member.
    Peers,
    /// Nodes that restart.
    Crashes,
    /// Snapshots.
    Snapshots,
    /// Bits that rot.
    Rot,
    /// Bits that rot, and an even number of voters.
    RotOfEven,
    /// Messages that are lost, duplicated, delayed, overtaken or cut off.
    Network,
    /// An operator who changes the members.
    Changes,
    /// Nodes with priorities.
    Priorities,
    /// Disks that are rolled back to an older state.
    SetBacks,
    /// Nodes that run an earlier version.
    Versions,
    /// Leaders with leases.
    Leases,
}

macro_rules! marks {
    ($($variant:ident $cause:ident $name:literal),* $(,)?) => {
        /// A named situation whose occurrences the simulator counts, to measure coverage.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[allow(missing_docs)] // The names in reports say it.
        pub enum Mark { $(#[serde(rename = $name)] $variant),* }

        /// All marks in order, each with the ingredient that it needs and its name in reports.
        pub const MARKS: &[(Mark, Ingredient, &str)] = &[$((Mark::$variant, Ingredient::$cause, $name)),*];
    };
}

marks! {
    ConflictTruncated Peers "an append replaced a conflicting tail",
    ConflictTruncatedTerms Peers "an append replaced a tail of more than one term",
    AppendKnown Peers "an append came whose entries were all there",
    AppendOfOldTerm Peers "an append of an old term came",
    RejectionSkipsTerm Peers "a rejection let a leader skip a whole term",
    RejectionOfGap Network "a rejection named a gap, not a conflict",
    CommitClamped Peers "a leader's commit index was beyond what it had confirmed here",
    CommitBeforeFollowerDisk Peers "a follower knew that an entry is committed before its disk had it",
    CommitOfEarlierTerm Peers "an entry of an earlier term was committed by one of this term",
    LeaderHeardOfHigherTerm Peers "a leader stepped down for a higher term",
    LeaderLostQuorum Peers "a leader that heard no quorum stepped down",
    CandidateFollows Peers "a candidate followed another of its term",
    PreVoteInVain Peers "a pre-candidate went back to the leader of its term",
    SplitVote Peers "an election ended without a leader",
    VoteRefusedShortLog Peers "a vote was refused to a log that is behind",
    VoteRefusedOlderTerm Peers "a vote was refused to a longer log of an older term",
    VoteRefusedGiven Peers "a vote was refused because it was given to another",
    VoteRefusedSticky Peers "a vote was refused because a leader was heard lately",
    VoteGivenAgain Peers "a vote was given again to the same candidate",
    VoteAnswerDoubled Network "the same granted vote came twice",
    VoteAnswerLate Peers "a granted vote came after the election",
    ElectedByOwnDisk Alone "a leader was elected by its own disk, whose vote came last",
    ElectedWithUncommitted Peers "a leader was elected with entries that it did not know to be committed",
    TwoLeaders Peers "a leader was elected while another of an older term still led",
    TermJumped Peers "a term grew by more than one at once",
    ReadBeforeOwnCommit Peers "a follower's read came before the leader had committed in its term",
    ReadAtOldLeader Peers "a read was asked of a leader when a newer one had committed",
    PeerRestarted Crashes "a leader heard a follower's new boot",
    AnswerToEarlierBoot Crashes "an answer to a question of an earlier boot came",
    InstalledOverTail Snapshots "a snapshot was installed over a tail that was not committed",
    InstalledUnderTail Snapshots "a snapshot was installed under a tail that reaches beyond it",
    InstalledOnNothing Snapshots "a snapshot was installed on an empty log",
    InstalledOverSnapshot Snapshots "a snapshot was installed over an older one",
    SnapshotUseless Snapshots "a piece came of a snapshot whose entries were all there",
    ChunkOutOfOrder Snapshots "a piece of a snapshot came before its predecessor",
    ChunkDoubled Snapshots "a piece of a snapshot came twice",
    TransferAnew Snapshots "a follower asked for the beginning of a snapshot again",
    AppendAtBoundary Snapshots "an append was matched at the entry right before the log",
    AbstainerAskedForVote Rot "a vote was asked of a node that abstains",
    AbstainerElected RotOfEven "the vote of a node that abstains decided an election",
    AbstainerHadTarget Rot "a node that abstains learned what it must reach",
    InstalledInChange Changes "a snapshot was installed while the members changed",
    AbstainerInChange Changes "a change of the members ended while a member abstained",
    LeaderCrashedInChange Changes "a leader crashed while it changed the members",
    ElectedInJoint Changes "a leader was elected under a joint configuration",
    ElectedOutside Changes "a leader was elected that its own configuration does not let vote",
    HandoverByRemoved Changes "a removed leader handed over",
    HandoverInChange Changes "a leader was asked to hand over while it changed the members",
    WipedInChange Changes "a disk was wiped while the members changed",
    JointTruncated Changes "a joint configuration was removed from a log",
    ToldOfRemoval Changes "a server that campaigned was told that it is no member",
    TransferInVain Changes "a leader went on after a transfer that led to no other leader",
    GaveWay Priorities "a leader gave way to a voter with a higher priority",
    ChangeAndRollback Changes "the members changed while a log had a configuration that was removed later",
    TransferAndInstallation Changes "a leader handed over while a snapshot came in",
    TransferAndAbstention Changes "a leader handed over while a node abstained",
    TransferAndRenewal Changes "a leader handed over while a wiped disk was replaced",
    TransferAndRollback Changes "a leader handed over while a log had a configuration that was removed later",
    InstallationAndAbstention Rot "a snapshot came in while a node abstained",
    InstallationAndRenewal Changes "a snapshot came in while a wiped disk was replaced",
    InstallationAndRollback Changes "a snapshot came in while a log had a configuration that was removed later",
    AbstentionAndRenewal Changes "a node abstained while a wiped disk was replaced",
    AbstentionAndRollback Changes "a node abstained while a log had a configuration that was removed later",
    RenewalAndRollback Changes "a wiped disk was replaced while a log had a configuration that was removed later",
    SetBackAndChange SetBacks "the members changed while a node ran on an old copy of its disk",
    SetBackAndTransfer SetBacks "a leader handed over while a node ran on an old copy of its disk",
    SetBackAndInstallation SetBacks "a snapshot came in while a node ran on an old copy of its disk",
    SetBackAndRenewal SetBacks "a wiped disk was replaced while a node ran on an old copy of its disk",
    SetBackAndVersions SetBacks "a node ran on an old copy of its disk among nodes of two versions",
    VersionsAndChange Versions "the members changed among nodes of two versions",
    VersionsAndTransfer Versions "a leader handed over among nodes of two versions",
    VersionsAndInstallation Versions "a snapshot came in among nodes of two versions",
    VersionsAndAbstention Versions "a node abstained among nodes of two versions",
    VersionsAndRenewal Versions "a wiped disk was replaced among nodes of two versions",
    VersionsAndRollback Versions "a log had a configuration that was removed later, among nodes of two versions",
    LevelTruncated Versions "a new feature level was removed from a log",
    LeaseInChange Leases "a leader answered under its lease while it changed the members",
    LeaseInTransfer Leases "a leader answered under its lease after it was asked to hand over",
    LeaseAndInstallation Leases "a leader answered under its lease while a snapshot came in somewhere",
    LeaseAndAbstention Leases "a leader answered under its lease while a node abstained",
    LeaseAndRenewal Leases "a leader answered under its lease while a wiped disk was replaced",
    LeaseAndVersions Leases "a leader answered under its lease among nodes of two versions",
    ExpiryAndChange Changes "a command came too late for its session while the members changed",
}

/// How often each mark was evaluated and hit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Marks {
    evaluated: [u64; MARKS.len()],
    hits: [u64; MARKS.len()],
    /// Hit in the latest event; some more than once.
    latest: Vec<Mark>,
}

impl Default for Marks {
    fn default() -> Marks {
        Marks { evaluated: [0; MARKS.len()], hits: [0; MARKS.len()], latest: Vec::new() }
    }
}

impl Marks {
    /// Records that a mark was evaluated, and whether it was hit.
    pub(crate) fn see(&mut self, mark: Mark, is_hit: bool) {
        self.evaluated[mark as usize] += 1;
        self.hits[mark as usize] += u64::from(is_hit);
        if is_hit {
            self.latest.push(mark);
        }
    }

    /// The next event begins.
    pub(crate) fn begin_event(&mut self) {
        self.latest.clear();
    }

    /// The marks that the latest event hit. In a failed run, that is the event at which the run failed.
    #[must_use]
    #[inline]
    pub fn latest(&self) -> BTreeSet<Mark> {
        self.latest.iter().copied().collect()
    }

    /// How often a mark was hit.
    #[must_use]
    pub fn hits(&self, mark: Mark) -> u64 {
        self.hits[mark as usize]
    }

    /// How often a mark was evaluated.
    #[must_use]
    pub fn evaluated(&self, mark: Mark) -> u64 {
        self.evaluated[mark as usize]
    }

    /// Adds the marks of another run, or of the next life.
    pub fn add(&mut self, other: &Marks) {
        for (mark, ..) in MARKS {
            self.evaluated[*mark as usize] += other.evaluated(*mark);
            self.hits[*mark as usize] += other.hits(*mark);
        }
        self.latest.clone_from(&other.latest);
    }

    /// Hits by name.
    #[must_use]
    #[inline]
    pub(crate) fn to_map(&self) -> BTreeMap<&'static str, u64> {
        MARKS.iter().map(|(mark, _, name)| (*name, self.hits(*mark))).collect()
    }
}

/// Finds the marks of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watch {
    pub(crate) marks: Marks,
    /// Transfers of ten and more pieces.
    pub(crate) transfers: Transfers,
    pub(crate) overlaps: Overlaps,
    nodes: Vec<Memory>,
}

/// The results of transfers of ten and more pieces.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Transfers {
    pub(crate) begun: u64,
    /// The receiver restarted in the middle.
    pub(crate) interrupted: u64,
    pub(crate) finished: u64,
}

/// The history of a node's present process, as far as the marks need it.
#[derive(Clone, Debug, Default)]
struct Memory {
    /// Votes granted to the node: (term, voter).
    votes: BTreeSet<(Term, Member)>,
    boots: Map<Member, Boot>,
    /// The incoming transfer: the snapshot's last entry, and the range of the last piece.
    transfer: Option<(LogId, u64, u64)>,
    /// Whether the incoming transfer has ten or more pieces.
    is_long: bool,
}

impl Watch {
    pub(crate) fn new(nodes: usize) -> Watch {
        Watch { nodes: vec![Memory::default(); nodes], ..Watch::default() }
    }

    /// A node's process began.
    pub(crate) fn started(&mut self, node: usize) {
        self.transfers.interrupted += u64::from(self.nodes[node].is_long);
        self.nodes[node] = Memory::default();
    }

    /// A node's process ended, and with it what the process did.
    pub(crate) fn crashed(&mut self, node: usize) {
        self.overlaps.cancel(Situation::Change, node);
        self.overlaps.cancel(Situation::Transfer, node);
        self.overlaps.cancel(Situation::Installation, node);
    }

    /// A situation ended at a node.
    pub(crate) fn ended(&mut self, what: Situation, node: usize) {
        for (mark, is_hit) in self.overlaps.end(what, node) {
            self.marks.see(mark, is_hit);
        }
    }

    /// Whether a node is receiving a long transfer.
    pub(crate) fn is_in_long_transfer(&self, node: usize) -> bool {
        self.nodes[node].is_long
    }

    /// A node handled a message. `before` is its status before the message, `raft` its state after the message.
    pub(crate) fn took(&mut self, node: usize, envelope: &Envelope, before: &Status, raft: &Raft) {
        if envelope.message.is_answer() {
            self.marks.see(Mark::AnswerToEarlierBoot, envelope.to_boot != raft.boot());
        }
        let known = self.nodes[node].boots.insert(envelope.from, envelope.from_boot);
        let after = &raft.status();
        self.marks.see(Mark::TermJumped, after.term.0 > before.term.0 + 1);
        if before.role == RoleName::Leader {
            self.marks.see(Mark::PeerRestarted, known.is_some_and(|known| known < envelope.from_boot));
            let heard_higher = after.role != RoleName::Leader && after.term > before.term;
            self.marks.see(Mark::LeaderHeardOfHigherTerm, heard_higher);
        }
        match &envelope.message {
            Message::Append(append) => {
                self.overlaps.cancel(Situation::Installation, node);
                self.took_append(append, before, after);
            }
            Message::Heartbeat(beat) | Message::Quiesce(beat) => self.took_commit(beat.commit, before, after),
            Message::AppendRejection(rejection) if before.role == RoleName::Leader => {
                let AppendRejection { refused, hint, last, .. } = rejection;
                let skipped = refused.index.0.saturating_sub(hint.index.0) > 1 && hint.term < refused.term;
                self.marks.see(Mark::RejectionSkipsTerm, skipped && refused.index <= *last);
                self.marks.see(Mark::RejectionOfGap, refused.index > *last && hint.index == *last);
            }
            Message::RequestVote(request) => self.took_vote_request(envelope.from, request, before, after),
            Message::VoteAnswer(answer) if answer.decision.is_granted() => {
                self.took_vote(node, envelope.from, answer.term, before);
                if answer.decision == VoteDecision::GrantedUnchecked && before.role == RoleName::Candidate {
                    self.marks.see(Mark::AbstainerElected, after.role == RoleName::Leader);
                }
            }
            Message::ReadIndex(read) if before.role == RoleName::Leader && read.term == before.term => {
                // Before a leader has committed an entry of its own term, the last committed entry is of an earlier term.
                let is_early = before.commit < before.last.index && before.last.term == before.term;
                self.marks.see(Mark::ReadBeforeOwnCommit, is_early);
            }
            Message::SnapshotChunk(chunk) => self.took_chunk(node, chunk, before, after),
            Message::SnapshotChunkAnswer(answer) => {
                self.marks.see(Mark::TransferAnew, answer.reception == Reception::LacksBeginning)
            }
            Message::AbstentionAnswer(_) => self.marks.see(Mark::AbstainerHadTarget, before.abstaining),
            Message::NotMember(_) => {
                let gave_up = before.role == RoleName::PreCandidate && after.role == RoleName::Follower;
                self.marks.see(Mark::ToldOfRemoval, gave_up);
            }
            Message::PreVote(_)
            | Message::PreVoteAnswer(_)
            | Message::VoteAnswer(_)
            | Message::AppendAcknowledgement(_)
            | Message::AppendRejection(_)
            | Message::HeartbeatAnswer(_)
            | Message::StaleTerm(_)
            | Message::ReadIndex(_)
            | Message::ReadIndexAnswer(_)
            | Message::Abstention(_)
            | Message::Forward(_)
            | Message::ForwardAnswer(_)
            | Message::TimeoutNow(_)
            | Message::FitnessReport(_)
            | Message::Recall(_)
            | Message::RecallAnswer(_)
            | Message::StateDigest(_)
            | Message::DigestRequest(_)
            | Message::SnapshotRequest(_)
            | Message::Wake(_) => {}
        }
        if after.commit > before.commit {
            self.committed(before, after, raft);
        }
    }

    fn committed(&mut self, before: &Status, after: &Status, raft: &Raft) {
        if after.role == RoleName::Leader {
            let first = raft.id_at(before.commit.next());
            self.marks.see(Mark::CommitOfEarlierTerm, first.is_some_and(|first| first.term < after.term));
        } else {
            self.marks.see(Mark::CommitBeforeFollowerDisk, after.commit > after.durable);
        }
    }

    fn took_append(&mut self, append: &Append, before: &Status, after: &Status) {
        let Append { term, previous, entries, commit, .. } = append;
        self.marks.see(Mark::AppendOfOldTerm, *term < before.term);
        if *term < before.term {
            return;
        }
        self.took_commit(*commit, before, after);
        if before.role == RoleName::Candidate && *term == before.term {
            self.marks.see(Mark::CandidateFollows, after.role == RoleName::Follower);
        }
        if before.role == RoleName::PreCandidate && *term == before.term {
            self.marks.see(Mark::PreVoteInVain, after.role == RoleName::Follower);
        }
        self.marks
            .see(Mark::AppendAtBoundary, previous.index.0 > 0 && previous.index.next() == before.log_start);
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        let is_conflict = first.index <= before.last.index && after.last != before.last;
        self.marks.see(Mark::ConflictTruncated, is_conflict);
        // A replacement removes the terms above the common part, and adds at least one term.
        self.marks.see(Mark::ConflictTruncatedTerms, is_conflict && after.terms < before.terms);
        self.marks.see(Mark::AppendKnown, last.index <= before.last.index && after.last == before.last);
    }

    fn took_commit(&mut self, commit: Index, before: &Status, after: &Status) {
        if before.role == RoleName::Follower {
            self.marks.see(Mark::CommitClamped, commit > after.commit && commit > before.commit);
        }
    }

    fn took_vote_request(&mut self, from: Member, request: &RequestVote, before: &Status, after: &Status) {
        let RequestVote { term, last, .. } = request;
        if before.abstaining {
            self.marks.see(Mark::AbstainerAskedForVote, *term >= before.term);
            return;
        }
        self.marks.see(Mark::VoteRefusedSticky, *term > before.term && after.term == before.term);
        if after.term != *term {
            return;
        }
        let is_given = after.vote == Some(from);
        let is_shorter = last.term == before.last.term && last.index < before.last.index;
        self.marks.see(Mark::VoteRefusedShortLog, !is_given && is_shorter);
        let is_longer_but_older = last.term < before.last.term && last.index > before.last.index;
        self.marks.see(Mark::VoteRefusedOlderTerm, !is_given && is_longer_but_older);
        if before.term == *term {
            self.marks.see(Mark::VoteRefusedGiven, before.vote.is_some_and(|vote| vote != from));
            self.marks.see(Mark::VoteGivenAgain, before.vote == Some(from));
        }
    }

    fn took_vote(&mut self, node: usize, from: Member, term: Term, before: &Status) {
        let is_new = self.nodes[node].votes.insert((term, from));
        self.marks.see(Mark::VoteAnswerDoubled, !is_new);
        let is_late = term < before.term || before.role != RoleName::Candidate;
        self.marks.see(Mark::VoteAnswerLate, is_new && is_late);
    }

    fn took_chunk(&mut self, node: usize, chunk: &SnapshotChunk, before: &Status, after: &Status) {
        if chunk.term < before.term {
            return;
        }
        let (last, length) = (chunk.snapshot.last, chunk.snapshot.length);
        let (offset, end) = (chunk.offset, chunk.offset + chunk.bytes.len() as u64);
        self.marks.see(Mark::SnapshotUseless, last.index <= before.commit);
        let memory = &mut self.nodes[node];
        // An empty piece only asks what the node has.
        if end > offset {
            if let Some((which, seen, seen_end)) = memory.transfer
                && which == last
            {
                self.marks.see(Mark::ChunkOutOfOrder, offset > seen_end);
                self.marks.see(Mark::ChunkDoubled, offset == seen);
            } else {
                self.marks.see(Mark::ChunkOutOfOrder, offset > 0);
                memory.is_long = length / (end - offset) >= 10 && last != before.snapshot;
                self.transfers.begun += u64::from(memory.is_long);
            }
            memory.transfer = Some((last, offset, end));
        }
        if last.index > before.commit {
            self.overlaps.begin(Situation::Installation, node);
        }
        self.installed(node, before, after);
    }

    /// A node's disk or a message may have completed an incoming snapshot.
    pub(crate) fn installed(&mut self, node: usize, before: &Status, after: &Status) {
        if after.snapshot.index > before.snapshot.index {
            let memory = &mut self.nodes[node];
            memory.transfer = None;
            self.transfers.finished += u64::from(std::mem::take(&mut memory.is_long));
            self.marks.see(Mark::InstalledOverTail, before.last.index > before.commit);
            // A node that keeps entries after the snapshot keeps unconfirmed entries.
            let snapshot = after.snapshot.index;
            self.marks.see(Mark::InstalledUnderTail, before.last.index > snapshot);
            self.marks.see(Mark::InstalledOnNothing, before.last.index.0 == 0);
            self.marks.see(Mark::InstalledOverSnapshot, before.snapshot.index.0 > 0);
            self.ended(Situation::Installation, node);
        }
    }

    /// A node's disk finished a batch.
    pub(crate) fn batch_done(&mut self, before: &Status, after: &Status) {
        if before.role == RoleName::Candidate {
            self.marks.see(Mark::ElectedByOwnDisk, after.role == RoleName::Leader);
        }
    }

    /// A node handled a tick.
    pub(crate) fn ticked(&mut self, before: &Status, after: &Status) {
        match before.role {
            RoleName::Leader => {
                self.marks.see(Mark::LeaderLostQuorum, after.role != RoleName::Leader);
            }
            RoleName::Candidate => {
                self.marks.see(Mark::SplitVote, after.role == RoleName::PreCandidate);
            }
            RoleName::Follower | RoleName::PreCandidate => {}
        }
    }

    /// A node became the leader of its term. `older` is true if another node still leads an older term.
    pub(crate) fn elected(&mut self, raft: &Raft, older: bool) {
        let status = raft.status();
        self.marks.see(Mark::TwoLeaders, older);
        // The leader's own first entry comes after the entries that it found.
        let has_more = status.last.index.0 > status.commit.0 + 1;
        self.marks.see(Mark::ElectedWithUncommitted, has_more && !raft.progress().is_empty());
    }
}
