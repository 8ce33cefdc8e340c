//! Commands and queries on their way to the replica: single tries, sequences, and the calls of clients.

use raft_core::replica::erased::{AnyCommand, AnyQuery, Erased};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{SessionId, SessionRequest, Ticket};
use raft_core::{Instant, Limit, Refused, Span};

use super::Node;
use crate::action::Call;
use crate::clients::{Ask, ClientId, Clients, Server};
use crate::room::Room;
use crate::sequence::Sequence;

/// The replica at one moment, behind the check of the room.
struct Door<'a> {
    now: Instant,
    replica: &'a mut Recorder<Erased>,
    room: &'a Room,
}

impl Door<'_> {
    fn check_room(&self) -> Result<(), Refused> {
        let is_full = self.room.refuses && !self.room.takes(0, || self.replica.disk_use());
        if is_full { Err(Refused::Busy(Limit::DiskReserve)) } else { Ok(()) }
    }

    fn try_once(&mut self, request: Option<SessionRequest>, command: &AnyCommand) -> Result<Ticket, Refused> {
        self.check_room().map(|()| self.replica.propose_any(self.now, request, command))
    }
}

impl Server for Door<'_> {
    fn open_session(&mut self) -> Ticket {
        self.replica.open_session(self.now)
    }

    fn close_session(&mut self, session: SessionId) -> Ticket {
        self.replica.close_session(self.now, session)
    }

    fn propose(&mut self, request: SessionRequest, command: &AnyCommand) -> Result<Ticket, Refused> {
        self.try_once(Some(request), command)
    }

    fn query(&mut self, query: AnyQuery) -> Ticket {
        self.replica.query(self.now, query)
    }
}

impl Node {
    /// One try of a command.
    ///
    /// # Errors
    /// The disk has no room for it.
    pub fn propose(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        command: &AnyCommand,
    ) -> Result<Ticket, Refused> {
        Door { now, replica: &mut self.replica, room: &self.room }.try_once(request, command)
    }

    /// One try of the next command of a sequence. It is never forwarded, since forwards may overtake each other; and never held, since
    /// the next one must know whether it is in the log.
    ///
    /// # Errors
    /// As [`propose`](Node::propose); or this node does not lead, or the sequence has ended.
    pub fn propose_next(
        &mut self,
        now: Instant,
        sequence: &mut Sequence,
        request: Option<SessionRequest>,
        command: &AnyCommand,
    ) -> Result<Ticket, Refused> {
        let raft = self.replica.raft();
        let last = raft.standing().last;
        let goes_on = raft.is_leader() && sequence.goes_on_in(raft.term());
        let door = Door { now, replica: &mut self.replica, room: &self.room };
        let checked = if goes_on { door.check_room() } else { Err(Refused::LeaderChanged) };
        let ticket = checked.map(|()| self.replica.propose_at_once(now, request, command));
        if self.replica.raft().standing().last == last {
            *sequence = Sequence::Ended;
        }
        ticket
    }

    /// Applies a client's command once, within a time. Ends in [`Action::Applied`](crate::Action::Applied).
    pub fn call_command(&mut self, now: Instant, client: ClientId, command: AnyCommand, limit: Span) -> Call {
        self.begin_call(now, Ask::Command(client, command), limit)
    }

    /// Answers a linearizable query within a time. Ends in [`Action::Answered`](crate::Action::Answered).
    pub fn call_query(&mut self, now: Instant, query: AnyQuery, limit: Span) -> Call {
        self.begin_call(now, Ask::Query(query), limit)
    }

    /// Closes the session of a client that is used no more. None of its calls is awaited.
    pub fn close_client(&mut self, now: Instant, client: ClientId) {
        self.with_clients(now, |clients, server| clients.close(client, server));
    }

    fn begin_call(&mut self, now: Instant, ask: Ask, limit: Span) -> Call {
        let call = self.next_call();
        self.with_clients(now, |clients, server| clients.begin(now, call, ask, limit, server));
        call
    }

    pub(super) fn with_clients(&mut self, now: Instant, act: impl FnOnce(&mut Clients, &mut dyn Server)) {
        act(&mut self.clients, &mut Door { now, replica: &mut self.replica, room: &self.room });
    }
}
