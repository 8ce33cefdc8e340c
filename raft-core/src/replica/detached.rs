//! A replica whose state machine runs elsewhere. It hands out one work at a time, and never waits for it.
//!
//! ```text
//! core ── entries ──> backlog ── poll_work ──> Applier::run ── handle_worked ──> replies, digests, snapshots
//! ```
//!
//! With one batch at a time, the replica knows the index of the state whenever it decides about a snapshot or a query. The entries that
//! arrive meanwhile form the next batch.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::applier::{Applied, Applier, Glance};
use super::sessions::Sessions;
use super::start::Template;
use super::store::{Misfit, StoreError, Stored};
use super::types::check_stored;
use super::work::{Done, Few, Task, Work, Worked};
use super::{Outcome, Replica, ReplicaConfig, RestoreJob, StateMachine, StopReason, Ticket};
use crate::entry::Entry;
use crate::error::RestoreError;
use crate::invariant::check;
use crate::journal::Journal;
use crate::short_queue::ShortQueue;
use crate::types::{Index, Instant, LogId, Span};
use crate::write::Restored;

/// The most entries in one work, and the most queries.
const WORK_MAX: usize = 1_024;
/// A leader that is behind its followers gives entries so many times the time of its queries. Else it would have to hand over, and the
/// queries would follow.
const ENTRIES_SHARE: u64 = 15;

/// Why a detached replica does not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DetachError {
    /// An error that [`Replica::new`] can return too.
    #[error(transparent)]
    Restore(RestoreError),
    /// The state on disk does not match the log, and can't be repaired.
    #[error(transparent)]
    Misfit(Misfit),
}

/// What waits for the applier.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Backlog {
    /// Handed out by the core, and not applied: at most `apply_bytes_max`.
    entries: ShortQueue<Entry, 1>,
    pub(super) bytes: u64,
    /// Bytes of the entries that were applied since the last sync.
    unsynced: u64,
    /// It follows the entries. There is no image of a replica meanwhile.
    #[serde(skip)]
    pub(super) restore: Option<Box<RestoreJob>>,
    /// The applier has a work.
    pub(super) is_out: bool,
    /// None while the applier has nothing to catch up on.
    busy: Option<Busy>,
    /// How many queries the last work had.
    asked: usize,
    /// The entries of the last work left too little time for its queries.
    is_turn_of_queries: bool,
    /// See [`ENTRIES_SHARE`].
    queries_again: Instant,
    /// The first commit index that a leader has told this process.
    pub(super) first_commit: Option<Index>,
}

/// A time in which the applier has had no rest.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Busy {
    since: Instant,
    /// How many entries it has applied since then.
    entries: u64,
    /// When it got its last work.
    work_began: Instant,
}

impl Backlog {
    /// The applier has something to catch up on from now on, unless it had before.
    pub(super) fn note_busy(&mut self, now: Instant) -> &mut Busy {
        self.busy.get_or_insert(Busy { since: now, entries: 0, work_began: now })
    }

    pub(super) fn push<'a>(&mut self, entries: impl Iterator<Item = &'a Entry>) {
        self.entries.extend(entries.inspect(|entry| self.bytes += entry.size()).cloned());
    }

    #[cfg(feature = "groups")]
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    #[cfg(feature = "groups")]
    #[inline]
    pub(super) fn is_busy(&self) -> bool {
        self.busy.is_some()
    }

    #[cfg(feature = "groups")]
    pub(super) fn shrink_to_fit(&mut self) {
        self.entries.shrink_to_fit();
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<Entry> {
        let entry = self.entries.pop_front()?;
        (self.bytes, self.unsynced) = (self.bytes - entry.size(), self.unsynced.saturating_add(entry.size()));
        Some(entry)
    }

    /// For a state that is applied through an index. Returns the index that it reaches with these entries.
    pub(super) fn check_invariants(&self, applied: Index, is_damaged: bool) -> Result<Index, &'static str> {
        check(
            self.entries.iter().map(Entry::size).sum::<u64>() == self.bytes,
            "the bytes of the backlog are those of its entries",
        )?;
        let follows = self.entries.iter().zip(applied.0 + 1..).all(|(entry, index)| entry.index.0 == index);
        check(follows || is_damaged, "the backlog follows the state without a gap")?;
        Ok(self.entries.back().map_or(applied, |entry| entry.index))
    }
}

/// Compares a store with the log. Returns the last entry of its state, and its sessions.
pub(super) type TakeStore<'a> = dyn FnMut(&Stored) -> Result<(LogId, Sessions), Misfit> + 'a;

impl<S: StateMachine> Applier<S> {
    /// Opens the store, if the state has one.
    pub(super) fn open(&mut self, take: &mut TakeStore<'_>) -> Result<Glance, Misfit> {
        if let Some(store) = self.state.store() {
            let (last, sessions) = take(&store.open().map_err(Misfit::Failed)?)?;
            check_stored::<S>(&sessions).map_err(Misfit::Types)?;
            self.adopt(last, sessions);
        }
        Ok(self.whole_glance())
    }
}

