//! How many bytes of its own clients' commands a replica with links has under way.
//!
//! A command that is in a log, or on its way to one, has an unknown outcome if it does not end in time. So a replica admits only as many
//! bytes as have lately been done in a fraction of that time (Little's law), whatever the bottleneck is: a link, a disk or the leader. The
//! others are held here, in order. One that is held for long is refused, and that is certain.

use alloc::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::command::ReplicaCommand;
use super::tickets::{FifoMap, Waiting};
use super::{Outcome, Replica, SessionId, SessionRequest, StateMachine, Ticket};
use crate::error::{Limit, Refused};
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
    Command(Option<SessionRequest>, Bytes),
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
    open_bytes: u64,
    /// The bytes that were done in the last period and in this one, and the number of this one.
    done: [u64; 2],
    period: u64,
}

impl Admission {
    pub(super) fn new() -> Admission {
        Admission {
            held: VecDeque::new(),
            held_bytes: 0,
            open: FifoMap::new(),
            open_bytes: 0,
            done: [0; 2],
            period: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty() && self.open.len() == 0
    }

    pub(super) fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    fn enter(&mut self, period: u64) {
        if period != self.period {
            self.done = [if period == self.period + 1 { self.done[1] } else { 0 }, 0];
            self.period = period;
        }
    }

    fn has_room(&self, bytes: u64) -> bool {
        self.open_bytes == 0
            || bytes == 0
            || self.open_bytes + bytes <= OPEN_BYTES_MIN + self.done[0] + self.done[1]
    }
}

impl<S: StateMachine> Replica<S> {
    fn period(&self) -> Span {
        Span((self.config.raft.proposal_timeout.0 / PERIODS).max(1))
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
        self.admission.enter(self.now.0 / self.period().0);
        let (bytes, raft) = (request.bytes(), &self.config.raft);
        let is_hopeless = self.raft.leader().is_none() || bytes > raft.command_bytes_max;
        if is_hopeless || !may_wait || (!self.admission.has_held() && self.admission.has_room(bytes)) {
            return self.submit_admitted(ticket, &request);
        }
        self.check_room()?;
        if self.admission.held_bytes >= raft.uncommitted_bytes_max.saturating_mul(HELD_SHARES) {
            return Err(Refused::Busy(Limit::UncommittedBytes));
        }
        let deadline = self.now.plus(Span(HELD_PERIODS * self.period().0));
        self.tickets.insert(ticket, Waiting::Held { request, deadline });
        self.admission.held.push_back((ticket, bytes));
        self.admission.held_bytes += bytes;
        Ok(())
    }

    fn submit_admitted(&mut self, ticket: Ticket, request: &Request) -> Result<(), Refused> {
        self.submit(self.reading, ticket, &request.command())?;
        self.admission.open.insert(ticket, request.bytes());
        self.admission.open_bytes += request.bytes();
        Ok(())
    }

    /// Submits the oldest held command, if there is room for it now. Returns whether there was.
    pub(super) fn admit_held(&mut self) -> bool {
        let admission = &mut self.admission;
        let Some((ticket, bytes)) =
            admission.held.front().copied().filter(|(_, bytes)| admission.has_room(*bytes))
        else {
            return false;
        };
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
        self.admission.enter(self.now.0 / self.period().0);
        let admission = &mut self.admission;
        if let Some(bytes) = admission.open.remove(&ticket) {
            admission.open_bytes -= bytes;
            admission.done[1] += if is_done { bytes } else { 0 };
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
        (self.admission.open, self.admission.open_bytes) = (FifoMap::new(), 0);
    }
}
