//! Replicas take the requests of clients, and answer them.

use std::ops::Range;

use raft_core::ReadBasis;
use raft_core::replica::{Outcome, SessionId, SessionRequest, Ticket};
use raft_sim_oracles::failure::Breach;

use super::{Hooks, Host};
use crate::clients::{Body, OutcomeOf, Reply, Request};
use crate::erased::Value;
use crate::machine::Padded;
use crate::rules::fact::Fact;
use crate::workload::Ask;

/// The number of a client that does not wait for its answer.
const NOBODY: u32 = u32::MAX;
/// The number of the clients of a steady load.
const STEADY: u32 = u32::MAX - 1;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// A request reaches a process.
    pub(in crate::replicas) fn take_request(
        &mut self,
        node: usize,
        request: Request<'s>,
    ) -> Result<(), Breach> {
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let replica = &mut running.replica;
        let is_query = matches!(request.body, Body::Ask(Ask::Query(_), _));
        let ticket = match request.body {
            Body::Open => replica.open_session(now),
            Body::Close(session) => replica.close_session(now, session),
            Body::Ask(Ask::Command(command), session) => {
                let padded = Padded { command, attempt: request.attempt, padding: request.padding };
                replica.propose(now, session, padded)
            }
            Body::Ask(Ask::Query(query), _) => replica.query(now, &query),
        };
        running.tickets.insert(ticket, request.asker);
        self.note(Fact::Asked { node, ticket, is_query });
        self.drain_or_defer(node).map(drop)
    }

    /// A replica ended a request.
    pub(super) fn reply(
        &mut self,
        node: usize,
        ticket: Ticket,
        mut outcome: OutcomeOf<'s>,
    ) -> Result<(), Breach> {
        // Where clocks break the bound, such an answer may be stale.
        let is_alone = matches!(outcome, Outcome::Answer(_, ReadBasis::Lease));
        if is_alone && self.env.setup.excuses_stale_reads && self.cluster.oracles.is_stale(node, ticket) {
            self.tell(Fact::OutlivedLease { node })?;
            outcome = Outcome::Lost;
        }
        self.tell(Fact::Replied { node, ticket, outcome: &outcome })?;
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let from_leader = running.leads;
        match running.tickets.remove(&ticket) {
            Some((NOBODY | STEADY, _)) => {}
            Some(asker) => {
                self.tell(Fact::Answers { node, asker, outcome: &outcome })?;
                self.clients.answer(self.env, Reply { asker, node, outcome: Some(outcome), from_leader });
            }
            None => self.tell(Fact::RepliedTwice { node, ticket })?,
        }
        Ok(())
    }

    /// A node gets a query of the steady load, if it runs. The oracles judge the answer.
    pub(in crate::replicas) fn offer_query(&mut self, node: usize, query: &Value<'s>) -> Result<(), Breach> {
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let ticket = running.replica.query(now, query);
        running.tickets.insert(ticket, (STEADY, 0));
        self.tell(Fact::OfferedQuery { node, ticket })?;
        self.drain_or_defer(node).map(drop)
    }

    /// A node gets a command of the steady load once for each of these numbers, if it runs. Its session does not exist.
    pub(in crate::replicas) fn offer_commands(
        &mut self,
        node: usize,
        command: &Padded<Value<'s>>,
        numbers: Range<u64>,
    ) -> Result<(), Breach> {
        let (now, count) = (self.scene().reading(node), numbers.end - numbers.start);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        for sequence in numbers {
            let request = SessionRequest { session: SessionId(0), sequence, unanswered: 1 };
            let ticket = running.replica.propose(now, Some(request), command.clone());
            running.tickets.insert(ticket, (STEADY, 0));
        }
        self.tell(Fact::OfferedCommands { node, count })?;
        self.drain(node)
    }

    /// Says whether the run waits for the cluster to come to rest. A replica asks for the next wake-up only after an entry, so the end
    /// of a pause needs one.
    pub(in crate::replicas) fn await_rest(&mut self, is_resting: bool) -> Result<(), Breach> {
        for node in 0..self.cluster.nodes.len() {
            let Some(running) = self.cluster.nodes[node].running_mut() else { continue };
            if running.replica.observations().is_resting == is_resting || !running.replica.is_timed() {
                continue;
            }
            let was_paused = running.replica.observations().has_paused_wake_ups();
            running.replica.observations_mut().is_resting = is_resting;
            if was_paused && running.leads {
                self.grow_tail(node, 1)?;
            }
        }
        Ok(())
    }

    /// Appends entries that will not be committed, if the node leads.
    pub(in crate::replicas) fn grow_tail(&mut self, node: usize, entries: u64) -> Result<(), Breach> {
        self.ask_for_entries(node, entries);
        self.drain(node)
    }

    /// Requests this many sessions from a leader, for clients that do not wait for the answers.
    pub(in crate::replicas) fn ask_for_entries(&mut self, node: usize, entries: u64) {
        if self.env.is_paused(node) {
            return;
        }
        let now = self.scene().reading(node);
        if let Some(running) = self.cluster.nodes[node].running_mut().filter(|running| running.leads) {
            for _ in 0..entries {
                let ticket = running.replica.open_session(now);
                running.tickets.insert(ticket, (NOBODY, 0));
            }
        }
    }
}