impl<S: StateMachine> Replica<S> {
    /// Starts a member like [`new`](Replica::new), but returns the state machine in a separate applier.
    ///
    /// The replica never calls the state machine, so a slow state machine does not delay heartbeats, votes or appends.
    /// A state [on disk](super::store) requires a detached replica, and this function opens its store.
    ///
    /// The host may keep the applier on any thread. After polling all actions, the host passes the work from
    /// [`poll_work`](Replica::poll_work) to [`Applier::run`], and passes the result to
    /// [`handle_worked`](Replica::handle_worked). A detached replica returns no `RestoreSnapshot` action. Call `state`,
    /// `state_mut` and `sessions` on the applier instead of the replica.
    ///
    /// At most `apply_bytes_max` of entries wait in memory for the applier, and later entries are read back from the disk. When the
    /// [backlog](Replica::apply_wait) is too long, new commands are refused. At a leader, a committed command within
    /// `apply_bytes_max` waits for its response however long that takes; other commands, and queries, end at their timeouts.
    ///
    /// A slow follower refuses its own clients and does not slow the leader, but its log grows until it has caught up. A slow leader
    /// hands the leadership over.
    ///
    /// # Example
    /// ```
    /// use std::sync::mpsc::{self, Receiver, Sender};
    /// use std::time::{Duration, Instant};
    /// use raft_core::journal::Directory;
    /// use raft_core::replica::{Applier, Replica, StateMachine, Work, Worked};
    ///
    /// /// The thread of the state machine.
    /// fn serve<S: StateMachine>(mut applier: Applier<S>, files: impl Directory, works: Receiver<Work<S>>, done: Sender<Worked<S>>) {
    ///     for work in works {
    ///         let began = Instant::now();
    ///         let mut read = |file: &str, offset, bytes| files.read(file, offset, bytes);
    ///         let worked = applier.run(work, &mut read, &mut || began.elapsed() > Duration::from_millis(10));
    ///         let _ = done.send(worked); // A real host wakes its event loop, too.
    ///     }
    /// }
    ///
    /// /// A round of the event loop, after its messages and ticks.
    /// fn round<S: StateMachine>(replica: &mut Replica<S>, now: raft_core::Instant, works: &Sender<Work<S>>, done: &Receiver<Worked<S>>) {
    ///     match done.try_recv() {
    ///         Ok(worked) => replica.handle_worked(now, worked),
    ///         Err(mpsc::TryRecvError::Empty) => {}
    ///         Err(error) => replica.handle_applier_failed(now, raft_core::replica::store::StoreError::new(error)),
    ///     }
    ///     while let Some(action) = replica.poll_action() {
    ///         // Send, write and reply, as for any replica.
    ///     }
    ///     if let Some(work) = replica.poll_work() {
    ///         let _ = works.send(work); // If the thread has died, the next round finds that.
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// [`DetachError`].
    pub fn detached(
        config: ReplicaConfig,
        journal: Journal,
        disk: Restored,
        state: S,
        now: Instant,
        seed: u64,
    ) -> Result<(Replica<S>, Applier<S>), DetachError> {
        Replica::detached_from(&Template::new::<S>(config), journal, disk, state, now, seed)
    }

    /// The same with a template for `S`.
    #[doc(hidden)]
    pub fn detached_from(
        template: &Template,
        journal: Journal,
        disk: Restored,
        mut state: S,
        now: Instant,
        seed: u64,
    ) -> Result<(Replica<S>, Applier<S>), DetachError> {
        let checks = template.checks_for(&mut state);
        let mut replica = Replica::without_applier(template, journal, disk, checks, now, seed)
            .map_err(DetachError::Restore)?;
        let mut applier = Applier::empty(state, replica.owner(), replica.program());
        replica.detach(|take| applier.open(take))?;
        Ok((replica, applier))
    }

