//! What a node promises to the outside, checked from there. Its peers may lie, so this is about what the node itself
//! may say and do, given what it was told: never about whether the cluster is right.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::message::{Envelope, Message, VoteDecision};
use raft_core::{
    Action, Configuration, Entry, HardState, Index, LogId, Member, Payload, Persist, Raft, ReadId, Round,
    Term, Wanted, Write,
};

use super::super::disk::Model;
use super::members::{Members, in_force};
use super::situations::Situation;

/// How a proposal ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Open,
    Applied,
    Lost,
    Unknown,
}

/// What the host's state machine may be given next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// The next entries.
    #[default]
    Whole,
    /// A snapshot: the host said that the state is damaged.
    Damaged,
    /// Nothing, until a snapshot that was handed out is in the state; or a newer one.
    Restoring,
}

/// What the node was told in a term; a bound on what it may conclude.
#[derive(Debug, Default)]
struct Told {
    /// Entries that a leader named: those in its appends, and those before.
    named: BTreeSet<LogId>,
    /// The highest commit index.
    commit: Index,
    /// The highest acknowledgement by member.
    acknowledged: BTreeMap<Member, Index>,
    /// The highest round answered by member.
    rounds: BTreeMap<Member, Round>,
}

/// A read: what was committed and in which term the node led when it was asked, and the last round that had left.
struct Asked {
    commit: Index,
    led: Option<Term>,
    round: Round,
}

#[derive(Default)]
pub(super) struct Contract {
    /// The hard state last handed out to be written, or found on the disk.
    promised: HardState,
    /// Who got this node's vote, by term; never forgotten.
    granted: BTreeMap<Term, Member>,
    told: BTreeMap<Term, Told>,
    /// What was written, by the identity of the entry.
    written: BTreeMap<LogId, Payload>,
    /// Entries of which two versions were written. Only leaders that lie send two, and then the node can't tell them apart.
    ambiguous: BTreeSet<LogId>,
    /// The highest round sent in the present term.
    round_sent: (Term, Round),
    term: Term,
    /// It led when it was last looked at.
    led: bool,
    commit: Index,
    applied: Index,
    state: State,
    /// The log that was handed out to be written starts after this entry.
    base: LogId,
    /// Snapshots of which the disk was given the end. What they cover is committed, so each later leader has it too.
    received: BTreeSet<LogId>,
    proposals: BTreeMap<LogId, Ending>,
    reads: BTreeMap<ReadId, Asked>,
    pub(super) members: Members,
    /// Another member said what it has heard of this node. If that is more than the disk holds, the node abstains, and stops.
    is_accused: bool,
    /// The end of the log when all was last quiet.
    last: Index,
    pub(super) reached: BTreeSet<Situation>,
}

impl Contract {
    pub(super) fn new(raft: &Raft) -> Contract {
        let status = raft.status();
        Contract {
            promised: HardState {
                term: status.term,
                vote: status.vote,
                abstaining: status.abstaining,
                copied: status.copied,
            },
            round_sent: (status.term, Round(0)),
            term: status.term,
            commit: status.commit,
            applied: status.applied,
            base: raft.id_at(status.log_start.previous()).unwrap_or_default(),
            members: Members::new(raft),
            last: status.last.index,
            ..Contract::default()
        }
    }

    /// A new boot: votes are remembered, what was only in memory is not.
    pub(super) fn restart(&mut self, raft: &Raft) {
        let Contract { granted, told, written, ambiguous, members, reached, .. } = std::mem::take(self);
        if let Some((term, _)) = granted.last_key_value() {
            assert!(raft.term() >= *term, "voted in {term}, and woke up in {}", raft.term());
        }
        *self = Contract { granted, told, written, ambiguous, reached, ..Contract::new(raft) };
        self.members.reached = members.reached;
    }

    /// The commit index when all was last quiet.
    pub(super) fn commit(&self) -> Index {
        self.commit
    }

    /// The host asked for a snapshot. One that is on its way into the state is enough.
    pub(super) fn note_damage(&mut self) {
        if self.state == State::Whole {
            self.state = State::Damaged;
        }
    }

    /// The state is that of the snapshot that was handed out last.
    pub(super) fn note_restored(&mut self) {
        assert_eq!(self.state, State::Restoring, "no snapshot was handed out");
        self.state = State::Whole;
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.state == State::Damaged
    }

    pub(super) fn note_proposed(&mut self, id: LogId) {
        let before = self.proposals.insert(id, Ending::Open);
        assert_eq!(before, None, "{id} was proposed twice");
    }

