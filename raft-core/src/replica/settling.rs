//! Makes a linearizable query settle the earlier commands of its replica whose outcome is unknown.
//!
//! A read index covers only committed entries. Without this module, a caller could apply a command twice:
//!
//! 1. A command times out while its entry is uncommitted, or while its forward is delayed in the network.
//! 2. The caller reads, and does not see the command.
//! 3. The caller sends the command again, and both copies are committed.
//!
//! A command can enter the log only in the term in which it was proposed, so it is settled once an entry of a later term is applied.
//! Within the same term, the next query proposes a *barrier*, an entry that changes nothing, and waits until that is applied. The leader
//! refuses every forward that a barrier has overtaken, so the command either precedes the barrier or is never applied.
//!
//! A replica that restarts no longer knows its commands. Its leader does, and delays its reads instead: see
//! [`is_read_early`](Replica::is_read_early).

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::command::BARRIER;
use super::tickets::{ForwardState, Forwarded, Waiting};
use super::{Replica, StateMachine, Ticket};
use crate::error::Refused;
use crate::message::Envelope;
use crate::types::{Instant, Term};

/// Exists while a command that nobody waits for may still be applied.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Unsettled {
    /// The latest term in which such a command may be in the log.
    term: Term,
    /// Queries with this ticket or a later one are not answered yet.
    blocked_from: Ticket,
    /// The next value of `blocked_from`, if the barrier that is under way does not cover all of these commands.
    blocked_next: Option<Ticket>,
    /// The newest query, and its deadline. A barrier is proposed only while a query needs it.
    query: Option<(Ticket, Instant)>,
    /// The earliest time for the next barrier.
    propose_at: Instant,
}

impl<S: StateMachine> Replica<S> {
    /// Reports that the caller of [`propose`](Replica::propose) no longer waits, for example because of a timeout in the host.
    ///
    /// The command may still be applied, and its ticket still ends in a reply. Later [queries](Replica::query) settle it, as they
    /// do after [`Outcome::Unknown`](super::Outcome::Unknown). A ticket that has already ended is ignored.
    pub fn abandon(&mut self, ticket: Ticket) {
        match self.tickets.get(ticket) {
            Some(
                Waiting::Held { .. } | Waiting::Forwarded(Forwarded { progress: ForwardState::Queued, .. }),
            ) => self.give_up(ticket, Refused::TimedOut),
            waiting => self.note_unsettled(waiting.and_then(Waiting::term)),
        }
    }

    /// Blocks later queries, because a command that was proposed in this term has an unknown outcome.
    pub(super) fn note_unsettled(&mut self, term: Option<Term>) {
        let applied_term = self.raft.id_at(self.applied).map(|applied| applied.term);
        let Some(term) = term.filter(|term| Some(*term) >= applied_term) else { return };
        let next = self.tickets.next();
        let unsettled = self.unsettled.get_or_insert_with(|| {
            let propose_at = self.now;
            Box::new(Unsettled { term, blocked_from: next, blocked_next: None, query: None, propose_at })
        });
        unsettled.term = unsettled.term.max(term);
        if self.tickets.barrier.is_some() {
            unsettled.blocked_next.get_or_insert(next);
        }
    }

    pub(super) fn note_query(&mut self, ticket: Ticket, deadline: Instant) {
        if let Some(unsettled) = &mut self.unsettled {
            unsettled.query = Some((ticket, deadline));
        }
    }

    /// The first ticket whose query must not be answered yet.
    pub(super) fn blocked_from(&self) -> Ticket {
        self.unsettled.as_ref().map_or(Ticket(u64::MAX), |unsettled| unsettled.blocked_from)
    }

    /// When the next barrier is to be proposed, if one is needed.
    pub(super) fn barrier_due_at(&self) -> Option<Instant> {
        let unsettled = self.unsettled.as_ref()?;
        let (query, deadline) = unsettled.query?;
        let is_awaited = query >= unsettled.blocked_from && self.now < deadline;
        let is_needed = is_awaited && unsettled.term == self.raft.term() && self.tickets.barrier.is_none();
        is_needed.then_some(unsettled.propose_at)
    }

    /// Proposes a barrier under a ticket that the host never sees.
    #[cold]
    pub(super) fn propose_barrier(&mut self) {
        let ticket = self.tickets.issue();
        self.tickets.barrier = Some(ticket);
        if self.submit(self.reading, ticket, &BARRIER).is_err() {
            self.end_barrier(false);
        }
    }

    pub(super) fn end_barrier(&mut self, is_applied: bool) {
        self.tickets.barrier = None;
        let Some(unsettled) = &mut self.unsettled else { return };
        match (is_applied, unsettled.blocked_next.take()) {
            (true, Some(next)) => unsettled.blocked_from = next,
            (true, None) => self.unsettled = None,
            (false, _) => unsettled.propose_at = self.now.plus(self.config.raft.retransmit_after),
        }
    }

    /// An entry of this term is applied, so no command of an earlier term can follow.
    pub(super) fn settle_before(&mut self, term: Term) {
        self.unsettled.take_if(|unsettled| unsettled.term < term);
    }

    /// Whether this leader must ignore a follower's request for a read index, because a command that the follower forwarded before
    /// its restart is not committed yet. The follower repeats its request.
    pub(super) fn is_read_early(&mut self, request: &Envelope) -> bool {
        let earlier = self.dedup.note_boot(self.raft.term(), request.from, request.from_boot);
        earlier > self.raft.status().commit
    }
}
