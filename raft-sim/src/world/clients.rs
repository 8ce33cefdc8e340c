//! Clients send requests, wait, try again at other nodes, and record the answers.
//!
//! | answer | meaning | next step |
//! |---|---|---|
//! | done, answer, opened | it happened | ok |
//! | refused, lost | this attempt has no effect | try again, if attempts are left |
//! | unknown, none in time | it may still happen | try again under the same number; without a session, give up |
//! | expired | this attempt has no effect, an earlier one may have had one | give up, open a new session |
//!
//! A client that gives up records "failed" if no attempt can have had an effect, else "unknown". After "unknown" it changes its
//! name.

use bytes::Bytes;
use raft_core::replica::{Outcome, SessionId, SessionRequest, StateMachine, Ticket};
use raft_core::{Limit, ReadBasis, Refused, Span};

use super::{Event, World};
use crate::choices::{Draw, Stream};
use crate::client::{Asking, Doing};
use crate::counts::Effect;
use crate::failure::Failure;
use crate::machine::{Machine, Padded};
use crate::marks::{Mark, Situation};
use crate::swarm::USUAL_PADDING;
use crate::trace::{OperationEnd, counted};
use crate::workload::{Answer, Ask, AskOf, At, Workload};

/// A node's answer to a client.
type OutcomeOf<S> = Outcome<<S as StateMachine>::Response, <S as StateMachine>::Answer>;

/// A client's request on its way.
#[derive(Clone, Debug)]
pub(crate) struct Request<S: Machine> {
    pub(super) client: u32,
    token: u32,
    node: usize,
    pub(super) body: Body<S>,
    /// The padding of a command.
    padding: Bytes,
    /// See [`Padded::attempt`]; 0 for other requests than commands.
    attempt: u64,
}

#[derive(Clone, Debug)]
pub(super) enum Body<S: Machine> {
    Open,
    Close(SessionId),
    Ask(AskOf<S>, Option<SessionRequest>),
}

/// A node's answer on its way.
#[derive(Clone, Debug)]
pub(crate) struct Reply<S: Machine> {
    pub(super) client: u32,
    token: u32,
    pub(super) node: usize,
    /// None if no process listens on the machine.
    pub(super) outcome: Option<OutcomeOf<S>>,
    from_leader: bool,
}

/// How often the timeout of a client doubles at most.
const DOUBLINGS_MAX: u32 = 6;

/// One time in so many a client closes its session instead of the next operation, and opens another one.
const CLOSES: u64 = 32;

/// What may be there when a leader answers alone.
const LEASE_OVERLAPS: [(Situation, Mark); 4] = [
    (Situation::Installation, Mark::LeaseAndInstallation),
    (Situation::Abstention, Mark::LeaseAndAbstention),
    (Situation::Renewal, Mark::LeaseAndRenewal),
    (Situation::Versions, Mark::LeaseAndVersions),
];

/// The number of a client that does not wait for its answer.
pub(super) const NOBODY: u32 = u32::MAX;
/// The number of the clients of a steady load.
pub(super) const STEADY: u32 = u32::MAX - 1;

impl<S: Machine, W: Workload<S>> World<S, W> {
    fn at(&self) -> At {
        At { time: self.now, sequence: self.events }
    }

    /// A client's timer ran out: the client has paused long enough, or waited too long for an answer.
    pub(super) fn client_timer(&mut self, client: usize) {
        if self.are_clients_silent() {
            let (later, token) =
                (self.now + self.setup.settings.election_timeout, self.clients[client].token);
            return self.plan(later, Event::Client { client: client as u32, token });
        }
        let doing = std::mem::replace(&mut self.clients[client].doing, Doing::Thinking);
        match doing {
            Doing::Thinking => self.next_operation(client),
            Doing::Opening => {
                self.counts.add(Effect::OpsTimedOut);
                self.think(client);
            }
            Doing::Closing => {
                self.counts.add(Effect::OpsTimedOut);
                self.clients[client].session = None;
                self.think(client);
            }
            Doing::Asking(mut asking) => {
                if asking.resting {
                    asking.resting = false;
                    self.attempt(client, asking);
                } else {
                    self.counts.add(Effect::OpsTimedOut);
                    self.clients[client].vain += 1;
                    asking.maybe = true;
                    self.again_or_give_up(client, asking, false);
                }
            }
        }
    }

