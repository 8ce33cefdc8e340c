//! How many bytes of its own clients' commands a replica with links has under way.
//!
//! A command that is in a log, or on its way to one, has an unknown outcome if it does not end in time. So a replica admits only as many
//! bytes as have lately been done in a fraction of that time (Little's law), whatever the bottleneck is: a link, a disk or the leader. The
//! others are held here, in order. One that is held for long is refused, and that is certain.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::command::ReplicaCommand;
use super::tickets::Tickets;
use super::tickets::{FifoMap, Waiting};
use super::{Outcome, Replica, SessionId, SessionRequest, StateMachine, Ticket};
use crate::error::{Limit, Refused};
use crate::invariant::{Checked, check};
use crate::types::{Instant, Span};

/// So many bytes may always be under way, and one command of any length.
const OPEN_BYTES_MIN: u64 = 256 << 10;
/// What was done counts for one to two periods. A period is `proposal_timeout` divided by this.
const PERIODS: u64 = 16;
/// A command is held for at most so many periods.
const HELD_PERIODS: u64 = 4;
/// At most so many times `uncommitted_bytes_max` is held.
const HELD_SHARES: u64 = 4;

/// What a client expects to take effect in the order of its calls.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Command(Option<SessionRequest>, #[serde(serialize_with = "super::command::as_bytes")] Vec<u8>),
    Close(SessionId),
}

