//! A complete cluster member: the consensus core with a state machine, client sessions, forwarding and snapshots.
//!
//! To write a state machine, implement [`PlainMachine`], [`StateMachine`] or [`store::DiskMachine`]. To run it with
//! your own I/O, use [`Replica`].

mod action;
mod admission;
mod applier;
mod apply;
mod backup;
mod begin_with;
mod bootstrap;
mod clients;
pub mod command;
mod config;
mod detached;
mod digests;
#[cfg(feature = "groups")]
pub(crate) mod drain;
#[doc(hidden)]
pub mod erased;
mod expiry;
mod fingerprint;
mod format;
mod forward;
mod invariants;
mod lost;
mod membership;
mod plain;
pub mod recording;
mod replay;
mod request;
mod room;
mod scrub;
pub mod sessions;
mod settling;
#[cfg(feature = "groups")]
mod shared;
#[cfg(feature = "groups")]
pub(crate) mod shared_bootstrap;
mod snapshots;
mod start;
mod state_machine;
mod stop;
pub mod store;
mod stored_state;
mod tickets;
mod time;
mod types;
mod work;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

pub use self::action::{ActionOf, ReplicaAction};
pub use self::applier::Applier;
pub use self::backup::{Backup, restore};
pub use self::begin_with::begin_with;
pub use self::bootstrap::{BootstrapError, ForcedBootstrap, index_after_loss};
pub use self::config::ReplicaConfig;
pub use self::detached::DetachError;
#[doc(hidden)]
pub use self::digests::{Comparison, HashJob, Measured};
pub use self::format::{Format, Versioned};
pub use self::plain::{Plain, PlainMachine};
pub use self::replay::{ReplayError, Replayed, replay_directory};
pub use self::request::{Outcome, OutcomeOf, SessionId, SessionRequest, Ticket};
pub use self::room::DiskUse;
pub use self::scrub::Scrubber;
pub use self::snapshots::{LoadJob, LoadOutcome, RestoreJob, RestoredState, SnapshotJob};
#[doc(hidden)]
pub use self::start::Template;
pub use self::state_machine::StateMachine;
pub use self::stored_state::read_state;
pub use self::time::{Now, Time};
pub use self::work::{Work, Worked};
pub use crate::stop::StopReason;

use self::admission::Admission;
use self::applier::Glance;
use self::clients::CommandChecks;
use self::detached::Backlog;
use self::digests::Digests;
use self::expiry::Expiry;
use self::forward::dedup::ForwardDedup;
use self::sessions::Sessions;
use self::settling::Unsettled;
use self::snapshots::Form;
use self::store::Misfit;
use self::tickets::Tickets;
use self::time::Stamps;
use self::types::Program;
use crate::action::{Action, Status};
use crate::error::Violation;
use crate::journal::Journal;
use crate::message::{Envelope, Message, RequestVote};
use crate::raft::Raft;
use crate::types::{Index, Instant, LogId, Member, Term};