    fn next_operation(&mut self, client: usize) {
        if self.is_closing() {
            return self.next_closing(client);
        }
        let one = &self.clients[client];
        if !one.sessionless && one.session.is_none() {
            return self.open_session(client);
        }
        let mut draw = Draw::new(&mut self.choices, one.stream);
        if let Some(session) = one.session.filter(|_| draw.below(CLOSES) == CLOSES - 1) {
            self.clients[client].doing = Doing::Closing;
            return self.ask_node(client, Body::Close(session));
        }
        let ask = self.workload.ask(&mut draw, client as u32);
        self.begin(client, ask, false);
    }

    fn next_closing(&mut self, client: usize) {
        let clients = self.clients.len() as u32;
        let one = &self.clients[client];
        let mut draw = Draw::new(&mut self.choices, one.stream);
        match self.workload.closing(&mut draw, client as u32, clients, one.closing) {
            Some(ask) => self.begin(client, ask, true),
            None => self.clients[client].finished = true,
        }
    }

    fn begin(&mut self, client: usize, ask: AskOf<S>, closing: bool) {
        let at = self.at();
        let one = &mut self.clients[client];
        let operation = self.workload.invoked(one.process, &ask, at);
        self.record_called(client, operation, &ask);
        let one = &mut self.clients[client];
        let request = match (&ask, one.session) {
            (Ask::Command(_), Some(session)) if !closing => {
                one.sequence += 1;
                Some(SessionRequest { session, sequence: one.sequence, unanswered: one.sequence })
            }
            (Ask::Command(_) | Ask::Query(_), _) => None,
        };
        let asking = Asking { ask, operation, request, attempts: 0, maybe: false, resting: false, closing };
        self.attempt(client, Box::new(asking));
    }

    fn attempt(&mut self, client: usize, mut asking: Box<Asking<S>>) {
        asking.attempts += 1;
        if asking.attempts > 1 {
            self.counts.add(Effect::OpsRetried);
        }
        let body = Body::Ask(asking.ask.clone(), asking.request);
        self.clients[client].doing = Doing::Asking(asking);
        self.ask_node(client, body);
    }

    fn open_session(&mut self, client: usize) {
        self.clients[client].doing = Doing::Opening;
        self.ask_node(client, Body::Open);
    }

    fn ask_node(&mut self, client: usize, body: Body<S>) {
        let stream = self.clients[client].stream;
        let stay = self.choices.below(stream, 4) != 3 || self.clients[client].sticks;
        let nodes = self.addressed();
        let node = if stay && nodes >> self.clients[client].node & 1 == 1 {
            self.clients[client].node
        } else {
            let all: Vec<usize> = crate::schedule::nodes_of(nodes).collect();
            self.choices.pick(stream, &all)
        };
        let token = self.clients[client].next_token();
        self.clients[client].node = node;
        let padding = self.padding(stream, node, matches!(body, Body::Ask(Ask::Command(_), _)));
        let attempt = match (&body, &self.clients[client].doing) {
            (Body::Ask(Ask::Command(_), request), Doing::Asking(asking)) => {
                self.outcomes.attempt((client as u32, token), asking.operation, *request)
            }
            _ => 0,
        };
        let id = self.requests.insert(Request { client: client as u32, token, node, body, padding, attempt });
        let latency = 1 + self.choices.below(stream, self.setup.load.latency + 1);
        self.plan(self.now + latency, Event::Request { id });
        // Once the run is closing, a client that gets no answer in time waits longer for the next one. If clients sent requests
        // as fast as before, they would request more than a slow cluster can do, for ever.
        let doublings = if self.is_closing() { self.clients[client].vain.min(DOUBLINGS_MAX) } else { 0 };
        let timeout = self.now + (self.setup.load.timeout << doublings);
        self.plan(timeout, Event::Client { client: client as u32, token });
    }

