//! Coverage marks: [counters](crate::counts) of the protocol's rare situations, which the simulation should reach.
//!
//! Marks are derived from messages, and from the status of the nodes before and after an event. They never fail a run,
//! so a wrong mark affects only the statistics.

mod overlaps;

use std::collections::BTreeSet;

use raft_core::message::{
    Append, AppendRejection, Envelope, Message, Reception, RequestVote, SnapshotChunk, VoteDecision,
};
use raft_core::{Boot, Index, LogId, Member, Raft, RoleName, Status, Term};
use raft_sim_oracles::sorted::Map;

use crate::counts::{Counter, Counts};
use overlaps::Overlaps;
pub(crate) use overlaps::Situation;

const CHUNK_OUT_OF_ORDER: Counter = "a piece of a snapshot came before its predecessor";

/// The marks of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Marks {
    pub(crate) counts: Counts,
    /// The marks that the latest event hit, some more than once. If the run fails, they describe the situation of its failure.
    pub(crate) latest: Vec<Counter>,
}

impl Marks {
    /// Counts a mark if its condition holds.
    #[inline(always)]
    pub(crate) fn sometimes(&mut self, name: Counter, condition: bool) {
        if condition {
            self.hit(name);
        }
    }

    fn hit(&mut self, name: Counter) {
        self.counts.hit(name);
        self.latest.push(name);
    }

    /// The next event begins.
    pub(crate) fn begin_event(&mut self) {
        self.latest.clear();
    }
}

