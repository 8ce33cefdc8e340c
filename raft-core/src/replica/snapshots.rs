//! Snapshots of the replica: when it takes one, what the content is, and how it restores its state from one.
//!
//! ```text
//! content = length of the session table (8 bytes, little-endian), session table, the state machine's own bytes
//! ```

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::sessions::Sessions;
use super::{ActionOf, Outcome, Replica, ReplicaAction, StateMachine, StopReason};
use crate::error::Refused;
use crate::journal::{
    DiskOp, LoadPlan, ReadBytes, RestorePlan, SnapshotPlan, SnapshotWriteError, WrittenSnapshot,
};
use crate::load::{LoadRequest, Loaded};
use crate::membership::Configuration;
use crate::raft::Advice;
use crate::snapshot::{Sink, Source, SourceError};
use crate::types::{Instant, LogId};

/// A snapshot that was refused for its length. The next one would be too, until enough entries have changed the state.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct TooLong {
    bytes: u64,
    /// The next try is due when so many bytes are applied after the current snapshot.
    again_at: u64,
}

/// A snapshot to write, on any thread. Pass the result to `handle_snapshot_written`.
#[derive(Clone)]
pub struct SnapshotJob<I> {
    plan: SnapshotPlan,
    last: LogId,
    configuration: Configuration,
    sessions: Sessions,
    image: I,
    write: fn(&I, &mut dyn Sink),
}

impl<I> fmt::Debug for SnapshotJob<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "snapshot of {}", self.last)
    }
}

impl<I> SnapshotJob<I> {
    /// The last entry that it covers.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.last
    }

    /// Writes and syncs the file. `perform` does one operation on the data directory, as for a batch. Nothing else writes to
    /// this file, so the operations may run in parallel with the batches.
    ///
    /// # Errors
    /// `perform` failed: call `handle_disk_failed`, or `handle_snapshot_put_off` if there was only no room. Or the state machine wrote different bytes the second time: call
    /// `handle_snapshot_failed`.
    pub fn write<E>(
        &self,
        perform: &mut dyn FnMut(DiskOp) -> Result<(), E>,
    ) -> Result<WrittenSnapshot, SnapshotWriteError<E>> {
        let content = |out: &mut dyn Sink| {
            write_content(&self.sessions, &|out| (self.write)(&self.image, out), out);
        };
        self.plan.write(self.last, &self.configuration, &content, perform)
    }
}

/// Writes the content of a snapshot.
pub(super) fn write_content(sessions: &Sessions, state: &dyn Fn(&mut dyn Sink), out: &mut dyn Sink) {
    let sessions = sessions.encode();
    out.write(&(sessions.len() as u64).to_le_bytes());
    out.write(&sessions);
    state(out);
}

/// Reads the content of a snapshot with so many bytes.
pub(super) fn read_content<S: StateMachine>(
    source: &mut dyn Source,
    bytes: u64,
    (sessions_max, session_bytes_max): (usize, u64),
) -> Result<RestoredState<S>, SourceError> {
    let mut length = [0; 8];
    read_exactly(source, &mut length)?;
    let length = u64::from_le_bytes(length);
    if length > bytes {
        return Err(SourceError { what: format!("a session table of {length} bytes") });
    }
    let mut table = vec![0; length as usize];
    read_exactly(source, &mut table)?;
    let sessions = Sessions::decode(&table, sessions_max, session_bytes_max)
        .ok_or_else(|| SourceError { what: String::from("the session table can't be read") })?;
    Ok(RestoredState { state: S::restore(source)?, sessions })
}

/// A snapshot to read into a state machine, on any thread. Pass the result to `handle_restored`.
#[derive(Clone, Debug)]
pub struct RestoreJob {
    pub(super) plan: RestorePlan,
    pub(super) last: LogId,
    pub(super) sessions_max: usize,
    pub(super) session_bytes_max: u64,
}

/// The state and the sessions that a snapshot contains.
#[derive(Clone, Debug)]
pub struct RestoredState<S> {
    pub(super) state: S,
    pub(super) sessions: Sessions,
}

