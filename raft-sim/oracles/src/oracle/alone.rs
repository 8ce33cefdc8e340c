//! What one node alone can show: the oracles for a recorded node, whose peers are not seen.
//!
//! Its disk is known from the batches that it writes. The beginning of its log, and what it sent before the recording, are not known. So
//! a rule is checked only where nothing before the recording could excuse a breach.

use raft_core::journal::read::{HardStateRecord, Record, Written};
use raft_core::message::{AppendAcknowledgement, Envelope, Heartbeat, Message};
use raft_core::replica::recording::OnDisk;
use raft_core::{Boot, Configuration, Entry, Identity, Index, Member};

use super::ghost::{Ghost, Told};
use super::image::{HardRecord, Held, Log};
use super::member_model::MemberModel;
use super::{
    Failure, abstaining, ack_durable, check_durable, election_safety, holds, log_matching, monotonic,
    vote_up_to_date,
};
use crate::invariants::check_apply_order;

/// The oracles that need to see only one node, as in the replay of a flight recording.
#[derive(Clone, Debug)]
pub struct Alone {
    identity: Identity,
    ghost: Ghost,
    model: MemberModel,
    /// The last entry that the state machine has applied.
    applied: Index,
    /// The disk is as the model says. Before that, nothing is checked.
    is_known: bool,
}

impl Alone {
    /// A node with this disk, whose state machine has applied everything through `applied`.
    #[must_use]
    pub(crate) fn new(identity: Identity, boot: Boot, disk: &OnDisk, applied: Index) -> Alone {
        let mut model = MemberModel::new(identity.member);
        let hard = disk.hard_state.hard_state;
        (model.up, model.boot) = (true, boot);
        model.image.log = Log::ending_with(disk.last);
        model.vote_at_boot = hard.vote.map(|vote| (hard.term, vote));
        let ghost = Ghost::new(&Configuration::default());
        let mut alone = Alone { identity, ghost, model, applied, is_known: !disk.is_under_way };
        alone.keep(record_of(&disk.hard_state));
        alone
    }

    /// Records that the node receives a message. Call this before the node handles it.
    ///
    /// # Errors
    /// Its sender contradicts what was sent before.
    pub(crate) fn delivered(&mut self, envelope: &Envelope) -> Result<(), Failure> {
        if !self.is_ours(envelope) {
            return Ok(());
        }
        self.check_leader(envelope.from, &envelope.message)?;
        let ghost = &mut self.ghost;
        if let Message::Append(append) = &envelope.message {
            log_matching::check_append(ghost, envelope.from, append)?;
        } else if let Message::RequestVote(request) = &envelope.message {
            ghost.term_mut(request.term).candidates.insert(envelope.from, request.last);
        } else if let Message::AbstentionAnswer(answer) = &envelope.message {
            abstaining::note_answer(ghost, envelope, answer);
        }
        Ok(())
    }

    /// The node sends a message.
    ///
    /// # Errors
    /// The message promises something that is not on the disk, or contradicts an earlier one.
    pub(crate) fn sent(&mut self, envelope: &Envelope) -> Result<(), Failure> {
        let member = self.model.member;
        if !self.is_known {
            return Ok(());
        }
        self.check_leader(member, &envelope.message)?;
        let (ghost, model) = (&mut self.ghost, &mut self.model);
        if is_end_known(&model.image.log) {
            check_durable(model, envelope)?;
        }
        if let Message::RequestVote(request) = &envelope.message {
            Ok(ghost.votes.observe(member, request.term, member)?)
        } else if let Message::VoteAnswer(answer) = &envelope.message
            && answer.decision.is_granted()
        {
            ghost.votes.observe(member, answer.term, envelope.to)?;
            let has_asked = ghost.term_mut(answer.term).candidates.contains_key(&envelope.to);
            if has_asked { vote_up_to_date::check_vote(ghost, model, envelope.to, answer) } else { Ok(()) }
        } else if let Message::Append(append) = &envelope.message {
            if !super::is_bare(append) {
                monotonic::reported(ghost, model, append.term, append.commit)?;
            }
            log_matching::check_append(ghost, member, append)
        } else if let Message::Heartbeat(Heartbeat { term, commit, .. }) = &envelope.message {
            monotonic::reported(ghost, model, *term, *commit)
        } else if let Message::AppendAcknowledgement(answer) = &envelope.message {
            self.check_acknowledgement(answer)
        } else {
            Ok(())
        }
    }