    pub(super) fn note_read(&mut self, read: ReadId, commit: Index, led: Option<Term>) {
        let round = if led == Some(self.round_sent.0) { self.round_sent.1 } else { Round(0) };
        let before = self.reads.insert(read, Asked { commit, led, round });
        assert!(before.is_none(), "{read} was asked twice");
    }

    pub(super) fn note_received(&mut self, envelope: &Envelope) {
        self.members.note_received(&envelope.message);
        let told = self.told.entry(envelope.message.term()).or_default();
        let from = envelope.from;
        let mut answered = |round: Round| {
            let highest = told.rounds.entry(from).or_default();
            *highest = (*highest).max(round);
        };
        match &envelope.message {
            Message::Append(m) => {
                told.named.insert(m.previous);
                told.named.extend(m.entries.iter().map(Entry::id));
                told.commit = told.commit.max(m.commit);
            }
            Message::Heartbeat(m) | Message::Quiesce(m) => told.commit = told.commit.max(m.commit),
            Message::SnapshotChunk(m) => {
                told.named.insert(m.snapshot.last);
                told.commit = told.commit.max(m.snapshot.last.index);
            }
            Message::AppendAcknowledgement(m) => {
                answered(m.round);
                let highest = told.acknowledged.entry(from).or_default();
                *highest = (*highest).max(m.matched);
            }
            Message::AppendRejection(m) => answered(m.round),
            Message::HeartbeatAnswer(m) => answered(m.round),
            Message::RecallAnswer(_) => self.is_accused = true,
            Message::PreVote(_)
            | Message::PreVoteAnswer(_)
            | Message::RequestVote(_)
            | Message::VoteAnswer(_)
            | Message::StaleTerm(_)
            | Message::ReadIndex(_)
            | Message::ReadIndexAnswer(_)
            | Message::Abstention(_)
            | Message::AbstentionAnswer(_)
            | Message::Forward(_)
            | Message::ForwardAnswer(_)
            | Message::SnapshotChunkAnswer(_)
            | Message::TimeoutNow(_)
            | Message::NotMember(_)
            | Message::FitnessReport(_)
            | Message::Recall(_)
            | Message::StateDigest(_)
            | Message::DigestRequest(_)
            | Message::SnapshotRequest(_)
            | Message::Wake(_) => {}
        }
    }

    /// Checks an action when it is handed out; `disk` is what the node knows to be durable.
    pub(super) fn check_action(&mut self, action: &Action, raft: &Raft, disk: &Model) {
        match action {
            Action::Send(envelope) => self.check_sent(envelope, raft, disk),
            Action::Persist(Persist { write, .. }) => self.check_write(write, raft),
            Action::Apply(entries) => {
                assert!(!entries.is_empty(), "applies nothing");
                assert_eq!(self.state, State::Whole, "applies before a snapshot is in its state");
                for entry in entries {
                    assert_eq!(entry.index, self.applied.next(), "applied out of order, or twice");
                    let durable = disk.entry(entry.index);
                    assert_eq!(durable.map(Entry::id), Some(entry.id()), "applied before it is durable");
                    if !self.ambiguous.contains(&entry.id()) {
                        assert_eq!(durable, Some(entry), "applied in another version than the durable one");
                    }
                    assert!(entry.index <= raft.status().commit, "applied before it is committed");
                    self.applied = entry.index;
                    if self.proposals.get(&entry.id()).is_some_and(|ending| *ending != Ending::Unknown) {
                        self.end(entry.id(), Ending::Applied);
                    }
                }
            }
            Action::ReadReady(read, index, _) => {
                let asked = self.reads.remove(read).unwrap_or_else(|| panic!("{read} ended twice"));
                if raft.is_leader() && asked.led == Some(raft.term()) {
                    self.check_leader_read(*read, &asked, *index, raft);
                }
            }
            Action::ReadFailed(read, _) => {
                assert!(self.reads.remove(read).is_some(), "{read} ended twice");
            }
            Action::Lost(id) => {
                self.end(*id, Ending::Lost);
                let status = raft.status();
                let there = raft.id_at(id.index);
                let is_other = there.map_or(id.index < status.log_start, |there| there.term != id.term);
                let is_cut_off = raft.id_at(status.commit).is_some_and(|committed| committed.term > id.term);
                assert!(
                    if status.commit >= id.index { is_other } else { is_cut_off },
                    "{id} is not lost: {there:?} is there, and {} is committed",
                    status.commit
                );
            }
            Action::Restore(snapshot) => {
                assert_eq!(disk.snapshot.as_ref(), Some(snapshot), "restores what is not durable");
                // One that covers the same entries is enough for a damaged state.
                let is_same = self.state == State::Damaged && snapshot.last.index == self.applied;
                let is_newer = snapshot.last.index > self.applied;
                assert!(is_newer || is_same, "{snapshot:?} takes back what was applied");
                assert!(snapshot.last.index <= raft.status().commit, "{snapshot:?} is not committed");
                (self.applied, self.state) = (snapshot.last.index, State::Restoring);
            }
            Action::Receive(chunk) => {
                let end = chunk.offset + chunk.bytes.len() as u64;
                assert!(end <= chunk.snapshot.length, "a piece reaches beyond its snapshot");
                if end == chunk.snapshot.length {
                    self.received.insert(chunk.snapshot.last);
                }
            }
            Action::Load(request) => self.check_load(&request.wanted, raft),
            Action::Unknown(id) => self.end(*id, Ending::Unknown),
            Action::ChangeEnded(id, outcome) => self.members.check_ended(*id, *outcome, raft),
            Action::RoleChanged(change) => {
                assert_eq!((change.term, change.leader), (raft.term(), raft.leader()), "old news");
            }
        }
    }

