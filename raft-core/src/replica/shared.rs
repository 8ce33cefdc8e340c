//! A detached replica at a host of many groups, which takes its writes, and bounds its memory and its snapshots. No part of the API.

use alloc::sync::Arc;

use super::clients::encode_command;
use super::snapshots::Form;
use super::tickets::Waiting;
use super::{Applier, LoadOutcome, Replica, SessionRequest, StateMachine, Ticket, Work};
use crate::error::{Limit, Refused};
use crate::heard::Knowledge;
use crate::journal::SharedWrite;
use crate::load::{LoadRequest, Loaded};
use crate::raft::shared::AfterSync;
use crate::types::{Index, Instant, Member, NodeId, Span};
use crate::write::Durable;

/// A leader that is short of memory remembers so many forwards of each peer. Each one takes about so many bytes.
const DECISIONS_KEPT: usize = 64;
const DECISION_BYTES: u64 = 64;

#[doc(hidden)]
impl<S: StateMachine> Replica<S> {
    /// The replica was made on another thread. Its timers run from this reading on.
    pub fn begin_at(&mut self, now: Instant) {
        self.reading = now;
        self.raft.begin_at(now);
    }

    /// Call it before any event, if this member has certainly heard no leader for so long.
    pub fn pass_silence(&mut self, silence: Span) {
        self.now = self.now.plus(silence);
        self.raft.pass_silence(silence);
    }

    /// Call it before any event, if this member has founded its group in this process.
    pub fn begin_as_founder(&mut self) {
        self.raft.begin_as_founder();
    }

    /// Asks a member, which this one need not know, whether this one has been removed.
    pub fn ask_membership(&mut self, now: Instant, other: Member) {
        self.advance(now);
        self.raft.ask_membership(now, other);
    }

    /// Starts an election before the usual timeout, at a random moment within `spread`, unless a leader is known.
    pub fn campaign_early(&mut self, spread: Span) {
        self.raft.campaign_early(spread);
    }

    /// Ends the delay of the commit notices that no append has replaced.
    pub fn send_notices(&mut self) {
        self.raft.send_notices();
    }

    /// These other nodes are present. The same list again has no effect.
    pub fn handle_presence(&mut self, now: Instant, present: &Arc<[NodeId]>) {
        if !self.raft.knows_presence(present) {
            self.advance(now);
            self.raft.handle_presence(now, present);
        }
    }

    #[must_use]
    #[inline]
    pub fn has_write(&self) -> bool {
        self.journal.has_write()
    }

    /// The next write for a batch, which may have entries of this replica already. `handle_synced` ends all that were taken.
    pub fn take_write(&mut self, follows_entries: bool) -> Option<SharedWrite> {
        self.journal.take_write(follows_entries)
    }

    /// What this replica does when the writes that were taken are durable. Call it when no action is left to poll.
    #[must_use]
    #[inline]
    pub fn after_sync(&self) -> AfterSync {
        if self.has_write() || self.admission.needs_poll() {
            AfterSync::Unknown
        } else {
            self.raft.after_sync()
        }
    }

    /// A batch has ended at `then`, and the replica has had no event since. It had the writes that were taken, and those of a sink through
    /// `bypassed`. If it `is_answered`, the host has acted on [`after_sync`](Replica::after_sync).
    #[inline]
    pub fn handle_synced(&mut self, then: Instant, bypassed: Option<Durable>, is_answered: bool) {
        let proofs = self.journal.end_shared_batch().into_iter().chain(bypassed);
        let Some(durable) = proofs.max_by_key(|proof| proof.number).filter(|_| self.stopped.is_none()) else {
            return;
        };
        self.advance(then);
        if is_answered {
            return self.raft.note_durable(then, durable);
        }
        self.raft.handle_durable(then, durable);
        self.notice_term();
        self.notice_stop();
    }

    /// As of the writes that were taken.
    #[must_use]
    pub fn knowledge(&self) -> &Knowledge {
        self.journal.knowledge()
    }

    /// A durable write has made a snapshot's file needless.
    pub fn remove_snapshot(&mut self, serial: u64) {
        self.journal.remove_snapshot(serial);
    }

    /// As [`repair`](Replica::repair): a new snapshot replaces the log through this index, or else the current snapshot.
    pub fn repair_shared(&mut self, log_through: Option<Index>) {
        match log_through {
            Some(through) => self.raft.note_damaged_log(through.min(self.raft.last_index())),
            None => self.raft.note_damaged_snapshot(),
        }
    }

