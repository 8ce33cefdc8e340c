//! The requests of handles, on their way to the node.

use std::time::{Duration, Instant};

use raft_core::replica::{Outcome, Ticket};
use raft_core::{Identity, Index, Refused, Span};
use raft_node::Ask;

use super::Engine;
use crate::clock::micros;
use crate::directory::{FoundingRecord, MemberRecord};
use crate::error::ChangeError;
use crate::event_loop::Stale;
use crate::event_loop::request::{Caller, Proposal, Request, Waiter};
use crate::status::{LogLine, ScrubFigures};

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
            Request::FeatureLevels { reply } => {
                let raft = self.node.replica().raft();
                let (in_force, needed) = (raft.feature_level(), raft.needed_feature_level());
                let _ = reply.send([in_force, self.known_level, needed]);
            }
            Request::LeadershipEnd { reply } => {
                _ = reply.send(self.node.replica().raft().last_leadership_end());
            }
            Request::Advice { reply } => drop(reply.send(self.node.replica().advice())),
            Request::CancelChange { newcomer, reply } => {
                drop(reply.send(self.node.cancel_change(now, newcomer).map_err(ChangeError::Refused)))
            }
            Request::Transfer { to, reply } => {
                let begun = self.node.transfer_leadership(now, to);
                drop(reply.send(begun.map_err(ChangeError::Refused)));
            }
            Request::Record { reply } => {
                let raft = self.node.replica().raft();
                let (Identity { cluster, epoch, .. }, feature_level) =
                    (raft.identity(), raft.feature_level());
                let members = self.node.records().into_iter().map(MemberRecord::of_node).collect();
                drop(reply.send(FoundingRecord { cluster, epoch, feature_level, members }));
            }
            Request::TakeSnapshot => self.node.replica_mut().take_snapshot(),
            Request::Ignore { id } => self.node.ignore(id),
            Request::SetAddress { id, address } => self.node.set_address(id, address),
            Request::ExpectLoss { percent, reply } => _ = reply.send(self.node.expect_loss(percent)),
            Request::Scrub { bytes_per_second, pause } => {
                self.node.scrubber().set_pace(now, bytes_per_second, pause)
            }
            Request::Scrubbed { reply } => {
                _ = reply.send(ScrubFigures { rounds: self.node.scrubber().rounds(), ..self.scrubbed })
            }
            Request::Publish { reply } => {
                self.publish(now);
                let _ = reply.send(());
            }
            Request::Connections { reply } => drop(reply.send(self.network.connections())),
            Request::Links { reply } => drop(reply.send(self.node.links().collect())),
            Request::Dropped { reply } => drop(reply.send(self.figures().dropped)),
            Request::Log { from, limit, reply } => {
                let entries = self.node.replica().raft().entries(from.max(Index(1)));
                drop(reply.send(entries.take(limit.min(LOG_LINES_MAX)).map(LogLine::of).collect()));
            }
            Request::Stale(stale) => return Some(stale),
            Request::Shutdown { hands_over } => self.node.leave(now, hands_over),
        }
        None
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