    fn end(&mut self, id: LogId, ending: Ending) {
        let before = self.proposals.insert(id, ending);
        assert_eq!(before, Some(Ending::Open), "{id} ended twice, now as {ending:?}");
    }

    /// The table of DESIGN: which message waits for what.
    fn check_sent(&mut self, envelope: &Envelope, raft: &Raft, disk: &Model) {
        let me = raft.identity().member;
        assert_eq!((envelope.from, envelope.from_boot), (me, raft.boot()));
        assert_ne!(envelope.to, me, "a message to itself");
        let message = &envelope.message;
        let term = message.term();
        assert!(term <= raft.term(), "{message:?} of the future");
        let acknowledged = self.told.get(&term).and_then(|told| told.acknowledged.get(&envelope.to));
        self.members.check_sent(envelope, raft, acknowledged.copied());
        let (durable, vote) = (disk.term(), disk.hard_state.vote.filter(|_| disk.hard_state.term == term));
        let waits_for_term = || assert!(durable >= term, "{message:?}, and {durable} is durable");
        let elects = || assert!(!disk.hard_state.abstaining, "{message:?} while it abstains");
        match message {
            Message::Append(_)
            | Message::Heartbeat(_)
            | Message::Quiesce(_)
            | Message::SnapshotChunk(_)
            | Message::TimeoutNow(_) => {
                assert!(
                    raft.is_leader() && durable == term && vote == Some(me),
                    "{message:?} without a durable vote"
                );
                let known = if self.round_sent.0 == term { self.round_sent.1 } else { Round(0) };
                self.round_sent = (term, known.max(round_of(message)));
            }
            Message::PreVote(_) => elects(),
            Message::RequestVote(m) => {
                elects();
                assert!(durable == term && vote == Some(me), "{message:?} before its own vote is durable");
                assert_eq!(disk.last(), m.last, "{message:?} before its log is durable");
                self.grant(term, me);
            }
            Message::VoteAnswer(m) if m.decision.is_granted() => {
                if m.decision == VoteDecision::Granted {
                    elects();
                }
                assert_eq!(vote, Some(envelope.to), "{message:?} before the vote is durable");
                self.grant(term, envelope.to);
            }
            Message::VoteAnswer(_) => waits_for_term(),
            Message::PreVoteAnswer(m) => {
                waits_for_term();
                // It promises nothing, so it need not wait until the end of the abstention is durable.
                let is_checked = m.decision == VoteDecision::Granted;
                assert!(!is_checked || !raft.status().abstaining, "{message:?} while it abstains");
            }
            Message::AppendAcknowledgement(m) => {
                waits_for_term();
                let (ours, durable) = (raft.id_at(m.matched), disk.id_at(m.matched));
                let is_covered = m.matched <= disk.base.index;
                assert!(is_covered || durable.is_some(), "{message:?} before it is durable");
                // A snapshot that is being installed agrees with what it covers as far as that is committed.
                let is_ours = ours.map_or(m.matched < raft.status().log_start, |_| ours == durable);
                assert!(is_covered || is_ours, "{message:?} of what is overwritten");
                assert!(self.is_confirmed(m.matched, raft), "{message:?}, which its leader did not confirm");
            }
            Message::AppendRejection(_)
            | Message::HeartbeatAnswer(_)
            | Message::StaleTerm(_)
            | Message::ReadIndexAnswer(_)
            | Message::NotMember(_)
            | Message::AbstentionAnswer(_) => waits_for_term(),
            Message::ReadIndex(_)
            | Message::Abstention(_)
            | Message::SnapshotChunkAnswer(_)
            | Message::FitnessReport(_)
            | Message::SnapshotRequest(_) => {
                assert_eq!(Some(envelope.to), raft.leader(), "{message:?} to another than the leader");
                if let Message::SnapshotRequest(m) = message {
                    let is_needed = self.is_damaged() && m.least >= self.applied;
                    assert!(is_needed || m.least == Index(0), "{m:?} is of no use to the state");
                }
            }
            // They promise nothing.
            Message::Recall(_) | Message::RecallAnswer(_) | Message::Wake(_) => {}
            Message::Forward(_)
            | Message::ForwardAnswer(_)
            | Message::StateDigest(_)
            | Message::DigestRequest(_) => {
                panic!("the core sends no {message:?}")
            }
        }
    }