    pub fn handle_read_back(&mut self, now: Instant, request: LoadRequest, loaded: Loaded) {
        self.handle_loaded(now, LoadOutcome { request, loaded });
    }

    /// Proposes a command, if `has_room` takes its length.
    pub fn propose_if(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        command: &S::Command,
        has_room: impl FnOnce(u64) -> bool,
    ) -> Ticket {
        let body = encode_command::<S>(command).and_then(|body| {
            // One that is too long is refused as such.
            let goes_on =
                body.len() as u64 > self.config.raft.command_bytes_max || has_room(body.len() as u64);
            if goes_on { Ok(body) } else { Err(Refused::Busy(Limit::UncommittedBytes)) }
        });
        self.propose_encoded(now, request, body, true)
    }

    #[must_use]
    pub fn wants_snapshot(&self) -> bool {
        self.startable_snapshot().is_some()
    }

    /// Whether the next snapshot is the copy of a state on disk.
    #[must_use]
    pub fn wants_copy(&self) -> bool {
        matches!(self.startable_snapshot(), Some((Form::Copy, ..)))
    }

    /// Whether the copy of a state on disk is being written, or takes space on the disk.
    #[must_use]
    pub fn has_copy(&self) -> bool {
        let is_stored = || self.raft.uses_checkpoints() && self.raft.snapshot_length() > 0;
        self.snapshotting == Some(Form::Copy) || is_stored()
    }

    /// From the order to freeze the state until the file is written.
    #[must_use]
    pub fn is_taking_snapshot(&self) -> bool {
        self.snapshotting.is_some()
    }

    /// False if `poll_work` can have nothing but a snapshot.
    #[must_use]
    #[inline]
    pub fn may_have_work(&self) -> bool {
        self.backlog.as_ref().is_some_and(|backlog| backlog.bytes > 0 || backlog.restore.is_some())
            || self.tickets.has_ready()
            || self.planned_digest().is_some()
            || self.is_stability_due()
            || self.raft.uses_checkpoints()
    }

    /// Call this instead of `poll_work` while the applier is away. If it has a job of the host, such as an inspection, the entries that
    /// wait for it make this member unfit, as they do behind a slow work.
    pub fn note_applier_away(&mut self) {
        if let Some(backlog) = self.backlog.as_mut().filter(|backlog| !backlog.is_out && backlog.bytes > 0) {
            backlog.note_busy(self.now);
            self.note_lag();
        }
    }

    pub fn poll_work_without_snapshot(&mut self) -> Option<Work<S>> {
        let before = self.put_off.replace(Form::Any);
        let work = self.poll_work();
        self.put_off = before;
        work
    }

    /// Bytes of entries, forwarded commands and pieces of snapshots in memory.
    #[must_use]
    pub fn held_bytes(&self) -> u64 {
        let memory = self.raft.memory();
        let mut bytes = memory.total() - memory.unsynced.min(memory.log)
            + self.backlog.as_ref().map_or(0, |backlog| backlog.bytes);
        bytes += self.admission.held_bytes() + DECISION_BYTES * self.dedup.excess(DECISIONS_KEPT) as u64;
        for (_, waiting) in self.tickets.iter().take_while(|_| !self.raft.is_leader()) {
            if let Waiting::Forwarded(forwarded) = waiting {
                bytes += forwarded.command.len() as u64;
            }
        }
        bytes
    }

    /// Call it after each message. A quiet leader forgets the forwards, so a follower stays awake until its own have ended.
    #[inline]
    pub fn stay_awake_for_requests(&mut self) {
        if self.raft.is_quiet() && self.tickets.iter().next().is_some() {
            self.wake(self.reading);
        }
    }

    /// Frees the entries that neither the state nor a follower needs. Their memory is reused while the processor's cache has it.
    #[inline]
    pub fn evict_used(&mut self) {
        self.raft.evict_used();
    }

    /// Frees the cache and all spare capacity.
    pub fn shrink_to_fit(&mut self) {
        self.raft.evict_all();
        self.dedup.forget(if self.raft.is_quiet() { 0 } else { DECISIONS_KEPT });
        if self.raft.is_quiet() {
            self.digests.forget_agreed();
        }
        self.tickets.shrink_to_fit();
        self.admission.shrink_to_fit();
        self.out.shrink_to_fit();
        self.backlog.iter_mut().for_each(|backlog| backlog.shrink_to_fit());
    }
}

#[doc(hidden)]
impl<S: StateMachine> Applier<S> {
    /// Its store has failed, and is never called again.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.check_whole().is_err()
    }
}
