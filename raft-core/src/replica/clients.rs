//! How a replica takes the requests of clients: each gets a ticket, and is started or refused.

use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use super::admission::Request;
use super::command::{ReplicaCommand, encode_in_session, encode_open};
use super::fingerprint::Fingerprint;
use super::tickets::Waiting;
use super::types::Program;
use super::{Outcome, Replica, SessionId, SessionRequest, StateMachine, Ticket};
use crate::error::{Limit, Refused};
use crate::types::Instant;

impl<S: StateMachine> Replica<S> {
    /// Opens a session; ends in [`Outcome::Opened`].
    ///
    /// A client that does not learn the outcome opens another session. The first one, if it exists, expires unused.
    pub fn open_session(&mut self, now: Instant) -> Ticket {
        let ticket = self.tickets.issue();
        let result = self.submit(now, ticket, &ReplicaCommand::Open { origin: None });
        self.refuse_on_error(ticket, result)
    }

    /// Closes a session that its client no longer needs; ends in [`Outcome::Closed`].
    ///
    /// A session that is never closed takes memory on every member until it is evicted, which happens only when the
    /// cluster exceeds `sessions_max` or `session_bytes_max`. After the close, a retry of one of the session's commands
    /// ends in [`Outcome::Expired`].
    pub fn close_session(&mut self, now: Instant, session: SessionId) -> Ticket {
        let ticket = self.tickets.issue();
        let session = session.in_log(self.raft.identity().epoch);
        let result = self.admit(now, ticket, Request::Close(session), true);
        self.refuse_on_error(ticket, result)
    }

    /// Proposes a command, which a follower forwards to the leader if forwarding is on. The request ends in
    /// [`Outcome::Done`] once the command is applied on *this* member.
    ///
    /// A command of a session is applied at most once, however often it is proposed under one sequence number. A
    /// different command with that number ends in [`Outcome::Reused`].
    pub fn propose(&mut self, now: Instant, request: Option<SessionRequest>, command: S::Command) -> Ticket {
        self.propose_encoded(now, request, encode_command::<S>(&command), true)
    }

    pub(super) fn propose_encoded(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        body: Result<Vec<u8>, Refused>,
        may_wait: bool,
    ) -> Ticket {
        let ticket = self.tickets.issue();
        let epoch = self.raft.identity().epoch;
        let request =
            request.map(|request| SessionRequest { session: request.session.in_log(epoch), ..request });
        let result = body.and_then(|body| self.admit(now, ticket, Request::Command(request, body), may_wait));
        self.refuse_on_error(ticket, result)
    }

    /// Starts a linearizable query, on any member. The request ends in [`Outcome::Answer`].
    ///
    /// The query settles each earlier command of this member that has ended in [`Outcome::Unknown`], was
    /// [abandoned](Replica::abandon), or was open when the member restarted: the answer includes that command, or the
    /// command is never applied. Such a query may have to wait for a commit.
    pub fn query(&mut self, now: Instant, query: S::Query) -> Ticket {
        let ticket = self.tickets.issue();
        let result = self.start_read(now, ticket, query);
        self.refuse_on_error(ticket, result)
    }

    /// Proposes a command to the core, or plans to send it to the leader. `Err` means neither, and no effect.
    pub(super) fn submit(
        &mut self,
        now: Instant,
        ticket: Ticket,
        command: &ReplicaCommand<'_>,
    ) -> Result<(), Refused> {
        self.check_room()?;
        self.advance(now);
        if self.raft.is_leader() {
            let bytes = self.encode(command)?;
            self.check_pace(None)?;
            let id = self.propose_to_core(now, bytes)?;
            self.tickets.insert(ticket, Waiting::Logged(id));
            return Ok(());
        }
        let leader = self.raft.leader();
        let other = leader.filter(|leader| *leader != self.raft.identity().member);
        match other {
            Some(to) if self.config.forwarding => {
                self.check_pace(None).and_then(|()| self.check_disk_for(command))?;
                self.forward(self.now, ticket, to, command)
            }
            Some(_) | None => {
                self.raft.wake(now); // The leader may be gone, and the client will ask again.
                Err(Refused::NotLeader(leader))
            }
        }
    }

    fn start_read(&mut self, now: Instant, ticket: Ticket, query: S::Query) -> Result<(), Refused> {
        self.check_room()?;
        self.advance(now);
        let read = self.raft.read(now)?;
        let deadline = self.now.plus(self.config.raft.read_timeout);
        self.tickets.insert(ticket, Waiting::Reading { read, query, deadline });
        self.note_query(ticket, deadline);
        Ok(())
    }

    pub(super) fn check_room(&self) -> Result<(), Refused> {
        if self.stopped.is_some() {
            return Err(Refused::Stopped);
        }
        if self.tickets.has_room() { Ok(()) } else { Err(Refused::Busy(Limit::Tickets)) }
    }

    pub(super) fn encode(&self, command: &ReplicaCommand<'_>) -> Result<Bytes, Refused> {
        let bytes = match *command {
            ReplicaCommand::Open { origin } => encode_open(self.config.sessions_max, origin),
            ReplicaCommand::Command { session: Some(request), origin, body } => {
                encode_in_session((self.checks.fingerprint)(body), (request, origin), body)
            }
            ReplicaCommand::Command { session: None, .. } | ReplicaCommand::Close { .. } => command.encode(),
        };
        let bytes = Bytes::from(bytes.map_err(|_| Refused::Unencodable)?);
        let (length, bytes_max) =
            (bytes.len() as u64 + self.stamp_bytes(), self.config.raft.command_bytes_max);
        if length > bytes_max {
            return Err(Refused::TooLarge { bytes: length, bytes_max });
        }
        Ok(bytes)
    }

    fn refuse_on_error(&mut self, ticket: Ticket, result: Result<(), Refused>) -> Ticket {
        if let Err(refused) = result {
            assert!(self.tickets.get(ticket).is_none(), "a refused request has no effect later");
            self.reply(ticket, Outcome::Refused(refused));
        }
        ticket
    }
}

/// Encodes a command, and checks that it reads back. An undecodable command in the log would stop every member.
pub fn encode_command<S: StateMachine>(command: &S::Command) -> Result<Vec<u8>, Refused> {
    S::COMMANDS.encode_briefly(command).map_err(Refused::Unreadable)
}

/// What a replica asks about an encoded command. These are values, since the type of an [erased](super::erased) replica does not
/// tell its commands.
#[derive(Clone)]
pub(super) struct CommandChecks {
    pub(super) program: Program,
    pub(super) is_readable: fn(&[u8]) -> bool,
    /// See [`StateMachine::frees_room`].
    pub(super) frees_room: fn(&[u8]) -> bool,
    pub(super) fingerprint: fn(&[u8]) -> Fingerprint,
}

impl CommandChecks {
    pub(super) fn of<S: StateMachine>(program: Program) -> CommandChecks {
        CommandChecks {
            program,
            is_readable: |body| S::COMMANDS.decode(body).is_ok(),
            frees_room: |body| S::COMMANDS.decode(body).is_ok_and(|command| S::frees_room(&command)),
            fingerprint: |body| S::COMMANDS.fingerprint(body),
        }
    }
}

/// Without the addresses of the functions, which differ from run to run.
impl fmt::Debug for CommandChecks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CommandChecks")
    }
}