    /// A leader of this term named an entry there or after it, which is here or committed.
    fn is_confirmed(&self, index: Index, raft: &Raft) -> bool {
        let is_agreed = |id: &LogId| raft.id_at(id.index) == Some(*id) || id.index <= raft.status().commit;
        let mut told = self.told.get(&raft.term()).into_iter().flat_map(|told| &told.named);
        let mut received = self.received.iter();
        told.any(|id| id.index >= index && is_agreed(id))
            || received.any(|id| id.index >= index && is_agreed(id))
    }

    /// Only what was let go from memory is read back.
    fn check_load(&self, wanted: &Wanted, raft: &Raft) {
        match wanted {
            Wanted::Entries { from, through, .. } => {
                assert!(*from >= raft.status().log_start && from <= through, "{wanted:?} is not in the log");
                let in_memory = raft.entries(*from).next().is_some_and(|entry| entry.index == *from);
                assert!(!in_memory, "{wanted:?} is in memory");
            }
            Wanted::Chunk { snapshot, offset, .. } => {
                assert!(raft.is_leader(), "{wanted:?}, and it does not lead");
                assert!(snapshot.last <= raft.snapshot_last() && *offset <= snapshot.length, "{wanted:?}");
            }
        }
    }

    /// One vote a term, whatever happens between.
    fn grant(&mut self, term: Term, to: Member) {
        let first = *self.granted.entry(term).or_insert(to);
        assert_eq!(first, to, "two votes in {term}");
    }

    /// Terms never fall, and a vote of a term never changes.
    fn check_write(&mut self, write: &Write, raft: &Raft) {
        for entry in &write.append {
            let before = self.written.insert(entry.id(), entry.payload.clone());
            if before.is_some_and(|before| before != entry.payload) {
                self.ambiguous.insert(entry.id());
            }
        }
        if let Some(next) = write.hard_state {
            let (before, me) = (self.promised, raft.identity().member);
            assert!(next.term >= before.term, "{next:?} after {before:?}");
            let changes = next.term == before.term && before.vote.is_some() && before.vote != next.vote;
            assert!(!changes, "{next:?} after {before:?}");
            let may_abstain = before.abstaining || self.is_accused;
            assert!(!next.abstaining || may_abstain, "only recovery makes a node abstain");
            let is_old_vote = (next.term, next.vote) == (before.term, before.vote);
            let campaigns = next.vote == Some(me) && !is_old_vote;
            assert!(!next.abstaining || !campaigns, "it campaigns while it abstains");
            self.promised = next;
        }
        if let Some(from) = write.truncate_from {
            // What replaces it may be committed by the time the write is handed out, but not applied: that waits for it.
            assert!(from > self.applied, "{from} was applied, and is truncated");
        }
        if let Some(snapshot) = &write.install {
            assert!(snapshot.last.index > self.applied, "{snapshot:?} takes back what was applied");
            assert!(
                write.append.is_empty() && write.discard_through.is_none(),
                "an install closes its write"
            );
            assert!(self.received.contains(&snapshot.last), "nobody sent {snapshot:?}");
            self.base = snapshot.last;
        }
        if let Some(discard) = &write.discard_through {
            assert!(discard.through.index <= discard.snapshot.last.index, "{discard:?} leaves a gap");
            let through = discard.through;
            let is_written = through == self.base || self.written.contains_key(&through);
            assert!(is_written, "{through} goes, and was never written");
            self.base = through;
            let last = discard.snapshot.last;
            let replaces = self.state == State::Damaged && self.received.contains(&last);
            assert!(replaces || last.index <= self.applied, "{discard:?} covers what is not applied");
            let is_unwritten = write.append.iter().any(|entry| entry.index <= last.index);
            if replaces && is_unwritten {
                self.reached.insert(Situation::ReplacesState);
            }
        }
    }

