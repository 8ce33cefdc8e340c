//! Replicas take the requests of clients, and answer them.

use raft_core::replica::{Outcome, SessionId, SessionRequest, Ticket};
use raft_core::{ReadBasis, Span};
use raft_sim_oracles::failure::{Act, Breach, blame};

use super::{Hooks, Host};
use crate::clients::{Body, OutcomeOf, Request};
use crate::counts::{Effect, Tally};
use crate::erased::Value;
use crate::exemptions::Exemption;
use crate::machine::Padded;
use crate::marks::{Mark, Situation};
use crate::rules::fact::Fact;
use crate::workload::Ask;

/// What may be there when a leader answers alone.
const LEASE_OVERLAPS: [(Situation, Mark); 4] = [
    (Situation::Installation, Mark::LeaseAndInstallation),
    (Situation::Abstention, Mark::LeaseAndAbstention),
    (Situation::Renewal, Mark::LeaseAndRenewal),
    (Situation::Versions, Mark::LeaseAndVersions),
];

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
        let (replica, settings) = (&mut running.replica, &self.env.setup.settings);
        let is_query = matches!(request.body, Body::Ask(Ask::Query(_), _));
        let timeout = Span(if is_query { settings.read_timeout } else { settings.proposal_timeout });
        let ticket = match request.body {
            Body::Open => replica.open_session(now),
            Body::Close(session) => replica.close_session(now, session),
            Body::Ask(Ask::Command(command), session) => replica.propose(
                now,
                session,
                Padded { command, attempt: request.attempt, padding: request.padding },
            ),
            Body::Ask(Ask::Query(query), _) => {
                let ticket = replica.query(now, &query);
                let (leads, term) = (replica.raft().is_leader(), replica.raft().term());
                self.cluster.oracles.read_asked(node, ticket);
                if leads {
                    self.watch
                        .marks
                        .see(Mark::ReadAtOldLeader, self.cluster.oracles.committing_term() > term);
                }
                ticket
            }
        };
        running.tickets.insert(ticket, request.asker);
        self.note(Fact::Asked { node, ticket, timeout, is_query });
        self.drain(node)
    }

    /// A replica ended a request.
    pub(super) fn reply(
        &mut self,
        node: usize,
        ticket: Ticket,
        mut outcome: OutcomeOf<'s>,
    ) -> Result<(), Breach> {
        if matches!(outcome, Outcome::Answer(_, ReadBasis::Lease)) && self.is_excused(node, ticket) {
            self.env.counts.add(Effect::StaleReads);
            outcome = Outcome::Lost;
        }
        match outcome {
            Outcome::Answer(_, basis) => {
                self.cluster
                    .oracles
                    .read_answered(node, ticket, basis)
                    .map_err(blame(node, || Act::new("read")))
                    .or_else(|breach| self.tolerate(breach))?;
                if basis == ReadBasis::Lease {
                    let overlaps = &self.watch.overlaps;
                    let (changes, hands_over) =
                        (overlaps.has(Situation::Change, node), overlaps.has(Situation::Transfer, node));
                    self.watch.marks.see(Mark::LeaseInChange, changes);
                    self.watch.marks.see(Mark::LeaseInTransfer, hands_over);
                    for (situation, mark) in LEASE_OVERLAPS {
                        self.watch.marks.see(mark, self.watch.overlaps.is_there(situation));
                    }
                }
            }
            Outcome::Done(_)
            | Outcome::Opened(_)
            | Outcome::Closed
            | Outcome::Lost
            | Outcome::Unknown
            | Outcome::Refused(_) => self.cluster.oracles.read_ended(node, ticket),
            Outcome::Expired => {
                self.cluster.oracles.read_ended(node, ticket);
                self.watch.marks.see(Mark::ExpiryAndChange, self.cluster.changes.is_busy());
            }
        }
        self.check(Fact::Replied { node, ticket, outcome: &outcome })?;
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        match running.tickets.remove(&ticket) {
            Some((NOBODY | STEADY, _)) => {}
            Some(asker) => {
                let expired =
                    self.rules.outcomes.request_of(asker).filter(|_| matches!(outcome, Outcome::Expired));
                self.check(Fact::Answers { node, asker, outcome: &outcome })?;
                if let Some((request, running)) = expired.zip(self.cluster.nodes[node].running()) {
                    let is_checked = self
                        .cluster
                        .oracles
                        .expired(node, running.replica.applied(), request)
                        .map_err(blame(node, || Act::new("expired")))
                        .or_else(|breach| self.tolerate(breach).map(|()| false))?;
                    self.env.counts.tally_many(Tally::ExpiriesChecked, is_checked.into());
                }
                if matches!(outcome, Outcome::Done(_) | Outcome::Answer(..)) {
                    self.note_answer_from_state(node)?;
                }
                let leads = self.cluster.nodes[node].running().is_some_and(|running| running.leads);
                self.clients.answer(self.env, node, asker, Some(outcome), leads);
            }
            None => {
                self.env.note_violation(Some(node), || format!("n{} ended {ticket:?} twice", node + 1));
            }
        }
        Ok(())
    }

    /// A node answers a client from its state. If that is wrong, the history is judged up to this answer.
    fn note_answer_from_state(&mut self, node: usize) -> Result<(), Breach> {
        if !self.scene().is_really_wrong(self.scene().differs(node)) {
            return Ok(());
        }
        self.env.counts.tally(Tally::WrongAnswers);
        self.cut_history(Exemption::WrongAnswers)
    }

    /// A node gets a query of the steady load, if it runs. The oracles judge the answer.
    pub(in crate::replicas) fn offer_query(&mut self, node: usize, query: &Value<'s>) -> Result<(), Breach> {
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let ticket = running.replica.query(now, query);
        running.tickets.insert(ticket, (STEADY, 0));
        self.cluster.oracles.read_asked(node, ticket);
        self.env.counts.tally(Tally::SteadyQueries);
        self.drain(node)
    }

    /// A node gets a command of the steady load so many times, if it runs. Its session does not exist.
    pub(in crate::replicas) fn offer_commands(
        &mut self,
        node: usize,
        command: &Padded<Value<'s>>,
        count: u64,
    ) -> Result<(), Breach> {
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        for _ in 0..count {
            let request = SessionRequest { session: SessionId(0), sequence: 1, unanswered: 1 };
            let ticket = running.replica.propose(now, Some(request), command.clone());
            running.tickets.insert(ticket, (STEADY, 0));
        }
        self.env.counts.tally_many(Tally::SteadyCommands, count);
        self.drain(node)
    }

    /// A node answers a read under a lease. Whether the answer is stale, and only because the clocks break the bound.
    pub(super) fn is_excused(&self, node: usize, ticket: Ticket) -> bool {
        self.env.setup.excuses_stale_reads && self.cluster.oracles.is_stale(node, ticket)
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
        if self.env.now < self.env.machines[node].condition.paused_until {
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
