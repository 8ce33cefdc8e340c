//! Snapshots of the replica: when it takes one, and how it restores its state from one.

mod jobs;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;

use serde::{Deserialize, Serialize};

pub use self::jobs::{LoadJob, LoadOutcome, RestoreJob, RestoredState, SnapshotJob};
pub(super) use self::jobs::{read_sessions, write_content};
use super::sessions::Sessions;
use super::{ActionOf, Outcome, Replica, ReplicaAction, StateMachine, StopReason};
use crate::error::Refused;
use crate::journal::WrittenSnapshot;
use crate::membership::Configuration;
use crate::message::StateDigest;
use crate::raft::Advice;
use crate::snapshot::SourceError;
use crate::types::{Index, Instant, LogId};

/// While so many snapshots wait for a batch, the next one does too. Only that batch removes the files before them.
const UNRECORDED_MAX: usize = 2;

/// A snapshot that was refused for its length. The next one would be too, until enough entries have changed the state.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct TooLong {
    bytes: u64,
    /// The next try is due when so many bytes are applied after the current snapshot.
    again_at: u64,
}

/// A form of snapshots. A later one includes the earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Form {
    /// The copy of a state on disk, for a follower. The log is cut without it.
    Copy,
    /// A snapshot of a state in memory, or a checkpoint.
    Any,
}

/// A snapshot that is to be taken of the present state.
#[derive(Clone, Debug)]
pub(super) struct DueSnapshot {
    pub(super) last: LogId,
    configuration: Configuration,
    /// It is no checkpoint.
    pub(super) is_whole: bool,
}

impl<S: StateMachine> Replica<S> {
    /// Requests a snapshot, even if none is due yet.
    ///
    /// The replica takes the snapshot as soon as all of these conditions hold:
    /// - There are applied entries that the current snapshot does not cover.
    /// - No snapshot is being written or restored.
    /// - No follower is receiving the current snapshot.
    /// - The disk is keeping up: fewer than two earlier snapshots are waiting to be recorded in the log, and no removal
    ///   of a snapshot file is waiting for an earlier job.
    pub fn take_snapshot(&mut self) {
        self.snapshot_wanted = true;
        self.put_off = None;
        // The state may have shrunk since its copy was too long.
        self.refused.iter_mut().for_each(|refused| refused.again_at = 0);
    }

    /// Requests a snapshot from the leader, to replace a damaged state machine whose log on disk is intact. See
    /// [`Raft::request_snapshot`](crate::Raft::request_snapshot).
    ///
    /// Until the snapshot has replaced the state, the node applies no entries and answers no queries. Every client
    /// request still ends, at the latest at its timeout.
    ///
    /// A restart forgets the request and trusts an on-disk store again, so remove a damaged store before restarting.
    ///
    /// # Errors
    /// No other node can send a snapshot, or this node has stopped. The current state stays in use.
    pub fn request_snapshot(&mut self, now: Instant) -> Result<(), Refused> {
        self.advance(now);
        self.raft.request_snapshot(now)?;
        self.forget_own_digests();
        self.is_damaged = true;
        self.drop_backlog_if_damaged();
        Ok(())
    }

    /// Whether the state is damaged, and waits for the snapshot of [`request_snapshot`](Replica::request_snapshot).
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// Returns what an operator should change, based on what this node has observed recently. Call it periodically.
    #[must_use]
    pub fn advice(&self) -> Option<Advice> {
        // A start with damage keeps any whole snapshot, also one that was refused. No follower takes that.
        let kept =
            Some(self.raft.snapshot_length()).filter(|bytes| *bytes > self.config.raft.snapshot_bytes_max);
        let too_long =
            self.too_long().map(|refused| refused.bytes).or(kept).map(|bytes| Advice::StateTooLong { bytes });
        // Without a leader, nothing is as urgent as what prevents its election.
        if self.raft.leader().is_none() {
            self.raft.advice().or(too_long)
        } else {
            too_long.or(self.raft.advice())
        }
    }

    /// The last snapshot, if it is longer than the present limit.
    fn too_long(&self) -> Option<TooLong> {
        self.refused.filter(|refused| refused.bytes > self.config.raft.snapshot_bytes_max)
    }

    /// The next snapshot of a state that is in this replica.
    pub(super) fn poll_snapshot(&mut self) -> Option<ActionOf<S>> {
        if self.backlog.is_some() {
            return None;
        }
        let due = self.take_due_snapshot()?;
        let content = (self.sessions().clone(), self.state().freeze());
        Some(self.snapshot_action(due, Some(content)))
    }

