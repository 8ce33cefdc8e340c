//! Serves the clients of one replica: retries in sessions, all kinds of reads, the feed, membership calls at any member, and backups.
//!
//! A [`Node`](crate::Node) has one [`Service`]. A multi-Raft host has one for each group that is in use. The service reaches its replica
//! only through the trait [`Server`], so both hosts and both simulations run the same code.

mod amendments;
mod calls;
mod changes;
mod clients;
mod reads;
mod small_map;
mod waits;

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::replica::erased::{AnyCommand, AnyQuery, Erased};
use raft_core::replica::{OutcomeOf, Replica, SessionId, SessionRequest, StateMachine, Ticket};
use raft_core::{ChangeId, Config, Index, Instant, Member, Raft, Refused, Span, Target, Term};

use self::amendments::Amendments;
pub use self::calls::{Answer, Ask, Bound, Call, ChangeError, ClientId, Inspection, Served, Unanswered};
use self::changes::Changes;
use self::clients::{Clients, Request};
use self::reads::Reads;
use self::waits::{Purpose, Waits};
use crate::amendment::MemberError;
use crate::config::patience;
use crate::feed::Skipped;

/// The replica of a service, behind the checks of its host.
///
/// An error means that the request had no effect. [`Refused::Stopped`] ends the call; after most other refusals it is tried again.
#[allow(missing_docs, reason = "the methods without a comment are those of `Replica`")]
pub trait Server {
    /// The time of the event that the host is handling.
    fn now(&self) -> Instant;

    /// The replica's present state. It fails while the replica does not run.
    fn view(&self) -> Result<View<'_>, Refused>;
    fn open_session(&mut self) -> Result<Ticket, Refused>;
    fn close_session(&mut self, session: SessionId) -> Result<Ticket, Refused>;
    fn propose(&mut self, request: SessionRequest, command: &AnyCommand) -> Result<Ticket, Refused>;
    fn abandon(&mut self, ticket: Ticket);
    fn query(&mut self, query: AnyQuery) -> Result<Ticket, Refused>;
    fn change_membership(&mut self, target: &Target) -> Result<ChangeId, Refused>;
    fn cancel_change(&mut self, change: ChangeId) -> Result<(), Refused>;

    /// Whether a replica that was removed still tries to serve calls.
    fn serves_after_removal(&self) -> bool {
        true
    }

    /// Adds the addresses that a target lacks. Returns how much longer than usual the host may need before it accepts the change.
    fn prepare_change(&mut self, _target: &mut Target) -> Result<Span, String> {
        Ok(Span(0))
    }

    /// Sends bytes to [`Service::handle_note`] of another member. They may be lost. It fails if that member could never receive them.
    fn send_note(&mut self, to: Member, note: Vec<u8>) -> Result<(), MemberError>;

    /// The longest payload of the transport. The reason in a refusal is cut to fit it.
    fn payload_bytes_max(&self) -> usize {
        usize::MAX
    }
}

/// What a service reads of its replica, whatever the type of the state machine.
pub struct View<'a> {
    pub(crate) raft: &'a Raft,
    pub(crate) applied: Index,
    pub(crate) skipped: &'a Skipped,
    pub(crate) skipped_term: Option<Term>,
    is_damaged: bool,
    is_joining: bool,
    has_stopped: bool,
    is_removed: bool,
}

impl<'a> View<'a> {
    /// `is_removed` says that the replica was a member, and is none any more.
    pub fn of<S: StateMachine>(replica: &'a Replica<S>, skipped: &'a Skipped, is_removed: bool) -> View<'a> {
        let (raft, applied) = (replica.raft(), replica.applied());
        let (is_damaged, has_stopped) = (replica.is_damaged(), replica.stopping().is_some());
        let (skipped_term, is_joining) = (replica.skipped_term(), replica.is_joining());
        View { raft, applied, skipped, skipped_term, is_damaged, is_joining, has_stopped, is_removed }
    }
}

/// The open calls at one replica. After each event, [`poll`](Service::poll) until it returns nothing.
pub struct Service {
    clients: Clients,
    reads: Reads,
    waits: Waits,
    changes: Changes,
    amendments: Amendments,
    out: VecDeque<Served>,
    /// The last number that a call or a question to the leader has taken.
    last_number: u64,
    patience: Span,
}

impl Service {
    /// The numbers of its calls follow `last_number`. No number may be used twice within one boot of the replica.
    #[must_use]
    pub fn new(config: &Config, last_number: u64) -> Service {
        Service {
            clients: Clients::default(),
            reads: Reads::default(),
            waits: Waits::default(),
            changes: Changes::new(config.election_timeout.min(config.read_timeout)),
            amendments: Amendments::default(),
            out: VecDeque::new(),
            last_number,
            patience: patience(config.election_timeout),
        }
    }

