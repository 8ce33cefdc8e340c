//! The open requests, with an index for each kind of event that they wait for.

mod fifo_map;
mod invariants;
mod repeats;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(super) use self::fifo_map::FifoMap;
use self::repeats::Repeats;
use super::Ticket;
use super::admission::Request;
use super::forward::dedup::FORWARD_WINDOW;
use super::request::Outcome;
use crate::action::ReadBasis;
use crate::entry::{Entry, Payload};
use crate::types::{Index, Instant, LogId, Member, ReadId, Span, Term};

/// The wait for the answer to a forward doubles at most this many times.
const DOUBLINGS_MAX: u32 = 6;

/// The event that a request waits for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Waiting<Q> {
    /// The command waits for room: see `admission.rs`.
    Held {
        request: Request,
        /// It is refused at this moment.
        deadline: Instant,
    },
    /// The command is in this leader's log. The core reports its outcome.
    Logged(LogId),
    /// The command is on its way to the leader, or in the leader's log.
    Forwarded(Forwarded),
    /// A query waits for its read index.
    Reading {
        /// The core's number for the read.
        read: ReadId,
        /// The query to answer then.
        query: Q,
        /// The query fails at this moment.
        deadline: Instant,
    },
    /// A query waits until the state is applied through its read index.
    Ready {
        /// The read index.
        index: Index,
        /// What the read rests on.
        basis: ReadBasis,
        /// The query to answer then.
        query: Q,
        /// The query fails at this moment.
        deadline: Instant,
    },
}

/// A command that this member forwards to a leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Forwarded {
    /// The number of the forward in this boot.
    pub(super) request: u64,
    /// The leader that receives it. It never goes to another member.
    pub(super) to: Member,
    /// The leader's term. No other leader may take it.
    pub(super) term: Term,
    /// There was a new term since.
    pub(super) is_deposed: bool,
    /// The bytes for the log.
    pub(super) command: Bytes,
    /// How far it has come.
    pub(super) progress: ForwardState,
    /// How often it was sent, or planned to be sent.
    pub(super) tries: u32,
    /// It is sent again at this moment, unless it is answered before.
    pub(super) retry_at: Instant,
    /// It is given up at this moment.
    pub(super) deadline: Instant,
}

impl Forwarded {
    /// Whether an entry with this origin is this forward. After a rollback that nobody has noticed, an earlier start has used the same boot and
    /// numbers. The leader may put a stamp before a command, and replace its session limit.
    pub(super) fn is_in(&self, entry: &Entry) -> bool {
        let own = super::command::split_session_limit(&self.command).1;
        entry.term == self.term && matches!(&entry.payload, Payload::Command(bytes) if bytes.ends_with(own))
    }
}

/// How far a forwarded command has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ForwardState {
    /// It was never sent.
    Queued,
    /// It was sent at least once.
    Sent,
    /// It is in the leader's log, as this entry.
    Accepted(LogId),
}

impl<Q> Waiting<Q> {
    fn without_query(&self) -> Waiting<()> {
        match self {
            Waiting::Held { request, deadline } => {
                Waiting::Held { request: request.clone(), deadline: *deadline }
            }
            Waiting::Logged(id) => Waiting::Logged(*id),
            Waiting::Forwarded(forwarded) => Waiting::Forwarded(forwarded.clone()),
            Waiting::Reading { read, deadline, .. } => {
                Waiting::Reading { read: *read, query: (), deadline: *deadline }
            }
            Waiting::Ready { index, basis, deadline, .. } => {
                Waiting::Ready { index: *index, basis: *basis, query: (), deadline: *deadline }
            }
        }
    }

    /// The only term in which this command can enter the log. None if it was not submitted, or is a query.
    pub(super) fn term(&self) -> Option<Term> {
        match self {
            Waiting::Logged(id) => Some(id.term),
            Waiting::Forwarded(forwarded) => Some(forwarded.term),
            Waiting::Held { .. } | Waiting::Reading { .. } | Waiting::Ready { .. } => None,
        }
    }

    fn timer(&self) -> Option<Instant> {
        match self {
            Waiting::Logged(_) | Waiting::Reading { .. } => None,
            Waiting::Held { deadline, .. } | Waiting::Ready { deadline, .. } => Some(*deadline),
            Waiting::Forwarded(forwarded) => Some(match forwarded.progress {
                ForwardState::Queued | ForwardState::Sent => forwarded.retry_at.min(forwarded.deadline),
                ForwardState::Accepted(_) => forwarded.deadline,
            }),
        }
    }