    /// Leaves the applier to the host. `open` calls [`Applier::open`].
    pub(super) fn detach(
        &mut self,
        open: impl FnOnce(&mut TakeStore<'_>) -> Result<Glance, Misfit>,
    ) -> Result<(), DetachError> {
        self.backlog = Some(Backlog::default());
        self.note_lag();
        let glance = open(&mut |stored| self.take_store(stored));
        self.glance = glance.map_err(DetachError::Misfit)?;
        Ok(())
    }

    /// Returns the next work for the applier, or `None` if there is none or the previous work is unfinished. Call this
    /// each time after polling all actions. The call produces no new actions.
    #[must_use]
    pub fn poll_work(&mut self) -> Option<Work<S>> {
        if self.stopped.is_some() || self.backlog.as_ref()?.is_out {
            return None;
        }
        // A call that finds no work is in no recording, so it must change nothing.
        let task = self.next_task()?;
        let (backlog, now) = (self.backlog.as_mut()?, self.now);
        backlog.is_out = true;
        backlog.note_busy(now).work_began = now;
        backlog.asked = if let Task::Apply { queries, .. } = &task { queries.len() } else { 0 };
        Some(Work { task, rules: self.rules(), look: None })
    }

    fn next_task(&mut self) -> Option<Task<S::Query>> {
        if self.is_stability_due() {
            return Some(Task::CheckStability);
        }
        if let Some(is_elsewhere) = self.begin_planned_digest() {
            return Some(Task::Digest { build: self.build_of_output(), is_elsewhere });
        }
        let due = self.take_due_snapshot();
        let blocked = self.blocked_from();
        // A digest at the applied index could not begin above, because a snapshot has replaced that entry.
        let pause_at = self.planned_digest().filter(|at| *at > self.applied);
        let may_answer = !self.is_damaged && !self.is_joining();
        let backlog = self.backlog.as_mut()?;
        // While a copy keeps checkpoints away, what a store has not synced would grow, and with it the next sync and a restart.
        let is_sync_due = self.raft.uses_checkpoints()
            && !self.is_damaged
            && backlog.unsynced >= self.config.snapshot_after_bytes;
        if due.is_some() || is_sync_due {
            backlog.unsynced = 0;
            return Some(due.map_or(Task::Sync, |due| Task::Freeze(Box::new(due))));
        }
        let young = self.now.plus(Span(self.config.raft.read_timeout.0 / 2));
        let is_put_off = || self.now < backlog.queries_again && self.raft.is_outrun();
        if backlog.is_turn_of_queries && may_answer && !is_put_off() {
            let queries = self.tickets.copy_ready(self.applied, blocked, young, WORK_MAX);
            if !queries.is_empty() {
                return Some(Task::Apply { entries: Few::new(), queries });
            }
        }
        let count = pause_at.map_or(WORK_MAX, |at| (at.0 - self.applied.0).min(WORK_MAX as u64) as usize);
        let entries: Few<Entry> =
            (0..count.min(backlog.entries.len())).map(|at| backlog.entries[at].clone()).collect();
        if entries.is_empty()
            && let Some(job) = backlog.restore.take()
        {
            return Some(Task::Restore(job));
        }
        let reaches = entries.back().map_or(self.applied, |entry| entry.index);
        let queries =
            if may_answer { self.tickets.copy_ready(reaches, blocked, young, WORK_MAX) } else { Vec::new() };
        (!entries.is_empty() || !queries.is_empty()).then_some(Task::Apply { entries, queries })
    }

    /// Reports the result of the work that `poll_work` last returned.
    ///
    /// # Panics
    /// If no work is outstanding.
    pub fn handle_worked(&mut self, now: Instant, worked: Worked<S>) {
        let backlog = self.backlog.as_mut().filter(|backlog| backlog.is_out);
        backlog.expect("each work has one result").is_out = false;
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        self.note_glance(worked.glance);
        let taken = match worked.done {
            Done::Applied { entries, answers, excess, .. } => {
                self.take_applied(entries, answers).map(|()| self.note_excess(excess))
            }
            Done::Frozen(due, content) => {
                self.take_frozen(*due, content.map(|content| *content));
                Ok(())
            }
            Done::Restored(last, result) => {
                self.note_rest();
                self.take_installed(last, result)
            }
            Done::Digest(measured) => self.take_measured(measured),
            Done::Stability(is_stable) => {
                self.take_stability(is_stable);
                Ok(())
            }
            Done::Hashing(_) | Done::Nothing => Ok(()),
        };
        match taken.err().or(worked.failure) {
            Some(reason) => self.stop(reason),
            None => self.drop_backlog_if_damaged(),
        }
        if self.applied >= self.raft.applicable() {
            self.note_rest();
        }
        self.review_unready();
    }

    /// Reports that the applier has panicked, or that its store has failed outside of `Applier::run`. The node stops.
    pub fn handle_applier_failed(&mut self, now: Instant, error: StoreError) {
        self.advance(now);
        self.stop(error.into());
    }

    fn take_applied(
        &mut self,
        mut entries: Few<Applied<S::Response, S::Answer>>,
        answers: Vec<(Ticket, S::Answer)>,
    ) -> Result<(), StopReason> {
        self.note_pace(entries.len() as u64);
        let has_entries = !entries.is_empty();
        if let Some(backlog) = &mut self.backlog {
            backlog.is_turn_of_queries = has_entries && answers.len() < backlog.asked;
            if let Some(busy) = backlog.busy.filter(|_| !has_entries) {
                let pause = self.now.since(busy.work_began).0.saturating_mul(ENTRIES_SHARE);
                backlog.queries_again = self.now.plus(Span(pause));
            }
        }
        while let Some(mut applied) = entries.pop_front() {
            let next = self.backlog.as_mut().and_then(Backlog::pop);
            let entry = next.filter(|next| next.id() == applied.id).expect("the result is of the last work");
            if self.is_damaged {
                applied.digest = None;
                applied.outcome.iter_mut().for_each(|(_, outcome)| *outcome = Outcome::Unknown);
            }
            self.note_applied(&entry, applied)?;
        }
        // A snapshot that replaces a damaged state may end at this very index. The core must not take it for restored.
        if has_entries {
            self.raft.handle_applied(self.applied);
        }
        for (ticket, answer) in answers {
            // Its time may be over.
            if let Some(basis) = self.tickets.basis_of(ticket).filter(|_| !self.is_damaged) {
                self.end(ticket, Outcome::Answer(answer, basis));
            }
        }
        Ok(())
    }

    /// A damaged state applies nothing. The snapshot that replaces it covers the entries that wait.
    pub(super) fn drop_backlog_if_damaged(&mut self) {
        if !self.is_damaged || self.backlog.as_ref().is_none_or(|backlog| backlog.is_out) {
            return;
        }
        self.note_rest();
        while let Some(entry) = self.backlog.as_mut().and_then(Backlog::pop) {
            self.end_logged(entry.id(), Outcome::Unknown);
            self.raft.handle_applied(entry.index);
        }
    }

    /// The longest wait for the state machine that a new command is expected to have.
    pub(super) fn wait_max(&self) -> Span {
        Span(self.config.raft.proposal_timeout.0 / 2)
    }

    /// The applier has caught up, or the past tells nothing of its pace.
    pub(super) fn note_rest(&mut self) {
        self.backlog.iter_mut().for_each(|backlog| backlog.busy = None);
        self.note_lag();
    }

    /// Counts applied entries. The older half of a long busy time is forgotten, so the pace is that of the last seconds.
    fn note_pace(&mut self, entries: u64) {
        let (now, most) = (self.now, self.wait_max());
        let Some(busy) = self.backlog.as_mut().and_then(|backlog| backlog.busy.as_mut()) else { return };
        busy.entries += entries;
        let took = now.since(busy.since);
        if took > most && busy.entries > 1 {
            (busy.since, busy.entries) = (busy.since.plus(Span(took.0 / 2)), busy.entries / 2);
        }
    }

    /// Estimates how long a new command would wait for the state machine, at its current speed.
    ///
    /// The estimate is at least the time that the current work has taken so far. It is zero until the state machine has
    /// been continuously busy for an eighth of `proposal_timeout`, so that a short stall causes no refusals.
    ///
    /// Commands are refused with [`Limit::Proposals`](crate::Limit::Proposals) while the estimate is above half of
    /// `proposal_timeout`. While a query is waiting for the state machine, they are also refused above two thirds of
    /// `read_timeout`.
    #[must_use]
    pub fn apply_wait(&self) -> Span {
        self.wait_after(Span(self.wait_max().0 / 4))
    }

    /// The same, but zero only until the state machine has had no rest for so long.
    fn wait_after(&self, least: Span) -> Span {
        let Some(Backlog { busy: Some(busy), .. }) = &self.backlog else { return Span(0) };
        let took = self.now.since(busy.since).0;
        if took < least.0 {
            return Span(0);
        }
        let waiting = self.raft.last_index().0.saturating_sub(self.applied.0);
        let by_pace = took.saturating_mul(waiting).checked_div(busy.entries).unwrap_or(took);
        Span(by_pace).max(self.now.since(busy.work_began))
    }

    /// Tells the core how far behind the state machine is.
    pub(super) fn note_lag(&mut self) {
        self.note_readiness();
        let Some(backlog) = &self.backlog else { return };
        let busy = backlog.busy.map_or(Span(0), |busy| self.now.since(busy.since));
        self.raft.note_lag(self.wait_after(Span(self.wait_max().0 / 16)), busy);
    }

    /// Call it after each event that may make a new member ready, because its leader waits for that news.
    #[inline]
    pub(super) fn review_unready(&mut self) {
        if self.raft.is_unready() {
            self.note_readiness();
        }
    }

    fn note_readiness(&mut self) {
        let raft = &self.raft;
        let is_new = self.backlog.as_mut().is_some_and(|backlog| {
            backlog.first_commit =
                backlog.first_commit.or(Some(raft.leader_commit()).filter(|it| *it > Index(0)));
            backlog.first_commit.is_none_or(|first| self.applied < first)
                && !raft.configuration().is_voter(raft.identity().member)
        });
        let may_lack_data = self.may_lack_data();
        self.raft.set_unready(is_new || may_lack_data);
    }
}