impl RestoreJob {
    /// Reads the snapshot. `read` returns the requested number of bytes of a file in the data directory, from an offset on.
    ///
    /// # Errors
    /// The file can't be read, differs from the file that was written, or is refused by the state machine's `restore`.
    pub fn read<S: StateMachine>(&self, read: &mut ReadBytes<'_>) -> Result<RestoredState<S>, SourceError> {
        let mut source = self.plan.open(read);
        let limits = (self.sessions_max, self.session_bytes_max);
        let restored = read_content(&mut source, self.plan.snapshot().length, limits)?;
        source.finish()?;
        Ok(restored)
    }
}

fn read_exactly(source: &mut dyn Source, buffer: &mut [u8]) -> Result<(), SourceError> {
    if source.read(buffer)? == buffer.len() {
        Ok(())
    } else {
        Err(SourceError { what: String::from("it ends too early") })
    }
}

/// A part of the log or of a snapshot to read back, on any thread. Pass the result to `handle_loaded`.
#[derive(Clone, Debug)]
pub struct LoadJob {
    pub(super) request: LoadRequest,
    pub(super) plan: LoadPlan,
}

/// The result of a [`LoadJob`].
#[derive(Clone, Debug)]
pub struct LoadOutcome {
    pub(super) request: LoadRequest,
    pub(super) loaded: Loaded,
}

impl LoadJob {
    /// What is to be read.
    #[must_use]
    pub fn request(&self) -> &LoadRequest {
        &self.request
    }

    /// Reads the data. `read` returns the requested number of bytes of a file in the data directory, from an offset on.
    #[must_use]
    pub fn run(&self, read: &mut ReadBytes<'_>) -> LoadOutcome {
        LoadOutcome { request: self.request.clone(), loaded: self.plan.run(read) }
    }
}

impl LoadOutcome {
    /// The data, or the reason why there is none.
    #[must_use]
    pub fn loaded(&self) -> &Loaded {
        &self.loaded
    }
}

impl<S: StateMachine> Replica<S> {
    /// Requests a snapshot, even if the policy does not require one yet. The replica takes it as soon as there is something
    /// new to cover, no snapshot is being written or restored, and no follower is receiving the current one.
    pub fn take_snapshot(&mut self) {
        self.snapshot_wanted = true;
        self.is_snapshot_put_off = false;
    }

    /// The state of this node's state machine is damaged, and its disk is whole: requests a snapshot of the leader, which replaces the
    /// state. See [`Raft::request_snapshot`](crate::Raft::request_snapshot).
    ///
    /// Until then, the node applies nothing and answers no query. Each request still ends: at the latest when its time is over.
    ///
    /// # Errors
    /// No other node can send one, or this node has stopped. The state stays in use.
    pub fn request_snapshot(&mut self, now: Instant) -> Result<(), Refused> {
        self.advance(now);
        self.raft.request_snapshot(now)?;
        self.forget_own_digests();
        self.is_damaged = true;
        Ok(())
    }