    /// Whether a request that has come so far can have this outcome, with a state that is applied through an index.
    pub(super) fn may_end_in<R, A>(&self, outcome: &Outcome<R, A>, applied: Index) -> bool {
        let (is_command, is_in_log) = match self {
            Waiting::Logged(_) => (true, true),
            Waiting::Forwarded(forwarded) => (true, matches!(forwarded.progress, ForwardState::Accepted(_))),
            Waiting::Held { .. } | Waiting::Reading { .. } | Waiting::Ready { .. } => (false, false),
        };
        match outcome {
            Outcome::Refused(_) => !is_in_log,
            Outcome::Answer(..) => matches!(self, Waiting::Ready { index, .. } if *index <= applied),
            Outcome::Done(_)
            | Outcome::Opened(_)
            | Outcome::Closed
            | Outcome::Expired
            | Outcome::Reused
            | Outcome::ResponseLost(_)
            | Outcome::Lost
            | Outcome::Unknown => is_command,
        }
    }
}

/// All open requests.
///
/// Invariant: each request is in exactly the indexes that fit the event it waits for. Only [`insert`](Tickets::insert) and
/// [`close`](Tickets::close) add and remove requests there.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[repr(C)] // A visit of a group prefetches only the first fields.
pub(super) struct Tickets<Q> {
    /// Forwards to send at the next poll, for the first time or again.
    sending: BTreeSet<u64>,
    ready: BTreeSet<(Index, Ticket)>,
    open: FifoMap<Ticket, Waiting<Q>>,
    /// By term *and* index: at the same index, another leader's entry is another command.
    by_log: FifoMap<LogId, Ticket>,
    tickets_max: usize,
    issued: u64,
    /// The replica's own request for a barrier, which does not count towards `tickets_max`. See `settling.rs`.
    pub(super) barrier: Option<Ticket>,
    /// Accepted forwards, by the index of their entry.
    accepted: BTreeSet<(Index, Ticket)>,

    // The replication of commands uses none of the following.
    /// The number of forwards so far.
    requests: u64,
    by_read: FifoMap<ReadId, Ticket>,
    by_request: FifoMap<u64, Ticket>,
    /// Forwards that the leader has not answered.
    unanswered: BTreeSet<u64>,
    timers: BTreeSet<(Instant, Ticket)>,
    repeats: Repeats,
}

impl<Q> Tickets<Q> {
    /// The same requests without the content of their queries.
    pub(super) fn without_queries(&self) -> Tickets<()> {
        let open = self.open.iter().map(|(ticket, waiting)| (*ticket, waiting.without_query()));
        Tickets {
            tickets_max: self.tickets_max,
            issued: self.issued,
            requests: self.requests,
            open: open.collect(),
            by_log: self.by_log.clone(),
            by_read: self.by_read.clone(),
            by_request: self.by_request.clone(),
            unanswered: self.unanswered.clone(),
            sending: self.sending.clone(),
            accepted: self.accepted.clone(),
            ready: self.ready.clone(),
            timers: self.timers.clone(),
            repeats: self.repeats,
            barrier: self.barrier,
        }
    }

    pub(super) fn new(tickets_max: usize) -> Tickets<Q> {
        Tickets {
            tickets_max,
            issued: 0,
            requests: 0,
            open: FifoMap::new(),
            by_log: FifoMap::new(),
            by_read: FifoMap::new(),
            by_request: FifoMap::new(),
            unanswered: BTreeSet::new(),
            sending: BTreeSet::new(),
            accepted: BTreeSet::new(),
            ready: BTreeSet::new(),
            timers: BTreeSet::new(),
            repeats: Repeats::default(),
            barrier: None,
        }
    }

    /// Frees all memory, if no request is open.
    #[cfg(feature = "groups")]
    pub(super) fn shrink_to_fit(&mut self) {
        if self.open.len() == 0 {
            let Tickets { issued, requests, repeats, .. } = *self;
            *self = Tickets { issued, requests, repeats, ..Tickets::new(self.tickets_max) };
        }
    }

    /// Prefetches the fields that a command uses. A follower only asks whether it has any request.
    #[cfg(feature = "groups")]
    #[inline(always)]
    pub(super) fn prefetch(&self, leads: bool) {
        let bytes = if leads {
            core::mem::offset_of!(Self, requests)
        } else {
            core::mem::offset_of!(Self, open) + 32
        };
        crate::prefetch::prefetch_bytes(self, bytes);
    }

    /// A new ticket. It is not open before [`insert`](Tickets::insert).
    pub(super) fn issue(&mut self) -> Ticket {
        self.issued += 1;
        Ticket(self.issued)
    }

    /// The ticket that is issued next.
    pub(super) fn next(&self) -> Ticket {
        Ticket(self.issued + 1)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.len() == 0
    }

    pub(super) fn has_room(&self) -> bool {
        self.open.len() < self.open_max()
    }

    fn open_max(&self) -> usize {
        self.tickets_max.saturating_add(self.barrier.is_some().into())
    }

