//! The parts that all roles share: the clock, the log and answers.
//!
//! The core never reads a clock. It adds up the differences between the host's readings. A reading below the previous
//! one adds nothing, and the next difference starts from that lower reading. If the core measured from the highest
//! reading instead, a clock that was an hour ahead for a moment would keep the node from campaigning for an hour.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Sender;
use super::abstention::Repair;
use super::applying::Applying;
use super::ballot::Ballot;
use super::configurations::Configurations;
use super::copied::TermSurvey;
use super::decay::Decay;
use super::durability::Durability;
use super::grant::Grants;
use super::jitter::Jitter;
use super::leadership::Policy;
use super::load::Loads;
use super::log::Log;
use super::output::Output;
use super::pre_votes::PreVotes;
use super::promises::Promises;
use super::proposals::Proposals;
use super::queue::Queue;
use super::read::LocalReads;
use super::recall::{Recalling, SetBack};
use super::receive::Receiving;
use crate::action::{Action, RoleChange};
use crate::config::Config;
use crate::entry::{Entries, Entry, Payload};
use crate::error::{Limit, Refused, Violation};
use crate::heard::News;
use crate::membership::Configuration;
use crate::message::{Envelope, Message};
use crate::snapshot::SnapshotMeta;
use crate::stop::StopReason;
use crate::types::{Boot, Index, Instant, LogId, Member, Nonce, Round, Span};
use crate::write::{Identity, Persist, WriteNumber};

/// The state that all roles share: log, disk, time. The methods of the roles take it as a parameter.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[repr(C)] // A visit of a group prefetches only the first fields.
pub(super) struct Node {
    pub(super) config: Arc<Config>,
    pub(super) identity: Identity,
    pub(super) boot: Boot,
    pub(super) hard_state: Ballot,
    /// The commit index. Invariant: applied <= handed out to apply <= commit <= last.
    pub(super) commit: Index,
    /// The host's last reading of its clock.
    pub(super) reading: Instant,
    /// The time of this boot. It grows with the readings, and stands still when a reading is below the previous one.
    pub(super) now: Instant,
    /// How often a reading was below the previous one.
    pub(super) set_backs: u64,
    /// When a message of a leader last arrived, in any term. None once the host has said that this leader is gone.
    pub(super) leader_heard: Option<Instant>,
    pub(super) grants: Grants,
    pub(super) jitter: Jitter,
    pub(super) policy: Option<Box<Policy>>,
    #[serde(skip)] // A node that has stopped has no image.
    pub(super) stopped: Option<Box<StopReason>>,
    /// The members that have not yet told what they have heard of this node.
    pub(super) recall: Option<Box<Recalling>>,
    /// This node's disk was set back.
    pub(super) set_back: Option<SetBack>,
    /// The node runs on a copy of its files, and has neither followed a leader nor led in this boot.
    pub(super) survey: Option<Box<TermSurvey>>,
    /// An incoming snapshot. There is no image while one comes in.
    #[serde(skip)]
    pub(super) receiving: Option<Box<Receiving>>,
    /// Actions that report results of reads and proposals to the host. Not in an image, which is taken after the last poll.
    #[serde(skip)]
    pub(super) notices: Queue<Action>,
    pub(super) reported: RoleChange,
    /// A tick before this time has no effect, unless another event comes first: see `idle.rs`.
    #[serde(skip)]
    pub(super) idle_until: Instant,
    /// The first kind of output to poll. The kinds before it were polled since the last event, and were empty.
    pub(super) next_output: Output,
    /// The last tick found a leader with nothing to do, and only answers to its heartbeats have come since: see `idle.rs`.
    #[serde(skip)]
    pub(super) leads_idly: bool,
    /// The cluster is idle, and this node waits for nothing: see `quiescence.rs`.
    pub(super) is_quiet: bool,
    /// The host wanted something since this node last woke the others.
    pub(super) is_wanted: bool,
    /// Since a leader was last heard, a candidate with an older log has asked for this node's vote.
    pub(super) has_newer_log: bool,
    /// The host keeps the rest of the disk in reserve.
    pub(super) is_disk_low: bool,
    pub(super) lag: super::fitness::Lag,
    /// See [`StateCondition::Unready`](crate::message::StateCondition::Unready).
    pub(super) is_unready: bool,
    /// The state is on disk: see `checkpoints.rs`.
    pub(super) uses_checkpoints: bool,
    /// The host lets commit notices wait for the next append: see `sending.rs`.
    #[serde(skip)]
    pub(super) delays_notices: bool,
    /// A committed entry that the log lacks, and as of which this node is no member: see [`Message::NotMember`].
    pub(super) removed_as_of: Option<LogId>,
    pub(super) repair: Repair,
    pub(super) reads: LocalReads,
    pub(super) promises: Promises,
    pub(super) configurations: Configurations,
    pub(super) proposals: Proposals,
    pub(super) applying: Applying,
    pub(super) durability: Durability,
    pub(super) log: Log,