    /// Whether the state is damaged, and waits for the snapshot of [`request_snapshot`](Replica::request_snapshot).
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// What an operator should change, by what this node has met lately. Ask now and then.
    #[must_use]
    pub fn advice(&self) -> Option<Advice> {
        let too_long = self.too_long().map(|TooLong { bytes, .. }| Advice::StateTooLong { bytes });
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

    /// The next snapshot to take: one is due or requested, and nothing prevents it.
    pub(super) fn poll_snapshot(&mut self) -> Option<ActionOf<S>> {
        let grown = self.raft.applied_since_snapshot() >= self.config.snapshot_after_bytes
            || self.raft.term_count() > self.config.snapshot_after_terms;
        // A snapshot that covers less than the follower has applied is of no use to it.
        let is_requested = self.raft.requested_snapshot().is_some_and(|least| self.applied >= least);
        let is_futile =
            self.too_long().is_some_and(|refused| self.raft.applied_since_snapshot() < refused.again_at);
        let is_wanted = self.snapshot_wanted || ((grown || is_requested) && !is_futile);
        let is_new = self.applied > self.raft.snapshot_last().index;
        if !is_wanted
            || !is_new
            || self.snapshotting
            || self.is_snapshot_put_off
            || self.is_damaged
            || self.restoring.is_some()
            || self.raft.is_snapshot_pinned()
        {
            return None;
        }
        let last = self.raft.id_at(self.applied)?;
        let configuration =
            self.raft.configuration_at(self.applied).filter(|then| then.fits_snapshot())?.clone();
        self.snapshot_wanted = false;
        self.snapshotting = true;
        Some(ReplicaAction::TakeSnapshot(SnapshotJob {
            plan: self.journal.plan_snapshot(),
            last,
            configuration,
            sessions: self.sessions.clone(),
            image: self.state.freeze(),
            write: S::write,
        }))
    }

    /// The snapshot is complete and synced, its directory too.
    pub fn handle_snapshot_written(&mut self, now: Instant, written: &WrittenSnapshot) {
        self.snapshotting = false;
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        let bytes = written.meta().length;
        let again_at =
            self.raft.applied_since_snapshot().saturating_add(bytes.max(self.config.snapshot_after_bytes));
        self.refused = (bytes > self.config.raft.snapshot_bytes_max).then_some(TooLong { bytes, again_at });
        // Refused if a newer snapshot came from the leader meanwhile, or if a follower still needs the current one.
        if self.raft.offer_snapshot(now, written.meta().clone()).is_ok() {
            self.journal.handle_snapshot_written(written);
        } else {
            self.journal.handle_snapshot_refused(written);
        }
        self.notice_term();
    }

    /// The snapshot could not be written, and the disk is not the cause: the state machine's `write` gives different bytes
    /// for the same image. The node stops, because no member could check such a snapshot.
    pub fn handle_snapshot_failed(&mut self, now: Instant, what: &str) {
        self.advance(now);
        self.snapshotting = false;
        self.stop(StopReason::Snapshot { what: what.to_string() });
    }

    pub(super) fn start_restoring(&mut self, last: LogId) {
        let Some(plan) = self.journal.plan_restore() else {
            return self.stop(StopReason::Snapshot { what: format!("there is none of {last}") });
        };
        self.restoring = Some(last);
        let (sessions_max, session_bytes_max) = (self.config.sessions_max, self.config.session_bytes_max);
        let job = RestoreJob { plan, last, sessions_max, session_bytes_max };
        self.out.push_back(ReplicaAction::RestoreSnapshot(job));
    }

    /// Takes the state that a [`RestoreJob`] read, or its error. After an error the node stops, and a restart finds the damage.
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
        // A newer snapshot has replaced this one, and may have removed its file. The newer one has its own job, now or soon.
        if self.restoring != Some(last) || self.raft.snapshot_last() > last {
            return;
        }
        let restored = match result {
            Ok(restored) => restored,
            Err(error) => return self.stop(StopReason::Snapshot { what: error.what }),
        };
        self.digests.note_restored(last.index, self.is_damaged);
        (self.restoring, self.refused) = (None, None);
        self.is_damaged = false;
        self.state = restored.state;
        self.sessions = restored.sessions;
        self.applied = last.index;
        self.unseen_through = self.applied;
        for ticket in self.tickets.accepted_through(self.applied) {
            self.end(ticket, Outcome::Unknown);
        }
        self.forget_own_digests();
        if let Err(reason) = self.take_digest(last) {
            return self.stop(reason);
        }
        self.raft.handle_applied(self.applied);
        self.answer_queries();
    }

    /// Takes the result of a [`LoadJob`]. Damage stops the node; a restart repairs it with the help of its peers.
    pub fn handle_loaded(&mut self, now: Instant, outcome: LoadOutcome) {
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        self.raft.handle_loaded(now, outcome.request, outcome.loaded);
        self.notice_stop();
    }
}