    /// The index covers what was committed, by an entry of this term, and a majority answered a later round.
    fn check_leader_read(&self, read: ReadId, asked: &Asked, index: Index, raft: &Raft) {
        assert!(index >= asked.commit, "{read} at {index}: {} was committed when it was asked", asked.commit);
        // A snapshot may have taken it from the log by the time the host hears of it.
        let is_gone = index < raft.status().log_start;
        let term = raft.id_at(index).map(|id| id.term);
        assert!(
            is_gone || term == Some(raft.term()),
            "{read} at {index}, before a commit of this term: {term:?}"
        );
        let me = raft.identity().member;
        let rounds = self.told.get(&raft.term()).map(|told| &told.rounds);
        let answered =
            |member: Member| rounds.and_then(|rounds| rounds.get(&member)).copied().unwrap_or_default();
        // The members may have changed since it was confirmed.
        let last = raft.status().last.index;
        let mut since = (asked.commit.0..=last.0).rev().map(|at| in_force(raft, Index(at)));
        let is_quorum = |configuration: &Configuration| {
            configuration.is_quorum(|member| member == me || answered(member) > asked.round)
        };
        assert!(
            since.any(is_quorum),
            "{read} without a majority that answered a round after {}: {rounds:?}",
            asked.round
        );
    }

    /// What must hold when all is quiet.
    pub(super) fn check_state(&mut self, raft: &Raft, disk: &Model) {
        let status = raft.status();
        assert!(status.term >= self.term, "the term fell from {} to {}", self.term, status.term);
        assert!(
            status.commit >= self.commit,
            "the commit index fell from {} to {}",
            self.commit,
            status.commit
        );
        if status.commit > self.commit {
            self.check_commit(raft, disk, status.commit);
        }
        self.members.check_state(raft, self.led && self.term == status.term);
        (self.term, self.led, self.commit) = (status.term, raft.is_leader(), status.commit);
        self.last = status.last.index;
        let term = status.term;
        self.told.retain(|of, _| *of >= term);
    }

    /// A leader commits what a majority has durably, of its own term (Raft §5.4.2); a follower what its leader said,
    /// as far as that leader has named an entry that is here.
    fn check_commit(&self, raft: &Raft, disk: &Model, commit: Index) {
        let none = Told::default();
        let told = self.told.get(&raft.term()).unwrap_or(&none);
        // It may have stepped down in the very event that let it commit.
        if raft.is_leader() || (self.led && self.term == raft.term()) {
            let me = raft.identity().member;
            let holds = |member: Member| {
                let matched = told.acknowledged.get(&member).copied().unwrap_or_default();
                if member == me { disk.last().index >= commit } else { matched >= commit }
            };
            // The commit may have let the leader append the next configuration at once.
            let members = in_force(raft, self.last);
            assert!(members.is_quorum(holds), "{commit} without a majority of {members:?}: {told:?}");
            let term = raft.id_at(commit).map(|id| id.term);
            assert_eq!(term, Some(raft.term()), "{commit} is committed by counting, and not of this term");
        } else if !self.members.is_told_committed(raft.id_at(commit)) {
            let is_here = |id: &LogId| raft.id_at(id.index) == Some(*id);
            if self.received.iter().any(|id| id.index >= commit && is_here(id)) {
                return;
            }
            assert!(commit <= told.commit, "{commit}, and the leader said {}", told.commit);
            let confirmed = told.named.iter().any(|id| id.index >= commit && is_here(id));
            assert!(confirmed, "{commit}, and the leader named nothing so far that is here: {told:?}");
        }
    }
}

/// The round that a leader's message carries.
fn round_of(message: &Message) -> Round {
    if let Message::Append(m) = message {
        m.round
    } else if let Message::SnapshotChunk(m) = message {
        m.round
    } else if let Message::Heartbeat(m) | Message::Quiesce(m) = message {
        m.round
    } else {
        Round(0)
    }
}