    /// A snapshot is due or requested, and nothing prevents it.
    pub(super) fn startable_snapshot(&self) -> Option<(Form, LogId, Configuration)> {
        let form = self.wanted_snapshot()?;
        if self.snapshotting.is_some()
            || self.is_damaged
            || self.restoring.is_some()
            || self.raft.must_snapshot_wait(form == Form::Copy)
            || self.journal.unrecorded_snapshots() >= UNRECORDED_MAX
            || self.journal.is_removal_late()
        {
            return None;
        }
        // After a restart, a member with a snapshot would no longer know that it is joining.
        let last = self.raft.id_at(self.applied).filter(|_| !self.may_lack_data())?;
        let configuration =
            self.raft.configuration_at(self.applied).filter(|then| then.fits_snapshot())?.clone();
        Some((form, last, configuration))
    }

    /// The next snapshot to take.
    pub(super) fn take_due_snapshot(&mut self) -> Option<DueSnapshot> {
        let (form, last, configuration) = self.startable_snapshot()?;
        self.snapshot_wanted = false;
        assert!(
            last.index >= self.raft.snapshot_last().index,
            "no snapshot is taken of a state behind the current one"
        );
        self.snapshotting = Some(form);
        self.raft.note_frozen(last.index, self.applied_bytes());
        Some(DueSnapshot {
            last,
            configuration,
            is_whole: form == Form::Copy || !self.raft.uses_checkpoints(),
        })
    }

    /// Bytes of entries that the state has applied since the current snapshot.
    fn applied_bytes(&self) -> u64 {
        self.raft
            .applied_since_snapshot()
            .saturating_sub(self.backlog.as_ref().map_or(0, |backlog| backlog.bytes))
    }

    /// How many bytes of applied entries make a snapshot due.
    fn snapshot_threshold(&self) -> u64 {
        let rewritten = if self.raft.uses_checkpoints() { 0 } else { self.raft.snapshot_length() };
        self.config
            .snapshot_after_bytes
            .max(rewritten.saturating_mul(self.config.snapshot_after_percent) / 100)
    }

    /// Whether so many are applied. The first comparison is the cheaper one.
    #[inline]
    pub(super) fn has_grown(&self) -> bool {
        self.raft.has_handed_out(self.config.snapshot_after_bytes)
            && self.applied_bytes() >= self.snapshot_threshold()
    }

    fn wanted_snapshot(&self) -> Option<Form> {
        if self.put_off == Some(Form::Any) {
            return None;
        }
        let grown = self.has_grown() || self.raft.status().terms > self.config.snapshot_after_terms;
        // A snapshot that covers less than the follower has applied is of no use to it.
        let is_requested = self.raft.requested_snapshot().is_some_and(|least| self.applied >= least);
        let is_futile = self.too_long().is_some_and(|refused| self.applied_bytes() < refused.again_at);
        let current = self.raft.snapshot_last().index;
        let is_new = self.applied > current;
        let is_repair = self.raft.is_repair_due() && self.applied >= current.max(Index(1));
        if !self.raft.uses_checkpoints() {
            let is_wanted = self.snapshot_wanted || ((grown || is_requested) && !is_futile);
            return ((is_wanted && is_new) || (is_repair && !is_futile)).then_some(Form::Any);
        }
        if self.applied < current {
            return None;
        }
        if is_requested && !is_futile && self.put_off.is_none() {
            return Some(Form::Copy);
        }
        let has_copy = current > Index(0) && !self.raft.has_checkpoint();
        let is_wanted = has_copy || is_repair || (is_new && (self.snapshot_wanted || grown));
        (is_wanted && !self.raft.is_snapshot_awaited()).then_some(Form::Any)
    }

    /// A detached applier has frozen the state, or synced it.
    pub(super) fn take_frozen(&mut self, due: DueSnapshot, content: Option<(Sessions, S::Image)>) {
        if self.is_damaged {
            self.snapshotting = None;
        } else {
            self.snapshot_wanted = false; // Nothing was applied since the freeze was ordered.
            let action = self.snapshot_action(due, content);
            self.out.push_back(action);
        }
    }

    fn snapshot_action(&mut self, due: DueSnapshot, content: Option<(Sessions, S::Image)>) -> ActionOf<S> {
        let (DueSnapshot { last, configuration, .. }, plan) = (due, self.journal.plan_snapshot());
        let copy_bytes = self.state_bytes().filter(|_| content.is_some() && self.raft.uses_checkpoints());
        ReplicaAction::TakeSnapshot(SnapshotJob {
            plan,
            last,
            configuration,
            content: content.map(Box::new),
            copy_bytes,
            read_back: self.checks.program.read_back,
            write: S::try_write,
        })
    }