/// Finds the marks of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watch {
    pub(crate) marks: Marks,
    pub(crate) overlaps: Overlaps,
    nodes: Vec<Memory>,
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
        self.marks
            .counts
            .sometimes("transfers of ten and more pieces interrupted by a crash", self.nodes[node].is_long);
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
            self.marks.sometimes(mark, is_hit);
        }
    }

    /// Whether a node is receiving a long transfer.
    pub(crate) fn is_in_long_transfer(&self, node: usize) -> bool {
        self.nodes[node].is_long
    }

    /// A node handled a message. `before` is its status before the message, `raft` its state after the message.
    pub(crate) fn took(&mut self, node: usize, envelope: &Envelope, before: &Status, raft: &Raft) {
        if envelope.message.is_answer() {
            self.marks.sometimes(
                "an answer to a question of an earlier boot came",
                envelope.to_boot != raft.boot(),
            );
        }
        let known = self.nodes[node].boots.insert(envelope.from, envelope.from_boot);
        let after = &raft.status();
        self.marks.sometimes("a term grew by more than one at once", after.term.0 > before.term.0 + 1);
        if before.role == RoleName::Leader {
            self.marks.sometimes(
                "a leader heard a follower's new boot",
                known.is_some_and(|known| known < envelope.from_boot),
            );
            let heard_higher = after.role != RoleName::Leader && after.term > before.term;
            self.marks.sometimes("a leader stepped down for a higher term", heard_higher);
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
                self.marks.sometimes(
                    "a rejection let a leader skip a whole term",
                    skipped && refused.index <= *last,
                );
                self.marks.sometimes(
                    "a rejection named a gap, not a conflict",
                    refused.index > *last && hint.index == *last,
                );
            }
            Message::RequestVote(request) => self.took_vote_request(envelope.from, request, before, after),
            Message::VoteAnswer(answer) if answer.decision.is_granted() => {
                self.took_vote(node, envelope.from, answer.term, before);
                if answer.decision == VoteDecision::GrantedUnchecked && before.role == RoleName::Candidate {
                    self.marks.sometimes(
                        "the vote of a node that abstains decided an election",
                        after.role == RoleName::Leader,
                    );
                }
            }
            Message::ReadIndex(read) if before.role == RoleName::Leader && read.term == before.term => {
                // Before a leader has committed an entry of its own term, the last committed entry is of an earlier term.
                let is_early = before.commit < before.last.index && before.last.term == before.term;
                self.marks.sometimes(
                    "a follower's read came before the leader had committed in its term",
                    is_early,
                );
            }
            Message::SnapshotChunk(chunk) => self.took_chunk(node, chunk, before, after),
            Message::SnapshotChunkAnswer(answer) => self.marks.sometimes(
                "a follower asked for the beginning of a snapshot again",
                answer.reception == Reception::LacksBeginning,
            ),
            Message::AbstentionAnswer(_) => {
                self.marks.sometimes("a node that abstains learned what it must reach", before.abstaining)
            }
            Message::NotMember(_) => {
                let gave_up = before.role == RoleName::PreCandidate && after.role == RoleName::Follower;
                self.marks.sometimes("a server that campaigned was told that it is no member", gave_up);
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
            self.marks.sometimes(
                "an entry of an earlier term was committed by one of this term",
                first.is_some_and(|first| first.term < after.term),
            );
        } else {
            self.marks.sometimes(
                "a follower knew that an entry is committed before its disk had it",
                after.commit > after.durable,
            );
        }
    }

    fn took_append(&mut self, append: &Append, before: &Status, after: &Status) {
        let Append { term, previous, entries, commit, .. } = append;
        self.marks.sometimes("an append of an old term came", *term < before.term);
        if *term < before.term {
            return;
        }
        self.took_commit(*commit, before, after);
        if before.role == RoleName::Candidate && *term == before.term {
            self.marks
                .sometimes("a candidate followed another of its term", after.role == RoleName::Follower);
        }
        if before.role == RoleName::PreCandidate && *term == before.term {
            self.marks.sometimes(
                "a pre-candidate went back to the leader of its term",
                after.role == RoleName::Follower,
            );
        }
        self.marks.sometimes(
            "an append was matched at the entry right before the log",
            previous.index.0 > 0 && previous.index.next() == before.log_start,
        );
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        let is_conflict = first.index <= before.last.index && after.last != before.last;
        self.marks.sometimes("an append replaced a conflicting tail", is_conflict);
        // A replacement removes the terms above the common part, and adds at least one term.
        self.marks.sometimes(
            "an append replaced a tail of more than one term",
            is_conflict && after.terms < before.terms,
        );
        self.marks.sometimes(
            "an append came whose entries were all there",
            last.index <= before.last.index && after.last == before.last,
        );
    }

    fn took_commit(&mut self, commit: Index, before: &Status, after: &Status) {
        if before.role == RoleName::Follower {
            self.marks.sometimes(
                "a leader's commit index was beyond what it had confirmed here",
                commit > after.commit && commit > before.commit,
            );
        }
    }

    fn took_vote_request(&mut self, from: Member, request: &RequestVote, before: &Status, after: &Status) {
        let RequestVote { term, last, .. } = request;
        if before.abstaining {
            self.marks.sometimes("a vote was asked of a node that abstains", *term >= before.term);
            return;
        }
        self.marks.sometimes(
            "a vote was refused because a leader was heard lately",
            *term > before.term && after.term == before.term,
        );
        if after.term != *term {
            return;
        }
        let is_given = after.vote == Some(from);
        let is_shorter = last.term == before.last.term && last.index < before.last.index;
        self.marks.sometimes("a vote was refused to a log that is behind", !is_given && is_shorter);
        let is_longer_but_older = last.term < before.last.term && last.index > before.last.index;
        self.marks.sometimes(
            "a vote was refused to a longer log of an older term",
            !is_given && is_longer_but_older,
        );
        if before.term == *term {
            self.marks.sometimes(
                "a vote was refused because it was given to another",
                before.vote.is_some_and(|vote| vote != from),
            );
            self.marks.sometimes("a vote was given again to the same candidate", before.vote == Some(from));
        }
    }

    fn took_vote(&mut self, node: usize, from: Member, term: Term, before: &Status) {
        let is_new = self.nodes[node].votes.insert((term, from));
        self.marks.sometimes("the same granted vote came twice", !is_new);
        let is_late = term < before.term || before.role != RoleName::Candidate;
        self.marks.sometimes("a granted vote came after the election", is_new && is_late);
    }

    fn took_chunk(&mut self, node: usize, chunk: &SnapshotChunk, before: &Status, after: &Status) {
        if chunk.term < before.term {
            return;
        }
        let (last, length) = (chunk.snapshot.last, chunk.snapshot.length);
        let (offset, end) = (chunk.offset, chunk.offset + chunk.bytes.len() as u64);
        self.marks.sometimes(
            "a piece came of a snapshot whose entries were all there",
            last.index <= before.commit,
        );
        let memory = &mut self.nodes[node];
        // An empty piece only asks what the node has.
        if end > offset {
            if let Some((which, seen, seen_end)) = memory.transfer
                && which == last
            {
                self.marks.sometimes(CHUNK_OUT_OF_ORDER, offset > seen_end);
                self.marks.sometimes("a piece of a snapshot came twice", offset == seen);
            } else {
                self.marks.sometimes(CHUNK_OUT_OF_ORDER, offset > 0);
                memory.is_long = length / (end - offset) >= 10 && last != before.snapshot;
                self.marks.counts.sometimes("transfers of ten and more pieces begun", memory.is_long);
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
            let was_long = std::mem::take(&mut memory.is_long);
            self.marks.counts.sometimes("transfers of ten and more pieces installed", was_long);
            self.marks.sometimes(
                "a snapshot was installed over a tail that was not committed",
                before.last.index > before.commit,
            );
            // A node that keeps entries after the snapshot keeps unconfirmed entries.
            let snapshot = after.snapshot.index;
            self.marks.sometimes(
                "a snapshot was installed under a tail that reaches beyond it",
                before.last.index > snapshot,
            );
            self.marks.sometimes("a snapshot was installed on an empty log", before.last.index.0 == 0);
            self.marks.sometimes("a snapshot was installed over an older one", before.snapshot.index.0 > 0);
            self.ended(Situation::Installation, node);
        }
    }

    /// A node's disk finished a batch.
    pub(crate) fn batch_done(&mut self, before: &Status, after: &Status) {
        if before.role == RoleName::Candidate {
            self.marks.sometimes(
                "a leader was elected by its own disk, whose vote came last",
                after.role == RoleName::Leader,
            );
        }
    }

    /// A node handled a tick.
    pub(crate) fn ticked(&mut self, before: &Status, after: &Status) {
        match before.role {
            RoleName::Leader => {
                self.marks
                    .sometimes("a leader that heard no quorum stepped down", after.role != RoleName::Leader);
            }
            RoleName::Candidate => {
                self.marks
                    .sometimes("an election ended without a leader", after.role == RoleName::PreCandidate);
            }
            RoleName::Follower | RoleName::PreCandidate => {}
        }
    }

    /// A node became the leader of its term. `older` is true if another node still leads an older term.
    pub(crate) fn elected(&mut self, raft: &Raft, older: bool) {
        let status = raft.status();
        self.marks.sometimes("a leader was elected while another of an older term still led", older);
        // The leader's own first entry comes after the entries that it found.
        let has_more = status.last.index.0 > status.commit.0 + 1;
        self.marks.sometimes(
            "a leader was elected with entries that it did not know to be committed",
            has_more && !raft.progress().is_empty(),
        );
    }
}