    // The replication of commands uses none of the following.
    /// The peers that have a link, each with its room: see `link.rs`.
    pub(super) links: Vec<(Member, u64)>,
    /// At a host of many groups: the other nodes that it reaches. See `shared.rs`.
    #[cfg(feature = "groups")]
    #[serde(skip)]
    pub(super) present: Option<Arc<[crate::types::NodeId]>>,
    /// The pre-votes since this node last knew a leader.
    pub(super) pre_votes: PreVotes,
    /// How many membership changes this node accepted in this boot.
    pub(super) changes: u64,
    pub(super) loads: Loads,
    /// The current snapshot: one that this node took and made durable, or one that it received and installed.
    pub(super) snapshot: Option<Box<SnapshotMeta>>,
    pub(super) decay: Decay,
    pub(super) transfers_restarted: u64,
    /// The election deadline at the moment when the host said so.
    pub(super) usual_deadline: Instant,
    /// A counter of this boot: it numbers pre-votes, read questions, abstention questions and incoming transfers.
    pub(super) questions: Round,
    /// The nonce of this boot.
    pub(super) nonce: Nonce,
    /// The last index at the previous round of heartbeats, sent or received.
    pub(super) last_at_round: Index,
    /// `is_disk_low` is set only because of the disks of other voters, so another leader would be no better.
    pub(super) are_voters_low: bool,
    /// The length of a copy of the state on disk: as the store estimates it, or that of the last one.
    pub(super) copy_bytes: u64,
}

impl Node {
    /// The configuration in force: the latest in the log, committed or not (Raft §6).
    #[inline]
    pub(super) fn configuration(&self) -> &Configuration {
        &self.configurations.latest().1
    }

    /// Takes a reading of the host's clock. The node's time grows by the difference from the previous reading. A reading below
    /// the previous one does not change the time, and the next difference counts from it: a clock that was ahead for a moment
    /// delays nothing afterwards. The time of a quiet node stands still. Every event may cause any kind of output, so polling starts
    /// again with the first kind.
    pub(super) fn advance(&mut self, reading: Instant) {
        self.take_reading(reading);
        self.expect_anything();
    }

    /// Only the time passes.
    #[inline]
    pub(super) fn take_reading(&mut self, reading: Instant) {
        self.now = self.time_at(reading);
        self.set_backs += u64::from(reading < self.reading);
        self.reading = reading;
    }

    /// Any output may be ready now, and any timer may run.
    pub(super) fn expect_anything(&mut self) {
        (self.next_output, self.idle_until, self.leads_idly) = (Output::Message, Instant(0), false);
    }

    /// The node's time at a reading of the host's clock that is not below the last one.
    #[inline]
    pub(super) fn time_at(&self, reading: Instant) -> Instant {
        if self.is_quiet { self.now } else { self.now.plus(reading.since(self.reading)) }
    }

    /// An election deadline from now: one to two election timeouts (Raft §5.2), or later if a lease may rest on this node.
    pub(super) fn random_deadline(&mut self) -> Instant {
        let timeout = self.config.election_timeout.0;
        let jitter = self.jitter.draw() % timeout;
        self.campaigns_from().plus(Span(timeout)).max(self.grants.until).plus(Span(jitter))
    }

    pub(super) fn next_question(&mut self) -> Round {
        self.questions = self.questions.next();
        self.questions
    }

    /// A message from this node. `to_boot` is the boot whose question the message answers, or 0 if the message is a question.
    #[inline(always)]
    pub(super) fn envelope(&self, to: Member, to_boot: Boot, message: Message) -> Envelope {
        Envelope {
            cluster: self.identity.cluster,
            epoch: self.identity.epoch,
            from: self.identity.member,
            from_boot: self.boot,
            to,
            to_boot,
            message,
        }
    }

    /// The action that sends such a message.
    #[inline(always)]
    pub(super) fn send(&self, to: Member, to_boot: Boot, message: Message) -> Option<Action> {
        Some(Action::Send(self.envelope(to, to_boot, message)))
    }

    /// Whether there is room for proposals beside the host's reserve.
    pub(super) fn check_disk_reserve(&self) -> Result<(), Refused> {
        if self.is_disk_low { Err(Refused::Busy(Limit::DiskReserve)) } else { Ok(()) }
    }