    /// Begins a call that may take `limit`.
    pub fn begin(&mut self, now: Instant, ask: Ask, limit: Span, server: &mut dyn Server) -> Call {
        let (call, deadline) = (self.next_call(), now.plus(limit));
        match ask {
            Ask::Command(client, command) => {
                self.clients.begin(now, call, Request::Command(client, command), deadline, server);
            }
            Ask::Query(query) => self.clients.begin(now, call, Request::Query(query), deadline, server),
            Ask::Read(query, bound) => self.read(now, call, (query, bound), deadline, server),
            Ask::Applied => self.out.push_back(Served::Inspect(call, Inspection::Applied)),
            Ask::Feed(from) => self.waits.insert(from, call, Purpose::Feed, deadline),
            Ask::Amend(amendment) => {
                self.amend(call, amendment, server);
                self.handle_progress(now, server);
            }
            Ask::LinearizableBackup => self.clients.begin(now, call, Request::Barrier, deadline, server),
            Ask::StaleBackup => self.waits.insert(Index(0), call, Purpose::Backup, deadline),
        }
        call
    }

    /// Ends a command whose caller no longer waits. It gets no further try, and the next linearizable query settles it.
    pub fn abandon(&mut self, call: Call, server: &mut dyn Server) {
        self.clients.abandon(call, server);
    }

    /// Closes the session of a client that is no longer used. Nobody waits for its calls.
    pub fn close(&mut self, client: ClientId, server: &mut dyn Server) {
        self.clients.close(client, server);
    }

    /// Whether the reply to this ticket is for [`handle_reply`](Service::handle_reply).
    #[must_use]
    pub fn has(&self, ticket: Ticket) -> bool {
        self.clients.has(ticket)
    }

    /// Takes the outcome of one try.
    pub fn handle_reply(
        &mut self,
        now: Instant,
        ticket: Ticket,
        outcome: OutcomeOf<Erased>,
        server: &mut dyn Server,
    ) {
        self.release_answered_read(ticket, server);
        self.clients.handle_reply(now, ticket, outcome, server);
    }

    /// The replica knows a new leader, so paused calls try again at once.
    pub fn handle_leader(&mut self, now: Instant) {
        self.clients.end_pauses(now);
    }

    /// The replica has started again. Its state may be older than before, and its membership changes have ended.
    pub fn handle_restart(&mut self) {
        self.reads.forget_freshness();
        self.changes.clear();
        self.amendments.forget_questions();
    }

    /// Runs the timers that are due. A call for which `is_awaited` returns false gets no further try.
    pub fn tick(&mut self, now: Instant, is_awaited: &dyn Fn(Call) -> bool, server: &mut dyn Server) {
        self.repeat_changes(false, server);
        self.clients.tick(now, &|call| self.reads.is_renewal(call) || is_awaited(call), server);
        self.waits.tick(now, is_awaited, &|index| waits::can_replay(server, index), &mut self.out);
        self.tick_amendments(now, is_awaited, server);
    }

    /// When the next tick is needed.
    #[must_use]
    pub fn next_tick(&self) -> Option<Instant> {
        let all = [
            self.clients.next_tick(),
            self.waits.next_tick(),
            self.changes.next_tick(),
            self.amendments.next_tick(),
        ];
        all.into_iter().flatten().min()
    }

    /// Call it after the replica may have applied or committed entries, while the service [follows it](Service::follows_replica).
    pub fn handle_progress(&mut self, now: Instant, server: &dyn Server) {
        if self.follows_replica()
            && let Ok(view) = server.view()
        {
            self.release_reads(&view);
            self.end_amendments(now, Some(&view));
        }
    }

    /// Whether a call waits for the replica to apply or to commit an entry.
    #[must_use]
    pub fn follows_replica(&self) -> bool {
        !self.waits.is_empty() || self.reads.has_open() || self.amendments.has_done()
    }

    /// The next thing that the host must do for a call.
    pub fn poll(&mut self, server: &dyn Server) -> Option<Served> {
        while let Some(served) = self.out.pop_front().or_else(|| self.clients.poll_ended()) {
            if let Some(served) = self.end_read(served, server) {
                return Some(served);
            }
        }
        self.waits.poll(server)
    }

    /// The host stops. Commands, queries and linearizable backups end now, because their outcomes differ; the host ends all other calls.
    pub fn stop(&mut self) {
        self.clients.stop();
    }

    /// Whether a command, a query or a linearizable backup is open.
    #[must_use]
    pub fn has_tries(&self) -> bool {
        !self.clients.is_idle()
    }

    /// Makes the next tick look for feeds and backups whose callers have gone. Returns whether any call is open.
    pub fn review_calls(&mut self) -> bool {
        self.waits.sweep_soon();
        self.next_tick().is_some()
    }

    /// Frees spare memory. Returns the last number in use if the service remembers nothing that matters, so that the host may drop it.
    pub fn shrink_to_fit(&mut self, server: &dyn Server) -> Option<u64> {
        self.out.shrink_to_fit();
        let leads = server.view().is_ok_and(|view| view.raft.is_leader());
        let is_empty = self.clients.shrink_to_fit()
            && self.waits.is_empty()
            && self.changes.is_empty()
            && self.amendments.is_empty(leads);
        is_empty.then_some(self.last_number)
    }

    fn next_call(&mut self) -> Call {
        self.last_number += 1;
        Call(self.last_number)
    }
}