    fn check_leader(&mut self, from: Member, message: &Message) -> Result<(), Failure> {
        if matches!(message, Message::Append(_) | Message::Heartbeat(_) | Message::SnapshotChunk(_)) {
            self.ghost.leaders.observe(from, message.term())?;
        }
        Ok(())
    }

    fn check_acknowledgement(&self, answer: &AppendAcknowledgement) -> Result<(), Failure> {
        let (log, matched) = (&self.model.image.log, answer.matched);
        if matched <= log.end() && log.get(matched).is_none() {
            return Ok(()); // It was there before the recording, or a snapshot covers it.
        }
        let told = self.ghost.leader_entry(answer.term, matched);
        // The leader may have sent it before the recording.
        let told = if told == Told::Never { Told::Implied } else { told };
        ack_durable::check_medium(&self.model, answer, told)
    }

    /// Records that a batch is durable. `None` stands for the batch that was being written when the recording began.
    ///
    /// # Errors
    /// If the batch reverts something that must never change.
    pub(crate) fn synced(&mut self, written: Option<Written>) -> Result<(), Failure> {
        self.is_known = true;
        let Some(written) = written else { return Ok(()) };
        if let Some(new) = written.hard_state.as_ref().map(record_of) {
            if let Some(old) = self.model.image.hard {
                monotonic::replaced(&self.model, &old, &new)?;
                election_safety::replaced(self.model.member, &old.state, &new.state)?;
            }
            self.keep(new);
        }
        written.records.into_iter().try_for_each(|record| self.log_changed(record))
    }

    fn keep(&mut self, record: HardRecord) {
        self.model.image.note_vote(&record.state);
        self.model.image.hard = Some(record);
    }

    fn log_changed(&mut self, record: Record) -> Result<(), Failure> {
        let member = self.model.member;
        match record {
            Record::Truncate { from } => {
                holds(from > self.applied, "committed-never-lost", || {
                    format!("{member} truncates its log from {from}, and has applied {}", self.applied)
                })?;
                self.model.image.log.truncate(from);
                Ok(())
            }
            Record::Append { entries } => entries.iter().try_for_each(|entry| self.appended(entry)),
            Record::Install { snapshot, .. } => {
                self.model.image.log = Log::ending_with(snapshot.last);
                Ok(())
            }
            Record::Discard { .. } | Record::Seal | Record::Knowledge { .. } => Ok(()),
        }
    }

    fn appended(&mut self, entry: &Entry) -> Result<(), Failure> {
        let (log, held) = (&mut self.model.image.log, Held::of(entry));
        let previous = log.last();
        if is_end_known(log) {
            log_matching::seen(&mut self.ghost, self.model.member, entry.id(), held, previous)?;
        }
        log.push(held);
        Ok(())
    }

    /// The state machine applied a command.
    ///
    /// # Errors
    /// It is out of order, or not durable.
    pub(crate) fn applied(&mut self, index: Index) -> Result<(), Failure> {
        let (member, last, end) = (self.model.member, self.applied, self.model.image.log.end());
        check_apply_order(member, last, index)?;
        self.applied = index;
        holds(!self.is_known || index <= end, "apply-order", || {
            format!("{member} applies {index}, and its disk has a log to {end}")
        })
    }

    /// A snapshot replaced the state.
    pub(crate) fn restored(&mut self, last: Index) {
        self.applied = last;
    }

    fn is_ours(&self, envelope: &Envelope) -> bool {
        (envelope.cluster, envelope.epoch) == (self.identity.cluster, self.identity.epoch)
    }
}

/// Whether the last entry is known. It is not after a truncation to before the recording.
fn is_end_known(log: &Log) -> bool {
    log.end() == Index(0) || log.get(log.end()).is_some()
}

fn record_of(record: &HardStateRecord) -> HardRecord {
    HardRecord { sequence: record.sequence, boot: record.boot, state: record.hard_state }
}