    /// For how long the oldest write has been under way.
    pub(super) fn oldest_write(&self) -> Option<Span> {
        self.durability.oldest_submitted().map(|handed_out| self.now.since(handed_out))
    }

    /// The action that writes all that is pending.
    #[inline(never)]
    pub(super) fn persist(&mut self) -> Option<Action> {
        Some(Action::Persist(self.next_write()))
    }

    #[inline(always)]
    pub(super) fn next_write(&mut self) -> Persist {
        let news = News {
            commit: self.commit,
            has_other_voters: !self.is_sole_voter(),
            heard: self.promises.take_news(),
            grant: self.grants.stored,
        };
        let used_boot = self.set_back.as_ref().map(|set_back| set_back.boot);
        self.durability.next_write(self.now, *self.hard_state, &mut self.log, used_boot, news)
    }

    /// Keeps an answer back until a write is durable.
    pub(super) fn hold(&mut self, needs: WriteNumber, to: &Sender, message: Message) {
        let envelope = self.envelope(to.member, to.boot, message);
        self.durability.hold(needs, self.hard_state.term, envelope);
    }

    /// An answer that was kept back leaves. What it promises is true now, and on the disk.
    pub(super) fn assert_released(&self, envelope: &Envelope) {
        let Some(term) = envelope.message.promised_term() else { return };
        assert!(term == self.hard_state.term, "no promise of an earlier term leaves");
        assert!(self.durability.term_is_durable(), "an answer leaves after its term is durable");
        if matches!(&envelope.message, Message::VoteAnswer(m) if m.decision.is_granted()) {
            assert!(self.hard_state.vote == Some(envelope.to), "a vote goes to the candidate that has it");
            // Within a term, only the end of a repair changes the hard state after a vote.
            let is_overtaken = self.repair.has_ended_with(self.durability.hard_state_write());
            assert!(
                self.durability.hard_state_is_durable() || is_overtaken,
                "a vote leaves after it is durable"
            );
        }
    }

    /// Whether the log holds the entry before an append. Every later leader's log has the entries that are committed here (Raft
    /// §5.4), so the answer is yes through the commit index.
    pub(super) fn matches(&self, previous: LogId) -> bool {
        previous.index <= self.commit || self.log.holds(previous)
    }

    /// Checks that an entry of the leader's log is no other one than the entry that is committed here (Raft §5.4). Behind a snapshot only
    /// the terms tell: they never fall.
    pub(super) fn check_committed(&self, theirs: LogId) -> Result<(), Violation> {
        if theirs.index > self.commit {
            return Ok(());
        }
        let base = self.log.base();
        let other = match self.log.id_at(theirs.index) {
            Some(ours) => Some(ours).filter(|ours| *ours != theirs),
            None => Some(base).filter(|base| base.term < theirs.term),
        };
        other.map_or(Ok(()), |ours| Err(Violation::CommittedConflict { ours, theirs }))
    }

    /// Appends an entry. A configuration in it is in force from now on.
    #[inline(always)]
    pub(super) fn append_entry(&mut self, entry: Entry) {
        self.note_entry(&entry);
        self.log.append(entry);
    }

    /// The same for several entries.
    #[inline(always)]
    pub(super) fn append_run(&mut self, run: &mut Entries) {
        run.iter().for_each(|entry| self.note_entry(entry));
        self.log.append_run(run, self.applying.handed_out);
    }

    #[inline(always)]
    fn note_entry(&mut self, entry: &Entry) {
        if entry.index == Index(1) || matches!(entry.payload, Payload::Configuration(_)) {
            self.note_configuration(entry);
        }
    }

    /// The log gets its first entry, or one with a configuration.
    #[cold]
    fn note_configuration(&mut self, entry: &Entry) {
        if entry.index == Index(1) {
            // A damaged node may have started without this check: its log was lost, and could have begun later.
            let founding = self.configurations.all()[0].1.clone();
            self.knows_level_of(&founding);
        }
        if let Payload::Configuration(configuration) = &entry.payload {
            self.knows_level_of(configuration);
            self.configurations.push(entry.index, (**configuration).clone());
        }
    }

    /// Removes an entry and all after it, configurations included.
    pub(super) fn truncate_from(&mut self, from: Index) {
        assert!(from > self.commit, "a committed entry is never removed");
        self.log.truncate_from(from);
        self.durability.truncated(from);
        self.configurations.truncate_from(from);
        self.decay.note_shortened(from.previous());
    }
}