    /// The number of the next forward. None while it would push the oldest unanswered forward out of the leader's window,
    /// because the leader never answers a copy from below its window.
    pub(super) fn next_request(&mut self) -> Option<u64> {
        let next = self.requests + 1;
        if self.unanswered.first().is_some_and(|oldest| next - oldest >= FORWARD_WINDOW) {
            return None;
        }
        self.requests = next;
        Some(next)
    }

    pub(super) fn insert(&mut self, ticket: Ticket, waiting: Waiting<Q>) {
        if let Some(at) = waiting.timer() {
            self.timers.insert((at, ticket));
        }
        match &waiting {
            Waiting::Held { .. } => {}
            Waiting::Logged(id) => {
                let before = self.by_log.insert(*id, ticket);
                assert!(before.is_none(), "the core never gives two proposals one entry");
            }
            Waiting::Reading { read, .. } => {
                let before = self.by_read.insert(*read, ticket);
                assert!(before.is_none(), "the core never gives two reads one number");
            }
            Waiting::Ready { index, .. } => {
                self.ready.insert((*index, ticket));
            }
            Waiting::Forwarded(forwarded) => {
                self.by_request.insert(forwarded.request, ticket);
                match forwarded.progress {
                    ForwardState::Queued | ForwardState::Sent => {
                        self.unanswered.insert(forwarded.request);
                    }
                    ForwardState::Accepted(id) => {
                        self.accepted.insert((id.index, ticket));
                    }
                }
            }
        }
        self.open.insert(ticket, waiting);
    }

    /// Removes an open request from all indexes. Each ticket ends here, so each ends once.
    pub(super) fn close(&mut self, ticket: Ticket) -> Option<Waiting<Q>> {
        let waiting = self.open.remove(&ticket)?;
        if let Some(at) = waiting.timer() {
            self.timers.remove(&(at, ticket));
        }
        match &waiting {
            Waiting::Held { .. } => {}
            Waiting::Logged(id) => {
                self.by_log.remove(id);
            }
            Waiting::Reading { read, .. } => {
                self.by_read.remove(read);
            }
            Waiting::Ready { index, .. } => {
                self.ready.remove(&(*index, ticket));
            }
            Waiting::Forwarded(forwarded) => {
                self.by_request.remove(&forwarded.request);
                self.unanswered.remove(&forwarded.request);
                self.sending.remove(&forwarded.request);
                if let ForwardState::Accepted(id) = forwarded.progress {
                    self.accepted.remove(&(id.index, ticket));
                }
            }
        }
        Some(waiting)
    }

    /// Changes an open forward in place. Nothing happens if the ticket is not an open forward.
    fn update(&mut self, ticket: Ticket, change: impl FnOnce(&mut Forwarded)) {
        let Some(mut waiting) = self.close(ticket) else { return };
        if let Waiting::Forwarded(forwarded) = &mut waiting {
            change(forwarded);
        }
        self.insert(ticket, waiting);
    }

    pub(super) fn by_log(&self, id: LogId) -> Option<Ticket> {
        self.by_log.get(&id).copied()
    }

    pub(super) fn by_read(&self, read: ReadId) -> Option<Ticket> {
        self.by_read.get(&read).copied()
    }

    /// The open forward with this number.
    pub(super) fn forwarded(&self, request: u64) -> Option<(Ticket, &Forwarded)> {
        let ticket = *self.by_request.get(&request)?;
        let Waiting::Forwarded(forwarded) = self.open.get(&ticket)? else { return None };
        Some((ticket, forwarded))
    }

    /// The leader that got a forward is deposed, and has until this moment to say whether it took the command. Returns false if the forward was
    /// never sent.
    pub(super) fn ask_deposed(&mut self, ticket: Ticket, until: Instant) -> bool {
        let mut is_sent = false;
        self.update(ticket, |forwarded| {
            is_sent = forwarded.progress == ForwardState::Sent;
            // In each later term it keeps the time that it got in the first one.
            if !forwarded.is_deposed {
                (forwarded.is_deposed, forwarded.tries) = (true, 0);
                forwarded.deadline = forwarded.deadline.min(until);
            }
        });
        is_sent
    }

    /// Plans to send a forward at the next poll, and again if it has no answer after `retry`, then after twice that, and so
    /// on. Without the longer waits, repeats would keep a full link to the leader full for ever, and keep out the
    /// acknowledgements too.
    pub(super) fn send_again(&mut self, ticket: Ticket, now: Instant, retry: Span) {
        let mut request = None;
        self.update(ticket, |forwarded| {
            forwarded.retry_at =
                now.plus(Span(retry.0.saturating_mul(1 << forwarded.tries.min(DOUBLINGS_MAX))));
            forwarded.tries += 1;
            request = Some(forwarded.request);
        });
        self.sending.extend(request);
    }

    pub(super) fn has_sends(&self) -> bool {
        !self.sending.is_empty()
    }

