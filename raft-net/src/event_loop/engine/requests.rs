//! The requests of handles, on their way to the node.

use std::time::{Duration, Instant};

use raft_core::replica::{Outcome, Ticket};
use raft_core::{Identity, Index, Refused, Span};
use raft_node::Ask;

use super::Engine;
use crate::clock::micros;
use crate::directory::{FoundingRecord, MemberRecord};
use crate::event_loop::Stale;
use crate::event_loop::request::{Caller, Proposal, Request, Waiter};
use crate::status::LogLine;

/// The most entries of the log in one answer.
const LOG_LINES_MAX: usize = 10_000;

impl Engine {
    /// Handles a request of a handle. Returns it if it is for the state as it is.
    pub(in crate::event_loop) fn handle_request(&mut self, request: Request) -> Option<Stale> {
        self.is_published = false;
        // A lease and the age of a state need a reading from after the arrival of the request.
        let now = self.clock.now();
        match request {
            Request::Propose(Proposal { request, command, reply }) => {
                let ticket = self.node.propose(now, request, &command);
                self.wait(ticket, Waiter::Propose(reply, now));
            }
            Request::ProposeNext(sequence, Proposal { request, command, reply }) => {
                let ticket = self.node.propose_next(now, &mut sequence.state(), request, &command);
                self.wait(ticket, Waiter::Propose(reply, now));
            }
            Request::Open { reply } => {
                let ticket = self.node.replica_mut().open_session(now);
                self.waiters.insert(ticket, Waiter::Open(reply));
            }
            Request::Close { session, reply } => {
                let ticket = self.node.replica_mut().close_session(now, session);
                self.waiters.insert(ticket, Waiter::Close(reply));
            }
            Request::Query { query, reply } => {
                let ticket = self.node.replica_mut().query(now, query);
                self.waiters.insert(ticket, Waiter::Query(reply));
            }
            Request::Call { ask, time, permit, reply } => {
                let callers = if let Ask::Feed(_) = ask { &mut self.feeds } else { &mut self.callers };
                let caller = Caller::Call(reply, matches!(ask, Ask::Command(..)).then_some(now));
                let call = self.node.call(now, ask, rest_of(time));
                callers.insert(call, caller);
                self.permits.extend(permit.map(|permit| (call, permit)));
            }
            Request::CloseClients(clients) => {
                clients.into_iter().for_each(|client| self.node.close_client(now, client))
            }
            Request::ChangeMembership { edit, reply } => {
                let target = edit(self.node.replica().raft().configuration());
                self.callers.insert(self.node.change_membership(now, target), Caller::Change(reply));
            }
            Request::ChangeFeatureLevel { level, reply } => {
                self.callers.insert(self.node.change_feature_level(now, level), Caller::Change(reply));
            }
            Request::Run(task) => task(self, now),
            Request::Stale(stale) => return Some(stale),
            Request::Shutdown { hands_over } => self.node.leave(now, hands_over),
        }
        None
    }

    /// Tells the node of the commands whose callers no longer wait.
    pub(crate) fn abandon_commands(&mut self, now: raft_core::Instant) {
        for (ticket, waiter) in &self.waiters {
            if matches!(waiter, Waiter::Propose(reply, _) if reply.is_closed()) {
                self.node.replica_mut().abandon(*ticket);
            }
        }
        for (call, caller) in &self.callers {
            if matches!(caller, Caller::Call(reply, Some(_)) if reply.is_closed()) {
                self.node.abandon_call(now, *call);
            }
        }
    }

    /// The cluster and its members, as this node knows them.
    pub(crate) fn record(&self) -> FoundingRecord {
        let raft = self.node.replica().raft();
        let Identity { cluster, epoch, .. } = raft.identity();
        let members = self.node.records().into_iter().map(MemberRecord::of_node).collect();
        FoundingRecord { cluster, epoch, feature_level: raft.feature_level(), members }
    }

    /// At most `limit` entries of the log, beginning at `from`.
    pub(crate) fn log(&self, from: Index, limit: usize) -> Vec<LogLine> {
        let entries = self.node.replica().raft().entries(from.max(Index(1)));
        entries.take(limit.min(LOG_LINES_MAX)).map(LogLine::of).collect()
    }

    fn wait(&mut self, ticket: Result<Ticket, Refused>, waiter: Waiter) {
        match ticket {
            Ok(ticket) => _ = self.waiters.insert(ticket, waiter),
            Err(refused) => {
                self.counters.outcome("refused");
                waiter.answer(Outcome::Refused(refused));
            }
        }
    }
}

/// What is left of the time of a call.
fn rest_of((began, limit): (Instant, Duration)) -> Span {
    Span(micros(limit.saturating_sub(began.elapsed())))
}