    /// Reports that a snapshot has been written completely, and that its file and its directory are synced.
    pub fn handle_snapshot_written(&mut self, now: Instant, written: &WrittenSnapshot) {
        self.snapshotting = None;
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        let (bytes, applied) = (written.meta().length, self.applied_bytes());
        // A checkpoint tells nothing of the length of a copy.
        if bytes > 0 {
            let again_at = applied.saturating_add(bytes.max(self.config.snapshot_after_bytes));
            self.refused =
                (bytes > self.config.raft.snapshot_bytes_max).then_some(TooLong { bytes, again_at });
        }
        if let Some(estimate) = self.glance.snapshot_bytes.filter(|_| self.raft.uses_checkpoints()) {
            self.raft.note_state_bytes(estimate);
        }
        // Refused if a newer snapshot came from the leader meanwhile, or if a follower still needs the current one.
        if self.raft.offer_snapshot(now, written.meta().clone()).is_ok() {
            self.journal.handle_snapshot_written(written);
            let covered = applied.saturating_sub(self.applied_bytes());
            self.refused
                .iter_mut()
                .for_each(|refused| refused.again_at = refused.again_at.saturating_sub(covered));
        } else {
            self.journal.handle_snapshot_refused(written);
        }
        self.notice_term();
    }

    /// Reports that a snapshot could not be written for a reason other than the disk, such as a state machine whose
    /// `write` gives different bytes for the same image. The node stops, because no member could verify such a
    /// snapshot.
    pub fn handle_snapshot_failed(&mut self, now: Instant, what: &str) {
        self.advance(now);
        self.snapshotting = None;
        self.stop(StopReason::Snapshot { what: what.to_string() });
    }

    pub(super) fn start_restoring(&mut self, last: LogId) {
        let Some(plan) = self.journal.plan_restore() else {
            return self.stop(StopReason::Snapshot { what: format!("there is none of {last}") });
        };
        self.restoring = Some(last);
        let job = RestoreJob { plan, last };
        match &mut self.backlog {
            Some(backlog) => backlog.restore = Some(Box::new(job)),
            None => self.out.push_back(ReplicaAction::RestoreSnapshot(job)),
        }
    }

    /// Reports the state that a [`RestoreJob`] read, or its error. After an error the node stops, and a restart finds
    /// the damage.
    pub fn handle_restored(
        &mut self,
        now: Instant,
        job: &RestoreJob,
        result: Result<RestoredState<S>, SourceError>,
    ) {
        self.take_restored(now, job.last, result);
    }

    pub(super) fn take_restored(
        &mut self,
        now: Instant,
        last: LogId,
        result: Result<RestoredState<S>, SourceError>,
    ) {
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        if self.is_overtaken(last) {
            return;
        }
        let rules = self.rules();
        let result = result.map(|content| self.applier_mut().replace(last, content));
        let digest = result.map(|()| self.applier_mut().digest(rules).ok().flatten());
        self.note_glance(self.applier().glance());
        match self.take_installed(last, digest) {
            Ok(()) => self.answer_queries(),
            Err(reason) => self.stop(reason),
        }
    }

    /// Whether a newer snapshot has replaced this one, and may have removed its file. The newer one has its own job, now or soon.
    fn is_overtaken(&self, last: LogId) -> bool {
        self.restoring != Some(last) || self.raft.snapshot_last() > last
    }

    /// A snapshot has replaced the state, which may have a digest; or it could not be read.
    pub(super) fn take_installed(
        &mut self,
        last: LogId,
        result: Result<Option<StateDigest>, SourceError>,
    ) -> Result<(), StopReason> {
        let digest = match result {
            Ok(digest) => digest,
            Err(_) if self.is_overtaken(last) => return Ok(()),
            Err(error) => return Err(StopReason::Snapshot { what: error.what }),
        };
        assert!(last.index >= self.applied, "a client never sees the state go back");
        self.digests.note_restored(last.index, self.is_damaged);
        self.restoring.take_if(|restoring| *restoring == last);
        (self.refused, self.misfit, self.is_damaged) = (None, None, false);
        self.stamps.applied_at = self.now;
        self.applied = last.index;
        self.unseen_through = self.applied;
        for ticket in self.tickets.accepted_through(self.applied) {
            self.end(ticket, Outcome::Unknown);
        }
        self.end_cut_off(last);
        self.forget_own_digests();
        digest.map_or(Ok(()), |digest| self.take_digest(digest))?;
        self.take_planned_digest()?;
        self.raft.handle_applied(self.applied);
        self.note_lag();
        Ok(())
    }

    /// Reports the result of a [`LoadJob`]. If the data is damaged, the node stops, and its peers repair it after a
    /// restart.
    pub fn handle_loaded(&mut self, now: Instant, outcome: LoadOutcome) {
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        self.raft.handle_loaded(now, outcome.request, outcome.loaded);
        self.notice_stop();
    }
}