    /// The next forward to send, as it was before this call. From now on it counts as sent.
    pub(super) fn poll_send(&mut self) -> Option<Forwarded> {
        while let Some(request) = self.sending.pop_first() {
            let Some((ticket, forwarded)) = self.forwarded(request) else { continue };
            match forwarded.progress {
                ForwardState::Queued | ForwardState::Sent => {}
                ForwardState::Accepted(_) => continue,
            }
            let forwarded = forwarded.clone();
            self.update(ticket, |open| open.progress = ForwardState::Sent);
            return Some(forwarded);
        }
        None
    }

    /// The leader has the command in its log.
    pub(super) fn accept(&mut self, ticket: Ticket, id: LogId) {
        self.update(ticket, |forwarded| forwarded.progress = ForwardState::Accepted(id));
    }

    /// Forwards that the leader has not answered, oldest first.
    pub(super) fn unanswered(&self) -> Vec<Ticket> {
        self.unanswered.iter().filter_map(|request| self.by_request.get(request).copied()).collect()
    }

    /// Accepted forwards whose entry should be at this index.
    pub(super) fn accepted_at(&self, index: Index) -> Vec<Ticket> {
        if self.accepted.is_empty() {
            return Vec::new();
        }
        let range = (index, Ticket(0))..=(index, Ticket(u64::MAX));
        self.accepted.range(range).map(|(_, ticket)| *ticket).collect()
    }

    /// Accepted forwards at or below an index that a snapshot covers.
    pub(super) fn accepted_through(&self, index: Index) -> Vec<Ticket> {
        let range = ..=(index, Ticket(u64::MAX));
        self.accepted.range(range).map(|(_, ticket)| *ticket).collect()
    }

    /// Whether a query has its read index, and waits for the state.
    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The read's index is known. From now on the query waits until the state is applied through it.
    pub(super) fn make_ready(&mut self, read: ReadId, index: Index, basis: ReadBasis) {
        let Some(ticket) = self.by_read(read) else { return };
        if let Some(Waiting::Reading { query, deadline, .. }) = self.close(ticket) {
            self.insert(ticket, Waiting::Ready { index, basis, query, deadline });
        }
    }

    /// Takes out a query whose index is at most `applied`, and whose ticket is below `blocked`.
    pub(super) fn take_ready(&mut self, applied: Index, blocked: Ticket) -> Option<(Ticket, Q, ReadBasis)> {
        let (_, ticket) = *self.answerable(applied, blocked).next()?;
        let Waiting::Ready { query, basis, .. } = self.close(ticket)? else { return None };
        Some((ticket, query, basis))
    }

    fn answerable(&self, applied: Index, blocked: Ticket) -> impl Iterator<Item = &(Index, Ticket)> {
        self.ready.range(..=(applied, Ticket(u64::MAX))).filter(move |(_, ticket)| *ticket < blocked)
    }

    /// Copies of the first queries that [`take_ready`](Tickets::take_ready) would return. They stay open, and their timers run on.
    ///
    /// Those whose time lasts until `young` come first. Under an overload, the oldest one would expire while it is answered, and so would each after it.
    pub(super) fn copy_ready(
        &self,
        applied: Index,
        blocked: Ticket,
        young: Instant,
        most: usize,
    ) -> Vec<(Index, Ticket, Q)>
    where
        Q: Clone,
    {
        if self.ready.is_empty() {
            return Vec::new();
        }
        let ready = || self.answerable(applied, blocked);
        let is_old =
            |(_, ticket): &&(Index, Ticket)| self.open.get(ticket).and_then(Waiting::timer) < Some(young);
        let ready = ready().skip_while(is_old).chain(ready().take_while(is_old)).take(most);
        let copy = |(index, ticket): &(Index, Ticket)| {
            let Waiting::Ready { query, .. } = self.open.get(ticket)? else { return None };
            Some((*index, *ticket, query.clone()))
        };
        ready.filter_map(copy).collect()
    }

    /// What a query rests on, if it still waits for its answer.
    pub(super) fn basis_of(&self, ticket: Ticket) -> Option<ReadBasis> {
        let Waiting::Ready { basis, .. } = self.open.get(&ticket)? else { return None };
        Some(*basis)
    }

    /// The moment of the next timer.
    pub(super) fn next_timer(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// The tickets whose timers are due.
    pub(super) fn due(&self, now: Instant) -> Vec<Ticket> {
        self.timers.iter().take_while(|(at, _)| *at <= now).map(|(_, ticket)| *ticket).collect()
    }

    pub(super) fn get(&self, ticket: Ticket) -> Option<&Waiting<Q>> {
        self.open.get(&ticket)
    }

    /// All open tickets, in order.
    pub(super) fn open(&self) -> Vec<Ticket> {
        self.open.iter().map(|(ticket, _)| *ticket).collect()
    }
}

#[cfg(test)]
mod tests;