/// A complete cluster member without I/O: the consensus core, the log, client sessions and your state machine.
///
/// The *host* is the code that does the I/O for a replica. It uses three kinds of methods:
///
/// - The `handle_*` methods report an event, such as a message or a finished disk batch. [`tick`](Self::tick) reports
///   the time.
/// - [`propose`](Self::propose), [`query`](Self::query), [`open_session`](Self::open_session) and
///   [`close_session`](Self::close_session) take a client's request. Each returns a [`Ticket`], which ends in exactly
///   one [`Reply`](ReplicaAction::Reply), even if the request is refused.
/// - [`poll_action`](Self::poll_action) returns the next action to perform. After each event, poll until it returns
///   `None`.
///
/// A command without a session is applied each time that it is committed, so a retry after
/// [`Unknown`](Outcome::Unknown) may apply it twice. A [`SessionRequest`] prevents that. So does a
/// [`query`](Self::query) at the same replica before the retry, because it settles the first attempt.
///
/// # Example
///
/// ```
/// use raft_core::journal::{Files, JournalConfig, OnDamage, Recovery, initialise, perform};
/// use raft_core::replica::{Outcome, Plain, Replica, ReplicaAction, ReplicaConfig, SessionRequest};
/// use raft_core::{ClusterId, Configuration, Epoch, Identity, Incarnation, Instant, Member, NodeId};
/// # use raft_core::replica::PlainMachine;
/// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl PlainMachine for Counter {
/// #     type Command = u64;
/// #     type Response = u64;
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn apply(&mut self, add: u64) -> u64 {
/// #         self.0 += add;
/// #         self.0
/// #     }
/// #     fn query(&self, (): ()) -> u64 {
/// #         self.0
/// #     }
/// # }
///
/// // Create a data directory, here in memory, for a cluster of one member.
/// let member = Member { id: NodeId(1), incarnation: Incarnation(42) };
/// let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member };
/// let mut files = Files::new();
/// perform(&mut files, &initialise(identity, &Configuration::of_voters([member])));
///
/// // Open the directory at every start. `Counter` is the state machine of the crate's front page.
/// let recovery = Recovery::start(JournalConfig::default(), &files, OnDamage::Refuse)?;
/// perform(&mut files, recovery.ops());
/// let (journal, disk) = recovery.finish();
/// let (mut now, seed) = (Instant(0), 7);
/// let state = Plain(Counter::default());
/// let mut replica = Replica::new(ReplicaConfig::default(), journal, disk, state, now, seed)?;
///
/// // Performs all actions, and returns the last reply.
/// let mut drain = |replica: &mut Replica<Plain<Counter>>, now| {
///     let mut reply = None;
///     while let Some(action) = replica.poll_action() {
///         match action {
///             ReplicaAction::Disk(batch) => {
///                 perform(&mut files, &batch.ops);
///                 replica.handle_batch_done(now);
///             }
///             ReplicaAction::Reply(_, outcome) => reply = Some(outcome),
///             _ => {} // See `examples/replica.rs` for messages and snapshots.
///         }
///     }
///     reply
/// };
/// while replica.status().leader.is_none() {
///     now = Instant(now.0 + 10_000);
///     replica.tick(now);
///     drain(&mut replica, now);
/// }
///
/// // A command in a session is applied once, although it is proposed twice.
/// let _ticket = replica.open_session(now);
/// let Some(Outcome::Opened(session)) = drain(&mut replica, now) else { panic!("no session") };
/// let request = SessionRequest { session, sequence: 1, unanswered: 1 };
/// for _ in 0..2 {
///     let _ticket = replica.propose(now, Some(request), 5);
///     assert_eq!(drain(&mut replica, now), Some(Outcome::Done(5)));
/// }
/// # Ok::<(), raft_core::RestoreError>(())
/// ```
///
/// # What a host must handle
///
/// - **A write, a sync or a removal fails.** Call [`handle_disk_failed`](Self::handle_disk_failed), poll the last
///   replies and end the process. A second sync would prove nothing. If a read fails, return the error to the job.
/// - **An incoming snapshot does not fit on the disk.** Call [`handle_no_room`](Self::handle_no_room) and continue.
/// - **The replica's own snapshot does not fit.** Remove its file, call
///   [`handle_snapshot_put_off`](Self::handle_snapshot_put_off) and continue. Call
///   [`take_snapshot`](Self::take_snapshot) when there may be space again.
/// - **Free space is below your reserve plus the next snapshot** (see [`disk_use`](Self::disk_use)). Call
///   [`handle_disk_low`](Self::handle_disk_low). The replica then refuses proposals with
///   [`Limit::DiskReserve`](crate::Limit::DiskReserve), unless they close a session or
///   [free space](StateMachine::frees_room), and a leader hands over to a voter that has space. Call
///   [`wake`](Self::wake) too, in case the cluster is idle.
/// - **The state is damaged in memory.** Call [`request_snapshot`](Self::request_snapshot) to replace it with the
///   leader's state. A damaged leader that finds no successor stops, and must be restarted. A host of [`Raft`] takes a
///   snapshot when `Raft::requested_snapshot` asks for it.
/// - **The replica is idle, or about to shut down.** Call [`seal`](Self::seal) and poll.
/// - **The [`Scrubber`] is due.** Run its job, and pass a damaged file to [`repair`](Self::repair).
/// - **The replica has stopped itself.** [`stopped`](Self::stopped) gives the reason.
/// - **Periodically,** show [`advice`](Self::advice) to the operator. It names a setting that does not suit the
///   deployment, and that should be raised on all members.
///
/// A message that Raft forbids is reported as a [`Violation`] and changes nothing. [`Violation::severity`] separates
/// proof that safety is broken from messages that are merely strange.
///
/// # Other operations
///
/// | To | Use |
/// |---|---|
/// | change the members | [`change_membership`](Self::change_membership) at the leader |
/// | move the leadership | [`transfer_leadership`](Self::transfer_leadership), [`step_down`](Self::step_down) |
/// | back up and restore | [`backup`](Self::backup), [`restore`]; [`read_state`] for a stopped member |
/// | recover from a lost quorum, which can lose writes | [`ForcedBootstrap`] |
/// | change settings at run time | [`reconfigure`](Self::reconfigure) |
/// | finish a rolling upgrade | [`change_feature_level`](Self::change_feature_level) |
/// | record a run for replay | [`recording::Recorder`] |
/// | find out why there is no progress | [`Raft::diagnose`], through [`raft`](Self::raft) |
///
/// Architecture Invariant: the applied commands and the session table depend on the log and the two session limits alone.
/// They never depend on time, on the network or on the leader.
#[derive(Clone, Debug)]
#[repr(C)] // A visit of a group prefetches only the first fields.
pub struct Replica<S: StateMachine> {
    config: Arc<ReplicaConfig>,
    stopped: Option<Box<StopReason>>,
    unsettled: Option<Box<Unsettled>>,
    /// The state and the session table contain all entries through this index.
    applied: Index,
    /// The host's last reading of its clock.
    reading: Instant,
    /// The time of this boot, as the core counts it. It never goes back.
    now: Instant,
    /// The term in which the open forwards were made.
    term: Term,
    /// The first term that this boot led. What this member took as the leader of an earlier one, it does not know.
    first_led: Option<Term>,
    /// The last term in which this leader logged the shapes of its commands, or found them in the log.
    shapes_logged_in: Option<Term>,
    /// The host said that the state is damaged. A snapshot of the leader replaces it. Until then, it answers no query.
    is_damaged: bool,
    /// Actions that are ready to be polled. One event adds a limited number of them; a host that polls keeps the queue empty.
    out: VecDeque<ReplicaAction<S::Response, S::Answer, S::Image>>,
    glance: Glance,
    stamps: Stamps,
    expiry: Expiry,
    /// None unless the replica is detached.
    backlog: Option<Backlog>,
    digests: Digests,
    raft: Raft,
    admission: Admission,
    tickets: Tickets<S::Query>,
    journal: Journal,

    // The replication of commands uses none of the following.
    /// None while the host has it.
    applier: Option<Box<Applier<S>>>,
    checks: CommandChecks,
    dedup: ForwardDedup,
    misfit: Option<Box<Misfit>>,
    /// A snapshot replaced the entries through this index, so their proposers are not known here.
    unseen_through: Index,
    /// The snapshot that the host reads into a new state. No entry is applied meanwhile.
    restoring: Option<LogId>,
    /// A snapshot is being written.
    snapshotting: Option<Form>,
    /// The host requested a snapshot.
    snapshot_wanted: bool,
    /// The disk had no room for such a snapshot, and the host has not requested another one since.
    put_off: Option<Form>,
    /// The last snapshot was too long.
    refused: Option<snapshots::TooLong>,
}

impl<S: StateMachine> Replica<S> {
    /// Handles a message from the network.
    ///
    /// # Errors
    /// A peer broke a rule of Raft, or the message is impossible. The message is dropped.
    pub fn handle_message(&mut self, now: Instant, mut envelope: Envelope) -> Result<(), Violation> {
        self.step(now, &mut envelope)
    }

    /// Handles a message, and may move the entries of an append out of it.
    #[doc(hidden)]
    #[allow(clippy::wildcard_enum_match_arm, reason = "all others are for the core")]
    #[inline]
    pub fn step(&mut self, now: Instant, envelope: &mut Envelope) -> Result<(), Violation> {
        if self.stopped.is_some() {
            return Ok(());
        }
        self.advance(now);
        let is_handover = matches!(
            envelope.message,
            Message::TimeoutNow(_) | Message::RequestVote(RequestVote { transfer: true, .. })
        );
        let result = match envelope.message {
            Message::Forward(_)
            | Message::ForwardAnswer(_)
            | Message::StateDigest(_)
            | Message::DigestRequest(_) => self.handle_own_message(envelope),
            Message::ReadIndex(_) if self.raft.is_leader() => {
                self.raft.admit(envelope).and_then(|admitted| {
                    let is_ignored = !admitted || self.is_read_early(envelope);
                    if is_ignored { Ok(()) } else { self.raft.step(now, envelope) }
                })
            }
            _ => self.raft.step(now, envelope),
        };
        self.review_unready();
        self.notice_term_after(is_handover);
        self.notice_stop();
        result
    }

    /// Handles a message that the core does not know.
    #[allow(clippy::wildcard_enum_match_arm, reason = "a node that has just started takes no request")]
    #[inline(never)]
    fn handle_own_message(&mut self, envelope: &Envelope) -> Result<(), Violation> {
        if !self.raft.admit(envelope)? {
            return Ok(());
        }
        let takes_requests = !self.raft.is_silent();
        match &envelope.message {
            Message::Forward(forward) if takes_requests => self.handle_forward(envelope, forward),
            Message::ForwardAnswer(answer) => self.handle_forward_answer(envelope.from, answer),
            Message::StateDigest(digest) => return self.handle_digest(envelope, *digest),
            Message::DigestRequest(request) if takes_requests => {
                self.handle_digest_request(envelope.from, *request)
            }
            _ => {}
        }
        Ok(())
    }

    /// Reports a result of [`Links::poll_room`](crate::wire::Links::poll_room).
    pub fn handle_link(&mut self, now: Instant, peer: Member, room: Option<u64>) {
        self.advance(now);
        self.raft.handle_link(now, peer, room);
    }

    /// Advances the time. May be called at any moment, any number of times.
    pub fn tick(&mut self, now: Instant) {
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        self.raft.tick(now);
        self.notice_term();
        self.notice_stop();
        for ticket in self.tickets.due(self.now) {
            self.handle_timer(ticket, self.now);
        }
        if self.stopped.is_none() {
            self.tick_wake(now);
            self.tick_round();
        }
    }

    /// The moment at which the next tick is needed, if any.
    #[must_use]
    pub fn next_tick(&self) -> Option<Instant> {
        if self.stopped.is_some() {
            return None;
        }
        let own = [
            self.tickets.next_timer(),
            self.next_wake(),
            self.held_deadline(),
            self.barrier_due_at(),
            self.next_round(),
        ];
        let own = own.into_iter().flatten().min();
        let own = own.map(|timer| self.reading.plus(timer.since(self.now)));
        self.raft.next_tick().into_iter().chain(own).min()
    }

    /// Reports that all operations of the current disk batch are done and synced.
    pub fn handle_batch_done(&mut self, now: Instant) {
        if self.stopped.is_some() {
            let _ = self.journal.handle_batch_done(); // It may be recording the stop.
            return;
        }
        self.advance(now);
        if let Some(durable) = self.journal.handle_batch_done() {
            self.raft.handle_durable(now, durable);
        }
        self.notice_term();
        self.notice_stop();
    }

    /// Reports that the operations of a [`ReceiveJob`](crate::journal::ReceiveJob) are done.
    pub fn handle_receive_done(&mut self, now: Instant) {
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        if let Some(received) = self.journal.handle_receive_done() {
            self.raft.handle_received(now, received);
        }
        self.notice_term();
        self.notice_stop();
    }

    /// Reports that the disk ran out of space during a [`ReceiveJob`](crate::journal::ReceiveJob), after `performed` of
    /// its operations. The node tells the leader and keeps running. For any other disk failure, call
    /// [`Replica::handle_disk_failed`].
    pub fn handle_no_room(&mut self, now: Instant, performed: usize) {
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        if let Some(transfer) = self.journal.handle_no_room(performed) {
            self.raft.handle_no_room(now, transfer);
        }
        self.notice_term();
    }

    /// Reports that a disk operation has failed. From now on, the node sends and writes nothing. Keep polling to get
    /// the replies to its open requests.
    pub fn handle_disk_failed(&mut self, now: Instant) {
        self.advance(now);
        self.stop(StopReason::DiskFailed);
        self.journal.handle_failure(); // It may have been recording an earlier stop.
    }

    /// Reports whether the disk's free space is below the host's reserve.
    ///
    /// While space is low, this node refuses proposals, including those that it would forward. Commands that
    /// [free space](StateMachine::frees_room) are still accepted. See [`Raft::handle_disk_low`].
    pub fn handle_disk_low(&mut self, is_low: bool) {
        self.raft.handle_disk_low(is_low);
    }

    /// Requests a durable record that the last batch was synced, unless another write follows. Call this when the node
    /// is idle and before a shutdown, and then poll. See [`Journal::seal`].
    pub fn seal(&mut self) {
        self.journal.seal();
    }

    /// Whether no write is queued or under way.
    #[must_use]
    pub fn is_disk_idle(&self) -> bool {
        self.journal.is_idle() && !self.journal.is_recording_stop()
    }

    /// Returns the next action for the host, which may perform it immediately.
    #[must_use]
    pub fn poll_action(&mut self) -> Option<ActionOf<S>> {
        loop {
            if let Some(action) = self.out.pop_front() {
                return Some(action);
            }
            if self.stopped.is_some() {
                return self.journal.poll_batch().map(ReplicaAction::Disk);
            }
            if self.admission.needs_poll() && self.poll_admission() {
                continue;
            }
            if self.barrier_due_at().is_some_and(|due| due <= self.now) {
                self.propose_barrier();
            }
            if self.tickets.has_sends()
                && !self.is_joining()
                && let Some(envelope) = self.poll_forward()
            {
                return Some(ReplicaAction::Send(envelope));
            }
            if let Some(action) = self.raft.poll_action() {
                // A message need not be copied through the queue.
                if let Action::Send(envelope) = action {
                    return Some(ReplicaAction::Send(envelope));
                }
                self.perform(action);
                continue;
            }
            if self.log_missing_shapes()
                || self.check_stability()
                || self.judge_by_new_members()
                || (self.expiry.is_due() && self.close_excess())
            {
                continue;
            }
            // The core is emptied first, so that all pending writes share the next batch.
            if let Some(batch) = self.journal.poll_batch() {
                return Some(ReplicaAction::Disk(batch));
            }
            self.journal.remove_unused_snapshots(&self.raft);
            if let Some(job) = self.journal.poll_receive() {
                if !job.ops.is_empty() {
                    return Some(ReplicaAction::Receive(job));
                }
                // The journal keeps a piece of less than a block until the next piece comes.
                self.handle_receive_done(self.reading);
                continue;
            }
            return self.poll_snapshot();
        }
    }

    /// The core's status.
    #[must_use]
    pub fn status(&self) -> Status {
        self.raft.status()
    }

    /// The core.
    #[must_use]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The state as applied so far, for stale reads.
    ///
    /// # Panics
    /// This method, `state_mut` and `sessions` panic if the replica is [detached](Replica::detached).
    #[must_use]
    pub fn state(&self) -> &S {
        &self.applier().state
    }

    /// The state, for methods that need `&mut`. Changing the replicated state other than through a log entry breaks all
    /// guarantees.
    #[must_use]
    pub fn state_mut(&mut self) -> &mut S {
        &mut self.applier_mut().state
    }

    /// The session table, as applied so far.
    #[must_use]
    pub fn sessions(&self) -> &Sessions {
        &self.applier().sessions
    }

    /// The state and the sessions are applied through this index.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Why the node stopped itself, if it did. The host may end the process once this returns a reason.
    ///
    /// A stop that [needs an operator](StopReason::needs_operator) is reported only after one last disk batch has
    /// recorded it, so that it survives a restart.
    #[must_use]
    pub fn stopped(&self) -> Option<&StopReason> {
        self.stopped.as_deref().filter(|_| !self.journal.is_recording_stop())
    }

    /// Like [`stopped`](Self::stopped), but also returns a reason that is still being recorded. The replica serves no
    /// request from this moment on.
    #[must_use]
    pub fn stopping(&self) -> Option<&StopReason> {
        self.stopped.as_deref()
    }

    /// Requests that have not ended, in order. A request whose reply is ready to be polled has ended.
    #[must_use]
    pub fn pending(&self) -> Vec<Ticket> {
        let mut open = self.tickets.open();
        open.retain(|ticket| Some(*ticket) != self.tickets.barrier);
        open
    }

    fn program(&self) -> Program {
        self.checks.program.clone()
    }

    fn applier(&self) -> &Applier<S> {
        self.applier.as_ref().expect("the state of a detached replica is in its applier")
    }

    fn applier_mut(&mut self) -> &mut Applier<S> {
        self.applier.as_mut().expect("the state of a detached replica is in its applier")
    }

    #[inline]
    fn advance(&mut self, reading: Instant) {
        // The core gets the same readings, and counts time from them in the same way.
        self.now = self.now.plus(reading.since(self.reading));
        self.reading = reading;
        if self.backlog.as_ref().is_some_and(|backlog| backlog.is_out || backlog.first_commit.is_none()) {
            self.note_lag();
        }
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Send(envelope) => self.out.push_back(ReplicaAction::Send(envelope)),
            Action::Persist(persist) => self.journal.submit(persist),
            Action::Receive(chunk) => self.journal.receive(&chunk),
            Action::Apply(entries) => self.apply(&entries),
            Action::Restore(snapshot) => self.start_restoring(snapshot.last),
            Action::Load(request) => {
                let plan = self.journal.plan_load(&request);
                self.out.push_back(ReplicaAction::Load(LoadJob { request, plan }));
            }
            Action::ReadReady(read, index, basis) => {
                self.tickets.make_ready(read, index, basis);
                self.answer_queries();
            }
            Action::ReadFailed(read, refused) => {
                if let Some(ticket) = self.tickets.by_read(read) {
                    self.end(ticket, Outcome::Refused(refused));
                }
            }
            Action::Lost(id) => self.end_logged(id, Outcome::Lost),
            Action::Unknown(id) => self.end_logged(id, Outcome::Unknown),
            Action::ChangeEnded(id, outcome) => {
                self.out.push_back(ReplicaAction::ChangeEnded(id, outcome));
            }
            Action::RoleChanged(change) => {
                self.out.push_back(ReplicaAction::RoleChanged(change));
                self.notice_term();
            }
        }
    }

    /// Ends an open request.
    fn end(&mut self, ticket: Ticket, outcome: OutcomeOf<S>) {
        if self.close(ticket, &outcome) {
            self.out.push_back(ReplicaAction::Reply(ticket, outcome));
        }
    }

    /// The same without the reply. Returns whether a client waits for one.
    fn close(&mut self, ticket: Ticket, outcome: &OutcomeOf<S>) -> bool {
        let waiting = self.tickets.close(ticket).expect("each ticket ends once");
        assert!(waiting.may_end_in(outcome, self.applied), "a client is told only what is certain");
        if self.tickets.barrier == Some(ticket) {
            self.end_barrier(matches!(outcome, Outcome::Closed));
            return false;
        }
        if matches!(outcome, Outcome::Unknown) {
            self.note_unsettled(waiting.term());
        }
        self.note_ended(ticket, outcome);
        true
    }

    /// Ends the request that has proposed this entry here, if it is open.
    fn end_logged(&mut self, id: LogId, outcome: OutcomeOf<S>) {
        if let Some(ticket) = self.tickets.by_log(id) {
            self.end(ticket, outcome);
        }
    }

    fn reply(&mut self, ticket: Ticket, outcome: OutcomeOf<S>) {
        self.note_ended(ticket, &outcome);
        self.out.push_back(ReplicaAction::Reply(ticket, outcome));
    }
}
