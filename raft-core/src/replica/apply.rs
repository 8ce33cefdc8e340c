//! Applies committed entries, and answers the clients that wait for them.

use alloc::format;
use alloc::vec::Vec;
use core::fmt::Display;

use bytes::Bytes;

use super::command::{Origin, ReplicaCommand};
use super::sessions::Claim;
use super::tickets::{ForwardState, Waiting};
use super::{Outcome, OutcomeOf, Replica, SessionRequest, StateMachine, StopReason};
use crate::entry::{Entry, Payload};
use crate::types::{Index, LogId};

impl<S: StateMachine> Replica<S> {
    /// Applies committed entries in order. If this version does not understand an entry, the node stops *before* it applies
    /// any part of the entry. So every member of this version stops at the same entry, in the same state.
    pub(super) fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            assert!(entry.index == self.applied.next(), "the core hands out entries in order, once");
            if let Err(reason) = self.apply_entry(entry) {
                self.stop(reason);
                return;
            }
        }
        self.raft.handle_applied(self.applied);
        self.answer_queries();
    }

    fn apply_entry(&mut self, entry: &Entry) -> Result<(), StopReason> {
        match &entry.payload {
            Payload::Noop | Payload::Configuration(_) => {
                self.applied = entry.index;
            }
            Payload::Command(bytes) => {
                let command = ReplicaCommand::decode(bytes)
                    .map_err(|error| StopReason::Undecodable { at: entry.id(), what: format!("{error}") })?;
                if command.feature_level() > self.config.raft.feature_level {
                    let what = format!("it needs feature level {}", command.feature_level().0);
                    return Err(StopReason::Undecodable { at: entry.id(), what });
                }
                let outcome = self.execute(entry, command)?;
                self.applied = entry.index;
                self.answer_waiter(entry.id(), command.origin(), outcome);
            }
        }
        self.end_displaced(entry.id());
        self.take_digest(entry.id())
    }

    fn execute(&mut self, entry: &Entry, command: ReplicaCommand<'_>) -> Result<OutcomeOf<S>, StopReason> {
        match command {
            ReplicaCommand::Open { .. } => {
                Ok(Outcome::Opened(self.sessions.open(entry.index).for_clients(self.raft.identity().epoch)))
            }
            ReplicaCommand::Close { session, .. } => {
                self.sessions.close(session);
                Ok(Outcome::Closed)
            }
            ReplicaCommand::Command { session, body, .. } => {
                let command = S::COMMANDS
                    .decode(body)
                    .map_err(|error| StopReason::Undecodable { at: entry.id(), what: format!("{error}") })?;
                match session {
                    None => Ok(Outcome::Done(self.state.apply(entry.index, command))),
                    Some(request) => self.execute_once(entry, request, command),
                }
            }
        }
    }

    /// Applies a session's command unless it was applied before (thesis §6.3).
    fn execute_once(
        &mut self,
        entry: &Entry,
        request: SessionRequest,
        command: S::Command,
    ) -> Result<OutcomeOf<S>, StopReason> {
        let broken = |error: &dyn Display| StopReason::Response { at: entry.id(), what: format!("{error}") };
        match self.sessions.claim(entry.index, request) {
            Claim::Fresh => {
                let response = self.state.apply(entry.index, command);
                let bytes = S::RESPONSES.encode(&response).map_err(|error| broken(&error))?;
                self.sessions.record(request, Bytes::from(bytes));
                Ok(Outcome::Done(response))
            }
            Claim::Duplicate(bytes) => {
                Ok(Outcome::Done(S::RESPONSES.decode(&bytes).map_err(|error| broken(&error))?))
            }
            Claim::Expired => Ok(Outcome::Expired),
        }
    }

    /// Ends the request that waits for this entry. The proposer finds it by term and index. A member that forwarded the
    /// command finds it by the origin in the entry.
    fn answer_waiter(&mut self, id: LogId, origin: Option<Origin>, outcome: OutcomeOf<S>) {
        let here = origin
            .filter(|origin| origin.member == self.raft.identity().member && origin.boot == self.raft.boot());
        let forwarded = here.and_then(|origin| self.tickets.forwarded(origin.request));
        let waiter = self.tickets.by_log(id).or(forwarded.map(|(ticket, _)| ticket));
        if let Some(ticket) = waiter {
            self.end(ticket, outcome);
        }
    }

    /// Ends the forwards that were accepted at this entry's index. If another entry has taken their place, they can never commit.
    fn end_displaced(&mut self, id: LogId) {
        let displaced: Vec<_> = self.tickets.accepted_at(id.index);
        for ticket in displaced {
            let lost = match self.tickets.get(ticket) {
                Some(Waiting::Forwarded(forwarded)) => forwarded.progress != ForwardState::Accepted(id),
                Some(Waiting::Logged(_) | Waiting::Reading { .. } | Waiting::Ready { .. }) | None => false,
            };
            // Term and index match, but the command is not ours: the leader's answer named a wrong entry.
            self.end(ticket, if lost { Outcome::Lost } else { Outcome::Unknown });
        }
    }

    /// Answers the queries whose index is applied, and no others. A linearizable read has two steps. The core finds the index
    /// through which the state must be applied (thesis §6.4). Then the query waits for that index here, and only here.
    pub(super) fn answer_queries(&mut self) {
        if self.is_damaged {
            return;
        }
        let visible: Index = self.applied;
        while let Some((ticket, query, basis)) = self.tickets.take_ready(visible) {
            let answer = self.state.query(query);
            self.reply(ticket, Outcome::Answer(answer, basis));
        }
    }
}