    /// Half of the requests have no padding. The others have up to the limit of the run. If long ones are rare, the first command in the
    /// healed core is the longest, at its leader and at a follower: there it must get through.
    fn padding(&mut self, stream: Stream, node: usize, is_command: bool) -> Bytes {
        let (longest, long_ppm) = (self.setup.load.padding, self.deployment.long_ppm);
        let leads = usize::from(self.nodes[node].running().is_some_and(|running| running.leads));
        let is_first =
            is_command && self.is_healed() && !std::mem::replace(&mut self.has_written[leads], true);
        if long_ppm > 0 && (is_first || self.choices.chance(stream, long_ppm)) {
            let length = if is_first { longest } else { self.choices.between(stream, longest / 2, longest) };
            self.note_command_bytes(length);
            return Bytes::from(vec![0xa5; length as usize]);
        }
        let most = if long_ppm > 0 { longest.min(USUAL_PADDING) } else { longest };
        let length = self.choices.below(stream, 2 * most + 1);
        // Zeros look like a sector that was never written. A journal must distinguish the two.
        let byte = if length.is_multiple_of(2) { 0 } else { 0xa5 };
        Bytes::from(vec![byte; length.saturating_sub(most) as usize])
    }

    pub(super) fn request_arrives(&mut self, id: u32, event: Event) -> Result<(), Failure> {
        let Some(node) = self.requests.get(id).map(|request| request.node) else { return Ok(()) };
        if !self.nodes[node].is_down() && self.put_off(node, event).is_some() {
            return Ok(());
        }
        let Some(request) = self.requests.remove(id) else { return Ok(()) };
        self.count_event(event, u64::from(request.client) << 32 | u64::from(request.token));
        let now = self.nodes[node].clock.at(self.now);
        self.record_request(node, &request);
        let Some(running) = self.nodes[node].running_mut() else {
            // Half of the time the machine answers that no process listens.
            if self.choices.below(self.client_stream, 2) == 1 {
                self.answer(node, (request.client, request.token), None);
            }
            return Ok(());
        };
        let (replica, settings) = (&mut running.replica, &self.setup.settings);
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
                let ticket = replica.query(now, query);
                let (leads, term) = (replica.raft().is_leader(), replica.raft().term());
                self.oracles.read_asked(node, ticket);
                if leads {
                    self.watch.marks.see(Mark::ReadAtOldLeader, self.oracles.committing_term() > term);
                }
                ticket
            }
        };
        running.tickets.insert(ticket, (request.client, request.token));
        running.deadlines.insert(ticket, now.plus(timeout));
        self.waste.note_request();
        self.note_taken(node, ticket);
        self.drain(node)
    }

    /// A replica ended a request.
    pub(super) fn reply(
        &mut self,
        node: usize,
        ticket: Ticket,
        mut outcome: OutcomeOf<S>,
    ) -> Result<(), Failure> {
        if matches!(outcome, Outcome::Answer(_, ReadBasis::Lease)) && self.is_excused(node, ticket) {
            self.counts.add(Effect::StaleReads);
            outcome = Outcome::Lost;
        }
        match outcome {
            Outcome::Answer(_, basis) => {
                self.oracles.read_answered(node, ticket, basis)?;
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
            | Outcome::Refused(_) => self.oracles.read_ended(node, ticket),
            Outcome::Expired => {
                self.oracles.read_ended(node, ticket);
                self.watch.marks.see(Mark::ExpiryAndChange, self.operator.is_busy());
            }
        }
        self.check_answered(node, ticket)?;
        if let Outcome::Refused(why) = &outcome {
            self.check_refusal(node, ticket, why)?;
        }
        let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
        running.deadlines.remove(&ticket);
        match running.tickets.remove(&ticket) {
            Some((NOBODY | STEADY, _)) => {}
            Some(asker) => {
                self.check_outcome(node, asker, &outcome)?;
                if matches!(outcome, Outcome::Done(_) | Outcome::Answer(..)) {
                    self.note_answer_from_state(node)?;
                }
                self.answer(node, asker, Some(outcome));
            }
            None => {
                self.violation.get_or_insert_with(|| format!("n{} ended {ticket:?} twice", node + 1));
            }
        }
        Ok(())
    }

    fn answer(&mut self, node: usize, (client, token): (u32, u32), outcome: Option<OutcomeOf<S>>) {
        let from_leader = self.nodes[node].running().is_some_and(|running| running.leads);
        let id = self.replies.insert(Reply { client, token, node, outcome, from_leader });
        let latency = 1 + self.choices.below(self.client_stream, self.setup.load.latency + 1);
        self.plan(self.now + latency, Event::Reply { id });
    }

    pub(super) fn reply_arrives(&mut self, id: u32) {
        let Some(reply) = self.replies.remove(id) else { return };
        let client = reply.client as usize;
        if self.clients[client].token != reply.token {
            return;
        }
        self.record_reply(&reply);
        // The awaited answer has arrived, so the client's timer is void.
        self.clients[client].next_token();
        let doing = std::mem::replace(&mut self.clients[client].doing, Doing::Thinking);
        match doing {
            Doing::Thinking => {}
            Doing::Opening => self.opened(client, reply.outcome.as_ref()),
            Doing::Closing => self.closed(client, reply.outcome.as_ref()),
            Doing::Asking(asking) => self.answered(client, asking, reply),
        }
    }

    fn opened(&mut self, client: usize, outcome: Option<&OutcomeOf<S>>) {
        if let Some(Outcome::Opened(session)) = outcome {
            self.counts.add(Effect::SessionsOpened);
            self.clients[client].session = Some(*session);
            self.clients[client].sequence = 0;
        } else {
            self.leave(client);
        }
        self.think(client);
    }

    /// A client does not care whether its session is closed, or expires some day. It keeps a session that can't be closed yet.
    fn closed(&mut self, client: usize, outcome: Option<&OutcomeOf<S>>) {
        if let Some(Outcome::Refused(Refused::FeatureLevel(_))) = outcome {
            self.counts.add(Effect::ClosesRefused);
        } else {
            self.counts.add_many(Effect::SessionsClosed, matches!(outcome, Some(Outcome::Closed)).into());
            self.clients[client].session = None;
        }
        self.think(client);
    }

    fn answered(&mut self, client: usize, mut asking: Box<Asking<S>>, reply: Reply<S>) {
        let Some(outcome) = reply.outcome else {
            self.refused(client, asking);
            return;
        };
        match outcome {
            Outcome::Done(response) => {
                self.counts.add_many(Effect::CommandsOnFollowers, u64::from(!reply.from_leader));
                self.succeeded(client, &asking, &Answer::Response(response));
            }
            Outcome::Answer(answer, basis) => {
                self.counts.add_many(Effect::ReadsByLease, u64::from(basis == ReadBasis::Lease));
                if !reply.from_leader {
                    self.counts.add(Effect::ReadsOnFollowers);
                }
                self.succeeded(client, &asking, &Answer::Answer(answer));
            }
            Outcome::Lost => {
                self.counts.add(Effect::OpsLost);
                self.again_or_give_up(client, asking, true);
            }
            Outcome::Refused(why) => {
                let is_below = matches!(why, Refused::Busy(Limit::DiskReserve));
                self.counts.add_many(Effect::BelowReserve, u64::from(is_below));
                if let (Ask::Command(_), Refused::NotLeader(Some(leader))) = (&asking.ask, why)
                    && self.setup.settings.forwarding
                {
                    let what = format!(
                        "client {client} was sent to {leader}, to which its command was to be forwarded"
                    );
                    self.violation.get_or_insert(what);
                }
                self.refused(client, asking);
            }
            Outcome::Unknown => {
                self.counts.add(Effect::OpsAnsweredUnknown);
                asking.maybe = true;
                self.again_or_give_up(client, asking, true);
            }
            Outcome::Expired => {
                self.counts.add(Effect::OpsExpired);
                self.clients[client].session = None;
                self.give_up(client, &asking);
            }
            Outcome::Opened(_) | Outcome::Closed => {
                let what = format!(
                    "a session was opened or closed for client {client}, which asked for something else"
                );
                self.violation.get_or_insert(what);
            }
        }
    }

    /// The request has no effect: the node refused it, or no process listens.
    fn refused(&mut self, client: usize, asking: Box<Asking<S>>) {
        self.counts.add(Effect::OpsRefused);
        self.leave(client);
        self.again_or_give_up(client, asking, true);
    }

    fn succeeded(&mut self, client: usize, asking: &Asking<S>, answer: &crate::workload::AnswerOf<S>) {
        self.counts.add(Effect::OpsOk);
        self.clients[client].vain = 0;
        self.note_throughput();
        if asking.request.is_none() && matches!(asking.ask, Ask::Command(_)) {
            self.counts.add(Effect::OpsWithoutSession);
        }
        self.workload.answered(asking.operation, answer, self.at());
        self.record_ended(client, asking, OperationEnd::Ok, Some(answer));
        if asking.closing {
            self.clients[client].closing += 1;
        }
        self.think(client);
    }

    /// Tries again now or after a rest, or gives up.
    fn again_or_give_up(&mut self, client: usize, mut asking: Box<Asking<S>>, rest: bool) {
        let most = if self.is_closing() { u32::MAX } else { self.setup.load.attempts };
        let is_query = matches!(asking.ask, Ask::Query(_));
        // Without a session, a second attempt could be a second effect.
        let may_repeat = is_query || asking.request.is_some() || !asking.maybe;
        if !may_repeat || asking.attempts >= most {
            return self.give_up(client, &asking);
        }
        if !rest {
            self.leave(client);
            return self.attempt(client, asking);
        }
        asking.resting = true;
        self.clients[client].doing = Doing::Asking(asking);
        let token = self.clients[client].next_token();
        let stream = self.clients[client].stream;
        let timeout = self.setup.settings.election_timeout;
        let span = 1 + timeout / 64 + self.choices.exponential(stream, timeout / 8);
        self.plan(self.now + span, Event::Client { client: client as u32, token });
    }

    fn give_up(&mut self, client: usize, asking: &Asking<S>) {
        if asking.maybe && matches!(asking.ask, Ask::Command(_)) {
            self.counts.add(Effect::OpsUnknown);
            self.workload.unknown(asking.operation);
            self.record_ended(client, asking, OperationEnd::Unknown, None);
            self.clients[client].process = self.processes;
            self.processes += 1;
        } else {
            self.counts.add(Effect::OpsFailed);
            self.workload.failed(asking.operation);
            self.record_ended(client, asking, OperationEnd::Failed, None);
        }
        self.think(client);
    }

    /// The client sends its next request to another node.
    fn leave(&mut self, client: usize) {
        if self.clients[client].sticks && !self.is_closing() {
            return;
        }
        let stream = self.clients[client].stream;
        let others: Vec<usize> = crate::schedule::nodes_of(self.addressed())
            .filter(|node| *node != self.clients[client].node)
            .collect();
        // The default choice is the next node. So a client tries all nodes with default choices too.
        let next = others.iter().position(|node| *node > self.clients[client].node).unwrap_or(0);
        if !others.is_empty() {
            let step = self.choices.below(stream, others.len() as u64) as usize;
            self.clients[client].node = others[(next + step) % others.len()];
        }
    }

    fn think(&mut self, client: usize) {
        let one = &mut self.clients[client];
        one.doing = Doing::Thinking;
        let token = one.next_token();
        let stream = one.stream;
        let load = &self.setup.load;
        let mut span = 1;
        if one.burst > 0 {
            one.burst -= 1;
        } else {
            span += self.choices.exponential(stream, load.think);
            if self.choices.chance(stream, load.burst_ppm) {
                one.burst = self.choices.below(stream, u64::from(load.burst) + 1) as u32;
            }
        }
        self.plan(self.now + span, Event::Client { client: client as u32, token });
    }

    /// Clients that pause go on at once, and make no more pauses.
    pub(super) fn wake_clients(&mut self) {
        for client in 0..self.clients.len() {
            self.clients[client].burst = u32::MAX;
            if matches!(self.clients[client].doing, Doing::Thinking) {
                self.think(client);
            }
        }
    }

    pub(super) fn all_clients_finished(&self) -> bool {
        self.clients.iter().all(|client| client.finished)
    }

    /// The clients that are not finished, in words.
    pub(super) fn unfinished_clients(&self) -> String {
        let waiting = self.clients.iter().enumerate().filter(|(_, client)| !client.finished);
        let one = |(number, client): (usize, &crate::client::Client<S>)| {
            let doing = match &client.doing {
                Doing::Thinking => "has not asked for anything yet".to_owned(),
                Doing::Opening => "waits for a session".to_owned(),
                Doing::Closing => "waits until its session is closed".to_owned(),
                Doing::Asking(asking) => {
                    let tries = counted(asking.attempts.into(), "attempt");
                    format!("waits for the answer to operation {}, after {tries}", asking.operation)
                }
            };
            format!("client {number} at n{} {doing}", client.node + 1)
        };
        waiting.map(one).collect::<Vec<_>>().join("; ")
    }
}