impl Request {
    fn command(&self) -> ReplicaCommand<'_> {
        match self {
            Request::Command(session, body) => {
                ReplicaCommand::Command { session: *session, origin: None, body }
            }
            Request::Close(session) => ReplicaCommand::Close { session: *session, origin: None },
        }
    }

    fn bytes(&self) -> u64 {
        if let Request::Command(_, body) = self { body.len() as u64 } else { 0 }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Admission {
    /// The oldest first, with their bytes. Each one is [`Waiting::Held`].
    held: VecDeque<(Ticket, u64)>,
    held_bytes: u64,
    /// The commands of this term that were admitted and have not ended, with their bytes.
    open: FifoMap<Ticket, u64>,
    budget: Budget,
}

impl Admission {
    pub(super) fn new() -> Admission {
        Admission { held: VecDeque::new(), held_bytes: 0, open: FifoMap::new(), budget: Budget::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty() && self.open.len() == 0
    }

    pub(super) fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    pub(super) fn check_invariants<Q>(&self, tickets: &Tickets<Q>) -> Checked {
        let held = tickets.iter().filter_map(|(ticket, waiting)| {
            if let Waiting::Held { request, .. } = waiting { Some((*ticket, request.bytes())) } else { None }
        });
        check(held.eq(self.held.iter().copied()), "each held command has its place in the queue")?;
        check(
            self.held.iter().map(|(_, bytes)| bytes).sum::<u64>() == self.held_bytes,
            "the held bytes are those of the held commands",
        )?;
        let is_under_way =
            |ticket| matches!(tickets.get(ticket), Some(Waiting::Logged(_) | Waiting::Forwarded(_)));
        check(
            self.open.iter().all(|(ticket, _)| is_under_way(*ticket)),
            "only a command that is under way takes of the budget",
        )?;
        self.budget.check_invariants(self.open.iter().map(|(_, bytes)| bytes).sum())
    }
}

/// The bytes of commands that are under way, and those that may be.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Budget {
    open: u64,
    /// The bytes that were done in a period and in the one before it, and its number.
    done: [u64; 2],
    period: u64,
}

impl Budget {
    fn done_at(&self, period: u64) -> [u64; 2] {
        match period.wrapping_sub(self.period) {
            0 => self.done,
            1 => [0, self.done[0]],
            _ => [0; 2],
        }
    }

    pub(super) fn has_room(&self, period: u64, bytes: u64) -> bool {
        let [now, before] = self.done_at(period);
        self.open == 0 || bytes == 0 || self.open + bytes <= OPEN_BYTES_MIN + now + before
    }

    pub(super) fn open(&mut self, bytes: u64) {
        self.open += bytes;
    }

    pub(super) fn end(&mut self, period: u64, bytes: u64, is_done: bool) {
        (self.open, self.done, self.period) = (self.open - bytes, self.done_at(period), period);
        self.done[0] += if is_done { bytes } else { 0 };
    }

    pub(super) fn forget_open(&mut self) {
        self.open = 0;
    }

    /// The commands under way have so many bytes.
    pub(super) fn check_invariants(&self, open: u64) -> Checked {
        check(self.open == open, "a budget counts the commands that are under way")
    }
}

impl<S: StateMachine> Replica<S> {
    fn period(&self) -> Span {
        Span((self.config.raft.proposal_timeout.0 / PERIODS).max(1))
    }

    pub(super) fn period_now(&self) -> u64 {
        self.now.0 / self.period().0
    }

    /// Submits a command, or holds it if it `may_wait`. `Err` means neither, and no effect.
    pub(super) fn admit(
        &mut self,
        now: Instant,
        ticket: Ticket,
        request: Request,
        may_wait: bool,
    ) -> Result<(), Refused> {
        if !self.raft.has_links() && !self.admission.has_held() {
            return self.submit(now, ticket, &request.command());
        }
        self.advance(now);
        let (bytes, raft) = (request.bytes(), &self.config.raft);
        let is_hopeless = self.raft.leader().is_none() || bytes > raft.command_bytes_max;
        let has_room = !self.admission.has_held() && self.admission.budget.has_room(self.period_now(), bytes);
        if is_hopeless || !may_wait || has_room {
            return self.submit_admitted(ticket, &request);
        }
        self.check_room()?;
        if self.admission.held_bytes >= raft.uncommitted_bytes_max.saturating_mul(HELD_SHARES) {
            return Err(Refused::Busy(Limit::UncommittedBytes));
        }
        let deadline = self.now.plus(Span(HELD_PERIODS * self.period().0));
        // The copy has no spare capacity.
        self.tickets.insert(ticket, Waiting::Held { request: request.clone(), deadline });
        self.admission.held.push_back((ticket, bytes));
        self.admission.held_bytes += bytes;
        Ok(())
    }

    fn submit_admitted(&mut self, ticket: Ticket, request: &Request) -> Result<(), Refused> {
        self.submit(self.reading, ticket, &request.command())?;
        self.admission.open.insert(ticket, request.bytes());
        self.admission.budget.open(request.bytes());
        Ok(())
    }

    /// Submits the oldest held command, if there is room for it now. Returns whether there was.
    pub(super) fn admit_held(&mut self) -> bool {
        let (period, admission) = (self.period_now(), &mut self.admission);
        let Some((ticket, bytes)) =
            admission.held.front().copied().filter(|(_, bytes)| admission.budget.has_room(period, *bytes))
        else {
            return false;
        };
        // Room may come before a late tick, and must not give the command a whole timeout more.
        if matches!(self.tickets.get(ticket), Some(Waiting::Held { deadline, .. }) if *deadline < self.now) {
            self.give_up(ticket, Refused::Busy(Limit::Proposals));
            return true;
        }
        admission.held.pop_front();
        admission.held_bytes -= bytes;
        if let Some(Waiting::Held { request, .. }) = self.tickets.close(ticket)
            && let Err(refused) = self.submit_admitted(ticket, &request)
        {
            self.reply(ticket, Outcome::Refused(refused));
        }
        true
    }

    /// A request has ended.
    pub(super) fn note_ended(&mut self, ticket: Ticket, is_done: bool) {
        let (period, admission) = (self.period_now(), &mut self.admission);
        if let Some(bytes) = admission.open.remove(&ticket) {
            admission.budget.end(period, bytes, is_done);
        } else if let Ok(place) = admission.held.binary_search_by_key(&ticket, |(held, _)| *held) {
            admission.held_bytes -= admission.held.remove(place).map_or(0, |(_, bytes)| bytes);
        }
    }

    /// There is a new term. Commands that an earlier leader has may take long to end, and must not hold back others. Those that are held
    /// must not take effect without them: a client may rely on their order.
    pub(super) fn refuse_held(&mut self) {
        while let Some((ticket, _)) = self.admission.held.front() {
            self.give_up(*ticket, Refused::LeaderChanged);
        }
        self.admission.open = FifoMap::new();
        self.admission.budget.forget_open();
    }
}
